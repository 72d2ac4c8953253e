//! `caudal queue delete`.

use caudal_client::administration::queues::QueueReport;
use caudal_client::{Admin, Error};
use serde::Serialize;

use crate::concurrency::concurrently;
use crate::confirm::confirm_unchanged;
use crate::context::{Context, tell};
use crate::failure::Failure;
use crate::table::Table;
use crate::tally::{ErrorDocument, Tally};

const EXAMPLES: &str = "Examples:
  caudal queue delete jobs
  caudal queue delete jobs reports --yes";

/// Delete queues and their progress, even if they have workers; the topics that producers write to do not change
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
    #[serde(skip_serializing_if = "Vec::is_empty")]
    deleted_topics: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    error: Option<ErrorDocument>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let validate = |name| admin.delete_queue_with_report(name, true);
    let previews = concurrently(args.names.iter().map(String::as_str).map(validate)).await;
    let plan: Vec<_> = args.names.iter().map(String::as_str).zip(previews).collect();
    let names: Vec<&str> = plan.iter().filter(|(_, result)| result.is_ok()).map(|(name, _)| *name).collect();
    for report in plan.iter().filter_map(|(_, result)| result.as_ref().ok()) {
        preview(context, report);
    }
    if !args.dry_run && !args.yes && !names.is_empty() {
        let shown = plan.iter().filter_map(|(_, result)| result.as_ref().ok()).map(version).collect();
        let current = async {
            let reports = concurrently(names.iter().copied().map(validate)).await;
            reports.into_iter().map(|report| Ok(version(&report?))).collect()
        };
        confirm_unchanged::<Vec<_>>(&format!("delete queue {}", names.join(", ")), shown, current).await?;
    }
    let deletions = plan.into_iter().map(|(name, preview)| {
        let admin = &admin;
        async move {
            match preview {
                Ok(preview) if !args.dry_run => (name, delete(admin, name, &preview).await),
                preview => (name, preview),
            }
        }
    });
    let (mut tally, mut queues) = (Tally::default(), Vec::new());
    for (name, result) in concurrently(deletions).await {
        let name = name.to_owned();
        queues.push(match tally.take(result) {
            Ok(QueueReport { deleted_topics, warnings, .. }) => {
                Deleted { name, deleted_topics, warnings, error: None }
            }
            Err(error) => {
                Deleted { name, deleted_topics: Vec::new(), warnings: Vec::new(), error: Some(error) }
            }
        });
    }
    if context.json {
        context.print_json(&Document { dry_run: args.dry_run, queues })?;
    } else {
        let success = if args.dry_run { "would be deleted" } else { "deleted" };
        let mut table = Table::new(&["queue", "status"]);
        for Deleted { name, error, .. } in queues {
            table.row([name, error.map_or(success, |error| error.status()).to_owned()]);
        }
        context.print_table(&table)?;
    }
    tally.finish("queues", "deleted")
}

/// Prints the warnings that the preview did not have.
async fn delete(admin: &Admin, name: &str, preview: &QueueReport) -> Result<QueueReport, Error> {
    let report = admin.delete_queue_with_report(name, false).await?;
    for warning in report.warnings.iter().filter(|warning| !preview.warnings.contains(warning)) {
        tell(&format!("warning: {warning}"));
    }
    Ok(report)
}

/// Changes if the queue is altered or created again, but not with its progress.
fn version(report: &QueueReport) -> (i64, u64) {
    (report.queue.created_ms, report.queue.revision)
}

fn preview(context: &Context, report: &QueueReport) {
    let name = &report.queue.name;
    for warning in &report.warnings {
        tell(&format!("warning: {warning}"));
    }
    if !report.deleted_topics.is_empty() {
        context.note(&format!(
            "the topics {} are deleted with queue {name:?}",
            report.deleted_topics.join(", ")
        ));
    }
}
