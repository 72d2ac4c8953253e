//! `caudal cluster scrub`.

use std::collections::BTreeSet;
use std::time::Duration;

use caudal_client::Admin;
use caudal_client::administration::cluster::{NodeScrub, ProblemReport};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde::Serialize;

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

/// Checks in a row without a pending repair that a success needs. Shards report damage once a second, and followers may still be
/// comparing their logs with the leader's.
const LOOKS_BEFORE_SUCCESS: u32 = 4;

/// The same before a failure. A postponed repair may be retried.
const LOOKS_BEFORE_FAILURE: u32 = 20;

/// Checks without any change after which pending repairs count as failed. A repair can wait for ever, for example for a leader.
const LOOKS_WITHOUT_PROGRESS: u32 = 120;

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
    let mut nodes = if args.status { admin.scrub_status().await? } else { admin.start_scrub().await? };
    let not_repaired = if args.status {
        not_repaired(&admin.problem_report().await?)
    } else {
        nodes = wait(context, &admin, nodes).await?;
        let not_repaired = wait_for_verdicts(&admin).await?;
        add_late_errors(&admin, &mut nodes).await?;
        not_repaired
    };
    let incomplete = nodes.iter().filter(|node| !node.error.is_empty()).count() as u64;
    show(context, nodes, not_repaired)?;
    if not_repaired > 0 {
        let places = counted(not_repaired, "damaged log");
        return Err(Failure::refused(format!("{places} not repaired: see caudal cluster health")));
    }
    match incomplete {
        0 => Ok(()),
        _ => {
            Err(Failure::new(Code::Partly, format!("{} could not be verified", counted(incomplete, "node"))))
        }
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
        nodes = admin.scrub_status().await?;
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

/// Waits until every finding has a verdict. Returns how many logs are not repaired.
async fn wait_for_verdicts(admin: &Admin) -> Result<u64, Failure> {
    let mut verdicts = Verdicts::default();
    loop {
        let report = admin.problem_report().await?;
        let not_repaired = not_repaired(&report);
        let repairs = report.pending.iter().filter(|it| it.kind == "damaged");
        let pending = repairs.map(|it| format!("{} on node {}: {}", it.subject, it.node_id, it.text));
        if verdicts.are_final(pending.collect(), not_repaired) {
            return Ok(not_repaired);
        }
        tokio::time::sleep(EVERY).await;
    }
}

/// Decides when the wait for repairs ends.
#[derive(Default)]
struct Verdicts {
    /// The pending repairs at the last check. Their texts change as they progress.
    pending: Vec<String>,
    /// How many checks since then have found the same ones.
    unchanged: u32,
}

impl Verdicts {
    /// Notes the result of a check. Returns whether it is the last one.
    fn are_final(&mut self, pending: Vec<String>, not_repaired: u64) -> bool {
        self.unchanged = if pending == self.pending { self.unchanged + 1 } else { 0 };
        self.pending = pending;

        let looks = if !self.pending.is_empty() {
            LOOKS_WITHOUT_PROGRESS
        } else if not_repaired > 0 {
            LOOKS_BEFORE_FAILURE
        } else {
            LOOKS_BEFORE_SUCCESS
        };
        self.unchanged >= looks
    }
}

/// How many logs are damaged. A closed replica counts: it has lost records, differs from its leader, or cannot be verified.
fn not_repaired(report: &ProblemReport) -> u64 {
    let mut logs = BTreeSet::new();
    for problem in report.problems.iter().chain(&report.pending) {
        if matches!(&*problem.kind, "damaged" | "closed") {
            logs.insert((problem.node_id, &problem.subject));
        }
    }
    logs.len() as u64
}

/// A broker that has stopped since it read its logs no longer reports their damage.
async fn add_late_errors(admin: &Admin, nodes: &mut [NodeScrub]) -> Result<(), Failure> {
    for later in admin.scrub_status().await? {
        if let Some(node) = nodes.iter_mut().find(|it| it.node_id == later.node_id && it.error.is_empty()) {
            node.error = later.error;
        }
    }
    Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;

    /// How many equal checks it takes until the wait ends.
    fn checks(verdicts: &mut Verdicts, pending: &[String], not_repaired: u64) -> u32 {
        (1..1000).find(|_| verdicts.are_final(pending.to_vec(), not_repaired)).unwrap()
    }

    #[test]
    fn the_wait_lasts_as_long_as_a_repair_progresses_and_a_little_longer() {
        let mut verdicts = Verdicts::default();
        for check in 0..10 * LOOKS_WITHOUT_PROGRESS {
            let segment = check / LOOKS_WITHOUT_PROGRESS;
            assert!(!verdicts.are_final(vec![format!("from offset {segment}")], 1), "{check}");
        }
        assert!(checks(&mut verdicts, &[], 0) > LOOKS_BEFORE_SUCCESS);
    }

    #[test]
    fn the_wait_ends_although_a_repair_fails_or_never_begins() {
        assert_eq!(checks(&mut Verdicts::default(), &[], 1), LOOKS_BEFORE_FAILURE);
        assert_eq!(checks(&mut Verdicts::default(), &["t:0".to_owned()], 1), LOOKS_WITHOUT_PROGRESS + 1);
    }
}
