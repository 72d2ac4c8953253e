//! Queues in the admin API.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::error::Error;
use crate::topic::TopicId;

pub(super) const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// The definition of a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Queue {
    /// Queues and consumer groups share their names.
    pub name: String,
    /// The topics whose records it delivers.
    pub topics: Vec<QueueTopic>,
    /// The settings that were set explicitly.
    pub settings: BTreeMap<String, String>,
    /// The values of all other settings.
    pub defaults: BTreeMap<String, String>,
    /// Values that are stored for applications and do not affect delivery.
    pub annotations: BTreeMap<String, String>,
    /// Whether it has the defaults of a Kafka share group.
    pub share_group: bool,
    /// Increases with every change of the definition.
    pub revision: u64,
    /// The creation time, in ms since the epoch.
    pub created_ms: i64,
    /// The [name](QueueOwner::name) of its owner; `None` if the broker does not report it.
    pub owner: Option<String>,
}

impl Queue {
    /// The effective value of a setting; `None` if there is no such setting.
    pub fn setting(&self, key: &str) -> Option<&str> {
        self.settings.get(key).or_else(|| self.defaults.get(key)).map(String::as_str)
    }

    /// The topic for records that are rejected or out of delivery attempts.
    pub fn dead_letter_topic(&self) -> Option<&str> {
        self.setting(DEAD_LETTER_TOPIC).filter(|topic| !topic.is_empty())
    }

    /// The topic to which the queue forwards records when they are due; `None` if it delivers them to receivers.
    pub fn forward_target(&self) -> Option<&str> {
        self.setting(caudal_proto::delay::FORWARD_TO).filter(|topic| !topic.is_empty())
    }

    /// Whether it was created with [`QueueBuilder::delays`](crate::administration::queues::QueueBuilder::delays).
    pub fn has_delays(&self) -> bool {
        self.annotations.contains_key(caudal_proto::timer::DELAYS_ANNOTATION)
    }

    /// The name of the queue with delays that this one is the timer of. Lists include timers, which tools may want to hide.
    pub fn timer_of(&self) -> Option<&str> {
        let is_timer = self.annotations.contains_key(caudal_proto::timer::TIMER_ANNOTATION);
        caudal_proto::timer::queue_of_timer(&self.name).filter(|_| is_timer)
    }
}

/// A queue that was created or deleted, with the side effects.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueReport {
    /// Its definition.
    pub queue: Queue,
    /// The topics that were created for it.
    pub created_topics: Vec<String>,
    /// The topics that were deleted with it.
    pub deleted_topics: Vec<String>,
    /// What a person should know, such as the number of delayed jobs that are given up.
    pub warnings: Vec<String>,
}

/// The user with whose permissions a queue writes dead letters and pushes records.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueOwner {
    /// A user's name, `(operator)`, [`QueueOwner::ANONYMOUS`] or [`QueueOwner::NOBODY`].
    pub name: String,
    /// The host to which a push subscription sends its records, with the port if its URL has one.
    pub push_host: Option<String>,
    /// Why the owner cannot push or write dead letters, and what to do.
    pub problem: Option<String>,
}

impl QueueOwner {
    /// A client without credentials. It has no permissions once the cluster requires them.
    pub const ANONYMOUS: &str = "(anonymous)";
    /// The owner after its user was deleted. It has no permissions.
    pub const NOBODY: &str = "(nobody)";
}

/// A topic of a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueTopic {
    /// The topic's id.
    pub topic_id: TopicId,
    /// The topic's name.
    pub topic: String,
    /// The topic was deleted. The queue does not read a new topic of the same name, or not yet.
    pub deleted: bool,
}

/// All queues that the user may describe.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct QueueList {
    /// Sorted by name, and without partitions, receivers and findings.
    pub queues: Vec<QueueDescription>,
    /// Errors of coordinators that could not be reached: their queues are missing.
    pub errors: Vec<Error>,
}

