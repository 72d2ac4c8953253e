//! `caudal cluster move`, `move-cancel`, `transfer-leader`, `balance`, `drain`, `undrain`.

use caudal_client::administration::RunMode;
use caudal_client::administration::cluster::ClusterDescription;
use caudal_client::administration::topics::{PartitionScope, PartitionState};
use serde::Serialize;

use super::topic_partition::{TopicPartition, numbers};
use crate::cluster::outdated::warn_of_outdated_nodes;
use crate::concurrency::concurrently;
use crate::confirm::confirm;
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;
use crate::tally::Tally;

const MOVE_EXAMPLES: &str = "Examples:
  caudal cluster move flights:3 --to 1,2,4
  caudal cluster move flights:3 --to 1,2,4 --dry-run
  caudal cluster move-status";

/// Reassign a partition's replicas to other brokers while it stays online, and pin them there
#[derive(Debug, clap::Args)]
#[command(after_help = MOVE_EXAMPLES)]
pub(crate) struct MoveArgs {
    /// The partition
    #[arg(value_name = "TOPIC:P")]
    place: TopicPartition,
    /// Node IDs of the new replicas (1, 3 or 5), with the preferred leader first
    #[arg(long, required = true, value_delimiter = ',', value_name = "NODE[,…]")]
    to: Vec<i32>,
    /// Validate the request without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

const CANCEL_EXAMPLES: &str = "Examples:
  caudal cluster move-cancel flights:3";

/// Cancel a move that is in progress and restore the previous replicas
#[derive(Debug, clap::Args)]
#[command(after_help = CANCEL_EXAMPLES)]
pub(crate) struct CancelArgs {
    /// The partition
    #[arg(value_name = "TOPIC:P")]
    place: TopicPartition,
}

const TRANSFER_EXAMPLES: &str = "Examples:
  caudal cluster transfer-leader flights:3 --to 2";

/// Transfer a partition's leadership to another replica
#[derive(Debug, clap::Args)]
#[command(after_help = TRANSFER_EXAMPLES)]
pub(crate) struct TransferArgs {
    /// The partition
    #[arg(value_name = "TOPIC:P")]
    place: TopicPartition,
    /// Node ID of the new leader
    #[arg(long, value_name = "NODE")]
    to: i32,
}

const BALANCE_EXAMPLES: &str = "Examples:
  caudal cluster balance --dry-run
  caudal cluster balance";

/// Transfer the leadership of each partition to its preferred leader
#[derive(Debug, clap::Args)]
#[command(after_help = BALANCE_EXAMPLES)]
pub(crate) struct BalanceArgs {
    /// Show the transfers without performing them
    #[arg(long)]
    dry_run: bool,
}

const DRAIN_EXAMPLES: &str = "Examples:
  caudal cluster drain 2
  caudal cluster undrain 2";

/// Move all partition leadership off a broker; its replicas stay in place
#[derive(Debug, clap::Args)]
#[command(after_help = DRAIN_EXAMPLES)]
pub(crate) struct DrainArgs {
    /// Node ID of the broker
    #[arg(value_name = "NODE")]
    pub(super) node: i32,
}

/// Allow a drained broker to lead partitions again
#[derive(Debug, clap::Args)]
#[command(after_help = DRAIN_EXAMPLES)]
pub(crate) struct UndrainArgs {
    /// Node ID of the broker
    #[arg(value_name = "NODE")]
    pub(super) node: i32,
}

#[derive(Serialize)]
struct Done {
    dry_run: bool,
    done: String,
}

/// Prints one line that says what was done.
pub(super) fn say(context: &Context, dry_run: bool, done: String) -> Result<(), Failure> {
    if context.json {
        return context.print_json(&Done { dry_run, done });
    }
    let mut table = Table::facts();
    table.row([done]);
    context.print_table(&table)
}

pub(super) async fn run_move(context: &Context, args: MoveArgs) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let (TopicPartition { topic, partition }, to) = (&args.place, numbers(&args.to));
    if args.dry_run || !args.yes {
        admin.move_partition(topic, *partition, &args.to, RunMode::ValidateOnly).await?;
    }
    // The warning is optional, so a failure here does not prevent the move.
    let nodes = admin.describe_cluster().await.map(|state| state.nodes).unwrap_or_default();
    for node in nodes.iter().filter(|it| !it.up && args.to.contains(&it.node_id)).map(|it| it.node_id) {
        context.note(&format!(
            "warning: node {node} is down: the move waits for it, and gets another broker if it is removed or counts as dead"
        ));
    }
    if args.dry_run {
        return say(context, true, format!("{topic}:{partition} can be moved to nodes {to}"));
    }
    confirm(&format!("move the replicas of {topic}:{partition} to nodes {to}"), args.yes)?;
    admin.move_partition(topic, *partition, &args.to, RunMode::Apply).await?;
    say(
        context,
        false,
        format!("{topic}:{partition} is moving to nodes {to}; see caudal cluster move-status"),
    )
}

