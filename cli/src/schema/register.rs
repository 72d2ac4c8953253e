//! `caudal schema register` and `check`.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use caudal_client::administration::schemas::SchemaReference;
use caudal_client::{Reason, SchemaDefinition, SchemaRegistry};
use caudal_schema::json::blank_comments;
use caudal_schema::limits::SCHEMA_BYTES_MAX;
use caudal_schema::{Format, SchemaError};
use serde_json::{Value, json};

use super::lookup::Selector;
use crate::context::{Context, print};
use crate::failure::Failure;
use crate::table::Table;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The subject, usually TOPIC-value or TOPIC-key
    #[arg(value_parser = parse_subject)]
    pub(super) subject: String,
    /// The file with the schema, or - for stdin
    file: PathBuf,
    /// avro, protobuf or json [default: from the file's extension, or else guessed from its content]
    #[arg(long = "type", value_name = "TYPE", value_parser = parse_format)]
    format: Option<Format>,
    /// The registered schema for an Avro type, a Protobuf import or a $ref; can be repeated
    #[arg(long = "reference", value_name = "NAME=SUBJECT[@VERSION]", value_parser = parse_reference)]
    references: Vec<SchemaReference>,
}

#[derive(Debug, clap::Args)]
pub(super) struct CheckArgs {
    #[command(flatten)]
    schema: Args,
    /// Accept a subject that has no versions yet [default: fail, because its name may be misspelled]
    #[arg(long)]
    allow_new: bool,
}

/// The other commands would take a subject named `x@1` for a version of `x`.
pub(crate) fn parse_subject(text: &str) -> Result<String, &'static str> {
    match text.parse::<Selector>() {
        Ok(Selector { subject, version: None }) => Ok(subject),
        _ => Err("expected a subject without @VERSION, such as orders-value"),
    }
}

fn parse_format(text: &str) -> Result<Format, &'static str> {
    Format::from_name(text).ok_or("use avro, protobuf or json")
}

fn parse_reference(text: &str) -> Result<SchemaReference, &'static str> {
    let (name, selector) =
        text.split_once('=').ok_or("expected a name and a subject, such as money.proto=money")?;
    let Selector { subject, version } = selector.parse()?;
    Ok(SchemaReference { name: name.to_owned(), subject, version: version.unwrap_or(-1) })
}

impl Args {
    pub(super) async fn load(&self) -> Result<SchemaFile, Failure> {
        let mut file = load(&self.file, self.format, "pass --type").await?;
        file.definition.references.clone_from(&self.references);
        Ok(file)
    }
}

/// A schema that was read from a file or from stdin.
pub(crate) struct SchemaFile {
    pub(crate) definition: SchemaDefinition,
    /// If the format was guessed from the content: a remark that says so.
    guess: Option<String>,
}

impl SchemaFile {
    /// The failure of a request with this schema. An invalid schema may only have been parsed in the wrong format.
    pub(crate) fn failure(&self, error: caudal_client::Error) -> Failure {
        let is_invalid = error.reason() == Some(Reason::InvalidSchema);
        let failure = Failure::from(error);
        match &self.guess {
            Some(guess) if is_invalid => Failure::new(failure.code(), format!("{failure}; {guess}")),
            _ => failure,
        }
    }
}

/// Reads a schema without references. `type_advice` says how to name its format if that cannot be detected.
pub(crate) async fn load(
    file: &Path,
    format: Option<Format>,
    type_advice: &str,
) -> Result<SchemaFile, Failure> {
    let path = file.to_owned();
    let name = file.display();
    // On another thread, so that Ctrl-C works while stdin is read.
    let text = tokio::task::spawn_blocking(move || read(&path)).await.unwrap_or_else(|it| Err(it.into()));
    let text = text.map_err(|error| Failure::io(&format!("cannot read {name}"), error))?;

    let (format, guess) = match format.or_else(|| format_of_extension(file)) {
        Some(format) => (format, None),
        None => {
            let format = guess_format(&text, type_advice).map_err(|it| it.about(name))?;
            let guess =
                format!("the format {format} is a guess from the content: if it is wrong, {type_advice}");
            (format, Some(guess))
        }
    };

    let format = format.name().to_owned();
    let definition = SchemaDefinition { format, text, references: Vec::new(), metadata: String::new() };
    Ok(SchemaFile { definition, guess })
}

