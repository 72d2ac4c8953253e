//! `caudal group seek`.

use std::collections::BTreeSet;

use caudal_client::administration::groups::{SeekTo, SoughtPartition, TopicPartitions};
use serde::Serialize;

use super::scope::{Scope, together};
use super::target::Target;
use crate::clock;
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;

const EXAMPLES: &str = "Examples:
  caudal group seek billing --to start
  caudal group seek billing --to @-1h --topic orders --execute
  caudal group seek billing --to -100 --topic orders:3
  caudal group seek billing-2 --to-group billing --execute";

/// Reset a group's committed offsets; without --execute, only shows the plan
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
#[command(group = clap::ArgGroup::new("target").required(true).args(["to", "to_group"]))]
pub(crate) struct Args {
    /// The group; it must have no members
    #[arg(value_name = "GROUP")]
    name: String,
    /// New position: start, end, OFFSET, @TIME, or a shift forwards (+N) or backwards (-N)
    #[arg(long, value_name = "POSITION", allow_hyphen_values = true)]
    to: Option<Target>,
    /// Copy the committed offsets of another group
    #[arg(long, value_name = "GROUP")]
    to_group: Option<String>,
    /// Reset only this topic or partition; can be repeated [default: all topics with committed offsets]
    #[arg(long = "topic", value_name = "TOPIC[:P]", value_delimiter = ',')]
    topics: Vec<Scope>,
    /// Apply the plan, without asking for confirmation
    #[arg(long)]
    execute: bool,
    /// Only show the plan, which is the default
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
}

#[derive(Serialize)]
struct Document {
    dry_run: bool,
    name: String,
    partitions: Vec<PartitionDocument>,
}

#[derive(Serialize)]
struct PartitionDocument {
    topic: String,
    partition: i32,
    before: Option<i64>,
    after: i64,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let to = match (args.to, args.to_group) {
        (Some(target), _) => target.seek(clock::wall_ms()),
        (None, Some(group)) => SeekTo::Group(group),
        (None, None) => return Err(Failure::usage("--to or --to-group is required")),
    };
    let admin = context.connect().await?.admin();

    // The broker's default omits partitions without a committed offset, whose older records the group would then read.
    let mut topics = together(&args.topics);
    if topics.is_empty() && !matches!(to, SeekTo::Shift(_) | SeekTo::Group(_)) {
        let committed = admin.seek_group(&args.name, to.clone(), Vec::new(), true).await?;
        let names: BTreeSet<&String> = committed.iter().map(|place| &place.topic).collect();
        topics.extend(names.into_iter().map(|name| TopicPartitions::new(name, Vec::new())));
    }

    let moved = admin.seek_group(&args.name, to.clone(), topics, !args.execute).await?;
    let offset = if let SeekTo::Offset(offset) = to { Some(offset) } else { None };
    print_seek(context, args.name, moved, offset, !args.execute)
}

/// Prints the result for a group or a queue. `offset` is set if one offset was requested for all partitions.
pub(crate) fn print_seek(
    context: &Context,
    name: String,
    moved: Vec<SoughtPartition>,
    offset: Option<i64>,
    dry_run: bool,
) -> Result<(), Failure> {
    let partitions = moved.into_iter().map(|place| PartitionDocument {
        topic: place.topic,
        partition: place.partition,
        before: place.before,
        after: place.after,
    });
    let document = Document { dry_run, name, partitions: partitions.collect() };
    if context.json {
        context.print_json(&document)?;
    } else {
        context.print_table(&table(&document))?;
    }
    if let Some(asked) = offset {
        for place in document.partitions.iter().filter(|place| place.after != asked) {
            let PartitionDocument { topic, partition, after, .. } = place;
            context.note(&format!("{topic}:{partition} has no offset {asked}: the nearest is {after}"));
        }
    }
    if document.dry_run {
        context.note("no offsets were changed: pass --execute to apply this plan");
    }
    Ok(())
}

fn table(document: &Document) -> Table {
    let after = if document.dry_run { "planned" } else { "after" };
    let mut table = Table::new(&["topic", "partition", "before", after, "records"]).right(&[1, 2, 3, 4]);
    for place in &document.partitions {
        table.row([
            place.topic.clone(),
            place.partition.to_string(),
            place.before.map_or("-".to_owned(), |offset| offset.to_string()),
            place.after.to_string(),
            match place.before.map(|before| place.after.saturating_sub(before)) {
                None => "-".to_owned(),
                Some(0) => "0".to_owned(),
                Some(records) => format!("{records:+}"),
            },
        ]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_says_how_far_each_partition_goes() {
        let place =
            |partition, before, after| PartitionDocument { topic: "t".into(), partition, before, after };
        let partitions =
            vec![place(0, Some(40), 10), place(1, Some(5), 25), place(2, None, 7), place(3, Some(7), 7)];
        let text = table(&Document { dry_run: true, name: "g".into(), partitions }).render();
        let rows: Vec<Vec<&str>> = text.lines().map(|line| line.split_whitespace().collect()).collect();
        assert_eq!(rows[0], ["TOPIC", "PARTITION", "BEFORE", "PLANNED", "RECORDS"]);
        let records: Vec<&str> = rows[1..].iter().map(|row| row[4]).collect();
        assert_eq!((&rows[1], records), (&vec!["t", "0", "40", "10", "-30"], vec!["-30", "+20", "-", "0"]));
    }
}
