//! Shows a plan: its moves, and what each broker has before and after them.

use std::collections::BTreeMap;

use caudal_broker_balancer::plan::{Broker, Partition};
use serde::Serialize;

use super::Move;
use crate::cluster::topic_partition::numbers;
use crate::context::{Context, print};
use crate::failure::Failure;
use crate::table::Table;
use crate::values::show_size;

#[derive(Serialize)]
pub(super) struct Report<'a> {
    pub(super) dry_run: bool,
    pub(super) bytes_per_second: u64,
    pub(super) nodes: Vec<Node>,
    pub(super) moves: &'a [Move],
}

#[derive(Serialize)]
pub(super) struct Node {
    node_id: i32,
    rack: Option<String>,
    before: Share,
    after: Share,
}

#[derive(Default, Serialize)]
struct Share {
    replicas: u64,
    bytes: u64,
    leaders: u64,
}

/// What each broker has with the replicas of `partitions`, and with their `targets`.
pub(super) fn nodes(brokers: &[Broker], partitions: &[Partition], targets: &[Vec<i32>]) -> Vec<Node> {
    let mut before = shares(partitions.iter().map(|it| (&it.replicas, it.bytes)));
    let mut after = shares(targets.iter().zip(partitions.iter().map(|it| it.bytes)));
    let node = |broker: &Broker| Node {
        node_id: broker.id,
        rack: Some(broker.rack.clone()).filter(|rack| !rack.is_empty()),
        before: before.remove(&broker.id).unwrap_or_default(),
        after: after.remove(&broker.id).unwrap_or_default(),
    };
    brokers.iter().map(node).collect()
}

fn shares<'a>(partitions: impl Iterator<Item = (&'a Vec<i32>, u64)>) -> BTreeMap<i32, Share> {
    let mut shares = BTreeMap::<i32, Share>::new();
    for (replicas, bytes) in partitions {
        for (at, node) in replicas.iter().enumerate() {
            let share = shares.entry(*node).or_default();
            share.replicas += 1;
            share.bytes += bytes;
            share.leaders += u64::from(at == 0);
        }
    }
    shares
}

impl Report<'_> {
    pub(super) fn print(&self, context: &Context) -> Result<(), Failure> {
        if context.json {
            return context.print_json(self);
        }
        if !self.moves.is_empty() {
            let mut table =
                Table::new(&["topic", "partition", "from", "to", "copies", "state"]).right(&[1, 4]);
            for planned in self.moves {
                table.row([
                    planned.topic.clone(),
                    planned.partition.to_string(),
                    numbers(&planned.from),
                    numbers(&planned.to),
                    show_size(planned.copied_bytes()),
                    if planned.in_progress { "moving" } else { "planned" }.to_owned(),
                ]);
            }
            context.print_table(&table)?;
            print(b"\n")?;
        }
        let change = |before: String, after: String| {
            if before == after { after } else { format!("{before} -> {after}") }
        };
        let mut table = Table::new(&["node", "rack", "replicas", "size", "leaders"]).right(&[0, 2, 3, 4]);
        for Node { node_id, rack, before, after } in &self.nodes {
            table.row([
                node_id.to_string(),
                rack.clone().unwrap_or_else(|| "-".to_owned()),
                change(before.replicas.to_string(), after.replicas.to_string()),
                change(show_size(before.bytes), show_size(after.bytes)),
                change(before.leaders.to_string(), after.leaders.to_string()),
            ]);
        }
        context.print_table(&table)
    }
}
