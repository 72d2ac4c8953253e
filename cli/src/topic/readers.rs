//! The consumer groups and queues that read topics, and what they lose if records are deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use caudal_client::administration::queues::{QueueDescription, QueueTopic};
use caudal_client::{Admin, Error, ErrorKind};
use futures_util::StreamExt;
use serde::Serialize;
use tokio::time::timeout;

use crate::concurrency::{concurrently, responses};
use crate::counted::counted;
use crate::table::Table;

/// A coordinator that does not respond must not hold up the command.
const PATIENCE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Group,
    Queue,
}

impl Kind {
    fn word(self) -> &'static str {
        match self {
            Kind::Group => "group",
            Kind::Queue => "queue",
        }
    }
}

/// How far a reader is in one partition.
struct Progress {
    partition: i32,
    /// The first offset that it still needs.
    offset: i64,
    lag: Option<i64>,
}

#[derive(Serialize)]
pub(super) struct ReaderDocument {
    kind: Kind,
    name: String,
    lag: Option<i64>,
}

/// The readers of some topics, as far as the user may describe them.
#[derive(Default)]
pub(super) struct Readers {
    by_topic: BTreeMap<String, BTreeMap<(Kind, String), Vec<Progress>>>,
    /// The queues that write their dead letters to each topic.
    dead_letter_writers: BTreeMap<String, Vec<String>>,
    /// The queues that forward due records to each topic.
    forwarders: BTreeMap<String, Vec<String>>,
    /// Why readers may be missing.
    error: Option<String>,
}

/// By partition. Empty if the lookup fails.
async fn log_starts(admin: &Admin, topic: &str) -> BTreeMap<i32, i64> {
    let size = admin.topic_size(topic).await;
    let stored = size.iter().flat_map(|size| &size.partitions);
    stored.map(|partition| (partition.partition, partition.log_start)).collect()
}

impl Readers {
    pub(super) async fn find(admin: &Admin, topics: &[&str]) -> Readers {
        let mut groups = Readers::default();
        let mut queues = Readers::default();
        if topics.is_empty() {
            return groups;
        }

        let lookups =
            async { tokio::join!(groups.add_groups(admin, topics), queues.add_queues(admin, topics)) };
        let error = match timeout(PATIENCE, lookups).await {
            Ok((of_groups, of_queues)) => of_groups.and(of_queues).err().map(|error| error.to_string()),
            Err(_) => Some(format!("no response within {PATIENCE:?}")),
        };

        for (topic, readers) in groups.by_topic {
            queues.by_topic.entry(topic).or_default().extend(readers);
        }
        Readers { error, ..queues }
    }

    async fn add_groups(&mut self, admin: &Admin, topics: &[&str]) -> Result<(), Error> {
        let found = admin.groups_reading(topics).await?;
        for group in found.groups {
            for partition in group.partitions {
                let progress = Progress {
                    partition: partition.partition,
                    offset: partition.committed.unwrap_or(0).max(partition.log_start),
                    lag: partition.lag_records,
                };
                self.reader(&partition.topic, Kind::Group, &group.summary.name).push(progress);
            }
        }
        found.errors.into_iter().next().map_or(Ok(()), Err)
    }

    async fn add_queues(&mut self, admin: &Admin, topics: &[&str]) -> Result<(), Error> {
        let list = admin.list_queues(false).await?;
        let topics: BTreeSet<&str> = topics.iter().copied().collect();

        let mut reading = Vec::new();
        for queue in list.queues.iter().map(|listed| &listed.queue) {
            if let Some(topic) = queue.dead_letter_topic() {
                self.dead_letter_writers.entry(topic.to_owned()).or_default().push(queue.name.clone());
            }
            if let Some(topic) = queue.forward_target() {
                self.forwarders.entry(topic.to_owned()).or_default().push(queue.name.clone());
            }
            let mut sources = queue.topics.clone();
            sources.retain(|source| !source.deleted && topics.contains(source.topic.as_str()));
            if !sources.is_empty() {
                reading.push((&queue.name, sources));
            }
        }

        let read: BTreeSet<&String> =
            reading.iter().flat_map(|(_, sources)| sources).map(|source| &source.topic).collect();
        let starts = concurrently(read.iter().map(|topic| log_starts(admin, topic))).await;
        let starts: BTreeMap<_, _> = read.into_iter().zip(starts).collect();

        // Each queue is added when its description arrives, so that a timeout keeps it.
        let mut descriptions = responses(reading.iter().map(|(name, _)| admin.describe_queue(name)));
        for (_, sources) in &reading {
            let described = match descriptions.next().await.expect("invariant: each queue has a response") {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                described => described?,
            };
            for source in sources {
                self.add_queue(&described, source, &starts[&source.topic]);
            }
        }
        list.errors.into_iter().next().map_or(Ok(()), Err)
    }

