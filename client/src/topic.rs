//! Topics in the admin API.

use std::collections::BTreeMap;

use crate::error::Error;

/// The id of a topic. A topic that is created again with the same name gets another id.
pub type TopicId = uuid::Uuid;

/// A topic to create. `None` means the broker's default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewTopic {
    /// `[A-Za-z0-9._-]{1,249}`, except `.`, `..` and the names of the brokers' own topics.
    pub name: String,
    /// 1 to 10,000; `None` is 1.
    pub partitions: Option<i32>,
    /// 1, 3 or 5; `None` is 3 if the cluster has three brokers, otherwise 1.
    pub replicas: Option<i32>,
    /// Kafka's keys, and `durability`.
    pub configs: BTreeMap<String, String>,
}

impl NewTopic {
    /// A topic with the broker's defaults.
    pub fn new(name: impl Into<String>) -> Self {
        NewTopic { name: name.into(), ..NewTopic::default() }
    }

    /// Sets the number of partitions.
    pub fn partitions(self, partitions: i32) -> Self {
        NewTopic { partitions: Some(partitions), ..self }
    }

    /// Sets the number of replicas of each partition.
    pub fn replicas(self, replicas: i32) -> Self {
        NewTopic { replicas: Some(replicas), ..self }
    }

    /// Sets a configuration value.
    pub fn config(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.configs.insert(key.into(), value.into());
        self
    }
}

/// A created topic; in a dry run, one that would be created.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CreatedTopic {
    /// The name.
    pub name: String,
    /// Its id; `None` in a dry run that would create it.
    pub id: Option<TopicId>,
    /// The number of partitions.
    pub partitions: i32,
    /// The number of replicas of each partition.
    pub replicas: i32,
    /// With [`CreateOptions::if_not_exists`]: the topic already existed.
    pub existed: bool,
}

/// Options for creating topics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CreateOptions {
    /// Only check the request, and change nothing.
    pub validate_only: bool,
    /// If the topic exists, this is a success.
    pub if_not_exists: bool,
}

impl CreateOptions {
    /// Only checks the request, and returns what would be created.
    #[must_use]
    pub fn validate_only(self, validate_only: bool) -> Self {
        CreateOptions { validate_only, ..self }
    }

    /// Accepts a topic that already exists.
    #[must_use]
    pub fn if_not_exists(self, if_not_exists: bool) -> Self {
        CreateOptions { if_not_exists, ..self }
    }
}

/// A deleted topic; in a dry run, one that would be deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeletedTopic {
    /// The name.
    pub name: String,
    /// Its id.
    pub id: Option<TopicId>,
    /// How many partitions it had.
    pub partitions: i32,
}

/// A topic in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicSummary {
    /// The name.
    pub name: String,
    /// Its id.
    pub id: TopicId,
    /// The number of partitions.
    pub partitions: i32,
    /// The number of replicas of each partition.
    pub replicas: i32,
    /// Whether it is one of the brokers' own topics.
    pub internal: bool,
}

/// Everything about a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicDescription {
    /// The name.
    pub name: String,
    /// Its id.
    pub id: TopicId,
    /// The number of replicas of each partition.
    pub replicas: i32,
    /// Whether nobody has chosen that number, so that it rises to 3 when the cluster grows to three brokers.
    pub has_default_replicas: bool,
    /// Whether it is one of the brokers' own topics.
    pub internal: bool,
    /// All configuration values that apply.
    pub configs: Vec<ConfigEntry>,
    /// Ordered by number.
    pub partitions: Vec<PartitionDescription>,
    /// `None` unless the topic has the setting `key.index`.
    pub key_index: Option<KeyIndexState>,
    /// How long a record's id is remembered: `dedup.window.ms`, unless retention or compaction removes the record sooner. `None`
    /// until the topic gets its first id.
    pub id_window_ms: Option<i64>,
}

/// The state of a topic's key index.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyIndexState {
    /// Every partition is indexed, and all keys are in their own partitions.
    pub active: bool,
    /// For people: `active`, or the progress, or why it is not active.
    pub state: String,
    /// The size of the files of one replica of each partition.
    pub bytes: u64,
}