/// A queue and its progress.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueDescription {
    /// Its definition.
    pub queue: Queue,
    /// The node id of its coordinator.
    pub coordinator: i32,
    /// The sum over its partitions; `None` if the lag of any partition is unknown, or if the user may not describe a topic.
    pub lag: Option<i64>,
    /// At least this many jobs are ready for a worker, including those that the queue has not read yet.
    pub ready_min: i64,
    /// At most this many are. It is higher if the filter may skip unread records, and `None` if it is unknown.
    pub ready_max: Option<i64>,
    /// Its unfinished records, by state.
    pub counts: QueueCounts,
    /// Its counters.
    pub totals: QueueTotals,
    /// The progress in each partition.
    pub partitions: Vec<QueuePartition>,
    /// The receivers that hold leases.
    pub receivers: Vec<QueueHolder>,
    /// Why the queue is in its present state, the most important reason first.
    pub findings: Vec<QueueFinding>,
    /// Its owner, and whether that user can act for it; `None` if the broker does not report it.
    pub owner: Option<QueueOwner>,
    /// Its dead letters that have not been redriven; an upper bound until the broker has read them all. `None` without a dead
    /// letter topic, if the user may not describe that topic, or if the lag is unknown.
    pub dead_letters: Option<u64>,
    /// The state of delayed delivery, if it forwards records.
    pub forwarding: Option<QueueForwarding>,
    /// The state of its timer, if it has delays.
    pub delays: Option<QueueForwarding>,
}

/// The state of a queue that forwards records when they are due.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueForwarding {
    /// The topic that receives them.
    pub target: String,
    /// The records that are not delivered yet, if known. The number is approximate while they move.
    pub waiting: Option<i64>,
    /// How far the queue is behind its schedule, in ms, if known.
    pub late_ms: Option<i64>,
    /// Why the queue cannot forward, and what to do.
    pub problem: Option<String>,
}

/// The unfinished records that a queue has read from its topics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueCounts {
    /// Waiting for a receiver.
    pub ready: u64,
    /// Held by a receiver.
    pub leased: u64,
    /// Waiting for a backoff or a delay.
    pub delayed: u64,
    /// Waiting to be written to the dead letter topic.
    pub dead: u64,
    /// Keys with so many unfinished records that their further records stay in the log.
    pub parked_keys: u64,
}

/// Counts of records since a queue was created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueTotals {
    /// Includes redeliveries.
    pub delivered: u64,
    /// Acknowledged as handled.
    pub accepted: u64,
    /// Released for another attempt.
    pub released: u64,
    /// Their lease expired.
    pub expired: u64,
    /// Written to the dead letter topic.
    pub dead_lettered: u64,
    /// Rejected or out of attempts in a queue without a dead letter topic.
    pub dropped: u64,
    /// Removed by retention, compaction or a deletion before they were finished.
    pub removed: u64,
}

/// The progress of a queue in one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueuePartition {
    /// The topic's id.
    pub topic_id: TopicId,
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// Everything before this offset is finished.
    pub start_offset: i64,
    /// The first offset that the queue has not read yet.
    pub next_offset: i64,
    /// `None` if the partition's leader did not respond.
    pub end_offset: Option<i64>,
    /// Unfinished records, including unread records that the filter will skip.
    pub lag: Option<i64>,
    /// Finished offsets after `start_offset`; see [`Admin::export_queue`](crate::Admin::export_queue).
    pub finished: Vec<RangeInclusive<i64>>,
}

/// A receiver that holds leases.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueHolder {
    /// Its name.
    pub receiver: String,
    /// How many records it holds.
    pub records: u64,
    /// The age of its oldest lease, in ms.
    pub held_ms: u64,
}

/// One reason for the state of a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueFinding {
    /// An identifier for programs, such as `no_receivers` or `dead_letters_blocked`.
    pub kind: String,
    /// What is the case, and what to do.
    pub message: String,
    /// Whether an operator should act.
    pub is_problem: bool,
}

/// Where a queue starts or continues. A position outside the log becomes the nearest end.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum QueuePosition {
    /// The first record of each partition.
    Start,
    /// Only new records are delivered.
    End,
    /// The first record whose timestamp is at or after this, in ms since the epoch.
    TimestampMs(i64),
    /// The records that another queue has not finished.
    Queue(String),
    /// Other partitions do not move; in a new queue, they begin at the log start.
    Offsets(Vec<QueueOffset>),
}

/// The position of a queue in one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueOffset {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// The first record to deliver.
    pub offset: i64,
    /// Later records that are not delivered, in ascending order.
    pub finished: Vec<RangeInclusive<i64>>,
}

impl QueueOffset {
    /// Delivers all records from this offset on.
    pub fn new(topic: impl Into<String>, partition: i32, offset: i64) -> Self {
        QueueOffset { topic: topic.into(), partition, offset, finished: Vec::new() }
    }

    /// Skips these offsets, which must be in ascending order.
    pub fn finished(self, spans: impl IntoIterator<Item = RangeInclusive<i64>>) -> Self {
        QueueOffset { finished: spans.into_iter().collect(), ..self }
    }
}
