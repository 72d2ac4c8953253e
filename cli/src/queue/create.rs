//! `caudal queue create`.

use caudal_client::Reason;
use caudal_client::administration::queues::QueuePosition;
use caudal_proto::delay::{FORWARD_DELAY_MS, FORWARD_TO};
use serde::Serialize;

use super::document::Definition;
use super::seek::parse_position;
use super::settings::{Settings, pair};
use crate::context::{Context, tell};
use crate::failure::Failure;
use crate::table::Table;
use crate::values::{Pair, config_pair};

const EXAMPLES: &str = r#"Examples:
  caudal queue create jobs --topic tasks
  caudal queue create jobs --topic tasks --delays
  caudal queue create billing --topic orders --order key --dead-letter-topic failed --max-attempts 10
  caudal queue create europe --topic orders --filter 'headers.region = "eu"' --from end
  caudal queue create timer --topic later --forward-to tasks

Failed jobs move to the topic QUEUE.dead, which is created. --delays and --forward-to also create the other topics that are missing."#;

/// Create a queue that delivers the records of existing topics
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The queue; no consumer group may have this name
    #[arg(value_name = "QUEUE")]
    name: String,
    /// Deliver the records of this topic; can be repeated
    #[arg(long = "topic", required = true, value_name = "TOPIC", value_delimiter = ',')]
    topics: Vec<String>,
    /// Hold back each record until its delivery time, if it has one; by default, make 15 attempts in about six hours
    #[arg(long, conflicts_with_all = ["forward_to", "delay", "drop_failed", "ignore_times"])]
    delays: bool,
    /// First record to deliver: start, end or @TIME [default: start]
    #[arg(long, value_name = "POSITION", value_parser = parse_position, allow_hyphen_values = true)]
    from: Option<QueuePosition>,
    /// With key, records of the same key are handled in order; cannot be changed later [default: none]
    #[arg(long, value_name = "ORDER", value_parser = ["none", "key"])]
    order: Option<String>,
    /// Deliver only records whose headers match; can be changed later only with --delays or --forward-to
    #[arg(long, value_name = "EXPRESSION", allow_hyphen_values = true)]
    filter: Option<String>,
    #[command(flatten)]
    settings: Settings,
    /// Set any queue setting by name
    #[arg(short, long = "config", value_name = "KEY=VALUE", value_parser = config_pair)]
    configs: Vec<Pair>,
    /// Succeed if the queue already exists, even with different settings
    #[arg(long)]
    if_not_exists: bool,
    /// Validate the request without changing anything
    #[arg(long)]
    dry_run: bool,
}

#[derive(Serialize)]
struct Document {
    dry_run: bool,
    existed: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    created_topics: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    #[serde(flatten)]
    queue: Definition,
}

pub(super) async fn run(context: &Context, mut args: Args) -> Result<(), Failure> {
    args.configs.extend(pair("order", args.order).into_iter().chain(pair("filter", args.filter)));
    let annotations = args.settings.annotations();
    let settings = args.settings.with(args.configs)?;
    if settings.contains_key(FORWARD_DELAY_MS) && !settings.contains_key(FORWARD_TO) {
        return Err(Failure::usage(
            "--delay needs --forward-to: name the topic that receives the records when they are due",
        ));
    }
    let admin = context.connect().await?.admin();
    let mut queue = admin.new_queue(&args.name).delays(args.delays).validate_only(args.dry_run);
    queue = args.topics.into_iter().fold(queue, |queue, topic| queue.topic(topic));
    queue = settings.into_iter().fold(queue, |queue, (key, value)| queue.setting(key, value));
    queue = annotations.into_iter().fold(queue, |queue, name| queue.annotation(name, "true"));
    if let Some(position) = args.from {
        queue = queue.start(position);
    }
    let (created, created_topics, warnings, existed) = match queue.create_with_report().await {
        Err(error) if args.if_not_exists && error.reason() == Some(Reason::QueueExists) => {
            let existing = admin.describe_queue(&args.name).await?.queue;
            if args.delays && !existing.has_delays() {
                return Err(Failure::refused(format!(
                    "queue {:?} exists without delays: choose another name, or delete it",
                    args.name
                )));
            }
            (existing, Vec::new(), Vec::new(), true)
        }
        Err(error) => return Err(error.into()),
        Ok(report) => (report.queue, report.created_topics, report.warnings, false),
    };
    for warning in &warnings {
        tell(&format!("warning: {warning}"));
    }
    let queue = Definition::new(&created);
    if context.json {
        return context.print_json(&Document {
            dry_run: args.dry_run,
            existed,
            created_topics,
            warnings,
            queue,
        });
    }
    let status = match (existed, args.dry_run) {
        (true, _) => "exists",
        (false, true) => "would be created",
        (false, false) => "created",
    };
    if !created_topics.is_empty() {
        let verb = if args.dry_run { "would create" } else { "created" };
        context.note(&format!("{verb} the topics {}", created_topics.join(", ")));
    }
    if created.has_delays() {
        let topics = queue.topics();
        context.note(&format!(
            "share consumers must subscribe to these topics, and workers need ACLs for all of them: {topics}"
        ));
    }
    let mut table = Table::new(&["queue", "topics", "status"]);
    table.row([args.name, queue.topics(), status.to_owned()]);
    context.print_table(&table)
}
