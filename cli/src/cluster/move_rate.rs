//! `caudal cluster move-rate`.

use serde::Serialize;

use crate::context::Context;
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::table::Table;
use crate::values::{parse_size, show_size};

const EXAMPLES: &str = "Examples:
  caudal cluster move-rate
  caudal cluster move-rate 500MiB
  caudal cluster move-rate --reset";

/// Show or change how fast brokers copy to new replicas, for moves and repairs
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Bytes per second that each broker may send, until it restarts
    #[arg(value_name = "SIZE", value_parser = parse_rate)]
    rate: Option<u64>,
    /// Return to each broker's cluster.move_bytes_per_second
    #[arg(long, conflicts_with = "rate")]
    reset: bool,
}

fn parse_rate(text: &str) -> Result<u64, String> {
    parse_size(text.strip_suffix("/s").unwrap_or(text))
}

#[derive(Serialize)]
struct Document {
    nodes: Vec<Node>,
}

#[derive(Serialize)]
struct Node {
    node_id: i32,
    bytes_per_second: Option<u64>,
    configured_bytes_per_second: Option<u64>,
    error: Option<String>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let is_change = args.rate.is_some() || args.reset;
    let rates = if is_change { admin.set_move_rate(args.rate).await? } else { admin.move_rates().await? };
    let nodes = rates.into_iter().map(|it| Node {
        node_id: it.node_id,
        bytes_per_second: it.error.is_none().then_some(it.bytes_per_second),
        configured_bytes_per_second: it.error.is_none().then_some(it.configured_bytes_per_second),
        error: it.error,
    });
    let document = Document { nodes: nodes.collect() };
    if context.json {
        context.print_json(&document)?;
    } else {
        context.print_table(&table(&document))?;
    }
    if args.rate.is_some() {
        context.note("a broker returns to its configured rate when it restarts");
    }
    let missing = document.nodes.iter().filter(|node| node.error.is_some()).count() as u64;
    if missing > 0 {
        let what = if is_change { "did not confirm the change" } else { "could not be queried" };
        return Err(Failure::new(Code::Partly, format!("{} {what}", counted(missing, "node"))));
    }
    Ok(())
}

fn table(document: &Document) -> Table {
    let show = |rate: Option<u64>| rate.map_or("-".to_owned(), |rate| format!("{}/s", show_size(rate)));
    let mut table = Table::new(&["node", "rate", "configured"]);
    for node in &document.nodes {
        let rate =
            node.error.as_ref().map_or_else(|| show(node.bytes_per_second), |why| format!("unknown: {why}"));
        table.row([node.node_id.to_string(), rate, show(node.configured_bytes_per_second)]);
    }
    table
}
