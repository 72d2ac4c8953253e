//! `caudal cluster upgrade`, and the confirmation of other commands that activate a format level.

use std::time::Duration;

use caudal_broker_balancer::limits::STABLE_MS;
use caudal_client::Admin;
use caudal_client::administration::cluster::FormatLevel;
use serde::Serialize;

use crate::confirm::confirm;
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;

/// The format level of the balancer.
pub(super) const BALANCER_LEVEL: u32 = 4;

pub(super) const ACTIVATION: &str =
    "this activates format level 4 and turns on the journal, after which no broker can be downgraded";

/// The longest pause between two reports while a command waits for dead brokers.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

const EXAMPLES: &str = "Examples:
  caudal cluster upgrade --dry-run
  caudal cluster upgrade --yes";

/// Activate the newest format level after all brokers have been upgraded; this turns on the journal and rules out a downgrade
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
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

pub(super) async fn run(context: &Context, Args { dry_run, yes }: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let FormatLevel { active, supported, .. } = admin.upgrade_cluster(true).await?;
    let outcome = if active == supported {
        format!("format level {active} is already active")
    } else if dry_run {
        format!("would raise the format level from {active} to {supported}")
    } else {
        let action = format!("activate format level {supported} and turn on the journal");
        confirm(&format!("{action}, after which no broker can be downgraded"), yes)?;
        wait_for_old_brokers(context, &admin).await?;
        admin.upgrade_cluster(false).await?;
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

/// Precedes a request that activates the balancer's level.
pub(super) async fn confirm_activation(context: &Context, admin: &Admin, yes: bool) -> Result<(), Failure> {
    context.note(ACTIVATION);
    confirm("activate the format level", yes)?;
    wait_for_old_brokers(context, admin).await
}

/// The controller leaves a removed broker of an older release behind once that has been down for a minute.
pub(super) async fn wait_for_old_brokers(context: &Context, admin: &Admin) -> Result<(), Failure> {
    let mut old = admin.cluster_state().await?.nodes;
    old.retain(|it| it.removing && it.supported_format_level < Some(BALANCER_LEVEL));
    if old.is_empty() {
        return Ok(());
    }
    loop {
        let mut nodes = admin.balancer_status().await?.nodes;
        nodes.retain(|node| old.iter().any(|it| it.node_id == node.node_id));
        let shortest = nodes.iter().filter_map(|node| node.down_for).min();
        match shortest.and_then(|down| Duration::from_millis(STABLE_MS).checked_sub(down)) {
            Some(remaining) => pause_for_dead_brokers(context, remaining).await,
            None => return Ok(()),
        }
    }
}

/// Reports the remaining time, and waits for a part of it.
pub(super) async fn pause_for_dead_brokers(context: &Context, remaining: Duration) {
    let seconds = remaining.as_secs() + 1;
    context.note(&format!(
        "waiting {seconds}s in case the brokers that are down return; nothing has changed yet"
    ));
    tokio::time::sleep(PROGRESS_INTERVAL.min(Duration::from_secs(seconds))).await;
}
