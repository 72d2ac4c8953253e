//! `caudal remote recover`.

use std::collections::BTreeMap;

use caudal_client::administration::storage::{
    PreviewDepth, RecoveredTopic, RemoteRecovery, RemoteTopic, RemoteTopics,
};
use caudal_client::{Admin, Error, Reason};

use super::recovery_report::{Partition, Report, Topic};
use super::schemas;
use crate::concurrency::concurrently;
use crate::confirm::confirm_async;
use crate::context::{Context, tell};
use crate::counted::counted;
use crate::failure::{Failure, one_line};
use crate::tally::Tally;
use crate::values::{Pair, config_pair};

const EXAMPLES: &str = "Examples:
  caudal remote recover --all --dry-run --verify
  caudal remote recover --all --yes
  caudal remote recover flights --as flights-old -c retention.ms=-1";

/// Take over the topics and schemas of a lost cluster from the remote store, without copying records; can be repeated
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Names or ids from `caudal remote list`
    #[arg(value_name = "TOPIC", required_unless_present = "all")]
    topics: Vec<String>,
    /// Recover every topic in the store
    #[arg(long, conflicts_with = "topics")]
    all: bool,
    /// Recover a single topic under this name
    #[arg(long = "as", value_name = "NAME", conflicts_with = "all")]
    new_name: Option<String>,
    /// The replication factor [default: the original one, if the cluster has enough brokers]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    replicas: Option<i32>,
    /// Replace a topic setting; the original retention otherwise applies at once
    #[arg(short, long = "config", value_name = "KEY=VALUE", value_parser = config_pair)]
    configs: Vec<Pair>,
    /// Do not require that the old cluster has been inactive for five minutes
    #[arg(long)]
    force: bool,
    /// Do not import the old cluster's schemas; their ids are still reserved
    #[arg(long)]
    no_schemas: bool,
    /// Show what would be recovered, and what retention would delete, without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Also download and check every object; the old cluster may be running
    #[arg(long, requires = "dry_run")]
    verify: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    if args.new_name.is_some() && args.topics.len() != 1 {
        return Err(Failure::usage("--as needs exactly one topic"));
    }
    let client = context.connect().await?;
    let admin = client.admin();
    let store = admin.list_remote_topics().await?;
    let selected = select(&store, &args)?;
    if !args.dry_run {
        let topics = counted(selected.len() as u64, "topic");
        confirm_async(
            &format!("take over {topics} in {}, which the old cluster can then no longer use", store.url),
            args.yes,
        )
        .await?;
    }
    let mut report = Report { dry_run: args.dry_run, verify: args.verify, ..Report::default() };
    let (mut results, mut accepted) = (Vec::new(), Vec::new());
    for topic in &selected {
        let result = admin.recover_remote_topic(&topic.id, options(&args, topic, true)).await;
        accepted.extend(result.as_ref().is_ok_and(|it| args.verify || !it.existed).then_some(*topic));
        results.push(result);
    }
    // The schemas come first, because a topic that was taken over no longer names its old cluster.
    let mut schemas_result = Ok(());
    if !args.no_schemas {
        let imported =
            schemas::import(&client.schemas(), &accepted, args.dry_run, &mut report.warnings).await;
        schemas_result = imported.map(|count| report.schemas = count);
    }
    if !args.dry_run {
        if schemas_result.is_err() {
            report.print_warnings();
            return schemas_result.map_err(|failure| failure.about("no topic was recovered"));
        }
        // The partitions of all topics open concurrently.
        for (topic, result) in selected.iter().zip(&mut results).filter(|(_, result)| result.is_ok()) {
            *result = admin.recover_remote_topic(&topic.id, options(&args, topic, false)).await;
        }
    }
    if results
        .iter()
        .filter_map(|result| result.as_ref().err())
        .any(|it| it.reason() == Some(Reason::TopicExists))
    {
        context.note("to recover a topic whose name is in use, pass its id and --as NAME");
    }
    let mut tally = Tally::default();
    for (stored, result) in selected.into_iter().zip(results) {
        let described = async { describe(&admin, &stored.id, result?, &args).await };
        let topic = tally.take(described.await).unwrap_or_else(|error| Topic {
            name: stored.name.clone(),
            error: Some(error),
            ..Topic::default()
        });
        report.topics.push(Topic { topic_id: stored.id.clone(), ..topic });
    }
    report.print(context)?;
    let damage = match report.problems().len() as u64 {
        0 => Ok(()),
        count => Err(Failure::refused(format!("found {} in {}", counted(count, "problem"), store.url))),
    };
    first_failure([schemas_result, damage, tally.finish("topics", "recovered")])
}

