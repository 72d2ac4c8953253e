//! `caudal cluster upgrade`.

use caudal_client::administration::RunMode;
use caudal_client::administration::cluster::{FormatLevel, NodeState};
use serde::Serialize;

use super::topic_partition::numbers;
use crate::confirm::confirm;
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;

const EXAMPLES: &str = "Examples:
  caudal cluster upgrade --dry-run
  caudal cluster upgrade --yes
  caudal cluster upgrade --without 3";

/// Activate the newest format level after all brokers have been upgraded; this rules out a downgrade
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Leave out these brokers, which must be down; they can then return only with this release
    #[arg(long, value_name = "NODE,...", value_delimiter = ',')]
    without: Vec<i32>,
    /// Only check that every broker supports the level
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document {
    previous_format_level: u32,
    format_level: u32,
    dry_run: bool,
}

/// A broker that has not been upgraded knows no higher level, and so responds that there is nothing to do.
fn reject_unfinished_upgrade(nodes: &[NodeState], active: u32) -> Result<(), Failure> {
    let (upgraded, older): (Vec<_>, Vec<_>) =
        nodes.iter().partition(|node| node.supported_format_level > Some(active));
    if upgraded.is_empty() {
        return Ok(());
    }

    let older: Vec<i32> = older.iter().map(|node| node.node_id).collect();
    Err(Failure::refused(format!(
        "format level {active} stays active, because nodes {} run an older release: upgrade them, and try again",
        numbers(&older)
    )))
}

pub(super) async fn run(context: &Context, Args { without, dry_run, yes }: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let FormatLevel { active, supported, .. } =
        admin.upgrade_cluster_without(&without, RunMode::ValidateOnly).await?;
    let outcome = if active == supported {
        reject_unfinished_upgrade(&admin.describe_cluster().await?.nodes, active)?;
        format!("format level {active} is already active")
    } else if dry_run {
        format!("would raise the format level from {active} to {supported}")
    } else {
        let mut question =
            format!("activate format level {supported}, after which no broker can be downgraded");
        if !without.is_empty() {
            question += &format!(", and nodes {} can return only with this release", numbers(&without));
        }
        confirm(&question, yes)?;

        admin.upgrade_cluster_without(&without, RunMode::Apply).await?;
        format!("raised the format level from {active} to {supported}")
    };
    if context.json {
        return context.print_json(&Document {
            previous_format_level: active,
            format_level: supported,
            dry_run,
        });
    }
    let mut table = Table::facts();
    table.row([outcome]);
    context.print_table(&table)
}
