//! `caudal migrate finish`.

use std::time::Duration;

use caudal_display::counted::counted;
use caudal_display::duration::show_duration;
use caudal_display::time::show_time;
use caudal_transfer::migrate::{
    Cutover, FAILOVER_SKIP, Failover, FinishedTopic, LeftBehind, Problem, SettingDifference,
    SettingsComparison,
};
use serde::Serialize;

use super::Source;
use crate::clock;
use crate::confirm::confirm_async;
use crate::context::{Context, tell};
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
    /// How long the source must stay unchanged [default: from its recent traffic, at most half of --wait]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    quiet_period: Option<Duration>,
    /// Finish although the source has schemas or validation settings that are not copied
    #[arg(long, conflicts_with_all = ["schemas", "from_registry", "force"])]
    no_schemas: bool,
    /// Finish although the source has queues or share groups that are not copied
    #[arg(long, conflicts_with_all = ["queues", "force"])]
    no_queues: bool,
    /// Fail over without the source: records that were not copied are lost
    #[arg(long, conflicts_with_all = ["from", "source_config", "wait", "quiet_period"])]
    #[arg(conflicts_with_all = ["users", "queues", "schemas", "from_registry", "source_profile", "source_brokers"])]
    force: bool,
    /// With --force, the offsets to leave unused in each partition; if it lost more records, their offsets are reused
    #[arg(long, value_name = "N", default_value_t = FAILOVER_SKIP, requires = "force", conflicts_with = "from")]
    skip_offsets: u32,
    /// With --force, do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document<'a> {
    forced: bool,
    topics: Vec<TopicDocument<'a>>,
    groups: &'a [String],
    queues: &'a [String],
    problems: &'a [Problem],
    warnings: Vec<String>,
    broker_settings: &'a [SettingDifference],
}

#[derive(Serialize)]
struct TopicDocument<'a> {
    name: &'a str,
    end_offsets: &'a [i64],
    incomplete: bool,
    copied_until_ms: Option<i64>,
}

/// Names what is incomplete, and asks before it changes anything.
async fn fail_over(context: &Context, args: &Args) -> Result<(Cutover, Vec<Problem>), Failure> {
    let failover = Failover::prepare(context.connect().await?, args.source.selection()).await?;
    let mut problems = failover.problems().to_vec();
    for problem in &problems {
        let topic =
            problem.topic.as_ref().map_or(String::new(), |topic| format!("incomplete topic {topic}: "));
        tell(&format!("warning: {topic}{}", problem.message));
    }
    if let Some(ms) = failover.complete_ms() {
        let age = show_duration((clock::wall_ms() - ms).max(0));
        context
            .note(&format!("records and topics created after {} ({age} ago) may be missing", show_time(ms)));
    }
    let topics = counted(failover.topics() as u64, "topic");
    confirm_async(&format!("make {topics} writable, and give up the records that were not copied"), args.yes)
        .await?;
    let (cutover, later) = failover.run(args.skip_offsets).await?;
    later.iter().for_each(|problem| tell(&format!("warning: {}", problem.message)));
    problems.extend(later);
    Ok((cutover, problems))
}

/// Names the differences of broker settings first, so that the operator can still interrupt the cutover.
async fn cut_over(context: &Context, args: Args) -> Result<(Cutover, SettingsComparison), Failure> {
    let left_behind = LeftBehind { schemas: args.no_schemas, queues: args.no_queues };
    let migration = args.source.connect(context, None, None).await?;
    let settings = migration.compare_settings().await;
    for warning in settings.warnings() {
        tell(&format!("warning: {warning}"));
    }
    Ok((migration.finish(args.wait, args.quiet_period, left_behind).await?, settings))
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let Args { force, skip_offsets, .. } = args;
    let (cutover, problems, settings) = if force {
        let (cutover, problems) = fail_over(context, &args).await?;
        (cutover, problems, SettingsComparison::default())
    } else {
        let (cutover, settings) = cut_over(context, args).await?;
        (cutover, Vec::new(), settings)
    };
    if let Some(topic) = &cutover.registry_waits_for {
        tell(&format!(
            "warning: the registry rejects new schemas until topic {topic} and all others are finished"
        ));
    }
    if !cutover.queues.is_empty() {
        for warning in
            crate::queue::owners::warnings(&context.connect().await?.admin(), &cutover.queues).await
        {
            tell(&format!("warning: {warning}"));
        }
    }
    let is_incomplete =
        |topic: &FinishedTopic| problems.iter().any(|it| it.topic.as_ref() == Some(&topic.name));
    if context.json {
        let topics = cutover.topics.iter().map(|topic| TopicDocument {
            name: &topic.name,
            end_offsets: &topic.ends,
            incomplete: is_incomplete(topic),
            copied_until_ms: topic.complete_ms,
        });
        return context.print_json(&Document {
            forced: force,
            topics: topics.collect(),
            groups: &cutover.groups,
            queues: &cutover.queues,
            problems: &problems,
            warnings: settings.warnings(),
            broker_settings: &settings.differences,
        });
    }
    let mut table = Table::new(&["topic", "partitions", "state"]).right(&[1]);
    for topic in &cutover.topics {
        let state = if is_incomplete(topic) { "writable, incomplete" } else { "writable" };
        table.row([topic.name.clone(), topic.ends.len().to_string(), state.to_owned()]);
    }
    context.print_table(&table)?;
    if !cutover.queues.is_empty() {
        context.note(&format!("activated {}", counted(cutover.queues.len() as u64, "queue")));
    }
    let result = if force {
        format!("each partition skipped {}", counted(skip_offsets.into(), "offset"))
    } else {
        format!(
            "the offsets of all partitions and of {} match the source",
            counted(cutover.groups.len() as u64, "group")
        )
    };
    context.note(&format!("{result}; restart the clients against Caudal"));
    Ok(())
}
