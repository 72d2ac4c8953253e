//! `caudal cluster nodes`.

use caudal_client::administration::cluster::NodeState;
use serde::Serialize;

use super::optional;
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;

const EXAMPLES: &str = "Examples:
  caudal cluster nodes
  caudal cluster nodes --output json";

/// List the brokers
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {}

#[derive(Serialize)]
struct Document {
    nodes: Vec<NodeDocument>,
}

#[derive(Serialize)]
struct NodeDocument {
    node_id: i32,
    address: String,
    peer_address: String,
    rack: Option<String>,
    state: &'static str,
    control_leader: bool,
    leaders: u32,
    replicas: u32,
    name: Option<String>,
    replaced_by: Option<i32>,
    release: Option<String>,
    supported_format_level: Option<u32>,
    demotion: Option<String>,
    recovering: bool,
}

/// The state of a broker in one word.
fn word(node: &NodeState) -> &'static str {
    match node {
        NodeState { up: false, .. } => "down",
        NodeState { removing: true, .. } => "removing",
        NodeState { draining: true, .. } => "draining",
        NodeState { .. } => "up",
    }
}

pub(super) async fn run(context: &Context, _: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let cluster = admin.describe_cluster().await?;
    let mut releases = optional(context, admin.node_releases()).await.unwrap_or_default();
    let nodes = cluster.nodes.into_iter().map(|node| NodeDocument {
        state: word(&node),
        recovering: node.demotion.as_ref().is_some_and(|it| it.is_recovering),
        demotion: node.demotion.map(|it| it.reason),
        control_leader: cluster.control_leader == Some(node.node_id),
        name: node.name,
        replaced_by: node.replaced_by,
        release: releases.remove(&node.node_id),
        supported_format_level: node.supported_format_level,
        node_id: node.node_id,
        address: node.address,
        peer_address: node.peer_address,
        rack: Some(node.rack).filter(|rack| !rack.is_empty()),
        leaders: node.leaders,
        replicas: node.replicas,
    });
    let document = Document { nodes: nodes.collect() };
    if context.json {
        return context.print_json(&document);
    }
    let columns = [
        "node",
        "state",
        "grpc",
        "peers",
        "rack",
        "leaders",
        "replicas",
        "controller",
        "release",
        "level",
        "name",
        "replaced-by",
        "demoted",
    ];
    let mut table = Table::new(&columns).right(&[0, 5, 6]);
    for node in document.nodes {
        table.row([
            node.node_id.to_string(),
            node.state.to_owned(),
            node.address,
            node.peer_address,
            node.rack.unwrap_or("-".to_owned()),
            node.leaders.to_string(),
            node.replicas.to_string(),
            if node.control_leader { "yes".to_owned() } else { "-".to_owned() },
            node.release.unwrap_or("-".to_owned()),
            node.supported_format_level.map_or("-".to_owned(), |level| level.to_string()),
            node.name.unwrap_or("-".to_owned()),
            node.replaced_by.map_or("-".to_owned(), |node| node.to_string()),
            node.demotion
                .map_or("-".to_owned(), |reason| reason + if node.recovering { " (recovering)" } else { "" }),
        ]);
    }
    context.print_table(&table)
}
