//! `caudal schema compatibility` and `delete`.

use caudal_client::SchemaRegistry;
use caudal_schema::Compatibility;
use serde_json::json;

use super::lookup::Selector;
use crate::confirm::confirm;
use crate::context::{Context, print};
use crate::counted::counted;
use crate::failure::Failure;

#[derive(Debug, clap::Args)]
pub(super) struct LevelArgs {
    /// The subject [default: all subjects without a level of their own]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    subject: Option<String>,
    /// The new level: none, backward, forward or full; add -transitive to compare with all versions
    #[arg(long, value_name = "LEVEL", value_parser = parse_level)]
    set: Option<Compatibility>,
    /// Return to the default level
    #[arg(long, conflicts_with = "set")]
    unset: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct DeleteArgs {
    /// The subject, and its version [default: all versions]
    #[arg(value_name = "SUBJECT[@VERSION]")]
    selector: Selector,
    /// Remove versions that are already deleted, so that their records can no longer be decoded
    #[arg(long)]
    permanent: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

fn parse_level(text: &str) -> Result<Compatibility, String> {
    let names = Compatibility::ALL.map(Compatibility::name).join(", ");
    Compatibility::from_name(&text.replace('-', "_")).ok_or(format!("use one of {names}"))
}

pub(super) async fn level(
    context: &Context,
    registry: &SchemaRegistry,
    args: LevelArgs,
) -> Result<(), Failure> {
    let name = args.subject.as_deref();
    if args.set.is_some() || args.unset {
        registry.set_compatibility(name, args.set.map(Compatibility::name)).await?;
    }
    let list = registry.subject(name.unwrap_or_default(), true).await?;
    let subject = name.and(list.subjects.first());
    if let Some(name) = name.filter(|_| subject.is_none_or(|it| it.versions.is_empty())) {
        context.note(&format!("subject {name} has no versions yet"));
    }
    let level = super::read::level(&list, subject);
    if context.json {
        return context.print_json(&json!({ "subject": name, "compatibility": level }));
    }
    print(format!("{level}\n").as_bytes())
}

pub(super) async fn delete(
    context: &Context,
    registry: &SchemaRegistry,
    args: DeleteArgs,
) -> Result<(), Failure> {
    let DeleteArgs { selector: Selector { subject, version }, permanent, yes } = args;
    registry.by_subject(&subject, version, true).await?;
    let what = version.map_or("all versions".to_owned(), |version| format!("version {version}"));
    let how = if permanent { "permanently " } else { "" };
    confirm(&format!("{how}delete {what} of subject {subject}"), yes)?;
    let versions = registry.delete(&subject, version, permanent).await?;
    if context.json {
        return context
            .print_json(&json!({ "subject": subject, "versions": versions, "permanent": permanent }));
    }
    print(format!("{how}deleted {} of {subject}\n", counted(versions.len() as u64, "version")).as_bytes())
}
