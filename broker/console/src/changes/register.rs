//! Registers a schema. The preview compares it with the subject's latest version.

use caudal_broker_api::errors::shown;
use caudal_proto::v1::get_schema_request::Schema as Lookup;
use caudal_proto::v1::{self, Reason};
use caudal_schema::Format;
use http::StatusCode;
use maud::html;

use super::command::word;
use super::{Change, Command, Effect};
use crate::call::Call;
use crate::pages::schemas::{comparison, reference_text, schema_card, subject_url};
use crate::reply::{Failure, Outcome};
use crate::view::layout::Section;

const FORMATS: [(&str, &str); 3] = [("AVRO", "Avro"), ("PROTOBUF", "Protobuf"), ("JSON", "JSON Schema")];

/// The incompatibilities that an error lists.
const PROBLEMS_SHOWN: usize = 5;

pub(crate) async fn handle(call: &Call) -> Outcome {
    let latest = if call.is_post { None } else { latest(call).await? };
    let initial = latest.map(|(_, definition)| definition).unwrap_or_default();
    let references: Vec<_> = initial.references.iter().map(reference_text).collect();
    let field = |name, label| call.parameters.field(name, label);
    let fields = html! {
        div.row {
            (field("subject", "Subject").placeholder("orders-value").hint("Usually TOPIC-value or TOPIC-key.").input())
            (field("format", "Type").initial(&initial.format).select(&FORMATS))
        }
        (field("schema", "Schema").initial(&initial.text).lines(16))
        (field("references", "References").initial(&references.join("\n"))
            .hint("One NAME=SUBJECT@VERSION per line for each Avro type, Protobuf import or $ref that another subject defines.")
            .lines(2))
    };
    let change = Change {
        call,
        section: Section::Schemas,
        title: "Register schema",
        parents: vec![("Schemas".to_owned(), call.options.url("/schemas"))],
        action: call.options.url("/schema/register"),
        fields: Some(fields),
        is_harmless: false,
    };
    change.respond(|validate_only| run(call, validate_only)).await
}

/// The number and the schema of the subject's latest version, if it has one.
async fn latest(call: &Call) -> Result<Option<(i32, v1::SchemaDefinition)>, Failure> {
    let subject = call.parameters.text("subject").trim();
    if subject.is_empty() {
        return Ok(None);
    }
    let request =
        v1::GetSchemaRequest { schema: Some(Lookup::Subject(subject.to_owned())), ..Default::default() };
    match call.context.get_schema(request).await {
        Ok(found) => Ok(found.version.map(|it| it.version).zip(found.schema.and_then(|it| it.definition))),
        Err(failed) if failed.error().reason() == Reason::UnknownSubject => Ok(None),
        Err(failed) => Err(failed.into()),
    }
}

async fn run(call: &Call, validate_only: bool) -> Result<Effect, Failure> {
    let subject = call.parameters.text("subject").trim();
    if subject.rsplit_once('@').is_some_and(|(_, version)| version.parse::<i32>().is_ok()) {
        return Err(Failure::invalid(
            "the CLI would take the end of this subject for a version: remove the @ and its number",
        ));
    }
    let format = Format::from_name(call.parameters.text("format"))
        .ok_or_else(|| Failure::invalid("the type is required"))?;
    // Browsers submit every line break as CRLF.
    let text = call.parameters.text("schema").replace("\r\n", "\n");
    let lines = call.parameters.text("references").lines().map(str::trim).filter(|line| !line.is_empty());
    let references = lines.map(parse_reference).collect::<Result<Vec<_>, _>>()?;

    let command = Command::new("schema register").option("--type", format.name().to_lowercase());
    let command =
        references.iter().fold(command, |command, it| command.option("--reference", reference_text(it)));
    let command = format!("printf '%s\\n' {} | {} -", word(&text), command.on(subject));

    let definition =
        v1::SchemaDefinition { format: format.name().to_owned(), text, references, ..Default::default() };
    if validate_only {
        return preview(call, subject, definition, command).await;
    }
    let request = v1::RegisterSchemaRequest {
        subject: subject.to_owned(),
        definition: Some(definition),
        ..Default::default()
    };
    let v1::RegisterSchemaResponse { id, version, created } = call.context.register_schema(request).await?;
    let place = format!("version {version} of {subject}, with id {id}");
    let effect = Effect {
        next: vec![("Open schema", subject_url(call, subject).with("version", version))],
        ..Effect::new(String::new(), format!("Registered the schema as {place}."), command)
    };
    Ok(effect.unless(!created, &format!("the schema was already registered as {place}")))
}

/// The version is required, because the latest one could change after the preview.
fn parse_reference(line: &str) -> Result<v1::SchemaReference, Failure> {
    let parsed = line.split_once('=').and_then(|(name, target)| {
        let (subject, version) = target.rsplit_once('@')?;
        let version = version.parse().ok().filter(|version| *version > 0)?;
        Some(v1::SchemaReference {
            name: name.trim().to_owned(),
            subject: subject.trim().to_owned(),
            version,
        })
    });
    parsed.ok_or_else(|| {
        Failure::invalid(format!(
            "{:?} is not a valid reference: enter NAME=SUBJECT@VERSION, such as money.proto=money@1",
            shown(line)
        ))
    })
}

async fn preview(
    call: &Call,
    subject: &str,
    definition: v1::SchemaDefinition,
    command: String,
) -> Result<Effect, Failure> {
    let request = v1::CheckSchemaRequest {
        subject: subject.to_owned(),
        definition: Some(definition.clone()),
        version: None,
    };
    let v1::CheckSchemaResponse { compatibility, incompatibilities } =
        call.context.check_schema(request).await?;
    if let Some(first) = incompatibilities.first() {
        let problem = |it: &v1::SchemaIncompatibility| match it.path.as_str() {
            "" => it.problem.clone(),
            path => format!("field {path}: {}", it.problem),
        };
        let problems: Vec<_> = incompatibilities.iter().take(PROBLEMS_SHOWN).map(problem).collect();
        let message = format!(
            "the schema is not compatible with version {} ({compatibility}): {}",
            first.version,
            problems.join("; ")
        );
        return Err(Failure::new(StatusCode::CONFLICT, message));
    }
    let latest = latest(call).await?;
    let will = match latest {
        Some(_) => format!(
            "This adds a version to subject {subject}, unless it has this schema. It is compatible ({compatibility})."
        ),
        None => format!("This creates subject {subject} with its first version."),
    };
    Ok(Effect {
        details: match &latest {
            Some((version, latest)) => {
                comparison([(&format!("Version {version}"), latest), ("New schema", &definition)])
            }
            None => schema_card("New schema", &definition),
        },
        pinned: vec![("latest", latest.map_or(0, |(version, _)| version).to_string())],
        ..Effect::new(will, String::new(), command)
    })
}
