//! `caudal topic describe`.

use std::collections::BTreeMap;

use caudal_client::Admin;
use caudal_client::administration::cluster::Problem;
use caudal_client::administration::topics::{
    ConfigSource, PartitionDescription, PartitionScope, PartitionState, TopicDescription,
};
use caudal_display::duration::exact_duration;
use serde::Serialize;

use super::borrowed;
use super::readers::{self, ReaderDocument, Readers};
use super::storage::{self, RemoteDocument};
use crate::cluster::health::{if_led, warn_of_leaderless};
use crate::concurrency::concurrently;
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;
use crate::tally::{ErrorDocument, Tally};
use crate::values::{show_size, show_time};

const EXAMPLES: &str = "Examples:
  caudal topic describe flights
  caudal topic describe orders payments
  caudal topic describe flights --output json";

/// Show the partitions, offsets, readers and configuration of topics
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The topics
    #[arg(required = true, value_name = "NAME", value_delimiter = ',')]
    names: Vec<String>,
}

#[derive(Serialize)]
struct Document {
    topics: Vec<TopicDocument>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum TopicDocument {
    Found {
        name: String,
        topic_id: String,
        replicas: i32,
        internal: bool,
        records: i64,
        bytes: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        key_index: Option<KeyIndexDocument>,
        #[serde(skip_serializing_if = "Option::is_none")]
        id_window_ms: Option<i64>,
        configs: Vec<ConfigDocument>,
        partitions: Vec<PartitionDocument>,
        problems: Vec<ProblemDocument>,
        readers: Vec<ReaderDocument>,
        readers_complete: bool,
        error: Option<ErrorDocument>,
    },
    Failed {
        name: String,
        error: ErrorDocument,
    },
}

#[derive(Serialize)]
struct KeyIndexDocument {
    active: bool,
    state: String,
    bytes: u64,
}

#[derive(Serialize)]
struct ConfigDocument {
    key: String,
    value: String,
    source: &'static str,
}

#[derive(Serialize)]
struct PartitionDocument {
    partition: i32,
    leader: Option<i32>,
    leader_epoch: i32,
    replicas: Vec<i32>,
    /// `None` if the user may not see them.
    in_sync_replicas: Option<Vec<i32>>,
    log_start: i64,
    high_watermark: i64,
    bytes: u64,
    damaged: Vec<RangeDocument>,
    compaction: Option<CompactionDocument>,
    #[serde(skip_serializing_if = "Option::is_none")]
    remote: Option<RemoteDocument>,
}

#[derive(Serialize)]
struct CompactionDocument {
    clean_end: i64,
    clean_bytes: u64,
    dirty_bytes: u64,
    last_cleaned_ms: Option<i64>,
    stuck: Option<String>,
}

/// A problem that a broker has found with its replica of a partition.
#[derive(Serialize)]
struct ProblemDocument {
    partition: i32,
    node_id: i32,
    kind: String,
    text: String,
}

#[derive(Serialize)]
struct RangeDocument {
    first_offset: i64,
    last_offset: i64,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let answers = admin.describe_topics(&borrowed(&args.names)).await?;
    let problems = match admin.problems().await {
        Err(error) if error.kind() == caudal_client::ErrorKind::Denied => {
            context
                .note("replica problems are not shown: they require the describe permission on the cluster");
            Vec::new()
        }
        told => told?,
    };
    let names: Vec<&str> =
        answers.iter().filter(|(_, answer)| answer.is_ok()).map(|(name, _)| name.as_str()).collect();
    let readers = Readers::find(&admin, &names).await;
    if let Some(problem) = readers.problem() {
        context.note(&format!("warning: {problem}"));
    }
    let lookups = answers.iter().map(|(name, answer)| async {
        match answer.as_ref() {
            Ok(topic) => Ok((storage::load(&admin, topic).await?, in_sync(&admin, name).await?)),
            Err(_) => Ok::<_, Failure>(Default::default()),
        }
    });
    let details = concurrently(lookups).await;

