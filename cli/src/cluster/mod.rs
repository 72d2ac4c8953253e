//! `caudal cluster`: brokers, the location of partitions, and moving them.

mod change;
pub(crate) mod health;
mod info;
mod lost_offsets;
mod nodes;
mod partitions;
mod rebalance;
mod recover;
mod recover_all;
mod scrub;
mod topic_partition;
mod upgrade;

use clap::Subcommand;

pub(crate) use self::recover::GROUPS_TOPIC;
pub(crate) use self::topic_partition::numbers;
use crate::context::Context;
use crate::failure::Failure;
use crate::log::rebuild;

const EXAMPLES: &str = "Examples:
  caudal cluster health
  caudal cluster partitions flights
  caudal cluster move flights:3 --to 1,2,4
  caudal cluster drain 2";

/// Inspect and manage brokers, replicas and partition leadership
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

impl Args {
    /// Whether the command cleans up after a signal by itself.
    pub(crate) fn handles_signals(&self) -> bool {
        matches!(self.verb, Verb::Rebalance(_))
    }
}

#[derive(Debug, Subcommand)]
enum Verb {
    Info(info::Args),
    Health(health::Args),
    Nodes(nodes::Args),
    Partitions(partitions::Args),
    Move(change::MoveArgs),
    MoveStatus(partitions::MoveStatusArgs),
    MoveCancel(change::CancelArgs),
    TransferLeader(change::TransferArgs),
    Balance(change::BalanceArgs),
    Rebalance(rebalance::Args),
    Drain(change::DrainArgs),
    Undrain(change::UndrainArgs),
    Remove(change::RemoveArgs),
    Recover(recover::Args),
    Rebuild(rebuild::Args),
    Scrub(scrub::Args),
    Upgrade(upgrade::Args),
}

/// Runs one of the commands.
pub(crate) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    match args.verb {
        Verb::Info(args) => info::run(context, args).await,
        Verb::Health(args) => health::run(context, args).await,
        Verb::Nodes(args) => nodes::run(context, args).await,
        Verb::Partitions(args) => partitions::run(context, args).await,
        Verb::Move(args) => change::run_move(context, args).await,
        Verb::MoveStatus(args) => partitions::run_move_status(context, args).await,
        Verb::MoveCancel(args) => change::run_cancel(context, args).await,
        Verb::TransferLeader(args) => change::run_transfer(context, args).await,
        Verb::Balance(args) => change::run_balance(context, args).await,
        Verb::Rebalance(args) => rebalance::run(context, args).await,
        Verb::Drain(args) => change::run_drain(context, args.node, true).await,
        Verb::Undrain(args) => change::run_drain(context, args.node, false).await,
        Verb::Remove(args) => change::run_remove(context, args).await,
        Verb::Recover(args) => recover::run(context, args).await,
        Verb::Rebuild(args) => rebuild::run(context, args),
        Verb::Scrub(args) => scrub::run(context, args).await,
        Verb::Upgrade(args) => upgrade::run(context, args).await,
    }
}
