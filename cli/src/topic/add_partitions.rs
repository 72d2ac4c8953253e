//! `caudal topic add-partitions`.

use serde::Serialize;

use super::guard::{self, Warnings};
use crate::context::{Context, print};
use crate::counted::counted;
use crate::failure::Failure;

const EXAMPLES: &str = "Examples:
  caudal topic add-partitions flights -n 4
  caudal topic add-partitions flights -n 4 --dry-run";

/// Add partitions to a topic; existing keys may then map to different partitions
///
/// For a compacted topic with records, this needs confirmation.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The topic
    #[arg(value_name = "NAME")]
    name: String,
    /// Number of partitions to add
    #[arg(short = 'n', long = "count", value_name = "N", allow_negative_numbers = true)]
    count: i32,
    /// Validate the request without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document<'a> {
    dry_run: bool,
    name: &'a str,
    partitions: i32,
    warnings: Vec<String>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let described = guard::describe(&admin, &[&args.name]).await;
    let mut warnings = Warnings::default();
    if let Some(topic) = described.get(&args.name).filter(|topic| guard::is_compacted(topic)) {
        // An invalid request fails before the question.
        admin.add_partitions(&args.name, args.count, true).await?;
        let planned = [guard::Planned {
            name: &args.name,
            topic: Some(topic),
            changes: &[],
            omitted: Vec::new(),
            adds_partitions: true,
        }];
        warnings = guard::judge(&admin, &planned).await;
        warnings
            .confirm(&admin, &planned, "add partitions to this compacted topic", args.yes || args.dry_run)
            .await?;
    }

    let partitions = admin.add_partitions(&args.name, args.count, args.dry_run).await?;
    if context.json {
        let warnings = warnings.take(&args.name);
        return context.print_json(&Document {
            dry_run: args.dry_run,
            name: &args.name,
            partitions,
            warnings,
        });
    }
    let has = if args.dry_run { "would have" } else { "has" };
    print(
        format!("topic {} {has} {}\n", args.name, counted(partitions.unsigned_abs().into(), "partition"))
            .as_bytes(),
    )
}
