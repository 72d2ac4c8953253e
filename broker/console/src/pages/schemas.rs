//! The subjects of the schema registry, and their versions.

use caudal_broker_api::access::{Operation, ResourceType, Right};
use caudal_display::size::show_size;
use caudal_proto::v1;
use caudal_proto::v1::get_schema_request::Schema as Lookup;
use caudal_schema::{Compatibility, Format};
use maud::{Markup, html};

use crate::call::Call;
use crate::limits::DETAIL_BYTES;
use crate::reply::{Failure, Outcome};
use crate::url::Url;
use crate::view::difference::{Difference, in_lines};
use crate::view::icons::Icon;
use crate::view::layout::{Page, Section};
use crate::view::table::{Paging, filter, numeric, table, text};
use crate::view::text::{plural, visible};
use crate::view::value::Value;
use crate::view::widgets::{Tone, card, command, copy_button, empty, figures, message, name_link};

pub(crate) fn subject_url(call: &Call, subject: &str) -> Url {
    call.options.url("/schema").with("id", subject)
}

fn format_label(name: &str) -> String {
    Format::from_name(name).map_or_else(|| name.to_owned(), |format| format.to_string())
}

pub(crate) fn schema_card(title: &str, definition: &v1::SchemaDefinition) -> Markup {
    let schema = Value::new(definition.text.as_bytes(), DETAIL_BYTES);
    card(
        title,
        html! { span.hint { (format_label(&definition.format)) } },
        html! { div.code { (schema.block()) (copy_button("Copy the schema")) } },
    )
}

/// A reference as `caudal schema register --reference` takes it.
pub(crate) fn reference_text(reference: &v1::SchemaReference) -> String {
    format!("{}={}@{}", reference.name, reference.subject, reference.version)
}

/// An older and a newer schema, each with its title, and with their differences marked.
pub(crate) fn comparison(schemas: [(&str, &v1::SchemaDefinition); 2]) -> Markup {
    let [old, new] = schemas.map(|(_, definition)| compared_text(definition));
    let difference = Difference::new([&old, &new]);
    html! {
        p {
            (difference.summary())
            @if schemas.iter().any(|(_, definition)| definition.text.len() > DETAIL_BYTES) {
                " Only the first " (show_size(DETAIL_BYTES as u64)) " of each schema are shown and compared."
            }
        }
        div.halves {
            @for ((title, definition), block) in schemas.into_iter().zip(difference.blocks()) {
                (card(title, html! { span.hint { (format_label(&definition.format)) } }, html! { div.code { (block) } }))
            }
        }
    }
}

/// The text of a schema, followed by the other parts in which two versions can differ.
fn compared_text(definition: &v1::SchemaDefinition) -> String {
    let end = definition.text.floor_char_boundary(DETAIL_BYTES);
    let mut text = in_lines(definition.text[..end].trim_end(), end < definition.text.len());

    for reference in &definition.references {
        text.extend(["\nReference: ", &reference_text(reference)]);
    }
    if !definition.metadata.is_empty() {
        text.extend(["\nMetadata: ", &in_lines(&definition.metadata, false)]);
    }
    text
}

fn register_button(call: &Call, subject: &str, label: &str) -> Markup {
    let url = call.options.url("/schema/register").with("subject", subject);
    html! { a.button.primary href=(url) { (Icon::PLUS) (label) } }
}

/// The number and the schema of the version that the parameter `compare` names.
async fn compared(call: &Call, subject: &str) -> Result<Option<(i32, v1::SchemaDefinition)>, Failure> {
    let Some(version) = call.parameters.number::<i32>("compare", "version")? else { return Ok(None) };
    let request = v1::GetSchemaRequest {
        schema: Some(Lookup::Subject(subject.to_owned())),
        version: Some(version),
        deleted: true,
    };
    let definition = call.context.get_schema(request).await?.schema.and_then(|it| it.definition);
    Ok(Some((version, definition.unwrap_or_default())))
}

/// Compares the older of two versions with the newer one.
fn version_comparison(mut versions: [(i32, &v1::SchemaDefinition); 2]) -> Markup {
    versions.sort_by_key(|(number, _)| *number);
    let [(old_title, old), (new_title, new)] =
        versions.map(|(number, schema)| (format!("Version {number}"), schema));
    comparison([(&old_title, old), (&new_title, new)])
}

/// The compatibility level in effect.
fn level<'a>(list: &'a v1::ListSubjectsResponse, subject: &'a v1::SchemaSubject) -> &'a str {
    let mut levels = subject.settings.iter().chain(&list.settings).map(|it| it.compatibility.as_str());
    levels.find(|level| !level.is_empty()).unwrap_or(Compatibility::default().name())
}

