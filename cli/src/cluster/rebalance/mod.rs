//! `caudal cluster rebalance`. No plan is stored: each run plans from the cluster's current state.

mod automatic;
mod execute;
mod report;
mod slots;

use std::cmp::Reverse;

use caudal_broker_balancer::plan::{self, Goal, Partition};
use caudal_client::administration::topics::{PartitionScope, PartitionState};
use caudal_client::{Admin, Reason};
use serde::Serialize;

use self::report::Report;
use super::layout::{self, nodes_of};
use super::optional;
use crate::concurrency::concurrently;
use crate::confirm::confirm;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::Failure;
use crate::tally::Tally;
use crate::values::{parse_size, show_size};

/// Each slot must have the lowest rate that brokers accept for a move.
const RATE_MIN: u64 = slots::SLOTS * 4096;

const EXAMPLES: &str = "Examples:
  caudal cluster rebalance --dry-run
  caudal cluster rebalance --rate 200MiB --yes
  caudal cluster rebalance --cancel";

/// Spread replicas and leaders evenly over the brokers by size, and wait until they have moved
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Maximum bytes per second that are copied to each broker
    #[arg(long, value_name = "SIZE", default_value = "50MiB", value_parser = parse_rate)]
    rate: u64,
    /// Leave pinned partitions where they are
    #[arg(long)]
    keep_pinned: bool,
    /// Show the plan without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Cancel the moves that a rebalance or `topic replicate` has left in progress
    #[arg(long, conflicts_with_all = ["rate", "dry_run", "keep_pinned"])]
    cancel: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(super) fn parse_rate(text: &str) -> Result<u64, String> {
    match parse_size(text.strip_suffix("/s").unwrap_or(text))? {
        rate if rate < RATE_MIN => {
            Err(format!("the rate must be at least {}KiB per second", RATE_MIN / 1024))
        }
        rate => Ok(rate),
    }
}

/// A change of one partition's replicas. The first of each list is the preferred leader.
#[derive(Debug, Clone, Serialize)]
struct Move {
    topic: String,
    partition: i32,
    from: Vec<i32>,
    to: Vec<i32>,
    /// The size of one replica.
    bytes: u64,
    /// An earlier run has started it.
    in_progress: bool,
}

impl Move {
    /// The brokers that get a new replica.
    fn receivers(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|node| !self.from.contains(node))
    }

    /// False if only the preferred leader changes.
    fn is_copy(&self) -> bool {
        self.receivers().next().is_some()
    }

    fn copied_bytes(&self) -> u64 {
        self.receivers().count() as u64 * self.bytes
    }
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    if args.cancel {
        return run_cancel(context, &admin).await;
    }
    let work = rebalance(context, &admin, &args);
    let has_moved = if args.dry_run { work.await? } else { automatic::hold(context, &admin, work).await? };
    if has_moved {
        context.note("the rebalance is complete");
    }
    Ok(())
}

/// Returns whether it has moved anything.
async fn rebalance(context: &Context, admin: &Admin, args: &Args) -> Result<bool, Failure> {
    let nodes = admin.describe_cluster().await?.nodes;
    if let Some(node) = nodes.iter().find(|node| node.removing || node.replaced_by.is_some()) {
        let line = format!("node {} is being removed: rebalance when that has finished", node.node_id);
        return Err(Failure::refused(line));
    }
    // Before the partitions, so that those include the last moves that the controller has started.
    let status = optional(context, admin.balancer_status()).await;
    let (brokers, usage) = (
        layout::brokers(&nodes, status.as_ref()),
        layout::partitions(admin, &nodes, PartitionScope::UserTopics).await?,
    );
    let partitions: Vec<Partition> =
        usage.iter().map(|it| layout::for_planner(it, args.keep_pinned)).collect();
    let targets = plan::plan(&brokers, &partitions, Goal::Requested);
    let nodes = report::nodes(&brokers, &partitions, &targets);
    let changed = usage.iter().zip(&partitions).zip(&targets).filter(|((_, it), to)| it.replicas != **to);
    let pinned = changed.filter(|((it, _), _)| it.pin.is_some()).count() as u64;
    let mut moves: Vec<Move> =
        usage.into_iter().zip(targets).filter_map(|(it, to)| planned(it, to)).collect();
    moves.sort_by_key(|planned| Reverse(planned.copied_bytes()));
    Report { dry_run: args.dry_run, bytes_per_second: args.rate, nodes, moves: &moves }.print(context)?;
    if moves.is_empty() {
        context.note("no move would improve the balance");
        return Ok(false);
    }
    if pinned > 0 && !args.keep_pinned {
        context.note(&format!(
            "the plan moves {}; --keep-pinned prevents that",
            counted(pinned, "pinned partition")
        ));
    }
    let summary = format!(
        "move {} and copy {}, at up to {}/s to each broker",
        counted(moves.len() as u64, "partition"),
        show_size(moves.iter().map(Move::copied_bytes).sum()),
        show_size(args.rate),
    );
    if args.dry_run {
        context.note(&format!("a rebalance would {summary}"));
        return Ok(false);
    }
    confirm(&summary, args.yes)?;
    execute::execute(context, admin, moves, args.rate).await.map(|()| true)
}

/// The move of a partition to its target, if it needs one. A move with a rate limit is taken over from an earlier run; any
/// other move in progress belongs to an operator, or to the controller.
fn planned(state: PartitionState, to: Vec<i32>) -> Option<Move> {
    let (mut from, in_progress) = (nodes_of(&state), state.move_bytes_per_second.is_some());
    if in_progress {
        // New replicas are listed last.
        from.truncate(to.len());
    }
    let is_needed = in_progress || (state.moving_to.is_empty() && from != to);
    is_needed.then_some(Move {
        topic: state.topic,
        partition: state.partition,
        from,
        to,
        bytes: state.bytes,
        in_progress,
    })
}

#[derive(Serialize)]
struct Cancelled {
    cancelled: u64,
}

async fn run_cancel(context: &Context, admin: &Admin) -> Result<(), Failure> {
    let usage = admin.partition_states(PartitionScope::UserTopics).await?;
    let limited = usage.iter().filter(|partition| partition.move_bytes_per_second.is_some());
    let cancelled = cancel(context, admin, limited.map(|it| (it.topic.as_str(), it.partition))).await?;
    if context.json { context.print_json(&Cancelled { cancelled }) } else { Ok(()) }
}

/// Cancels the moves of these partitions, and returns how many had not finished yet.
async fn cancel<'a>(
    context: &Context,
    admin: &Admin,
    partitions: impl Iterator<Item = (&'a str, i32)>,
) -> Result<u64, Failure> {
    let (mut tally, mut cancelled) = (Tally::default(), 0);
    for response in
        concurrently(partitions.map(|(topic, partition)| admin.cancel_move(topic, partition))).await
    {
        match response {
            Err(error) if matches!(error.reason(), Some(Reason::NoMove | Reason::UnknownTopic)) => {}
            response => cancelled += u64::from(tally.take(response).is_ok()),
        }
    }
    context.note(&format!("cancelled {}; finished moves are kept", counted(cancelled, "move")));
    tally.finish("moves", "cancelled").map(|()| cancelled)
}
