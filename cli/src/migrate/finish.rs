//! `caudal migrate finish`.

use std::time::Duration;

use caudal_display::counted::{counted, number};
use caudal_transfer::migrate::{Cutover, FAILOVER_SKIP, Failover};
use serde::Serialize;

use super::Source;
use crate::confirm::confirm;
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;
use crate::values::parse_duration;

const EXAMPLES: &str = "Examples:
  caudal migrate finish --from kafka-1:9092
  caudal migrate finish --from kafka-1:9092 --topic 'orders*' --wait 5m
  caudal migrate finish --force --yes";

/// Copy the remainder, check that both clusters agree, and make the topics writable
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
#[command(mut_arg("from", |from| from.required_unless_present("force")))]
pub(super) struct Args {
    #[command(flatten)]
    source: Source,
    /// How long to wait for the source's clients to stop
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "60s")]
    wait: Duration,
    /// Fail over without the source: records that were not copied are lost
    #[arg(long, conflicts_with_all = ["from", "source_config", "wait"])]
    force: bool,
    /// With --force, do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document<'a> {
    forced: bool,
    topics: Vec<TopicDocument<'a>>,
    groups: &'a [String],
}

#[derive(Serialize)]
struct TopicDocument<'a> {
    name: &'a str,
    end_offsets: &'a [i64],
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let cutover = if args.force {
        let failover = Failover::prepare(context.connect().await?, &args.source.selection()).await?;
        let topics = counted(failover.topics() as u64, "topic");
        confirm(&format!("make {topics} writable, and give up the records that were not copied"), args.yes)?;
        Cutover { topics: failover.run().await?, groups: Vec::new() }
    } else {
        args.source.connect(context, None).await?.finish(args.wait).await?
    };
    if context.json {
        let topics =
            cutover.topics.iter().map(|topic| TopicDocument { name: &topic.name, end_offsets: &topic.ends });
        return context.print_json(&Document {
            forced: args.force,
            topics: topics.collect(),
            groups: &cutover.groups,
        });
    }
    let mut table = Table::new(&["topic", "partitions", "state"]).right(&[1]);
    for topic in &cutover.topics {
        table.row([topic.name.clone(), topic.ends.len().to_string(), "writable".to_owned()]);
    }
    context.print_table(&table)?;
    let result = if args.force {
        format!("each partition skipped {} offsets", number(FAILOVER_SKIP))
    } else {
        format!(
            "the offsets of all partitions and of {} match the source",
            counted(cutover.groups.len() as u64, "group")
        )
    };
    context.note(&format!("{result}; restart the clients against Caudal"));
    Ok(())
}
