//! The requests and commands of tiered storage, and their encoding. Field numbers are never used again.

use caudal_broker_base::ids::TopicId;
use caudal_broker_log::Epoch;
use prost::Message;
use uuid::Uuid;

use crate::catalog::Annotations;
use crate::command::TopicSpec;
use crate::request::NewTopic;
use crate::topic_config::Values;

/// A change of what the catalog knows about the remote store. `T` describes a topic before or after planning.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RemoteChange<T> {
    /// Sets the store id, unless there is one. Its file must exist in the store.
    SetStore(Uuid),
    /// The store has no objects of this deleted topic any more.
    FinishDeletion(TopicId),
    /// Creates a topic whose partitions continue the objects of another cluster.
    TakeOver(Box<T>, Takeover),
}

pub type RemoteRequest = RemoteChange<FoundTopic>;
pub type RemoteCommand = RemoteChange<TopicSpec>;

/// A topic in the remote store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FoundTopic {
    pub topic: NewTopic,
    /// Its previous settings, including defaults: those of this cluster could delete its records.
    pub values: Values,
    pub validate_only: bool,
}

/// What distinguishes a topic that is taken over from a new one.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Takeover {
    /// Higher than in any epoch of the topic in the store.
    #[prost(uint32, tag = "1")]
    pub count: u32,
    /// Random.
    #[prost(uint32, tag = "2")]
    pub suffix: u32,
    #[prost(int64, tag = "3")]
    pub time_ms: i64,
    #[prost(btree_map = "string, string", tag = "4")]
    pub annotations: Annotations,
    #[prost(bool, tag = "5")]
    pub was_imported: bool,
    /// The term floor of the topic's partitions. The controller sets it.
    #[prost(uint64, tag = "6")]
    pub term_floor: u64,
}

/// A deleted topic that may still have objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RemoteDeletion {
    pub partitions: i32,
    /// The epoch of its tombstones: above all of this cluster, and below that of any later takeover.
    pub epoch: Epoch,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct WireEpoch {
    #[prost(uint32, tag = "1")]
    takeovers: u32,
    #[prost(uint32, tag = "2")]
    suffix: u32,
    #[prost(uint64, tag = "3")]
    revision: u64,
}

impl WireEpoch {
    pub(crate) fn new(Epoch { takeovers, suffix, revision }: Epoch) -> WireEpoch {
        WireEpoch { takeovers, suffix, revision }
    }

    pub(crate) fn read(self) -> Epoch {
        Epoch { takeovers: self.takeovers, suffix: self.suffix, revision: self.revision }
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct WireDeletion {
    #[prost(bytes = "vec", tag = "1")]
    topic: Vec<u8>,
    #[prost(int32, tag = "2")]
    partitions: i32,
    #[prost(message, required, tag = "3")]
    epoch: WireEpoch,
}

impl WireDeletion {
    pub(crate) fn new((id, deletion): (&TopicId, &RemoteDeletion)) -> WireDeletion {
        WireDeletion {
            topic: id.as_bytes().to_vec(),
            partitions: deletion.partitions,
            epoch: WireEpoch::new(deletion.epoch),
        }
    }

    pub(crate) fn read(self) -> Option<(TopicId, RemoteDeletion)> {
        Some((
            TopicId::from_slice(&self.topic)?,
            RemoteDeletion { partitions: self.partitions, epoch: self.epoch.read() },
        ))
    }
}
