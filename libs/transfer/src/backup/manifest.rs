//! The manifest of a run, and the checksummed JSON files in which it is stored.

use std::collections::BTreeMap;
use std::path::Path;

use caudal_client::administration::topics::TopicId;
use caudal_proto::checksum;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::access::Access;
use super::error::{Damage, Error};
use super::positions::Positions;
use super::queues::Queue;
use super::schemas::Saved;

/// The highest version of the format. It rises with every change that an older release would misread.
pub(super) const FORMAT: u32 = 2;

/// Everything about one run except the records and the password hashes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The runs of a directory are numbered from 1.
    pub run: u64,
    /// When the run had read the positions, topics and ends and began to copy, in milliseconds since the epoch.
    pub time_ms: i64,
    /// The cluster that was backed up.
    pub cluster_id: String,
    /// The built-in values of topic settings.
    pub(super) defaults: BTreeMap<String, String>,
    /// Whether records were omitted. This is the same for all runs of a directory.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_records: bool,
    /// Sorted by name.
    pub topics: Vec<Topic>,
    /// By name.
    #[serde(default)]
    pub(super) queues: BTreeMap<String, Queue>,
    /// `None` if users were omitted, or the cluster is not secured.
    pub(super) access: Option<Access>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) schemas: Option<Saved>,
    /// Whether the run is known to have every topic that the cluster listed.
    #[serde(default)]
    pub(super) all_topics: bool,
    #[serde(default)]
    pub(super) positions: Positions,
    /// What the run lacks. A restore repeats these.
    #[serde(default)]
    pub(super) warnings: Vec<Warning>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Warning {
    /// `None` if it can concern any topic.
    pub(super) topic: Option<String>,
    pub(super) text: String,
}

/// A topic in a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topic {
    /// Its name.
    pub name: String,
    /// Its id in the cluster that was backed up.
    pub id: String,
    /// Its replication factor.
    pub replicas: i32,
    /// The values that were set on the topic or came from the broker's configuration.
    pub(super) settings: BTreeMap<String, String>,
    #[serde(default)]
    pub(super) annotations: BTreeMap<String, String>,
    /// In the order of their numbers.
    pub partitions: Vec<Partition>,
    /// By partition, read after the positions at the beginning of the run. Empty in the runs of release 0.3.
    #[serde(default)]
    pub(super) high_watermarks: Vec<i64>,
    /// Likewise the log start offsets. A trim during the run raises only those in `partitions`.
    #[serde(default)]
    pub(super) log_starts: Vec<i64>,
    pub(super) groups: Groups,
}

/// Committed offsets by group and partition.
pub(super) type Groups = BTreeMap<String, BTreeMap<i32, GroupOffset>>;

impl Topic {
    pub(super) fn is_tiered(&self) -> bool {
        self.settings.get("remote.storage.enable").is_some_and(|value| value == "true")
    }

    pub(super) fn is_compacted(&self) -> bool {
        self.settings.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
    }
}

/// The part of a copy that belongs to a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// The number of the copy.
    pub copy: u32,
    /// The log start offset.
    pub start: i64,
    /// The first offset that the run does not cover.
    pub end: i64,
    /// The size of the copy's files up to `end`.
    pub bytes: u64,
    /// The CRC-32C of the names of those files, which contain their own checksums.
    pub(super) names_crc32c: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct GroupOffset {
    pub(super) offset: i64,
    pub(super) metadata: String,
    pub(super) committed_ms: Option<i64>,
}

impl GroupOffset {
    pub(super) fn at(offset: i64) -> GroupOffset {
        GroupOffset { offset, metadata: String::new(), committed_ms: None }
    }
}

impl Manifest {
    /// The size of the data files that the run refers to.
    pub fn bytes(&self) -> u64 {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.fold(0, |sum, partition| sum.saturating_add(partition.bytes))
    }

    /// The number of groups with committed offsets.
    pub fn groups(&self) -> usize {
        let names = self.topics.iter().flat_map(|topic| topic.groups.keys());
        names.collect::<std::collections::BTreeSet<_>>().len()
    }

    /// The number of queues.
    pub fn queues(&self) -> usize {
        self.queues.len()
    }

    /// The number of users; `None` if the run has no users and ACLs.
    pub fn users(&self) -> Option<usize> {
        self.access.as_ref().map(|access| access.users.len())
    }

    /// The number of schemas.
    pub fn schemas(&self) -> usize {
        self.schemas.map_or(0, |saved| saved.count)
    }

    /// The contents of its file. A release that reads only version 1 would restore the records without their schemas.
    pub(super) fn sealed(&self) -> Vec<u8> {
        seal_as(if self.schemas.is_some() { 2 } else { 1 }, self)
    }

    /// Whether it is known to lack records or positions of its topics.
    pub fn is_incomplete(&self) -> bool {
        !self.warnings.is_empty()
    }

    pub(super) fn warn(&mut self, topic: Option<&str>, text: String) {
        self.warnings.push(Warning { topic: topic.map(str::to_owned), text });
    }

    pub(super) fn by_id(&self) -> BTreeMap<&str, &Topic> {
        self.topics.iter().map(|topic| (topic.id.as_str(), topic)).collect()
    }

    /// Checks what other code relies on. In particular, topic ids become paths.
    pub(super) fn check(&self, run: u64) -> Result<(), Damage> {
        let require = |holds: bool, field| if holds { Ok(()) } else { Err(Damage::Field(field)) };
        require(self.run == run, "run number")?;
        for topic in &self.topics {
            require(TopicId::try_parse(&topic.id).is_ok(), "topic id")?;
            require(topic.partitions.iter().all(|it| (0..=it.end).contains(&it.start)), "offset range")?;
            let mut committed = topic.groups.values().flat_map(BTreeMap::keys);
            let exists =
                |partition: &i32| usize::try_from(*partition).is_ok_and(|it| it < topic.partitions.len());
            require(committed.all(exists), "group offset")?;
        }
        Ok(())
    }
}

/// The first line of a JSON file.
#[derive(Serialize, Deserialize)]
struct Seal {
    format: u32,
    /// Of everything after that line. Optional, so that a file of another format is reported as such.
    crc32c: Option<u32>,
}

/// The contents of a JSON file.
pub(super) fn seal(document: &impl Serialize) -> Vec<u8> {
    seal_as(1, document)
}

fn seal_as(format: u32, document: &impl Serialize) -> Vec<u8> {
    let mut body = serde_json::to_vec(document).expect("invariant: the documents of a backup are JSON");
    body.push(b'\n');
    let seal = Seal { format, crc32c: Some(checksum::crc32c(&body)) };
    let first = serde_json::to_vec(&seal).expect("invariant: numbers are JSON");
    [&first[..], b"\n", &body].concat()
}

/// The document in a JSON file.
pub(super) fn unseal<T: DeserializeOwned>(path: &Path, bytes: &[u8]) -> Result<T, Error> {
    let mut lines = bytes.splitn(2, |byte| *byte == b'\n');
    let (first, body) = (lines.next().unwrap_or_default(), lines.next().unwrap_or_default());
    let seal: Seal = serde_json::from_slice(first).map_err(|error| Damage::Json(error).of(path))?;
    if !(1..=FORMAT).contains(&seal.format) {
        return Err(Error::Format { path: path.to_owned(), format: seal.format });
    }
    if seal.crc32c != Some(checksum::crc32c(body)) {
        return Err(Damage::Checksum.of(path));
    }
    serde_json::from_slice(body).map_err(|error| Damage::Json(error).of(path))
}
