//! `caudal queue alter`.

use caudal_client::Admin;
use caudal_client::administration::queues::QueueOwner;
use serde::Serialize;

use super::document::{Definition, or_dash};
use super::settings::{Settings, pair};
use crate::confirm::confirm;
use crate::context::{Context, tell};
use crate::failure::Failure;
use crate::table::Table;
use crate::values::{Pair, config_pair};

const EXAMPLES: &str = "Examples:
  caudal queue alter jobs --dead-letter-topic failed --backoff 5s:10m
  caudal queue alter jobs --unset share.delivery.count.limit --dry-run
  caudal queue alter jobs --add-topic reports";

/// Change the settings, topics or owner of a queue
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The queue
    #[arg(value_name = "QUEUE")]
    name: String,
    #[command(flatten)]
    settings: Settings,
    /// Change the filter of a queue that has delays or forwards; '' removes it
    #[arg(long, value_name = "EXPRESSION", allow_hyphen_values = true)]
    filter: Option<String>,
    /// Set any queue setting by name
    #[arg(long, alias = "config", value_name = "KEY=VALUE", value_parser = config_pair)]
    set: Vec<Pair>,
    /// Reset a setting to its default
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    /// Also deliver the records of this topic
    #[arg(long, value_name = "TOPIC", value_delimiter = ',')]
    add_topic: Vec<String>,
    /// Stop delivering this topic, and discard the progress in it
    #[arg(long, value_name = "TOPIC", value_delimiter = ',')]
    remove_topic: Vec<String>,
    /// Write dead letters, and push or forward records, with the permissions of this user
    #[arg(long, value_name = "USER", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    owner: Option<String>,
    /// Acknowledge the jobs that were deleted before they were finished, so that they no longer fail `caudal cluster health`
    #[arg(long)]
    accept_removed: bool,
    /// Show the changes without applying them
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation before removing a topic
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document {
    dry_run: bool,
    name: String,
    changes: Vec<Change>,
}

#[derive(Serialize)]
struct Change {
    key: String,
    before: String,
    after: String,
}

pub(super) async fn run(context: &Context, mut args: Args) -> Result<(), Failure> {
    args.set.extend(pair("filter", args.filter));
    let annotations = args.settings.annotations();
    let settings = args.settings.with(args.set)?;
    if settings.is_empty()
        && annotations.is_empty()
        && !args.accept_removed
        && args.owner.is_none()
        && [&args.unset, &args.add_topic, &args.remove_topic].iter().all(|names| names.is_empty())
    {
        return Err(Failure::usage("nothing to change: see `caudal queue alter --help` for the flags"));
    }
    let admin = context.connect().await?.admin();
    let before = admin.describe_queue(&args.name).await?;
    let waiting = before.delays.as_ref().and_then(|delays| delays.waiting);
    if before.queue.has_delays() && settings.contains_key("filter") && waiting != Some(0) {
        tell(
            "warning: the new filter also applies to the waiting jobs, so those that do not match it will not run",
        );
    }
    let mut change = admin
        .alter_queue(&args.name)
        .owner(args.owner.clone().unwrap_or_default())
        .validate_only(args.dry_run);
    if args.accept_removed {
        change = change.accept_removed(&before);
    }
    let removed = before.totals.removed;
    let old_owner = before.owner;
    let old_annotations = before.queue.annotations.clone();
    let before = Definition::new(&before.queue);
    change = annotations.iter().fold(change, |change, name| change.annotation(*name, "true"));
    change = settings.into_iter().fold(change, |change, (key, value)| change.set(key, value));
    change = args.unset.iter().fold(change, |change, key| change.reset(key));
    change = args.add_topic.iter().fold(change, |change, topic| change.add_topic(topic));
    change = args.remove_topic.iter().fold(change, |change, topic| change.remove_topic(topic));
    if !args.remove_topic.is_empty() && !args.dry_run {
        confirm(
            &format!("discard the progress of queue {} in {}", args.name, args.remove_topic.join(", ")),
            args.yes,
        )?;
    }
    let after = change.apply().await?;
    let new_owner = after.owner.clone();
    let mut after = Definition::new(&after);
    // A setting without a default disappears when it is reset.
    for key in before.settings.keys() {
        after.settings.entry(key.clone()).or_default();
    }

    let mut changes =
        vec![Change { key: "topics".to_owned(), before: before.topics(), after: after.topics() }];
    for (key, after) in after.settings {
        changes.push(Change { before: before.settings.get(&key).cloned().unwrap_or_default(), key, after });
    }
    if let Some((old, new)) = old_owner.zip(new_owner) {
        warn_about_owner(&admin, &args.name, &old, &new, args.dry_run).await;
        changes.push(Change { key: "owner".to_owned(), before: old.name, after: new });
    }
    for name in annotations {
        let before = old_annotations.get(name).cloned().unwrap_or_default();
        changes.push(Change { key: name.to_owned(), before, after: "true".to_owned() });
    }
    if args.accept_removed {
        let key = "accepted removals".to_owned();
        changes.push(Change { key, before: String::new(), after: removed.to_string() });
    }
    changes.retain(|change| change.before != change.after);
    print(context, Document { dry_run: args.dry_run, name: args.name, changes })
}

fn print(context: &Context, document: Document) -> Result<(), Failure> {
    if context.json {
        return context.print_json(&document);
    }
    let mut table = Table::new(&["setting", "before", if document.dry_run { "planned" } else { "after" }]);
    for Change { key, before, after } in document.changes {
        table.row([key, before, after].map(or_dash));
    }
    context.print_table(&table)
}

/// Setting the dead letter topic also changes the owner, who then lends permissions to an endpoint that another user chose.
async fn warn_about_owner(admin: &Admin, queue: &str, old: &QueueOwner, new: &str, dry_run: bool) {
    if let Some(host) = old.push_host.as_ref().filter(|_| old.name != new && new != QueueOwner::NOBODY) {
        let uses = if dry_run { "would use" } else { "now use" };
        let resumes = if old.problem.is_some() { ", which can resume blocked pushes" } else { "" };
        tell(&format!(
            "warning: pushes to {host} {uses} the permissions of {new} instead of {}{resumes}; if you do not trust \
             that host, set --owner '(nobody)'",
            old.name
        ));
    }
    if dry_run {
        return;
    }
    let problem = match admin.describe_queue(queue).await {
        Ok(description) => description.owner.and_then(|owner| owner.problem),
        Err(error) => Some(format!("cannot check its owner: {error}")),
    };
    if let Some(problem) = problem {
        tell(&format!("warning: queue {queue:?}: {problem}"));
    }
}
