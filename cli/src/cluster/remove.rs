//! `caudal cluster remove`.

use caudal_client::Admin;
use caudal_client::administration::RunMode;

use super::change::say;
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
        if args.cancel { cancel(&admin, &args).await } else { remove(context, &admin, &args).await };
    say(context, args.dry_run, outcome?)
}

async fn remove(context: &Context, admin: &Admin, args: &Args) -> Result<String, Failure> {
    let node = args.node;
    let check = admin.remove_node(node, RunMode::ValidateOnly).await?;
    if check.retired {
        return Ok(format!("node {node} has already left the cluster: another broker replaced it"));
    }
    if let Some(warning) = &check.warning {
        context.note(&format!("warning: {warning}"));
    }
    let replicas = admin.describe_cluster().await?.nodes.into_iter().find(|known| known.node_id == node);
    let replicas = counted(replicas.map_or(0, |known| u64::from(known.replicas)), "replica");
    if args.dry_run {
        return Ok(format!("node {node} can be removed; it has {replicas}"));
    }
    confirm(&format!("move {replicas} off node {node} and remove it permanently"), args.yes)?;
    admin.remove_node(node, RunMode::Apply).await?;
    Ok(format!("node {node} will be removed after its replicas have moved; see caudal cluster nodes"))
}

async fn cancel(admin: &Admin, args: &Args) -> Result<String, Failure> {
    let node = args.node;
    admin.cancel_removal(node, args.dry_run).await?;
    if args.dry_run {
        return Ok(format!("the removal of node {node} can be cancelled"));
    }
    Ok(format!("node {node} stays in the cluster; finished moves are kept"))
}