    fn add_queue(&mut self, queue: &QueueDescription, source: &QueueTopic, log_starts: &BTreeMap<i32, i64>) {
        let progress = self.reader(&source.topic, Kind::Queue, &queue.queue.name);
        for partition in queue.partitions.iter().filter(|partition| partition.topic_id == source.topic_id) {
            // A queue counts deleted records until it tries to deliver them.
            let offset =
                partition.start_offset.max(log_starts.get(&partition.partition).copied().unwrap_or(0));
            let lag = partition.lag.zip(partition.end_offset).map(|(lag, end)| lag.min(end - offset).max(0));
            progress.push(Progress { partition: partition.partition, offset, lag });
        }
    }

    fn reader(&mut self, topic: &str, kind: Kind, name: &str) -> &mut Vec<Progress> {
        self.by_topic.entry(topic.to_owned()).or_default().entry((kind, name.to_owned())).or_default()
    }

    /// A message if readers may be missing.
    pub(super) fn problem(&self) -> Option<String> {
        Some(format!("cannot find all groups and queues that read the topics: {}", self.error.as_ref()?))
    }

    pub(super) fn documents(&self, topic: &str) -> Vec<ReaderDocument> {
        let mut documents = Vec::new();
        for ((kind, name), progress) in self.by_topic.get(topic).into_iter().flatten() {
            let lag = progress.iter().map(|partition| partition.lag).sum();
            documents.push(ReaderDocument { kind: *kind, name: name.clone(), lag });
        }
        documents
    }

    /// A message for each reader that loses records if partitions begin at these offsets.
    pub(super) fn of_trim(&self, topic: &str, new_starts: &BTreeMap<i32, i64>) -> Vec<String> {
        let mut messages = Vec::new();
        if new_starts.is_empty() {
            return messages;
        }

        for ((kind, name), progress) in self.by_topic.get(topic).into_iter().flatten() {
            let mut lost = 0;
            for partition in progress {
                let offsets =
                    new_starts.get(&partition.partition).map_or(0, |start| start - partition.offset);
                // Some offsets have no record, and a queue has finished some of its records.
                lost += offsets.min(partition.lag.unwrap_or(i64::MAX)).max(0);
            }
            if lost > 0 {
                messages.push(format!(
                    "{} {name} reads topic {topic}: it loses {}",
                    kind.word(),
                    unread(*kind, Some(lost))
                ));
            }
        }
        for queue in self.dead_letter_writers.get(topic).into_iter().flatten() {
            messages.push(format!(
                "queue {queue} writes its dead letters to topic {topic}: the deleted ones cannot be redriven"
            ));
        }
        messages.extend(self.problem());
        messages
    }

    /// A message for each use of a topic that is deleted.
    pub(super) fn of_deletion(&self, topic: &str) -> Vec<String> {
        let mut messages = Vec::new();
        for ReaderDocument { kind, name, lag } in self.documents(topic) {
            let lost = unread(kind, lag);
            messages.push(match kind {
                Kind::Group => format!("group {name} reads topic {topic}: it loses {lost}, and its offsets in the topic"),
                Kind::Queue => format!(
                    "queue {name} reads topic {topic}: it loses {lost}; if you no longer need the queue, run `caudal queue delete`"
                ),
            });
        }
        for queue in self.dead_letter_writers.get(topic).into_iter().flatten() {
            messages.push(format!(
                "queue {queue} writes its dead letters to topic {topic}: the existing ones are lost, and new ones stay in the \
                 queue until you create the topic again or run `caudal queue alter --dead-letter-topic`"
            ));
        }
        for queue in self.forwarders.get(topic).into_iter().flatten() {
            messages.push(format!(
                "queue {queue} forwards to topic {topic}: its records stay in the queue until you create the topic again"
            ));
        }
        messages.extend(self.problem());
        messages
    }
}

fn unread(kind: Kind, records: Option<i64>) -> String {
    let noun = if kind == Kind::Group { "unread record" } else { "unfinished record" };
    match records {
        Some(records) => counted(records.unsigned_abs(), noun),
        None => format!("an unknown number of {noun}s"),
    }
}

pub(super) fn table(readers: &[ReaderDocument]) -> Table {
    let mut table = Table::new(&["reader", "kind", "lag"]).right(&[2]);
    for ReaderDocument { kind, name, lag } in readers {
        table.row([name.clone(), kind.word().to_owned(), lag.map_or("?".to_owned(), |lag| lag.to_string())]);
    }
    table
}