pub(crate) async fn list(call: &Call) -> Outcome {
    let (all, contains) = (call.options.url("/schemas"), call.parameters.text("q").trim());
    let (paging, lower_case) = (Paging::parse(&call.parameters)?, contains.to_lowercase());
    let list = call.context.list_subjects(v1::ListSubjectsRequest::default()).await?;
    let matching = list.subjects.iter().filter(|it| it.name.to_lowercase().contains(&lower_case));
    let subjects: Vec<_> = matching.filter_map(|it| Some((it, it.versions.last()?))).collect();
    let columns = [
        text("Subject"),
        text("Type"),
        text("Compatibility").wide(),
        numeric("Latest version"),
        numeric("Id").wide(),
    ];
    let rows = paging.of(&subjects).map(|(subject, latest)| {
        [
            name_link(&subject.name, subject_url(call, &subject.name)),
            visible(&format_label(&latest.format)),
            visible(level(&list, subject)),
            html! { (latest.version) },
            html! { (latest.id) },
        ]
    });
    let body = html! {
        @if list.following {
            (message(Tone::Neutral, "this registry is a copy, and rejects new schemas until the migration is finished"))
        }
        @if list.subjects.is_empty() {
            (empty("No schemas to show", html! {
                p { "Register an Avro, Protobuf or JSON schema to decode and validate a topic's records." }
                (command("caudal schema register orders-value order.avsc"))
            }))
        } @else {
            div.card {
                header { (filter("Filter subjects", all.clone(), &call.parameters)) span.hint { (plural(subjects.len(), "subject")) } }
                @if subjects.is_empty() {
                    p.blank { "No subject matches the filter. " a href=(all) { "Show all subjects" } }
                } @else {
                    (table("Subjects", columns, rows))
                    (paging.links(subjects.len(), &all.with("q", contains)))
                }
            }
        }
    };
    let may_register = call.offers_some(ResourceType::Topic, Operation::Write)
        || call.offers(Right::cluster(Operation::Alter));
    let actions = html! { @if may_register { (register_button(call, "", "Register schema")) } };
    Ok(Page { actions, ..Page::new(Section::Schemas, "Schemas", body) }.into())
}

/// The `version` of the subject `id`, or the schema whose id is `schema`.
pub(crate) async fn single(call: &Call) -> Outcome {
    let (name, paging) = (call.parameters.text("id"), Paging::parse(&call.parameters)?);
    let lookup = match name {
        "" => Lookup::Id(call.parameters.required("schema", "schema id")?),
        name => Lookup::Subject(name.to_owned()),
    };
    let version = call.parameters.number::<i32>("version", "version")?;
    let request = v1::GetSchemaRequest { schema: Some(lookup), version, deleted: version.is_some() };
    let found = call.context.get_schema(request).await?;
    let v1::RegisteredSchema { id, definition, .. } = found.schema.unwrap_or_default();
    let definition = definition.unwrap_or_default();
    let list =
        call.context.list_subjects(v1::ListSubjectsRequest { name: name.to_owned(), deleted: true }).await?;
    let versions =
        list.subjects.iter().flat_map(|it| it.versions.iter().rev().map(move |version| (&it.name, version)));
    let versions: Vec<_> = versions.filter(|(_, version)| !name.is_empty() || version.id == id).collect();
    let (shown, compared) = (found.version.as_ref().map(|it| it.version), compared(call, name).await?);
    let rows = paging.of(&versions).map(|(subject, it)| {
        let link = name_link(
            &format!("Version {}", it.version),
            subject_url(call, subject).with("version", it.version),
        );
        [
            html! { (link) @if it.deleted { " " span.tag { "deleted" } } },
            html! { span.name { (visible(subject)) } },
            html! { (it.id) },
            html! {
                @if let Some(shown) = shown.filter(|shown| *shown != it.version) {
                    a href=(subject_url(call, subject).with("version", shown).with("compare", it.version)) { "Compare" }
                }
            },
        ]
    });
    let format = format_label(&definition.format);
    let here = call.options.url("/schema").keeping(&call.parameters, &["id", "version", "schema"]);
    let body = html! {
        @if let Some((it, subject)) = found.version.as_ref().zip(list.subjects.first()) {
            (figures(&[("Version", &it.version), ("Id", &id), ("Type", &format), ("Compatibility", &level(&list, subject))]))
        }
        @match compared.zip(shown) {
            Some(((number, other), shown)) => (version_comparison([(number, &other), (shown, &definition)])),
            None => (schema_card("Schema", &definition)),
        }
        @if !definition.references.is_empty() { (references(call, &definition.references)) }
        (card("Versions", html! {}, html! {
            (table("Versions", [text("Version"), text("Subject"), numeric("Id"), text("Comparison")], rows)) (paging.links(versions.len(), &here))
        }))
        (command(&format!("caudal schema show --id {id}")))
    };
    let title = if name.is_empty() { format!("Schema {id}") } else { name.to_owned() };
    let parents = vec![("Schemas".to_owned(), call.options.url("/schemas"))];
    let may_register =
        !name.is_empty() && !call.options.read_only && call.context.may_add_version(name.to_owned()).await?;
    let actions = html! { @if may_register { (register_button(call, name, "New version")) } };
    Ok(Page { parents, actions, ..Page::new(Section::Schemas, &title, body) }.into())
}

fn references(call: &Call, references: &[v1::SchemaReference]) -> Markup {
    let rows = references.iter().map(|it| {
        let link = name_link(&it.subject, subject_url(call, &it.subject).with("version", it.version));
        [html! { span.name { (visible(&it.name)) } }, link, html! { (it.version) }]
    });
    card(
        "References",
        html! {},
        table("References", [text("Name"), text("Subject"), numeric("Version")], rows),
    )
}
