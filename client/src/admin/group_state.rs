//! Consumer groups in the admin API.

use crate::error::Error;
use crate::topic::TopicId;

/// Whether the broker or a member assigns a group's partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum GroupKind {
    /// The broker assigns them.
    Consumer,
    /// A member assigns them, with Kafka's older protocol.
    Classic,
    /// No member has ever joined: the group only has committed offsets.
    Offsets,
    /// A kind that this client does not know.
    Unknown,
}

/// The state of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum GroupState {
    /// It has no members.
    Empty,
    /// Partitions are moving between members.
    Rebalancing,
    /// Every member has its assigned partitions.
    Stable,
    /// A state that this client does not know.
    Unknown,
}

/// A group in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupSummary {
    /// Its name.
    pub name: String,
    /// Whether the broker or a member assigns its partitions.
    pub kind: GroupKind,
    /// Its state.
    pub state: GroupState,
    /// How many members it has.
    pub members: u32,
    /// The broker that coordinates it.
    pub coordinator: i32,
}

/// All groups of a cluster.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct GroupList {
    /// The groups, by name.
    pub groups: Vec<GroupSummary>,
    /// Errors of coordinators that could not be reached: their groups are missing above.
    pub errors: Vec<Error>,
}

/// Partitions of one topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicPartitions {
    /// The topic's name.
    pub topic: String,
    /// Their numbers; in some calls an empty list means all partitions.
    pub partitions: Vec<i32>,
}

impl TopicPartitions {
    /// These partitions of a topic.
    pub fn new(topic: impl Into<String>, partitions: Vec<i32>) -> Self {
        TopicPartitions { topic: topic.into(), partitions }
    }
}

/// Everything about a group.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct GroupDescription {
    /// The same as in a list of groups.
    pub summary: GroupSummary,
    /// Rises with every change of the members or of their partitions.
    pub epoch: i32,
    /// The assignment strategy: `sticky`, `uniform` or `range`.
    pub assignor: String,
    /// Its members, by id.
    pub members: Vec<GroupMember>,
    /// Partitions that are assigned to a member or have a committed offset, by topic and number. Without members, also the other
    /// partitions of those topics, unless they are empty.
    pub partitions: Vec<GroupPartition>,
    /// Whether it also reads topics that the user may not describe. They are missing above.
    pub omits_topics: bool,
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupMember {
    /// Its id.
    pub id: String,
    /// The name that it keeps across restarts, if it has one.
    pub instance: Option<String>,
    /// The name that its client reports.
    pub client_id: String,
    /// The address from which it connected.
    pub host: String,
    /// Its rack, if it reported one.
    pub rack: Option<String>,
    /// Rises with every change of its assignment.
    pub epoch: i32,
    /// The topics that it subscribes to by name.
    pub topics: Vec<String>,
    /// A pattern: it also subscribes to every topic whose entire name matches.
    pub pattern: Option<String>,
    /// Its assigned partitions.
    pub assigned: Vec<TopicPartitions>,
    /// Partitions that it must release and has not released yet. Their next owner waits for that.
    pub releasing: Vec<TopicPartitions>,
    /// Time since the coordinator last received a heartbeat from it, in ms.
    pub silent_ms: u64,
    /// Time since its application last took records, in ms; `None` if it does not report that.
    pub polled_ms_ago: Option<u64>,
}

/// How far a group has read a partition.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct GroupPartition {
    /// The topic's id.
    pub topic_id: TopicId,
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// The member to which it is assigned, if there is one.
    pub member: Option<String>,
    /// The next record to handle, if an offset is committed.
    pub committed: Option<i64>,
    /// When that was committed, in ms since the epoch.
    pub committed_ms: Option<i64>,
    /// The text that the client stored with the offset.
    pub metadata: String,
    /// The first offset that readers may see.
    pub log_start: i64,
    /// The first offset that readers may not see yet.
    pub high_watermark: i64,
    /// How many records are not committed yet; `None` if the partition's leader did not respond.
    pub lag_records: Option<i64>,
    /// The age of the oldest record that is not committed yet, in ms; 0 if there is none.
    pub lag_ms: Option<i64>,
    /// Why the lag is unknown.
    pub error: Option<Error>,
}

/// Why a group is in its present state.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupExplanation {
    /// One paragraph for people.
    pub text: String,
    /// The most important finding, as an identifier for programs: `caught_up`, `catching_up`, `falling_behind`, `no_members`,
    /// `no_partitions`, `not_polling`, `stuck`, `releasing`, `partition_unavailable`, `rebalancing`, `unknown`.
    pub cause: String,
}

/// The new place of committed offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum SeekTo {
    /// The first record of the log.
    Start,
    /// The end of the log: only new records will be read.
    End,
    /// This offset.
    Offset(i64),
    /// The first record whose timestamp is at or after this, in ms since the epoch.
    TimestampMs(i64),
    /// This many records after the committed offset; before it if the number is negative.
    Shift(i64),
    /// The offsets that another group has committed.
    Group(String),
}

/// A committed offset that was moved, or that would be moved.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SoughtPartition {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// The old committed offset, if there was one.
    pub before: Option<i64>,
    /// The new committed offset, which is always within the log.
    pub after: i64,
}

/// A deleted group; in a dry run, one that would be deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeletedGroup {
    /// Its name.
    pub name: String,
    /// How many committed offsets are deleted with it.
    pub offsets: u32,
}

/// An offset that a group has committed, or had.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CommittedOffset {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// The next record to handle.
    pub offset: i64,
    /// When it was committed, in ms since the epoch.
    pub committed_ms: i64,
    /// The text that the client stored with the offset.
    pub metadata: String,
}
