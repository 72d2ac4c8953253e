//! `caudal cluster partitions` and `move-status`.

use std::collections::BTreeMap;

use caudal_client::administration::cluster::{MoveReason, Pin};
use caudal_client::administration::topics::{PartitionScope, PartitionState};
use serde::Serialize;

use super::balancer::Progress;
use super::health::{if_led, warn_of_leaderless};
use super::optional;
use super::topic_partition::numbers;
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;

const EXAMPLES: &str = "Examples:
  caudal cluster partitions
  caudal cluster partitions flights --output json";

const STATUS_EXAMPLES: &str = "Examples:
  caudal cluster move-status
  caudal cluster move-status --output json";

/// List partitions with their leaders, replicas and out-of-sync replicas
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// List only the partitions of this topic
    #[arg(value_name = "TOPIC")]
    topic: Option<String>,
    /// Include internal topics
    #[arg(long)]
    internal: bool,
}

/// Show the partition moves that are in progress
#[derive(Debug, clap::Args)]
#[command(after_help = STATUS_EXAMPLES)]
pub(crate) struct MoveStatusArgs {}

#[derive(Serialize)]
struct Document {
    partitions: Vec<PartitionDocument>,
}

#[derive(Serialize)]
struct PartitionDocument {
    topic: String,
    partition: i32,
    leader_node: Option<i32>,
    leader_epoch: i32,
    replicas: Vec<ReplicaDocument>,
    high_watermark: i64,
    moving_to: Vec<i32>,
    closed: Option<String>,
    pin: Option<&'static str>,
    move_reason: Option<&'static str>,
    #[serde(flatten)]
    progress: Option<Progress>,
}

#[derive(Serialize)]
struct ReplicaDocument {
    node_id: i32,
    replica_id: u64,
    voter: bool,
    in_step: bool,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let all = if args.internal { PartitionScope::All } else { PartitionScope::UserTopics };
    let placements = admin.partition_states(args.topic.as_deref().map_or(all, PartitionScope::Topic)).await?;
    show(context, placements.into_iter().map(|it| document(it, None)).collect(), false)
}

pub(super) async fn run_move_status(context: &Context, _: MoveStatusArgs) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let mut placements = admin.partition_states(PartitionScope::All).await?;
    placements.retain(|it| !it.moving_to.is_empty());
    if placements.is_empty() {
        context.note("no partition moves are in progress");
        return show(context, Vec::new(), true);
    }
    let moves = optional(context, admin.balancer_status()).await.into_iter().flat_map(|status| status.moves);
    let mut moves: BTreeMap<_, _> = moves.map(|it| ((it.topic.clone(), it.partition), it)).collect();
    let documents = placements.into_iter().map(|it| {
        let running = moves.remove(&(it.topic.clone(), it.partition));
        document(it, running.map(Progress::from))
    });
    show(context, documents.collect(), true)
}

fn document(state: PartitionState, progress: Option<Progress>) -> PartitionDocument {
    let replicas = state.replicas.into_iter().map(|replica| ReplicaDocument {
        node_id: replica.node_id,
        replica_id: replica.replica_id,
        voter: replica.voter,
        in_step: replica.in_step,
    });
    PartitionDocument {
        topic: state.topic,
        partition: state.partition,
        leader_node: state.leader_node,
        leader_epoch: state.leader_epoch,
        replicas: replicas.collect(),
        high_watermark: state.high_watermark,
        moving_to: state.moving_to,
        closed: Some(state.closed).filter(|why| !why.is_empty()),
        pin: state.pin.map(Pin::name),
        move_reason: state.move_reason.map(MoveReason::name),
        progress,
    }
}

fn show(context: &Context, partitions: Vec<PartitionDocument>, with_moves: bool) -> Result<(), Failure> {
    warn_of_leaderless(context, partitions.iter().filter(|state| state.leader_node.is_none()).count());
    let document = Document { partitions };
    if context.json {
        return context.print_json(&document);
    }
    let mut columns = vec![
        "topic",
        "partition",
        "leader",
        "epoch",
        "replicas",
        "out-of-sync",
        "high-watermark",
        "moving-to",
        "pinned",
    ];
    if with_moves {
        columns.extend(["reason", "progress"]);
    }
    let mut table = Table::new(&columns).right(&[1, 2, 3, 6]);
    for state in document.partitions {
        let all: Vec<i32> = state.replicas.iter().map(|replica| replica.node_id).collect();
        let behind: Vec<i32> =
            state.replicas.iter().filter(|replica| !replica.in_step).map(|replica| replica.node_id).collect();
        let or_none = |text: String| if text.is_empty() { "-".to_owned() } else { text };
        let cells = [
            state.topic,
            state.partition.to_string(),
            state.leader_node.map_or("-".to_owned(), |node| node.to_string()),
            state.leader_epoch.to_string(),
            numbers(&all),
            or_none(numbers(&behind)),
            if_led(state.leader_node, state.high_watermark),
            or_none(numbers(&state.moving_to)),
            state.pin.unwrap_or("-").to_owned(),
            state.move_reason.unwrap_or("-").to_owned(),
            or_none(state.progress.map(|it| it.text()).unwrap_or_default()),
        ];
        table.row(cells.into_iter().take(columns.len()));
    }
    context.print_table(&table)
}
