//! `caudal topic replicate`.

use caudal_client::administration::cluster::{ReplicaMove, Replication};
use serde::Serialize;

use super::borrowed;
use crate::cluster::numbers;
use crate::cluster::outdated::warn_of_outdated_nodes;
use crate::confirm::confirm_async;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::table::Table;
use crate::values::show_size;

const EXAMPLES: &str = "Examples:
  caudal topic replicate orders payments --dry-run
  caudal topic replicate orders -r 5
  caudal topic replicate --all --yes";

/// Raise the replication factor of topics while they stay online, and wait until the new replicas are in sync
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
#[command(group = clap::ArgGroup::new("selection").required(true).args(["names", "all"]))]
pub(crate) struct Args {
    /// The topics
    #[arg(value_name = "NAME", value_delimiter = ',')]
    names: Vec<String>,
    /// All topics
    #[arg(long)]
    all: bool,
    /// Replication factor: 3 or 5; partitions that have more replicas keep them
    #[arg(short = 'r', long, value_name = "N", default_value_t = 3, allow_negative_numbers = true)]
    replicas: i32,
    /// Show the plan without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document<'a> {
    dry_run: bool,
    replicas: i32,
    moves: Vec<MoveDocument<'a>>,
    deferred: usize,
}

#[derive(Serialize)]
struct MoveDocument<'a> {
    topic: &'a str,
    partition: i32,
    from: &'a [i32],
    to: &'a [i32],
    bytes: u64,
    in_progress: bool,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let names = borrowed(&args.names);
    let topics = (!args.all).then_some(names.as_slice());
    let mut replication = admin.plan_replication(topics, args.replicas).await?;
    match print_plan(context, &args, &replication) {
        // A closed stdout normally ends a command with code 0, which would claim that the replicas exist.
        Err(failure) if failure.code() == Code::NobodyReads => {}
        printed => printed?,
    }

    let partitions = replication.moves().count() + replication.deferred();
    if partitions == 0 {
        context.note(&format!("every partition already has at least {} replicas", args.replicas));
        return Ok(());
    }
    if replication.deferred() > 0 {
        let deferred = counted(replication.deferred() as u64, "partition");
        context.note(&format!("{deferred} must finish another move first; see caudal cluster move-status"));
    }
    let summary = format!(
        "raise {} to {} replicas and copy {}",
        counted(partitions as u64, "partition"),
        args.replicas,
        show_size(replication.moves().map(copied_bytes).sum()),
    );
    if args.dry_run {
        context.note(&format!("this would {summary}"));
        return Ok(());
    }
    confirm_async(&summary, args.yes).await?;
    if let Err(failure) = follow(context, &mut replication).await {
        if !replication.has_started() {
            return Err(failure);
        }
        context.note("moves that have started continue; run the command again to resume");
        return Err(if failure.code() == Code::Refused { failure.with_code(Code::Partly) } else { failure });
    }
    // The next command then finds the new replicas on whichever broker it asks.
    warn_of_outdated_nodes(&admin).await;
    context.note(&format!("every partition has at least {} replicas", args.replicas));
    Ok(())
}

fn copied_bytes(planned: &ReplicaMove) -> u64 {
    planned.to.iter().filter(|node| !planned.from.contains(node)).count() as u64 * planned.bytes
}

fn print_plan(context: &Context, args: &Args, replication: &Replication) -> Result<(), Failure> {
    if context.json {
        let moves = replication.moves().map(|planned| MoveDocument {
            topic: &planned.topic,
            partition: planned.partition,
            from: &planned.from,
            to: &planned.to,
            bytes: planned.bytes,
            in_progress: planned.in_progress,
        });
        return context.print_json(&Document {
            dry_run: args.dry_run,
            replicas: args.replicas,
            moves: moves.collect(),
            deferred: replication.deferred(),
        });
    }
    if replication.moves().next().is_none() {
        return Ok(());
    }
    let mut table = Table::new(&["topic", "partition", "from", "to", "copies", "state"]).right(&[1, 4]);
    for planned in replication.moves() {
        table.row([
            planned.topic.clone(),
            planned.partition.to_string(),
            numbers(&planned.from),
            numbers(&planned.to),
            show_size(copied_bytes(planned)),
            if planned.in_progress { "moving" } else { "planned" }.to_owned(),
        ]);
    }
    context.print_table(&table)
}

/// Runs the moves, and reports each change of their progress.
async fn follow(context: &Context, replication: &mut Replication) -> Result<(), Failure> {
    let mut finished = 0;
    let mut down_nodes = Vec::new();
    while let Some(progress) = replication.advance().await? {
        if progress.finished != finished {
            finished = progress.finished;
            context.note(&format!("replicated {finished} of {} partitions", finished + progress.remaining));
        }
        for node in progress.down_nodes.iter().filter(|node| !down_nodes.contains(*node)) {
            context
                .note(&format!("node {node} is down: its moves wait until it is back or has been removed"));
        }
        down_nodes = progress.down_nodes;
    }
    Ok(())
}