/// The progress of compaction on one replica.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionCompaction {
    /// Below this offset, only the latest record of each key is left.
    pub clean_end: i64,
    /// The size of what cleaning has kept.
    pub clean_bytes: u64,
    /// The size of the records that are not cleaned yet, including the active segment. An estimate.
    pub dirty_bytes: u64,
    /// In milliseconds since the epoch; `None` before the first cleaning.
    pub last_cleaned_ms: Option<i64>,
    /// Why cleaning does not progress; `None` if it does.
    pub stuck: Option<String>,
}

/// The source of a configuration value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConfigSource {
    /// The built-in default.
    #[default]
    Default,
    /// The broker's configuration at the time when the topic was created.
    Broker,
    /// A value that was set on the topic.
    Topic,
}

/// A configuration value that applies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConfigEntry {
    /// The key.
    pub key: String,
    /// The value.
    pub value: String,
    /// Its source.
    pub source: ConfigSource,
}

/// One partition of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionDescription {
    /// The partition number.
    pub partition: i32,
    /// The node of the leader; `None` while there is none.
    pub leader_node: Option<i32>,
    /// The leader's epoch.
    pub leader_epoch: i32,
    /// The nodes of its replicas.
    pub replicas: Vec<i32>,
    /// The first offset that readers may see.
    pub log_start: i64,
    /// The first offset that readers may not see yet.
    pub high_watermark: i64,
    /// The size of its records on the disk of the broker that responded.
    pub bytes: u64,
    /// Ranges of damaged offsets, including both ends: their stored bytes do not validate.
    pub damaged: Vec<(i64, i64)>,
    /// `None` unless the topic is compacted, and the broker that responded has a replica.
    pub compaction: Option<PartitionCompaction>,
}

/// A change of a topic's configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicAlteration {
    /// The topic.
    pub name: String,
    /// Values to set.
    pub set: BTreeMap<String, String>,
    /// Keys to reset to the default.
    pub unset: Vec<String>,
}

impl TopicAlteration {
    /// An alteration of this topic, without any change yet.
    pub fn new(name: impl Into<String>) -> Self {
        TopicAlteration { name: name.into(), ..TopicAlteration::default() }
    }

    /// Sets a value.
    pub fn set(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.set.insert(key.into(), value.into());
        self
    }

    /// Resets a key to its default.
    pub fn unset(mut self, key: impl Into<String>) -> Self {
        self.unset.push(key.into());
        self
    }
}

/// A configuration value that changed.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConfigChange {
    /// The key.
    pub key: String,
    /// The value before.
    pub before: String,
    /// The value after.
    pub after: String,
}

/// Which records to remove.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum TrimBefore {
    /// All records before this offset, which may be at most the high watermark.
    Offset(i64),
    /// All records before the first one whose timestamp is at or after this, in milliseconds since the epoch.
    TimestampMs(i64),
}

/// A trimmed partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct TrimmedPartition {
    /// The partition number.
    pub partition: i32,
    /// The first offset before the call.
    pub log_start_before: i64,
    /// The first offset after the call.
    pub log_start_after: i64,
}

/// Which offset to look up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum OffsetSpec {
    /// The first offset that readers may see.
    Start,
    /// The high watermark. The next record will get this offset or a higher one.
    End,
    /// The first record whose timestamp is at or after this, in milliseconds since the epoch.
    TimestampMs(i64),
}

/// An offset that was looked up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedOffset {
    /// `None` if no record is as new as the requested time.
    pub offset: Option<i64>,
    /// The timestamp of the record, if it was looked up by time.
    pub timestamp_ms: Option<i64>,
    /// The leader's epoch.
    pub leader_epoch: i32,
}

/// The results for several things. Each can fail on its own.
pub type Each<T> = Vec<(String, Result<T, Error>)>;

/// The results for several partitions. Each can fail on its own.
pub type EachPartition<T> = Vec<(i32, Result<T, Error>)>;