    let mut tally = Tally::default();
    let mut topics = Vec::new();
    for ((name, answer), details) in answers.into_iter().zip(details) {
        let (remote, in_sync) = details?;
        topics.push(match tally.take(answer) {
            Ok(topic) => found(topic, remote, in_sync, &problems, &readers),
            Err(error) => TopicDocument::Failed { name, error },
        });
    }
    if context.json {
        context.print_json(&Document { topics })?;
    } else {
        print(context, &topics)?;
    }
    tally.finish("topics", "described")
}

/// The in-sync replicas by partition.
async fn in_sync(admin: &Admin, topic: &str) -> Result<BTreeMap<i32, Vec<i32>>, Failure> {
    let states = match admin.partition_states(PartitionScope::Topic(topic)).await {
        Err(error) if error.kind() == caudal_client::ErrorKind::Denied => Vec::new(),
        states => states?,
    };
    let nodes =
        |state: &PartitionState| state.replicas.iter().filter(|it| it.in_step).map(|it| it.node_id).collect();
    Ok(states.iter().map(|state| (state.partition, nodes(state))).collect())
}

fn found(
    topic: TopicDescription,
    mut remote: BTreeMap<i32, RemoteDocument>,
    mut in_sync: BTreeMap<i32, Vec<i32>>,
    problems: &[Problem],
    readers: &Readers,
) -> TopicDocument {
    let of_partition = |problem: &Problem| {
        let (name, partition) = problem.subject.rsplit_once(':')?;
        Some(ProblemDocument {
            partition: partition.parse().ok().filter(|_| name == topic.name)?,
            node_id: problem.node_id,
            kind: problem.kind.clone(),
            text: problem.text.clone(),
        })
    };
    let problems = problems.iter().filter_map(of_partition).collect();
    let records = topic.partitions.iter().map(|p| p.high_watermark.saturating_sub(p.log_start)).sum();
    TopicDocument::Found {
        readers: readers.documents(&topic.name),
        readers_complete: readers.problem().is_none(),
        name: topic.name,
        topic_id: topic.id.to_string(),
        replicas: topic.replicas,
        internal: topic.internal,
        records,
        bytes: topic.partitions.iter().map(|p| p.bytes).sum(),
        key_index: topic.key_index.map(|it| KeyIndexDocument {
            active: it.active,
            state: it.state,
            bytes: it.bytes,
        }),
        id_window_ms: topic.id_window_ms,
        configs: topic
            .configs
            .into_iter()
            .map(|config| ConfigDocument {
                key: config.key,
                value: config.value,
                source: source(config.source),
            })
            .collect(),
        partitions: topic
            .partitions
            .into_iter()
            .map(|p| PartitionDocument {
                in_sync_replicas: in_sync.remove(&p.partition),
                ..partition(remote.remove(&p.partition), p)
            })
            .collect(),
        problems,
        error: None,
    }
}

fn source(source: ConfigSource) -> &'static str {
    match source {
        ConfigSource::Default => "default",
        ConfigSource::Broker => "broker",
        ConfigSource::Topic => "topic",
        _ => "unknown",
    }
}

fn partition(remote: Option<RemoteDocument>, p: PartitionDescription) -> PartitionDocument {
    let damaged = p.damaged.into_iter();
    PartitionDocument {
        partition: p.partition,
        leader: p.leader_node,
        leader_epoch: p.leader_epoch,
        replicas: p.replicas,
        in_sync_replicas: None,
        log_start: p.log_start,
        high_watermark: p.high_watermark,
        bytes: p.bytes,
        remote,
        damaged: damaged
            .map(|(first_offset, last_offset)| RangeDocument { first_offset, last_offset })
            .collect(),
        compaction: p.compaction.map(|it| CompactionDocument {
            clean_end: it.clean_end,
            clean_bytes: it.clean_bytes,
            dirty_bytes: it.dirty_bytes,
            last_cleaned_ms: it.last_cleaned_ms,
            stuck: it.stuck,
        }),
    }
}