pub(super) async fn run_cancel(context: &Context, args: CancelArgs) -> Result<(), Failure> {
    let TopicPartition { topic, partition } = &args.place;
    context.connect().await?.admin().cancel_move(topic, *partition).await?;
    say(context, false, format!("{topic}:{partition} is moving back to its previous replicas"))
}

pub(super) async fn run_transfer(context: &Context, args: TransferArgs) -> Result<(), Failure> {
    let TopicPartition { topic, partition } = &args.place;
    context.connect().await?.admin().transfer_leader(topic, *partition, args.to).await?;
    say(context, false, format!("transferring the leadership of {topic}:{partition} to node {}", args.to))
}

#[derive(Serialize)]
struct Transfers {
    dry_run: bool,
    transfers: Vec<Transfer>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Transfer {
    topic: String,
    partition: i32,
    from: i32,
    to: i32,
}

/// Partitions that are not led by their preferred leader, although it could lead them.
fn transfers(cluster: &ClusterDescription, partitions: &[PartitionState]) -> Vec<Transfer> {
    let able = |node: i32| {
        cluster
            .nodes
            .iter()
            .any(|known| known.node_id == node && known.up && !known.draining && !known.removing)
    };
    let transfer = |state: &PartitionState| {
        let (first, from) = (state.replicas.first()?, state.leader_node?);
        let meant = first.node_id != from && first.voter && first.in_step && able(first.node_id);
        (meant && (state.moving_to.is_empty() || state.is_balancing())).then(|| Transfer {
            topic: state.topic.clone(),
            partition: state.partition,
            from,
            to: first.node_id,
        })
    };
    partitions.iter().filter_map(transfer).collect()
}

pub(super) async fn run_balance(context: &Context, args: BalanceArgs) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let wanted = transfers(
        &admin.describe_cluster().await?,
        &admin.partition_states(PartitionScope::UserTopics).await?,
    );
    let mut tally = Tally::default();
    let executed = wanted.iter().filter(|_| !args.dry_run);
    for answer in concurrently(executed.map(|it| admin.transfer_leader(&it.topic, it.partition, it.to))).await
    {
        // Failures are listed on stderr at the end.
        let _told = tally.take(answer);
    }
    let count = wanted.len() as u64;
    if context.json {
        context.print_json(&Transfers { dry_run: args.dry_run, transfers: wanted })?;
    } else if count == 0 {
        context.note("no leadership transfers are needed");
    } else {
        let mut table = Table::new(&["topic", "partition", "from", "to"]).right(&[1, 2, 3]);
        for transfer in wanted {
            let Transfer { topic, partition, from, to } = transfer;
            table.row([topic, partition.to_string(), from.to_string(), to.to_string()]);
        }
        context.print_table(&table)?;
    }
    if args.dry_run { Ok(()) } else { tally.finish("partitions", "transferred") }
}

pub(super) async fn run_drain(context: &Context, node: i32, drain: bool) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    admin.drain_node(node, drain).await?;
    warn_of_outdated_nodes(&admin).await;
    let done = match drain {
        true => format!("node {node} is draining: leadership is moving to other nodes"),
        false => format!("node {node} can lead partitions again"),
    };
    say(context, false, done)
}

#[cfg(test)]
mod tests {
    use caudal_client::administration::cluster::NodeState;

    use super::*;

    #[test]
    fn leadership_goes_to_the_first_replica_where_that_one_can_lead() {
        let node = |node_id, up, draining| {
            let mut node = NodeState::default();
            (node.node_id, node.up, node.draining) = (node_id, up, draining);
            node
        };
        let mut cluster = ClusterDescription::default();
        cluster.nodes = vec![node(1, true, false), node(2, false, false), node(3, true, true)];
        let state = |partition, first, in_step, leader_node| {
            let mut state = crate::cluster::layout::partition_on(&[first]);
            (state.partition, state.replicas[0].in_step, state.leader_node) =
                (partition, in_step, leader_node);
            state
        };
        let states = [
            state(0, 1, true, Some(2)),
            state(1, 1, true, Some(1)),
            state(2, 1, false, Some(2)),
            state(3, 2, true, Some(1)),
            state(4, 3, true, Some(1)),
            state(5, 1, true, None),
        ];
        let wanted = transfers(&cluster, &states);
        assert_eq!(wanted, [Transfer { topic: "t".into(), partition: 0, from: 2, to: 1 }]);
    }
}
