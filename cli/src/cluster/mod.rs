//! `caudal cluster`: brokers, the location of partitions, and moving them.

mod accept_loss;
mod balancer;
mod change;
pub(crate) mod health;
mod info;
mod layout;
mod lost_offsets;
mod move_rate;
mod nodes;
pub(crate) mod outdated;
mod partitions;
mod pin;
mod rebalance;
mod recover;
mod recover_all;
mod recovery_wait;
mod remote_conflict;
mod remove;
mod scrub;
mod topic_partition;
mod upgrade;

use std::time::Duration;

use clap::Subcommand;

pub(crate) use self::recover::GROUPS_TOPIC;
pub(crate) use self::topic_partition::numbers;
use crate::context::Context;
use crate::failure::Failure;
use crate::log::rebuild;

/// How long a command waits for details that it can do without. Brokers wait up to 3 s to collect them.
const OPTIONAL_WAIT: Duration = Duration::from_secs(5);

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
    MoveRate(move_rate::Args),
    TransferLeader(change::TransferArgs),
    Balance(change::BalanceArgs),
    Rebalance(rebalance::Args),
    Balancer(balancer::Args),
    Pin(pin::PinArgs),
    Unpin(pin::UnpinArgs),
    Drain(change::DrainArgs),
    Undrain(change::UndrainArgs),
    Remove(remove::Args),
    Recover(recover::Args),
    AcceptLoss(accept_loss::Args),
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
        Verb::MoveRate(args) => move_rate::run(context, args).await,
        Verb::TransferLeader(args) => change::run_transfer(context, args).await,
        Verb::Balance(args) => change::run_balance(context, args).await,
        Verb::Rebalance(args) => rebalance::run(context, args).await,
        Verb::Balancer(args) => balancer::run(context, args).await,
        Verb::Pin(args) => pin::run_pin(context, args).await,
        Verb::Unpin(args) => pin::run_unpin(context, args).await,
        Verb::Drain(args) => change::run_drain(context, args.node, true).await,
        Verb::Undrain(args) => change::run_drain(context, args.node, false).await,
        Verb::Remove(args) => remove::run(context, args).await,
        Verb::Recover(args) => recover::run(context, args).await,
        Verb::AcceptLoss(args) => accept_loss::run(context, args).await,
        Verb::Rebuild(args) => rebuild::run(context, args),
        Verb::Scrub(args) => scrub::run(context, args).await,
        Verb::Upgrade(args) => upgrade::run(context, args).await,
    }
}

/// Details that are unavailable without a controller, or without the permission on the cluster.
async fn optional<T>(
    context: &Context,
    call: impl Future<Output = Result<T, caudal_client::Error>>,
) -> Option<T> {
    let response = tokio::time::timeout(OPTIONAL_WAIT, call).await.ok()?;
    response.inspect_err(|error| context.detail(&format!("some details are unavailable: {error}"))).ok()
}
