//! `caudal cluster scrub`.

use std::time::Duration;

use caudal_client::{Admin, NodeScrub};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde::Serialize;

use super::health::told;
use crate::context::{Context, may_animate};
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::table::Table;
use crate::values::show_size;

const EXAMPLES: &str = "Examples:
  caudal cluster scrub
  caudal cluster scrub --status";

/// How often brokers are asked for their progress.
const EVERY: Duration = Duration::from_millis(500);

/// How often they are asked, after everything was read, whether everything is repaired.
const REPAIR_LOOKS: u32 = 20;

/// Verify all data on the brokers' disks and repair any damage
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Show progress without starting a scrub; brokers also scrub in the background
    #[arg(long)]
    status: bool,
}

#[derive(Serialize)]
struct Document {
    nodes: Vec<NodeDocument>,
    not_repaired: u64,
}

#[derive(Serialize)]
struct NodeDocument {
    node_id: i32,
    runs: bool,
    asked: bool,
    bytes_read: u64,
    bytes_total: u64,
    damaged: u64,
    error: Option<String>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let mut nodes = admin.scrub(!args.status).await?;
    if !args.status {
        nodes = wait(context, &admin, nodes).await?;
    }
    let found = nodes.iter().any(|node| node.damaged > 0);
    let looks = if found && !args.status { REPAIR_LOOKS } else { 1 };
    let not_repaired = not_repaired(&admin, looks).await?;
    let silent = nodes.iter().filter(|node| !node.error.is_empty()).count() as u64;
    show(context, nodes, not_repaired)?;
    if not_repaired > 0 {
        let places = counted(not_repaired, "damaged log");
        return Err(Failure::refused(format!("{places} not repaired: see caudal cluster health")));
    }
    match silent {
        0 => Ok(()),
        _ => Err(Failure::new(Code::Partly, format!("{} could not be queried", counted(silent, "node")))),
    }
}

/// Waits until no broker is reading because of a request.
async fn wait(
    context: &Context,
    admin: &Admin,
    mut nodes: Vec<NodeScrub>,
) -> Result<Vec<NodeScrub>, Failure> {
    let bar = ProgressBar::with_draw_target(None, target(context));
    if let Ok(style) =
        ProgressStyle::with_template("{bar:40} {binary_bytes} of {binary_total_bytes}, {eta} left")
    {
        bar.set_style(style);
    }
    while nodes.iter().any(|node| node.asked) {
        let read = |node: &NodeScrub| node.bytes_read.min(node.bytes_total);
        bar.set_length(nodes.iter().map(|node| node.bytes_total).sum());
        bar.set_position(nodes.iter().map(read).sum());
        tokio::time::sleep(EVERY).await;
        nodes = admin.scrub(false).await?;
    }
    bar.finish_and_clear();
    Ok(nodes)
}

fn target(context: &Context) -> ProgressDrawTarget {
    match context.quiet || !may_animate() {
        true => ProgressDrawTarget::hidden(),
        false => ProgressDrawTarget::stderr(),
    }
}

/// How many logs are damaged. Waits for a while, because they may be repaired.
async fn not_repaired(admin: &Admin, looks: u32) -> Result<u64, Failure> {
    let mut left = 0;
    for look in 0..looks {
        left = told(admin).await?.iter().filter(|problem| problem.kind == "damaged").count() as u64;
        if left == 0 || look + 1 == looks {
            break;
        }
        tokio::time::sleep(EVERY).await;
    }
    Ok(left)
}

fn show(context: &Context, nodes: Vec<NodeScrub>, not_repaired: u64) -> Result<(), Failure> {
    if context.json {
        let nodes = nodes.into_iter().map(|node| NodeDocument {
            node_id: node.node_id,
            runs: node.runs,
            asked: node.asked,
            bytes_read: node.bytes_read,
            bytes_total: node.bytes_total,
            damaged: node.damaged,
            error: Some(node.error).filter(|error| !error.is_empty()),
        });
        return context.print_json(&Document { nodes: nodes.collect(), not_repaired });
    }
    let mut table = Table::new(&["node", "state", "read", "total", "damaged"]).right(&[0, 2, 3, 4]);
    for node in nodes {
        let state = match (node.runs, node.error) {
            (_, error) if !error.is_empty() => error,
            (true, _) => "running".to_owned(),
            (false, _) => "idle".to_owned(),
        };
        let [read, total] = [node.bytes_read, node.bytes_total].map(show_size);
        table.row([node.node_id.to_string(), state, read, total, node.damaged.to_string()]);
    }
    context.print_table(&table)
}
