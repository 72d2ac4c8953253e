//! `caudal cluster remove`.

use caudal_client::Admin;
use caudal_client::administration::cluster::Removal;

use super::change::say;
use super::topic_partition::numbers;
use super::upgrade::{ACTIVATION, confirm_activation, pause_for_dead_brokers};
use crate::confirm::confirm;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::Failure;

const EXAMPLES: &str = "Examples:
  caudal cluster remove 4 --dry-run
  caudal cluster remove 4 --yes
  caudal cluster remove 4 --cancel";

/// Decommission a broker: move its replicas to other brokers, then remove it permanently
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Node ID of the broker
    #[arg(value_name = "NODE")]
    node: i32,
    /// Keep a broker that is being removed; finished moves are not undone
    #[arg(long)]
    cancel: bool,
    /// Validate the request without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let outcome =
        if args.cancel { cancel(context, &admin, &args).await } else { remove(context, &admin, &args).await };
    say(context, args.dry_run, outcome?)
}

async fn remove(context: &Context, admin: &Admin, args: &Args) -> Result<String, Failure> {
    let node = args.node;
    let check = admin.remove_node_with_upgrade(node, true).await?;
    if check.retired {
        return Ok(format!("node {node} has already left the cluster: another broker replaced it"));
    }
    explain(context, &check);
    let replicas = admin.cluster_state().await?.nodes.into_iter().find(|known| known.node_id == node);
    let replicas = counted(replicas.map_or(0, |known| u64::from(known.replicas)), "replica");
    if args.dry_run {
        return Ok(format!("node {node} can be removed; it has {replicas}"));
    }
    let question = format!("move {replicas} off node {node} and remove it permanently");
    if check.blocked_by.is_empty() {
        confirm(&question, args.yes)?;
        admin.remove_node(node, false).await?;
    } else {
        confirm(&format!("activate the format level, {question}"), args.yes)?;
        remove_blocked(context, admin, node).await?;
    }
    Ok(format!("node {node} will be removed after its replicas have moved; see caudal cluster nodes"))
}

fn explain(context: &Context, check: &Removal) {
    if let Some(warning) = &check.warning {
        context.note(&format!("warning: {warning}"));
    }
    if !check.blocked_by.is_empty() {
        let nodes = numbers(&check.blocked_by);
        context.note(&format!("brokers that are down ({nodes}) block the removal, so {ACTIVATION}"));
    }
    if !check.excluded.is_empty() {
        let nodes = numbers(&check.excluded);
        context.note(&format!("brokers of an older release ({nodes}) keep their data, but must be upgraded before they can return"));
    }
}

/// If the blockers return in the meantime, the controller treats it as an ordinary removal.
async fn remove_blocked(context: &Context, admin: &Admin, node: i32) -> Result<(), Failure> {
    loop {
        let removal = admin.remove_node_with_upgrade(node, false).await?;
        if let Some(remaining) = removal.retry_after {
            pause_for_dead_brokers(context, remaining).await;
            continue;
        }
        if removal.blocked_by.is_empty() {
            explain(context, &removal);
        } else {
            context.note("activated format level 4");
        }
        return Ok(());
    }
}

async fn cancel(context: &Context, admin: &Admin, args: &Args) -> Result<String, Failure> {
    let node = args.node;
    let activates = admin.cancel_removal(node, true).await?;
    if args.dry_run {
        let effect = if activates { format!("; {ACTIVATION}") } else { String::new() };
        return Ok(format!("the removal of node {node} can be cancelled{effect}"));
    }
    if activates {
        confirm_activation(context, admin, args.yes).await?;
    }
    admin.cancel_removal(node, false).await?;
    Ok(format!("node {node} stays in the cluster; finished moves are kept"))
}
