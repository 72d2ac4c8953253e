//! Estimates what the controller would move in a higher mode.

use caudal_broker_balancer::plan::{self, Goal, Partition};
use caudal_client::Admin;
use caudal_client::administration::cluster::{BalancerMode, BalancerStatus};
use caudal_client::administration::topics::PartitionScope;
use serde::Serialize;

use super::status::millis;
use crate::cluster::layout;
use crate::cluster::topic_partition::numbers;
use crate::context::{Context, print};
use crate::counted::counted;
use crate::failure::Failure;
use crate::table::Table;
use crate::values::{show_duration, show_size};

#[derive(Default, Serialize)]
pub(super) struct Preview {
    repairs: Vec<Repair>,
    pub(super) moves: Vec<Move>,
}

/// The replicas of a broker that is down, as far as other brokers have copies.
#[derive(Serialize)]
struct Repair {
    node_id: i32,
    replicas: u64,
    bytes: u64,
}

#[derive(Serialize)]
pub(super) struct Move {
    topic: String,
    partition: i32,
    from: Vec<i32>,
    to: Vec<i32>,
    /// The total size of the replicas that it creates.
    bytes: u64,
}

impl Preview {
    /// `status` has the new settings.
    pub(super) async fn compute(
        admin: &Admin,
        status: &BalancerStatus,
        pins_all: bool,
    ) -> Result<Preview, Failure> {
        let mut nodes = admin.describe_cluster().await?.nodes;
        let mut brokers = layout::brokers(&nodes, Some(status));
        let down: Vec<i32> = nodes.extract_if(.., |it| !it.up).map(|it| it.node_id).collect();
        brokers.iter_mut().for_each(|it| it.is_draining |= down.contains(&it.id));
        let sized = layout::partitions(admin, &nodes, PartitionScope::All).await?;
        let mut partitions: Vec<Partition> = sized.iter().map(|it| layout::for_planner(it, true)).collect();
        for it in &mut partitions {
            it.is_fixed |= it.replicas.len() == 1 || it.replicas.iter().any(|node| down.contains(node));
        }
        let repairs = down.iter().map(|&node_id| {
            let lost = partitions.iter().filter(|it| it.replicas.len() > 1 && it.replicas.contains(&node_id));
            Repair { node_id, replicas: lost.clone().count() as u64, bytes: lost.map(|it| it.bytes).sum() }
        });
        let mut preview =
            Preview { repairs: repairs.filter(|it| it.replicas > 0).collect(), moves: Vec::new() };
        if status.mode < BalancerMode::Full || pins_all {
            return Ok(preview);
        }
        let targets = plan::plan(&brokers, &partitions, Goal::Automatic);
        for ((it, Partition { replicas: from, .. }), to) in sized.into_iter().zip(partitions).zip(targets) {
            if from != to {
                let bytes = it.bytes * to.iter().filter(|node| !from.contains(node)).count() as u64;
                preview.moves.push(Move { topic: it.topic, partition: it.partition, from, to, bytes });
            }
        }
        Ok(preview)
    }

    pub(super) fn show(&self, context: &Context, status: &BalancerStatus) -> Result<(), Failure> {
        if !self.moves.is_empty() && !context.json {
            let mut table = Table::new(&["topic", "partition", "from", "to", "copies"]).right(&[1, 4]);
            for Move { topic, partition, from, to, bytes } in &self.moves {
                table.row([
                    topic.clone(),
                    partition.to_string(),
                    numbers(from),
                    numbers(to),
                    show_size(*bytes),
                ]);
            }
            context.print_table(&table)?;
            print(b"\n")?;
        }
        for Repair { node_id, replicas, bytes } in &self.repairs {
            context.note(&format!(
                "once node {node_id} has been down for {}, other brokers would recreate its {} ({})",
                show_duration(millis(status.dead_after)),
                counted(*replicas, "replica"),
                show_size(*bytes)
            ));
        }
        if !self.moves.is_empty() {
            context.note(&format!(
                "balancing would move about {} and copy {}; --pin-existing prevents that",
                counted(self.moves.len() as u64, "partition"),
                show_size(self.moves.iter().map(|it| it.bytes).sum())
            ));
        } else if self.repairs.is_empty() {
            context.note("nothing would move at present");
        }
        if status.mode == BalancerMode::Full && status.nodes.iter().any(|it| it.disk_bytes.is_none()) {
            context.note("this estimate ignores the disks that brokers have not reported yet");
        }
        Ok(())
    }
}
