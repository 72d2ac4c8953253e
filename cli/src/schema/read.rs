//! `caudal schema list` and `show`.

use caudal_client::SchemaRegistry;
use caudal_client::administration::schemas::{RegisteredSchema, SchemaSubject, SubjectList};
use caudal_schema::Compatibility;
use caudal_schema::protobuf::spells_out_entries;
use serde_json::json;

use super::lookup::Selector;
use crate::context::{Context, print};
use crate::failure::Failure;
use crate::glob::matches;
use crate::table::Table;

#[derive(Debug, clap::Args)]
pub(super) struct ListArgs {
    /// List only matching subjects (* matches any text, ? matches one character)
    pattern: Option<String>,
    /// Include deleted versions and subjects
    #[arg(long)]
    deleted: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct ShowArgs {
    /// The subject, and its version [default: the latest]
    #[arg(value_name = "SUBJECT[@VERSION]", required_unless_present = "id")]
    selector: Option<Selector>,
    /// Show the schema with this id instead
    #[arg(long, conflicts_with = "selector")]
    id: Option<i32>,
}

/// The compatibility level in effect.
pub(super) fn level<'a>(list: &'a SubjectList, subject: Option<&'a SchemaSubject>) -> &'a str {
    let own = subject.and_then(|subject| subject.settings.compatibility.as_deref());
    own.or(list.settings.compatibility.as_deref()).unwrap_or(Compatibility::default().name())
}

pub(super) async fn list(
    context: &Context,
    registry: &SchemaRegistry,
    args: ListArgs,
) -> Result<(), Failure> {
    let list = if args.deleted {
        registry.including_deleted().subjects().await?
    } else {
        registry.subjects().await?
    };
    let mut subjects = Vec::new();
    let mut table = Table::new(&["subject", "version", "id", "type", "compatibility"]).right(&[1, 2]);
    for subject in list.subjects.iter().filter(|it| matches(args.pattern.as_deref().unwrap_or("*"), &it.name))
    {
        let Some(latest) = subject.versions.iter().max_by_key(|it| (!it.deleted, it.version)) else {
            continue;
        };
        let level = level(&list, Some(subject));
        let name = format!("{}{}", subject.name, if latest.deleted { " (deleted)" } else { "" });
        table.row([
            name,
            latest.version.to_string(),
            latest.id.to_string(),
            latest.format.clone(),
            level.to_owned(),
        ]);
        let versions: Vec<_> = subject.versions.iter().map(|it| it.version).collect();
        subjects.push(json!({
            "subject": subject.name, "version": latest.version, "id": latest.id, "type": latest.format,
            "versions": versions, "compatibility": level, "deleted": latest.deleted,
        }));
    }
    if list.following {
        context.note("the registry is a copy, and rejects new schemas until `caudal migrate finish`");
    }
    if context.json {
        context.print_json(&json!({ "subjects": subjects }))
    } else {
        context.print_table(&table)
    }
}

pub(super) async fn show(
    context: &Context,
    registry: &SchemaRegistry,
    args: ShowArgs,
) -> Result<(), Failure> {
    let found = match &args.selector {
        Some(it) if it.version.is_some() => {
            registry.including_deleted().by_subject(&it.subject, it.version).await?
        }
        Some(it) => registry.by_subject(&it.subject, None).await?,
        None => registry.by_id(args.id.unwrap_or_default()).await?,
    };
    let stored = &found.schema.definition.text;
    let schema = spells_out_entries(stored).then(|| super::lookup::parse(&found).ok()).flatten();
    let served = schema.as_ref().map_or(stored.as_str(), |schema| schema.served(stored)).to_owned();
    let RegisteredSchema { id, definition, .. } = found.schema;
    let (version, deleted) = found.version.map(|it| (it.version, it.deleted)).unzip();
    if context.json {
        let references = definition.references.iter();
        let references: Vec<_> = references
            .map(|it| json!({ "name": it.name, "subject": it.subject, "version": it.version }))
            .collect();
        return context.print_json(&json!({
            "subject": args.selector.map(|it| it.subject), "version": version, "deleted": deleted, "id": id,
            "type": definition.format, "references": references, "schema": definition.text,
        }));
    }
    let version = version.map(|version| format!(", version {version}")).unwrap_or_default();
    let deleted = if deleted == Some(true) { " (deleted)" } else { "" };
    context.note(&format!("{} schema {id}{version}{deleted}", definition.format));
    for it in &definition.references {
        context.note(&format!("reference {}={}@{}", it.name, it.subject, it.version));
    }
    print(format!("{}\n", served.trim_end()).as_bytes())
}
