//! `caudal schema compatibility`, `mode` and `delete`.

use caudal_client::administration::schemas::Deletion;
use caudal_client::administration::topics::TopicDescription;
use caudal_client::{Client, Error, SchemaRegistry};
use caudal_schema::{Compatibility, Layout};
use serde_json::json;

use super::lookup::Selector;
use crate::confirm::confirm_unchanged;
use crate::context::{Context, print, tell};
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

/// The topics that one request describes.
const TOPICS_PER_REQUEST: usize = 100;

#[derive(Debug, clap::Args)]
pub(super) struct ModeArgs {
    /// The subject [default: all subjects without a mode of their own]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    subject: Option<String>,
    /// The new mode; readonly-override also overrides the modes of subjects
    #[arg(long, value_name = "MODE", ignore_case = true, value_parser = ["readwrite", "readonly", "readonly-override"])]
    set: Option<String>,
    /// Return to the default mode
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
    let list = registry.including_deleted().subject(name.unwrap_or_default()).await?;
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

pub(super) async fn mode(
    context: &Context,
    registry: &SchemaRegistry,
    args: ModeArgs,
) -> Result<(), Failure> {
    let name = args.subject.as_deref();
    if args.set.is_some() || args.unset {
        registry
            .set_mode(name, args.set.map(|mode| mode.to_uppercase().replace('-', "_")).as_deref())
            .await?;
    }
    let list = registry.including_deleted().subject(name.unwrap_or_default()).await?;
    let subject = name.and(list.subjects.first());
    if let Some(name) = name.filter(|_| subject.is_none_or(|it| it.versions.is_empty())) {
        context.note(&format!("subject {name} has no versions yet"));
    }
    let (own, global) = (subject.and_then(|it| it.settings.mode.as_deref()), list.settings.mode.as_deref());
    let mode = global.filter(|mode| *mode == "READONLY_OVERRIDE").or(own).or(global).unwrap_or("READWRITE");
    if context.json {
        return context.print_json(&json!({ "subject": name, "mode": mode }));
    }
    print(format!("{mode}\n").as_bytes())
}

fn setting<'a>(topic: &'a TopicDescription, key: &str) -> Option<&'a str> {
    topic.configs.iter().find(|it| it.key == key).map(|it| it.value.as_str())
}

fn validates_with(topic: &TopicDescription, subject: &str) -> bool {
    let validates = |part: &str| {
        setting(topic, &format!("schema.validation.{part}")).is_some_and(|level| level != "none")
    };
    let uses_record_names = |part: &str| {
        setting(topic, &format!("confluent.{part}.subject.name.strategy"))
            .is_some_and(|it| it.ends_with(".TopicRecordNameStrategy"))
            && subject.rsplit_once('-').is_some_and(|(prefix, _)| prefix == topic.name)
    };
    let parts = [
        ("key", format!("{}-key", topic.name)),
        ("value", Layout::of_topic(&topic.name, |key| setting(topic, key)).0),
    ];
    parts.iter().any(|(part, name)| validates(part) && (name == subject || uses_record_names(part)))
}

fn reads_without_ids(topic: &TopicDescription, subject: &str) -> bool {
    Layout::of_topic(&topic.name, |key| setting(topic, key)) == (subject.to_owned(), Layout::Bare)
}

/// Warns of the topics that use a subject in this way, among those whose settings the user may see.
async fn warn(
    client: &Client,
    subject: &str,
    uses: fn(&TopicDescription, &str) -> bool,
    effect: &str,
) -> Result<(), Error> {
    let needs_subject = |topic: &TopicDescription| uses(topic, subject);
    let (admin, mut names) = (client.admin(), Vec::new());
    for topics in admin.list_topics(false).await?.chunks(TOPICS_PER_REQUEST) {
        let described =
            admin.describe_topics(&topics.iter().map(|it| it.name.as_str()).collect::<Vec<_>>()).await?;
        names.extend(
            described
                .into_iter()
                .filter(|(_, it)| it.as_ref().is_ok_and(needs_subject))
                .map(|(name, _)| name),
        );
    }
    if !names.is_empty() {
        tell(&format!("warning: {effect}: {}", names.join(", ")));
    }
    Ok(())
}

pub(super) async fn delete(context: &Context, client: &Client, args: DeleteArgs) -> Result<(), Failure> {
    let registry = client.schemas();
    let DeleteArgs { selector: Selector { subject, version }, permanent, yes } = args;
    registry.including_deleted().by_subject(&subject, version).await?;
    let what = version.map_or("all versions".to_owned(), |version| format!("version {version}"));
    let how = if permanent { "permanently " } else { "" };
    let live_versions = async || -> Result<Vec<i32>, Failure> {
        let found = registry.subject(&subject).await?.subjects.pop();
        Ok(found.iter().flat_map(|it| &it.versions).map(|it| it.version).collect())
    };
    let live = live_versions().await?;
    let empties =
        !live.is_empty() && !permanent && live.iter().all(|it| version.is_none_or(|number| number == *it));
    if empties {
        warn(
            client,
            &subject,
            validates_with,
            &format!("without a version of {subject}, these topics reject records"),
        )
        .await?;
    } else if permanent {
        warn(
            client,
            &subject,
            reads_without_ids,
            "records without ids will be read with another version, perhaps wrongly, in",
        )
        .await?;
    }
    if !yes {
        confirm_unchanged(&format!("{how}delete {what} of subject {subject}"), live, live_versions()).await?;
    }
    let deletion = if permanent { Deletion::Permanent } else { Deletion::Soft };
    let versions = registry.delete(&subject, version, deletion).await?;
    if context.json {
        return context
            .print_json(&json!({ "subject": subject, "versions": versions, "permanent": permanent }));
    }
    print(format!("{how}deleted {} of {subject}\n", counted(versions.len() as u64, "version")).as_bytes())
}
