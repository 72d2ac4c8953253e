//! `caudal backup create`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use caudal_client::administration::topics::PartitionScope;
use caudal_client::{Admin, ErrorKind};
use caudal_transfer::backup::{self, CreateOptions, Created};
use serde::Serialize;

use super::list::{Run, table};
use super::{Selection, warn};
use crate::bench::Progress;
use crate::clock;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::values::parse_duration;

const EXAMPLES: &str = "Examples:
  caudal backup create /backups/prod
  caudal backup create /backups/orders --topic 'orders*' --no-users";

/// Back up records, topic settings, group offsets, queues, schemas, users and ACLs; a later run copies only what is new
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// A new or empty directory or s3://, gs:// or az:// URL, or an earlier backup of this cluster
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    #[command(flatten)]
    selection: Selection,
    /// Omit all records; for a cluster whose topics can be recovered from tiered storage
    #[arg(long, conflicts_with = "full")]
    no_records: bool,
    /// Omit group offsets and queues
    #[arg(long)]
    no_groups: bool,
    /// Omit the schema registry
    #[arg(long)]
    no_schemas: bool,
    /// Omit users and ACLs
    #[arg(long)]
    no_users: bool,
    /// Omit the users' password hashes and keys, and the URLs of push subscriptions
    #[arg(long)]
    no_credentials: bool,
    /// Copy all records again, so that pruning the earlier runs frees what compaction has removed
    #[arg(long)]
    full: bool,
    /// How long to wait for transactions that are open when the run begins
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "60s")]
    wait: Duration,
}

#[derive(Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    run: &'a Run,
    copied_records: u64,
    damaged_topics: &'a BTreeSet<String>,
    warnings: &'a [String],
}

/// ACLs hide topics and groups without a trace. Only a user who may describe the cluster sees the names of all.
async fn check_sees_all(admin: &Admin, args: &Args, visible: &[String]) -> Result<(), Failure> {
    match admin.problems().await {
        Err(error) if error.kind() == ErrorKind::Denied && args.selection.topics.is_empty() => {
            return Err(Failure::usage(
                "you may not describe the cluster, so the backup could lack topics and groups that you cannot see: name its \
                 topics with --topic, or use an administrator",
            ));
        }
        Err(error) if error.kind() == ErrorKind::Denied => return Ok(()),
        checked => drop(checked?),
    }

    let visible: BTreeSet<&String> = visible.iter().collect();
    let mut states = admin.partition_states(PartitionScope::UserTopics).await?;
    states.retain(|state| args.selection.contains(&state.topic) && !visible.contains(&state.topic));
    // The topic may have been created since the first list.
    let Some(topic) = states.first().map(|state| &state.topic) else { return Ok(()) };
    if admin.list_topics(false).await?.iter().any(|it| it.name == *topic) {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "you may not describe topic {topic:?}, so the backup would lack it: leave it out with --topic or --exclude, or use an \
         administrator"
    )))
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let location = super::locate(context, &args.directory)?;
    let client = context.connect().await?;
    let names: Vec<String> =
        client.admin().list_topics(false).await?.into_iter().map(|topic| topic.name).collect();
    check_sees_all(&client.admin(), &args, &names).await?;
    let unmatched =
        |pattern| Failure::refused(format!("no topic matches {pattern:?}: see `caudal topic list`"));
    args.selection.apply(names).map_err(unmatched)?;
    let options = CreateOptions {
        topics: Box::new(move |name| args.selection.contains(name)),
        schemas: !args.no_schemas,
        users: !args.no_users,
        credentials: !args.no_credentials,
        records: !args.no_records,
        full: args.full,
        groups: !args.no_groups,
        wait: args.wait,
        clock: clock::wall_ms,
    };
    let records = Arc::new(AtomicU64::new(0));
    let progress = Progress::start(context, "copied", Arc::clone(&records));
    let Created { manifest, warnings, damaged_topics } =
        backup::create(&client, &location, &options, &records).await?;
    drop(progress);
    warn(&warnings);
    let (run, copied_records) = (Run::of(&manifest), records.load(Ordering::Relaxed));
    if context.json {
        context.print_json(&Document {
            run: &run,
            copied_records,
            damaged_topics: &damaged_topics,
            warnings: &warnings,
        })?;
    } else {
        context.print_table(&table(&[run]))?;
        if manifest.schemas() > 0 {
            context.note(&format!("the run has {}", counted(manifest.schemas() as u64, "schema")));
        }
        context.note(&format!(
            "copied {} to {}",
            counted(copied_records, "record"),
            args.directory.display()
        ));
    }
    if !manifest.is_incomplete() {
        return Ok(());
    }
    if damaged_topics.is_empty() {
        let message = format!("run {} was added, but it is incomplete: see the warnings above", manifest.run);
        return Err(Failure::new(Code::Partly, message));
    }

    let names = Vec::from_iter(damaged_topics.iter().map(|name| format!("{name:?}"))).join(", ");
    Err(Failure::new(
        Code::Partly,
        format!(
            "run {} was added, but the cluster cannot read all records of {} ({names}): repair them or accept their loss, as \
             `caudal cluster health` describes, and add another run",
            manifest.run,
            counted(damaged_topics.len() as u64, "topic")
        ),
    ))
}