/// Prints the other failures.
fn first_failure(results: [Result<(), Failure>; 3]) -> Result<(), Failure> {
    let mut failures = results.into_iter().filter_map(Result::err);
    let first = failures.next();
    failures.for_each(|failure| tell(&format!("error: {}", one_line(&failure.to_string()))));
    first.map_or(Ok(()), Err)
}

fn options(args: &Args, topic: &RemoteTopic, validate_only: bool) -> RemoteRecovery {
    let mut options = RemoteRecovery::default();
    (options.name, options.replicas, options.configs) = (args.new_name.clone(), args.replicas, configs(args));
    // A rehearsal is meant for a cluster that is still running.
    options.force = args.force || (validate_only && args.verify && topic.state == "in-use");
    options.validate_only = validate_only;
    options
}

fn configs(args: &Args) -> BTreeMap<String, String> {
    args.configs.iter().map(|pair| (pair.key.clone(), pair.value.clone())).collect()
}

/// Never guesses between topics of one name.
fn select<'a>(store: &'a RemoteTopics, args: &Args) -> Result<Vec<&'a RemoteTopic>, Failure> {
    let available =
        || store.topics.iter().filter(|topic| !matches!(&*topic.state, "deleting" | "taken-over"));
    let is_foreign = |topic: &&RemoteTopic| topic.state != "local";
    let mut wanted: Vec<&String> =
        if args.all { available().map(|it| &it.name).collect() } else { args.topics.iter().collect() };
    wanted.dedup();
    let mut selected = Vec::new();
    for word in wanted {
        let (foreign, local): (Vec<_>, Vec<_>) =
            available().filter(|it| it.name == *word || it.id == *word).partition(is_foreign);
        if foreign.len() > 1 {
            let ids = Vec::from_iter(foreign.iter().map(|topic| topic.id.as_str())).join(", ");
            return Err(Failure::refused(format!(
                "several topics are named {word:?} ({ids}): see `caudal remote list`, and recover them by id"
            )));
        }
        let missing = || {
            Failure::refused(format!(
                "{} has no recoverable topic {word:?}: see `caudal remote list`",
                store.url
            ))
        };
        selected.push(*foreign.first().or(local.first()).ok_or_else(missing)?);
    }
    let owners: Vec<_> =
        selected.iter().copied().filter(is_foreign).filter_map(|it| it.store_id.as_ref()).collect();
    if args.all && args.force && owners.iter().any(|owner| *owner != owners[0]) {
        return Err(Failure::refused(
            "the store has topics of several other clusters: name the topics, or omit --force",
        ));
    }
    if selected.is_empty() {
        return Err(Failure::refused(format!(
            "{} has no topics to recover: check the brokers' remote.url",
            store.url
        )));
    }
    Ok(selected)
}

/// After a takeover, this waits until every partition has adopted its objects and has a leader.
async fn describe(admin: &Admin, id: &str, topic: RecoveredTopic, args: &Args) -> Result<Topic, Error> {
    let mut partitions = Vec::new();
    if !args.dry_run {
        let lookups = (0..topic.partitions).map(|partition| admin.remote_offsets(&topic.name, partition));
        for (partition, offsets) in (0..).zip(concurrently(lookups).await) {
            let offsets = offsets?;
            let (log_start, end_offset) = (offsets.start, offsets.recovered_end.max(offsets.start));
            partitions.push(Partition { partition, log_start, end_offset, preview: None });
        }
    } else if args.verify || !topic.existed {
        // One at a time, because each lists or downloads the partition's objects.
        for partition in 0..topic.partitions {
            let depth = if args.verify { PreviewDepth::Objects } else { PreviewDepth::Offsets };
            let preview = admin.preview_remote_partition(id, partition, &configs(args), depth).await?;
            partitions.push(Partition::previewed(partition, preview));
        }
    }
    Ok(Topic {
        name: topic.name,
        replicas: Some(topic.replicas),
        existed: topic.existed,
        partitions,
        ..Topic::default()
    })
}
