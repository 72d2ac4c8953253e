//! `caudal remote recover`.

use caudal_client::{Admin, Error, Reason, RecoveredTopic, RemoteRecovery, RemoteTopic, RemoteTopics};
use serde::Serialize;

use super::show_offsets;
use crate::confirm::confirm;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::Failure;
use crate::table::Table;
use crate::tally::{ErrorDocument, Tally};
use crate::values::{Pair, config_pair};

const EXAMPLES: &str = "Examples:
  caudal remote recover --all --dry-run
  caudal remote recover --all --yes
  caudal remote recover flights --as flights-old -c retention.ms=-1";

/// Take over the topics of a lost cluster from the remote store, without copying them; can be repeated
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
    /// Show what would be recovered without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document {
    dry_run: bool,
    topics: Vec<Topic>,
}

#[derive(Default, Serialize)]
struct Topic {
    name: String,
    topic_id: String,
    replicas: Option<i32>,
    existed: bool,
    /// Empty in a dry run.
    partitions: Vec<Partition>,
    error: Option<ErrorDocument>,
}

#[derive(Serialize)]
struct Partition {
    partition: i32,
    log_start: i64,
    /// The first offset that was not recovered.
    end_offset: i64,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    if args.new_name.is_some() && args.topics.len() != 1 {
        return Err(Failure::usage("--as needs exactly one topic"));
    }
    let admin = context.connect().await?.admin();
    let store = admin.list_remote_topics().await?;
    let selected = select(&store, &args)?;
    if !args.dry_run {
        let topics = counted(selected.len() as u64, "topic");
        confirm(
            &format!("take over {topics} in {}, which the old cluster can then no longer use", store.url),
            args.yes,
        )?;
    }
    let mut options = RemoteRecovery::default();
    options.configs = args.configs.into_iter().map(|pair| (pair.key, pair.value)).collect();
    (options.name, options.replicas) = (args.new_name, args.replicas);
    (options.force, options.validate_only) = (args.force, args.dry_run);
    // The partitions of all topics open concurrently.
    let mut results = Vec::new();
    for topic in &selected {
        results.push(admin.recover_remote_topic(&topic.id, options.clone()).await);
    }
    if results
        .iter()
        .any(|result| result.as_ref().is_err_and(|error| error.reason() == Some(Reason::TopicExists)))
    {
        context.note("to recover a topic whose name is in use, pass its id and --as NAME");
    }
    let (mut document, mut tally) =
        (Document { dry_run: args.dry_run, topics: Vec::new() }, Tally::default());
    for (stored, result) in selected.into_iter().zip(results) {
        let result = tally.take(async { opened(&admin, result?, args.dry_run).await }.await);
        let topic = result.unwrap_or_else(|error| Topic {
            name: stored.name.clone(),
            error: Some(error),
            ..Topic::default()
        });
        document.topics.push(Topic { topic_id: stored.id.clone(), ..topic });
    }
    if context.json { context.print_json(&document) } else { context.print_table(&table(&document)) }?;
    if document.topics.iter().any(|topic| !topic.existed && !topic.partitions.is_empty()) {
        context.note(
            "records that had not been uploaded are lost; `caudal remote verify` checks the others, and \
             `caudal backup restore` restores groups, queues and users",
        );
    }
    tally.finish("topics", "recovered")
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

/// Waits until every partition has adopted its objects and has a leader.
async fn opened(admin: &Admin, topic: RecoveredTopic, dry_run: bool) -> Result<Topic, Error> {
    let mut partitions = Vec::new();
    for partition in (0..topic.partitions).filter(|_| !dry_run) {
        let offsets = admin.remote_offsets(&topic.name, partition).await?;
        partitions.push(Partition {
            partition,
            log_start: offsets.start,
            end_offset: offsets.recovered_end.max(offsets.start),
        });
    }
    Ok(Topic {
        name: topic.name,
        replicas: Some(topic.replicas),
        existed: topic.existed,
        partitions,
        ..Topic::default()
    })
}

fn table(document: &Document) -> Table {
    let mut table = Table::new(&["topic", "replicas", "recovered offsets", "result"]).right(&[1]);
    for topic in &document.topics {
        let result = match &topic.error {
            Some(error) => error.status(),
            None if topic.existed => "already in this cluster",
            None if document.dry_run => "would be recovered",
            None => "recovered",
        };
        let replicas = topic.replicas.map_or("-".to_owned(), |count| count.to_string());
        let mut row = |name, offsets| table.row([name, replicas.clone(), offsets, result.to_owned()]);
        if topic.partitions.is_empty() {
            row(topic.name.clone(), "-".to_owned());
        }
        for it in &topic.partitions {
            row(format!("{}:{}", topic.name, it.partition), show_offsets(it.log_start, it.end_offset));
        }
    }
    table
}
