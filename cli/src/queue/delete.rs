//! `caudal queue delete`.

use caudal_client::Queue;
use serde::Serialize;

use crate::confirm::confirm;
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;
use crate::tally::{ErrorDocument, Tally};

const EXAMPLES: &str = "Examples:
  caudal queue delete jobs
  caudal queue delete jobs reports --yes";

/// Delete queues and their progress, even if they have workers; their topics do not change
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The queues
    #[arg(required = true, value_name = "QUEUE")]
    names: Vec<String>,
    /// Show what would be deleted without deleting it
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document {
    dry_run: bool,
    queues: Vec<Deleted>,
}

#[derive(Serialize)]
struct Deleted {
    name: String,
    error: Option<ErrorDocument>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let mut plan = Vec::new();
    for name in &args.names {
        plan.push((name.as_str(), admin.delete_queue(name, true).await));
    }
    let names: Vec<&str> = plan.iter().filter(|(_, result)| result.is_ok()).map(|(name, _)| *name).collect();
    for (name, result) in &plan {
        if let Some(target) = result.as_ref().ok().and_then(Queue::forward_target) {
            context.note(&format!(
                "without queue {name:?}, the records that still wait do not reach topic {target:?}"
            ));
        }
    }
    if !args.dry_run && !names.is_empty() {
        confirm(&format!("delete queue {}", names.join(", ")), args.yes)?;
    }
    let (mut tally, mut queues) = (Tally::default(), Vec::new());
    for (name, mut result) in plan {
        if result.is_ok() && !args.dry_run {
            result = admin.delete_queue(name, false).await;
        }
        queues.push(Deleted { name: name.to_owned(), error: tally.take(result).err() });
    }
    if context.json {
        context.print_json(&Document { dry_run: args.dry_run, queues })?;
    } else {
        let success = if args.dry_run { "would be deleted" } else { "deleted" };
        let mut table = Table::new(&["queue", "status"]);
        for Deleted { name, error } in queues {
            table.row([name, error.map_or(success, |error| error.status()).to_owned()]);
        }
        context.print_table(&table)?;
    }
    tally.finish("queues", "deleted")
}
