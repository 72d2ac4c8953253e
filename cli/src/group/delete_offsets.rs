//! `caudal group delete-offsets`.

use serde::Serialize;

use super::scope::{Scope, together};
use crate::confirm::confirm_unchanged;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::Failure;
use crate::table::Table;
use crate::values::show_time;

const EXAMPLES: &str = "Examples:
  caudal group delete-offsets billing --topic orders --dry-run
  caudal group delete-offsets billing --topic orders:3 --topic returns --yes";

/// Delete a group's committed offsets for topics that it no longer consumes
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The group
    #[arg(value_name = "GROUP")]
    name: String,
    /// A topic, or one of its partitions; can be repeated
    #[arg(long = "topic", required = true, value_name = "TOPIC[:P]", value_delimiter = ',')]
    topics: Vec<Scope>,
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
    name: String,
    offsets: Vec<OffsetDocument>,
}

#[derive(Serialize)]
struct OffsetDocument {
    topic: String,
    partition: i32,
    offset: i64,
    committed_ms: i64,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let topics = together(&args.topics);
    if !args.dry_run && !args.yes {
        let plan = admin.delete_offsets(&args.name, topics.clone(), true).await?;
        if !plan.is_empty() {
            let offsets = counted(plan.len() as u64, "committed offset");
            let current = async { Ok(admin.delete_offsets(&args.name, topics.clone(), true).await?.len()) };
            confirm_unchanged(&format!("delete {offsets} of group {}", args.name), plan.len(), current)
                .await?;
        }
    }
    let gone = admin.delete_offsets(&args.name, topics, args.dry_run).await?;
    let offsets = gone.into_iter().map(|offset| OffsetDocument {
        topic: offset.topic,
        partition: offset.partition,
        offset: offset.offset,
        committed_ms: offset.committed_ms,
    });
    let document = Document { dry_run: args.dry_run, name: args.name, offsets: offsets.collect() };
    if document.offsets.is_empty() {
        context.note("no matching committed offsets");
    }
    if context.json {
        return context.print_json(&document);
    }
    let offset = if document.dry_run { "to-delete" } else { "deleted" };
    let mut table = Table::new(&["topic", "partition", offset, "committed-at"]).right(&[1, 2]);
    for place in document.offsets {
        let (partition, offset) = (place.partition.to_string(), place.offset.to_string());
        table.row([place.topic, partition, offset, show_time(place.committed_ms)]);
    }
    context.print_table(&table)
}
