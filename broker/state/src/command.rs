//! The replicated commands of the control partition.
//!
//! A command carries resolved values, so that applying it needs nothing else. `wire.rs` encodes it.

use bytes::Bytes;
use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId, Term, TopicId};

use super::access::AccessChange;
use super::balancing::BalancerCommand;
use super::catalog::AnnotationChange;
use super::level::LEVEL;
use super::member::NewMember;
use super::recovery::RecoverySpec;
use super::remote::RemoteCommand;
use super::topic_config::{ConfigValue, Values};

#[cfg(test)]
mod tests;
mod wire;

/// A change of the catalog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Creates topics, each on its own.
    CreateTopics {
        topics: Vec<TopicSpec>,
        /// Whether a topic that exists by now counts as success.
        if_not_exists: bool,
    },
    /// Deletes topics, each on its own.
    DeleteTopics {
        /// Name and id: if another topic has the name by now, it stays.
        topics: Vec<(String, TopicId)>,
    },
    /// Changes configurations, each on its own.
    AlterTopics { topics: Vec<Alteration> },
    /// Adds partitions to a topic.
    AddPartitions(Growth),
    /// Changes a topic's annotations.
    Annotate(Box<AnnotationChange>),
    /// Assigns a producer id.
    InitProducer,
    /// See [`Catalog::schema_id_floor`](crate::Catalog::schema_id_floor).
    RaiseSchemaIdFloor(i32),
    /// Adds the founders of the cluster, in the order of their numbers. Has no effect if there is a broker.
    Found { members: Vec<NewMember> },
    /// Adds a broker, or updates its entry.
    RegisterNode(NewMember),
    /// Begins to move a partition's replicas to these brokers.
    StartMove {
        partition: PartitionId,
        /// The brokers, the preferred leader first.
        to: Vec<NodeId>,
        /// The rate limit of the move, in bytes per second.
        rate: Option<u64>,
    },
    /// Ends a move: the partition's voters are the target replicas. Has no effect if the target has changed.
    FinishMove { partition: PartitionId, replicas: Vec<ReplicaId> },
    /// Changes placements, or how the controller chooses them.
    Balancer(BalancerCommand),
    /// Cancels a move.
    CancelMove { partition: PartitionId },
    /// Makes a broker give up its leaderships, or allows it to lead again.
    Drain { node: NodeId, on: bool },
    /// Begins to remove a broker: its replicas move to others first.
    RemoveNode { node: NodeId },
    /// Removes a broker that has no replicas left.
    Forget { node: NodeId },
    /// Replaces a replica that lost synced entries by a new one on the same broker, in the control partition too. Has no effect
    /// if the replica is no longer in the placement.
    Replace { partition: PartitionId, replica: ReplicaId },
    /// Lets a partition go on with the log of one of its replicas. New replicas replace all of them.
    Recover(RecoverySpec),
    /// Changes what the catalog knows about the remote store.
    Remote(RemoteCommand),
    /// Begins to use a command level. Has no effect if some broker does not support it.
    UseLevel(u32),
    /// Changes users or rules.
    Access(Box<AccessChange>),
}

/// The nodes of each new partition's replicas, the preferred leader first.
pub type NewPartitions = Vec<Vec<NodeId>>;

/// A topic to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicSpec {
    pub id: TopicId,
    pub name: String,
    /// The placement of its partitions.
    pub partitions: NewPartitions,
    /// Whether balancing leaves them there.
    pub pinned: bool,
    /// See [`Topic::has_default_replicas`](crate::Topic::has_default_replicas). From format level 5.
    pub has_default_replicas: bool,
    /// Whether it is rejected if a topic with a colliding name exists by now. From format level 5.
    pub rejects_collision: bool,
    pub values: Values,
}

/// A change of a topic's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alteration {
    pub id: TopicId,
    /// The topic's name, for the answer.
    pub name: String,
    /// The new value of each changed key; a key that is reset gets its default. `None` removes a key that was only stored.
    pub values: Vec<(String, Option<ConfigValue>)>,
    /// The new term floor of all its partitions if this ends its import; otherwise 0.
    pub term_floor: Term,
}

/// Partitions to add.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Growth {
    pub id: TopicId,
    /// The topic's name, for the answer.
    pub name: String,
    /// The placement of the new partitions.
    pub partitions: NewPartitions,
    /// Whether balancing leaves them there.
    pub pinned: bool,
    /// Adds them only if the topic has this many before.
    pub from: Option<i32>,
}

/// Why bytes are not a command that can be applied. Each error stops the partition.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// The encoding is malformed.
    #[error("cannot decode a command: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// A newer release wrote it.
    #[error(
        "the command has format level {found}, but this broker supports up to {LEVEL}: install a newer release"
    )]
    Level { found: u32 },
    /// The kind is missing or unknown.
    #[error("unknown command type: install a newer release")]
    UnknownKind,
    /// A field is not valid.
    #[error("the command has an invalid {field}")]
    Field { field: &'static str },
}

impl Command {
    /// The encoded command: the payload of an entry.
    pub fn encode(&self) -> Bytes {
        wire::encode(self)
    }

    /// Decodes a command. Errors: see [`CommandError`].
    pub fn decode(bytes: &[u8]) -> Result<Command, CommandError> {
        wire::decode(bytes).map(|(command, _)| command)
    }

    /// Decodes a command, with the level that was in use, at least, when it was written. Errors: see [`CommandError`].
    pub fn decode_with_level(bytes: &[u8]) -> Result<(Command, u32), CommandError> {
        wire::decode(bytes)
    }
}