fn read(path: &Path) -> io::Result<String> {
    let input: Box<dyn Read> =
        if path == Path::new("-") { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
    let (mut bytes, limit_in_utf_16) = (Vec::new(), 2 * SCHEMA_BYTES_MAX + 2);
    match input.take(limit_in_utf_16 as u64 + 1).read_to_end(&mut bytes)? {
        0 => Err(io::Error::other("it is empty")),
        size if size > limit_in_utf_16 => Err(io::Error::other(SchemaError::TooLarge)),
        _ => caudal_text::decode(&bytes)
            .map_err(|line| io::Error::other(format!("line {line} is not UTF-8: save the file as UTF-8"))),
    }
}

/// Avro schemas are often saved as `.json`, and any JSON object is a valid JSON Schema, so that extension decides nothing.
fn format_of_extension(path: &Path) -> Option<Format> {
    match path.extension()?.to_ascii_lowercase().to_str()? {
        "avsc" => Some(Format::Avro),
        "proto" => Some(Format::Protobuf),
        _ => None,
    }
}

fn guess_format(text: &str, type_advice: &str) -> Result<Format, Failure> {
    let text = blank_comments(text);
    // Protobuf accepts a file without declarations, so that guess would register an empty schema.
    if text.trim_matches(|letter: char| letter.is_whitespace() || letter == ';').is_empty() {
        return Err(Failure::refused("there is no schema: the text is empty, or has only comments"));
    }
    if !text.trim_start().starts_with(['{', '[', '"']) {
        return Ok(Format::Protobuf);
    }

    let json: Value =
        serde_json::from_str(&text).map_err(|it| Failure::refused(format!("invalid JSON: {it}")))?;
    match json["type"].as_str() {
        Some("record" | "enum" | "fixed") => Ok(Format::Avro),
        Some("object") => Ok(Format::Json),
        _ if !json.is_object() => Ok(Format::Avro),
        _ if json.get("$schema").or(json.get("properties")).is_some() => Ok(Format::Json),
        _ => Err(Failure::usage(format!("cannot tell whether this is Avro or JSON Schema: {type_advice}"))),
    }
}

pub(super) async fn register(
    context: &Context,
    registry: &SchemaRegistry,
    args: Args,
) -> Result<(), Failure> {
    let subject = &args.subject;
    let file = args.load().await?;
    let (version, id, created) = match registry.register(subject, &file.definition).await {
        Ok(it) => (it.version, it.id, it.created),
        Err(error) if error.reason() == Some(Reason::IncompatibleSchema) => {
            return compare(context, registry, subject, &file).await.and(Err(error.into()));
        }
        Err(error) => return Err(file.failure(error)),
    };
    if !created
        && let Some(latest) =
            registry.by_subject(subject, None).await?.version.filter(|it| it.version > version)
    {
        context.note(&format!(
            "version {0} is still the latest; to withdraw it, run `caudal schema delete {subject}@{0}`",
            latest.version
        ));
    }
    if context.json {
        return context
            .print_json(&json!({ "subject": subject, "version": version, "id": id, "created": created }));
    }
    let status = if created { "registered" } else { "already registered" };
    print(format!("{status} as version {version} of {subject}, with id {id}\n").as_bytes())
}

pub(super) async fn check(
    context: &Context,
    registry: &SchemaRegistry,
    args: &CheckArgs,
) -> Result<(), Failure> {
    let subject = &args.schema.subject;
    let file = args.schema.load().await?;
    if !args.allow_new && registry.subject(subject).await?.subjects.is_empty() {
        return Err(Failure::refused(format!(
            "subject {subject} has no versions to compare with: see `caudal schema list`, or pass --allow-new for its first \
             version"
        )));
    }
    compare(context, registry, subject, &file).await
}

/// Prints whether the schema is compatible with the subject, and fails if it is not.
async fn compare(
    context: &Context,
    registry: &SchemaRegistry,
    subject: &str,
    file: &SchemaFile,
) -> Result<(), Failure> {
    let checked =
        registry.check(subject, &file.definition, None).await.map_err(|error| file.failure(error))?;
    let (level, found) = (&checked.compatibility, &checked.incompatibilities);
    let (mut table, mut problems) = (Table::new(&["field", "problem"]), Vec::new());
    for it in found {
        table.row([if it.path.is_empty() { "-" } else { &it.path }.to_owned(), it.problem.clone()]);
        problems
            .push(json!({ "version": it.version, "field": it.path, "rule": it.rule, "problem": it.problem }));
    }
    match (context.json, found.is_empty()) {
        (true, compatible) => context
            .print_json(&json!({ "subject": subject, "compatible": compatible, "problems": problems }))?,
        (false, true) => print(format!("compatible with {subject} ({level})\n").as_bytes())?,
        (false, false) => context.print_table(&table)?,
    }
    let Some(version) = found.first().map(|it| it.version) else { return Ok(()) };
    Err(Failure::refused(format!(
        "the schema is not {level} compatible with version {version} of {subject}: change it, or choose another level with \
         `caudal schema compatibility`"
    )))
}