fn print(context: &Context, topics: &[TopicDocument]) -> Result<(), Failure> {
    let mut first = true;
    for topic in topics {
        let TopicDocument::Found {
            name,
            topic_id,
            replicas,
            records,
            bytes,
            key_index,
            id_window_ms,
            configs,
            partitions,
            problems,
            readers,
            ..
        } = topic
        else {
            continue;
        };
        if !std::mem::take(&mut first) {
            crate::context::print(b"\n")?;
        }
        let mut facts = Table::facts();
        facts.row(["topic".to_owned(), name.clone()]);
        facts.row(["id".to_owned(), topic_id.clone()]);
        facts.row(["partitions".to_owned(), partitions.len().to_string()]);
        facts.row(["replicas".to_owned(), replicas.to_string()]);
        let leaderless = partitions.iter().filter(|p| p.leader.is_none()).count();
        let total = |sum: String| if leaderless == 0 { sum } else { "?".to_owned() };
        facts.row(["offsets".to_owned(), total(records.to_string())]);
        facts.row(["bytes".to_owned(), total(format!("{bytes} ({})", show_size(*bytes)))]);
        let tiered: Vec<_> =
            partitions.iter().filter_map(|p| Some((p.partition, p.remote.as_ref()?))).collect();
        if !tiered.is_empty() {
            let bytes: u64 = tiered.iter().map(|(_, remote)| remote.bytes).sum();
            facts.row(["remote-bytes".to_owned(), total(format!("{bytes} ({})", show_size(bytes)))]);
        }
        if let Some(KeyIndexDocument { state, bytes, .. }) = key_index {
            facts.row(["key-index".to_owned(), state.clone()]);
            facts.row(["key-index-bytes".to_owned(), total(format!("{bytes} ({})", show_size(*bytes)))]);
        }
        if let Some(window_ms) = id_window_ms {
            let (count, unit) = exact_duration(window_ms.unsigned_abs());
            facts.row(["id-window".to_owned(), format!("{count}{unit}")]);
        }
        context.print_table(&facts)?;
        crate::context::print(b"\n")?;
        context.print_table(&partition_table(partitions))?;
        warn_of_leaderless(context, leaderless);
        if partitions.iter().any(|p| p.compaction.is_some()) {
            crate::context::print(b"\n")?;
            context.print_table(&compaction_table(partitions))?;
        }
        if !tiered.is_empty() {
            crate::context::print(b"\n")?;
            context.print_table(&storage::table(&tiered))?;
        }
        if !problems.is_empty() {
            crate::context::print(b"\n")?;
            context.print_table(&problem_table(problems))?;
        }
        if !readers.is_empty() {
            crate::context::print(b"\n")?;
            context.print_table(&readers::table(readers))?;
        }
        crate::context::print(b"\n")?;
        context.print_table(&config_table(configs))?;
    }
    Ok(())
}

fn config_table(configs: &[ConfigDocument]) -> Table {
    let mut table = Table::new(&["config", "value", "source"]);
    for config in configs {
        table.row([config.key.clone(), config.value.clone(), config.source.to_owned()]);
    }
    table
}

fn compaction_table(partitions: &[PartitionDocument]) -> Table {
    let columns = ["partition", "clean-end", "clean-bytes", "dirty-bytes", "last-cleaned", "cleaner"];
    let mut table = Table::new(&columns).right(&[0, 1, 2, 3]);
    for (partition, it) in partitions.iter().filter_map(|p| Some((p.partition, p.compaction.as_ref()?))) {
        table.row([
            partition.to_string(),
            it.clean_end.to_string(),
            it.clean_bytes.to_string(),
            it.dirty_bytes.to_string(),
            it.last_cleaned_ms.map_or("never".to_owned(), show_time),
            it.stuck.as_ref().map_or("ok".to_owned(), |why| format!("stuck: {why}")),
        ]);
    }
    table
}

fn problem_table(problems: &[ProblemDocument]) -> Table {
    let mut table = Table::new(&["partition", "node", "problem", "details"]).right(&[0, 1]);
    for ProblemDocument { partition, node_id, kind, text } in problems {
        table.row([partition.to_string(), node_id.to_string(), kind.clone(), text.clone()]);
    }
    table
}

fn partition_table(partitions: &[PartitionDocument]) -> Table {
    let columns = [
        "partition",
        "leader",
        "epoch",
        "replicas",
        "in-sync",
        "log-start",
        "high-watermark",
        "bytes",
        "damaged",
    ];
    let mut table = Table::new(&columns).right(&[0, 1, 2, 5, 6, 7]);
    let nodes = |nodes: &[i32]| match nodes {
        [] => "none".to_owned(),
        _ => nodes.iter().map(i32::to_string).collect::<Vec<_>>().join(","),
    };
    for p in partitions {
        let damaged: Vec<String> =
            p.damaged.iter().map(|range| format!("{}-{}", range.first_offset, range.last_offset)).collect();
        table.row([
            p.partition.to_string(),
            p.leader.map_or("none".to_owned(), |node| node.to_string()),
            p.leader_epoch.to_string(),
            nodes(&p.replicas),
            p.in_sync_replicas.as_deref().map_or("?".to_owned(), nodes),
            if_led(p.leader, p.log_start),
            if_led(p.leader, p.high_watermark),
            if_led(p.leader, p.bytes),
            if damaged.is_empty() { "-".to_owned() } else { damaged.join(" ") },
        ]);
    }
    table
}
