//! Shows what a rebuild keeps and loses.

use caudal_broker::state::{Member, PartitionWithoutQuorum, RebuildPlan, RebuildSummary, RedirectedMove};
use serde::Serialize;

use crate::cluster::{GROUPS_TOPIC, numbers};
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;

#[derive(Serialize)]
struct Document<'a> {
    old_cluster_id: &'a str,
    cluster_id: &'a str,
    metadata_from: i32,
    survivors: Vec<NodeDocument<'a>>,
    lost: Vec<NodeDocument<'a>>,
    unnamed_topics: &'a [String],
    without_quorum: Vec<PartitionDocument<'a>>,
    redirected: Vec<MoveDocument<'a>>,
}

#[derive(Serialize)]
struct NodeDocument<'a> {
    node_id: i32,
    peer_address: &'a str,
}

#[derive(Serialize)]
struct PartitionDocument<'a> {
    topic: &'a str,
    partition: i32,
    /// Both are `null` if no log has survived.
    node_id: Option<i32>,
    lost_from: Option<i64>,
}

#[derive(Serialize)]
struct MoveDocument<'a> {
    topic: &'a str,
    partition: i32,
    to: Vec<i32>,
}

pub(super) fn show(context: &Context, plan: &RebuildPlan, summary: &RebuildSummary) -> Result<(), Failure> {
    let document = Document {
        old_cluster_id: &plan.old_cluster,
        cluster_id: &plan.new_cluster,
        metadata_from: summary.source.0,
        survivors: summary.survivors.iter().map(node).collect(),
        lost: summary.lost.iter().map(node).collect(),
        unnamed_topics: &summary.unnamed_topics,
        without_quorum: summary.without_quorum.iter().map(partition).collect(),
        redirected: summary.redirected.iter().map(redirected).collect(),
    };
    if context.json { context.print_json(&document) } else { context.print_table(&table(&document)) }
}

fn node(member: &Member) -> NodeDocument<'_> {
    NodeDocument { node_id: member.id.0, peer_address: &member.peer_address }
}

fn partition(lost: &PartitionWithoutQuorum) -> PartitionDocument<'_> {
    let (node_id, lost_from) = lost.newest.map(|(node, end)| (node.0, end.0)).unzip();
    PartitionDocument { topic: &lost.topic, partition: lost.partition, node_id, lost_from }
}

fn redirected(RedirectedMove { topic, partition, to }: &RedirectedMove) -> MoveDocument<'_> {
    MoveDocument { topic, partition: *partition, to: to.iter().map(|node| node.0).collect() }
}

fn table(document: &Document<'_>) -> Table {
    let mut table = Table::facts();
    let mut row = |name: &str, text: String| table.row([name.to_owned(), text]);
    row("cluster", format!("{} replaces {}", document.cluster_id, document.old_cluster_id));
    let source = document.metadata_from;
    row(
        "metadata",
        format!("from node {source}; later changes to topics, settings, users and ACLs are lost"),
    );
    for NodeDocument { node_id, peer_address } in &document.survivors {
        row("survivor", format!("node {node_id} ({peer_address})"));
    }
    for NodeDocument { node_id, peer_address } in &document.lost {
        row(
            "lost",
            format!("node {node_id} ({peer_address}): empty its data directory before it starts again"),
        );
    }
    for topic in document.unnamed_topics {
        row("unnamed", format!("{topic}: its name and settings are lost; retention is suspended"));
    }
    for MoveDocument { topic, partition, to } in &document.redirected {
        row("redirected", format!("{topic}:{partition} will move to nodes {}", numbers(to)));
    }
    for lost in &document.without_quorum {
        let effect = match (lost.node_id.zip(lost.lost_from), lost.topic == GROUPS_TOPIC) {
            (Some((node, _)), true) => format!("may lose commits that node {node} had not received"),
            (Some((node, end)), false) => {
                format!("may lose records from offset {end}, where the log of node {node} ends")
            }
            (None, true) => "loses all its groups".to_owned(),
            (None, false) => "loses all its records".to_owned(),
        };
        row("no quorum", format!("{}:{} {effect}", lost.topic, lost.partition));
    }
    table
}
