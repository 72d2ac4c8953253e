//! `caudal remote verify`.

use caudal_client::Admin;
use caudal_client::administration::storage::RemoteVerification;
use serde::Serialize;

use super::show_offsets;
use crate::context::{Context, tell};
use crate::counted::counted;
use crate::failure::{Failure, one_line};
use crate::table::Table;
use crate::tally::{ErrorDocument, Tally};
use crate::values::show_size;

const EXAMPLES: &str = "Examples:
  caudal remote verify
  caudal remote verify flights --output json";

/// Within the brokers' limit for the topics of one request.
const TOPICS_PER_REQUEST: usize = 100;

/// Make the brokers download and check every uploaded object; exits with 1 if one is missing or damaged
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The topics [default: all tiered topics]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
}

#[derive(Default, Serialize)]
struct Document {
    partitions: Vec<Partition>,
    /// Files that a recovery needs, and that are unreadable.
    problems: Vec<String>,
}

#[derive(Serialize)]
struct Partition {
    topic: String,
    partition: i32,
    log_start: i64,
    end_offset: i64,
    objects: u64,
    bytes: u64,
    damage: Vec<Damage>,
    error: Option<ErrorDocument>,
}

#[derive(Serialize)]
pub(super) struct Damage {
    message: String,
    first_offset: Option<i64>,
    last_offset: Option<i64>,
}

impl Damage {
    pub(super) fn new((message, range): (String, Option<(i64, i64)>)) -> Damage {
        let (first_offset, last_offset) = range.unzip();
        Damage { message, first_offset, last_offset }
    }

    pub(super) fn describe(&self, place: &str) -> String {
        let offsets = self
            .first_offset
            .zip(self.last_offset)
            .map(|(first, last)| format!(", offsets {first} to {last}"));
        format!("{place}{}: {}", offsets.unwrap_or_default(), self.message)
    }
}

impl Partition {
    fn new(topic: String, partition: i32, result: Result<RemoteVerification, ErrorDocument>) -> Partition {
        let RemoteVerification { offsets, objects, bytes, damage, .. } =
            result.as_ref().cloned().unwrap_or_default();
        let damage = damage.into_iter().map(Damage::new);
        let (log_start, end_offset) = (offsets.start, offsets.end);
        Partition {
            topic,
            partition,
            log_start,
            end_offset,
            objects,
            bytes,
            damage: damage.collect(),
            error: result.err(),
        }
    }
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let topics = select(&admin, args.topics).await?;
    let store = admin.list_remote_topics().await?;
    let (mut document, mut tally) = (Document::default(), Tally::default());
    for (topic, id, partitions) in topics {
        let problem = match store.topics.iter().find(|stored| stored.id == id) {
            Some(stored) if stored.state == "local" => stored.problem.clone(),
            Some(_) => Some("another cluster has taken it over".to_owned()),
            None => Some(format!("it is not in {}", store.url)),
        };
        document.problems.extend(problem.map(|problem| format!("topic {topic:?}: {problem}")));
        for partition in (0..).take(partitions) {
            context.detail(&format!("verifying {topic}:{partition}"));
            let result = tally.take(admin.verify_remote_partition(&topic, partition).await);
            document.partitions.push(Partition::new(topic.clone(), partition, result));
        }
    }
    if context.json { context.print_json(&document) } else { print(context, &document) }?;
    let finished = tally.finish("partitions", "verified");
    match document.problems.len() + document.partitions.iter().map(|it| it.damage.len()).sum::<usize>() {
        0 => finished,
        count => {
            Err(Failure::refused(format!("found {} in {}", counted(count as u64, "problem"), store.url)))
        }
    }
}

/// The name, id and partition count of each topic. They come from the cluster, because the store may have lost a whole topic.
async fn select(admin: &Admin, mut names: Vec<String>) -> Result<Vec<(String, String, usize)>, Failure> {
    let (is_all, mut topics) = (names.is_empty(), Vec::new());
    if is_all {
        names = admin.list_topics(false).await?.into_iter().map(|topic| topic.name).collect();
    }
    for names in names.chunks(TOPICS_PER_REQUEST) {
        for (name, topic) in admin.describe_topics(&Vec::from_iter(names.iter().map(String::as_str))).await? {
            let topic = topic?;
            if super::is_tiered(&topic) {
                topics.push((topic.name, topic.id.to_string(), topic.partitions.len()));
            } else if !is_all {
                return Err(Failure::refused(format!("topic {name:?} does not use tiered storage")));
            }
        }
    }
    if topics.is_empty() {
        return Err(Failure::refused(
            "nothing was verified: this cluster has no tiered topic that you may describe",
        ));
    }
    Ok(topics)
}

fn print(context: &Context, document: &Document) -> Result<(), Failure> {
    let mut table = Table::new(&["partition", "offsets", "objects", "size", "result"]).right(&[2, 3]);
    let mut problems = document.problems.clone();
    for it in &document.partitions {
        let place = format!("{}:{}", it.topic, it.partition);
        problems.extend(it.damage.iter().map(|damage| damage.describe(&place)));
        let result = it
            .error
            .as_ref()
            .map_or(if it.damage.is_empty() { "intact" } else { "damaged" }, ErrorDocument::status);
        table.row([
            place,
            show_offsets(it.log_start, it.end_offset),
            it.objects.to_string(),
            show_size(it.bytes),
            result.to_owned(),
        ]);
    }
    context.print_table(&table)?;
    problems.iter().for_each(|problem| tell(&format!("error: {}", one_line(problem))));
    Ok(())
}
