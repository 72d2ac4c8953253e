//! `caudal queue seek`.

use caudal_client::Admin;
use caudal_client::administration::groups::SeekTo;
use caudal_client::administration::queues::{QueueOffset, QueuePosition};
use caudal_proto::delay::waiting_topic;
use caudal_proto::timer::{SEEK_CANCELS, SEEK_DUPLICATES, due_topic, timer_name};

use crate::clock;
use crate::context::{Context, tell};
use crate::failure::Failure;
use crate::group::{Target, print_seek};

const EXAMPLES: &str = "Examples:
  caudal queue seek jobs --to @-1h
  caudal queue seek jobs --to end --execute
  caudal queue seek jobs --to-offset tasks:0=1500 --execute";

/// Replay or skip records, which ends all leases; without --execute, only shows the plan
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
#[command(group = clap::ArgGroup::new("target").required(true).args(["to", "to_offset", "to_queue"]))]
pub(crate) struct Args {
    /// The queue; its workers may keep running
    #[arg(value_name = "QUEUE")]
    name: String,
    /// New position in all partitions: start, end or @TIME
    #[arg(long, value_name = "POSITION", value_parser = parse_position, allow_hyphen_values = true)]
    to: Option<QueuePosition>,
    /// New position in one partition; can be repeated
    #[arg(long, value_name = "TOPIC:P=OFFSET", value_parser = parse_offset, value_delimiter = ',')]
    to_offset: Vec<QueueOffset>,
    /// Deliver the records that another queue has not finished
    #[arg(long, value_name = "QUEUE")]
    to_queue: Option<String>,
    /// Apply the plan, without asking for confirmation
    #[arg(long)]
    execute: bool,
    /// Only show the plan, which is the default
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let to =
        args.to.or(args.to_queue.map(QueuePosition::Queue)).unwrap_or(QueuePosition::Offsets(args.to_offset));
    let admin = context.connect().await?.admin();
    let cancels = to == QueuePosition::End;
    let waiting = waiting_jobs(&admin, &args.name).await;
    let moved = admin.seek_queue(&args.name, to, !args.execute).await?;

    // Offsets in the topics of the copies alone schedule nothing.
    let copies = [due_topic(&args.name), waiting_topic(&args.name), waiting_topic(&timer_name(&args.name))];
    let moves_input = moved.iter().any(|it| !copies.contains(&it.topic));
    if let Some(waiting) = waiting.filter(|_| moves_input) {
        let effect = if cancels { SEEK_CANCELS } else { SEEK_DUPLICATES };
        tell(&format!("warning: {effect} Waiting jobs: {waiting}."));
    }
    print_seek(context, args.name, moved, None, !args.execute)
}

/// The number of jobs that wait for their time; `None` if there are none. The seek itself reports any error.
async fn waiting_jobs(admin: &Admin, queue: &str) -> Option<String> {
    let description = admin.describe_queue(queue).await.ok()?;
    let state = description.delays.or(description.forwarding)?;
    match state.waiting {
        Some(0) => None,
        Some(count) => Some(count.to_string()),
        None => Some("unknown".to_owned()),
    }
}

pub(super) fn parse_position(text: &str) -> Result<QueuePosition, &'static str> {
    match text.parse::<Target>().map(|target| target.seek(clock::wall_ms())) {
        Ok(SeekTo::Start) => Ok(QueuePosition::Start),
        Ok(SeekTo::End) => Ok(QueuePosition::End),
        Ok(SeekTo::TimestampMs(ms)) => Ok(QueuePosition::TimestampMs(ms)),
        _ => Err("use start, end or @TIME, such as @-1h"),
    }
}

fn parse_offset(text: &str) -> Result<QueueOffset, &'static str> {
    let parsed = text.split_once(':').and_then(|(topic, rest)| {
        let (partition, offset) = rest.split_once('=')?;
        Some(QueueOffset::new(topic, partition.parse().ok()?, offset.parse().ok()?))
    });
    parsed
        .filter(|to| to.partition >= 0 && to.offset >= 0)
        .ok_or("use TOPIC:PARTITION=OFFSET, such as tasks:0=1500")
}
