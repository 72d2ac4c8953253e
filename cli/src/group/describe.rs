//! `caudal group describe`.

use caudal_client::administration::groups::GroupDescription;
use caudal_display::total::Total;
use serde::Serialize;

use super::partition::{PartitionDocument, partition_table, without_commit};
use super::{member, words};
use crate::concurrency::concurrently;
use crate::context::{Context, print, tell};
use crate::counted::counted;
use crate::failure::{Code, Failure, one_line};
use crate::table::Table;
use crate::tally::{ErrorDocument, Tally};
use crate::values::show_duration;

const EXAMPLES: &str = "Examples:
  caudal group describe billing
  caudal group describe billing shipping
  caudal group describe billing --output json | jq '.groups[0].lag_ms'";

/// Show the members of consumer groups and the consumer lag of each partition, in records and in time
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The groups
    #[arg(required = true, value_name = "GROUP")]
    names: Vec<String>,
}

#[derive(Serialize)]
struct Document {
    groups: Vec<GroupDocument>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum GroupDocument {
    Found(Box<Found>),
    Failed { name: String, error: ErrorDocument },
}

#[derive(Serialize)]
struct Found {
    name: String,
    kind: &'static str,
    state: &'static str,
    coordinator: i32,
    epoch: i32,
    assignor: String,
    /// The sum for all partitions whose lag is known.
    lag_records: i64,
    /// The longest of these lags.
    lag_ms: i64,
    /// Whether these two are only lower bounds.
    is_lag_partial: bool,
    omits_topics: bool,
    /// Their lag counts from the log start.
    partitions_without_commit: usize,
    members: Vec<member::MemberDocument>,
    partitions: Vec<PartitionDocument>,
    error: Option<ErrorDocument>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let (mut tally, mut groups) = (Tally::default(), Vec::new());
    let descriptions = concurrently(args.names.iter().map(|name| admin.describe_group(name))).await;
    for (name, description) in args.names.into_iter().zip(descriptions) {
        groups.push(match tally.take(description) {
            Ok(group) => GroupDocument::Found(Box::new(found(group))),
            Err(error) => GroupDocument::Failed { name, error },
        });
    }
    let document = Document { groups };
    if context.json {
        context.print_json(&document)?;
    } else {
        show(context, &document.groups)?;
    }
    let unknown = say_unknown(&document.groups);
    tally.finish("groups", "described")?;
    match unknown {
        0 => Ok(()),
        n => {
            let partitions = counted(n, "partition");
            Err(Failure::new(
                Code::Partly,
                format!("the lag of {partitions} is unknown; see the errors above"),
            ))
        }
    }
}

fn found(group: GroupDescription) -> Found {
    let partitions_without_commit = without_commit(&group.partitions);
    let partitions = PartitionDocument::all(group.partitions);
    let lags = || partitions.iter().map(PartitionDocument::known_lag);
    let records = Total::sum(lags().map(|lag| Some(lag?.0))).partial_if(group.omits_topics);
    let ms = Total::highest(lags().map(|lag| Some(lag?.1)));

    Found {
        name: group.summary.name,
        kind: words::kind(group.summary.kind),
        state: words::state(group.summary.state),
        coordinator: group.summary.coordinator,
        epoch: group.epoch,
        assignor: group.assignor,
        lag_records: records.min,
        lag_ms: ms.min,
        is_lag_partial: !records.is_exact(),
        omits_topics: group.omits_topics,
        partitions_without_commit,
        members: group.members.into_iter().map(member::document).collect(),
        partitions,
        error: None,
    }
}

fn show(context: &Context, groups: &[GroupDocument]) -> Result<(), Failure> {
    let found = groups.iter().filter_map(|group| match group {
        GroupDocument::Found(found) => Some(found),
        GroupDocument::Failed { .. } => None,
    });
    for (at, group) in found.enumerate() {
        if at > 0 {
            print(b"\n")?;
        }
        let mut facts = Table::facts();
        facts.row(["group".to_owned(), group.name.clone()]);
        facts.row([
            "state".to_owned(),
            format!("{}, {}", group.state, counted(group.members.len() as u64, "member")),
        ]);
        let kind = if group.assignor.is_empty() { String::new() } else { format!(", {}", group.assignor) };
        facts.row(["kind".to_owned(), format!("{}{kind}", group.kind)]);
        facts.row(["coordinator".to_owned(), format!("node {}", group.coordinator)]);
        let lag = Total::exact(group.lag_records).partial_if(group.is_lag_partial).show(|records| {
            format!("{}, {}", counted(records.unsigned_abs(), "record"), show_duration(group.lag_ms))
        });
        facts.row(["lag".to_owned(), lag]);
        if group.omits_topics {
            facts.row(["omitted".to_owned(), "topics that you may not describe".to_owned()]);
        }
        if group.partitions_without_commit > 0 {
            let partitions = counted(group.partitions_without_commit as u64, "partition");
            facts.row(["no commit".to_owned(), format!("{partitions}, whose lag counts from the log start")]);
        }
        context.print_table(&facts)?;
        if !group.members.is_empty() {
            print(b"\n")?;
            context.print_table(&member::table(&group.members))?;
        }
        if !group.partitions.is_empty() {
            print(b"\n")?;
            context.print_table(&partition_table(&group.partitions))?;
        }
    }
    Ok(())
}

/// Lists the partitions whose lag is unknown. Returns how many there are.
fn say_unknown(groups: &[GroupDocument]) -> u64 {
    let mut unknown = 0;
    for group in groups {
        let GroupDocument::Found(found) = group else { continue };
        for place in &found.partitions {
            let Some(error) = &place.error else { continue };
            tell(&format!("error: {}:{}: {}", place.topic, place.partition, one_line(&error.message)));
            unknown += 1;
        }
    }
    unknown
}
