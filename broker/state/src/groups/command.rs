//! The replicated commands of groups, and the rounds that contain them.
//!
//! A command carries resolved values, so that applying it needs nothing else. `wire.rs` encodes it.

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_proto::name::GroupName;

use super::request::{Assignment, Assignor, Commit, ConvertedMember, Joining, NewOffset, Subscription};
use super::subscription::Resolution;
use super::wire;
use crate::level::LEVEL;
use crate::transactions::TransactionCommand;

/// Commands that are replicated together, as one entry. The results of assignors are part of the commands' level.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GroupRound {
    /// The leader's clock, in ms since the epoch.
    pub time_ms: i64,
    /// The commands, in order. A round may be empty: applying it proves that everything before it is applied.
    pub commands: Vec<GroupCommand>,
}

/// A change of the groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupCommand {
    /// A member joins, changes something about itself, or has released partitions.
    Beat(Box<MemberUpdate>),
    Leave {
        group: GroupName,
        member: Arc<str>,
        /// Whether it will return: it keeps its partitions until its session ends.
        returns: bool,
    },
    /// Removes a member that was silent for its whole session, or did not release partitions in time. Has no effect if that has
    /// changed.
    Expire {
        group: GroupName,
        member: Arc<str>,
        /// The epoch at which this membership began: [`super::Membership::since`].
        since: i32,
        /// `None`: it was silent. Otherwise it still has partitions that it should have released since this epoch:
        /// [`super::Membership::releasing_since`].
        releasing_since: Option<i32>,
    },
    Commit(Commit),
    /// Sets committed offsets from outside the group.
    Seek {
        /// The group; it is created if it does not exist.
        group: GroupName,
        offsets: Vec<NewOffset>,
    },
    /// Sets the offsets of partitions that have none, or an imported one.
    Import {
        group: GroupName,
        offsets: Vec<NewOffset>,
    },
    /// Deletes a group without members.
    Delete {
        group: GroupName,
    },
    DeleteOffsets {
        group: GroupName,
        partitions: Vec<PartitionId>,
    },
    /// Updates the topics that subscriptions match.
    Resolve {
        group: GroupName,
        /// The new result for the subscriptions.
        resolution: Resolution,
        /// Topics that were deleted.
        deleted: Vec<TopicId>,
    },
    /// A member joins the next generation of a classic group.
    ClassicJoin(Box<Joining>),
    /// The assignment of a classic group's leader. Has no effect if a newer generation has begun.
    ClassicSync {
        group: GroupName,
        member: Arc<str>,
        /// The generation that it belongs to.
        generation: i32,
        assignments: Vec<Assignment>,
    },
    /// Changes a classic group so that the coordinator makes the assignment.
    Convert {
        group: GroupName,
        /// The group's epoch when this was planned. Has no effect if it has changed.
        epoch: i32,
        /// The members' subscriptions, and the topics that they match.
        resolution: Resolution,
        members: Vec<ConvertedMember>,
    },
    /// Allows the groups to take this many bytes. The capacity never shrinks.
    RaiseCapacity(u64),
    /// Deletes a group that was unused for too long, with its offsets. Has no effect if it was used since.
    Forget {
        group: GroupName,
        /// Since when it is unused, in ms since the epoch.
        idle_since_ms: i64,
    },
    Transaction(Box<TransactionCommand>),
    Queue(Box<caudal_broker_queues::Command>),
}

/// The changes that a member's heartbeat makes. `None` means no change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberUpdate {
    pub group: GroupName,
    pub member: Arc<str>,
    /// The epoch that it knows; 0 to join.
    pub epoch: i32,
    /// Its instance id, which survives restarts.
    pub instance: Option<Arc<str>>,
    pub rack: Option<Arc<str>>,
    /// The client's name.
    pub client: Arc<str>,
    /// The client's address.
    pub host: Arc<str>,
    /// Its subscription.
    pub subscription: Option<Arc<Subscription>>,
    /// The topics of the subscription, if the group does not know it yet.
    pub resolution: Option<Resolution>,
    /// The assignor that it prefers.
    pub assignor: Option<Assignor>,
    /// The partitions that it has released.
    pub released: Vec<PartitionId>,
    /// How long it may be silent.
    pub session_timeout_ms: Option<u32>,
    /// How long it may take to release partitions.
    pub rebalance_timeout_ms: Option<u32>,
    /// Whether it uses the classic protocol.
    pub classic: bool,
}

/// Why bytes are not a round that can be applied, or not a snapshot of groups. Each error stops the partition.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupsError {
    /// The encoding is malformed.
    #[error("cannot decode a consumer group {what}: {why}")]
    Malformed {
        /// What the bytes should be.
        what: &'static str,
        /// The decoder's error.
        why: prost::DecodeError,
    },
    /// A newer release wrote it.
    #[error(
        "a consumer group {what} has format level {found}, but this broker supports up to {LEVEL}: install a \
         newer release"
    )]
    Level { what: &'static str, found: u32 },
    /// The kind of a command is missing or unknown.
    #[error("unknown consumer group command type: install a newer release")]
    UnknownKind,
    /// A field is not valid, or contradicts another one.
    #[error("a consumer group {what} has an invalid {field}")]
    Field { what: &'static str, field: &'static str },
}

impl GroupRound {
    /// The encoded round: the payload of an entry.
    pub fn encode(&self) -> Bytes {
        wire::encode(self)
    }

    /// Decodes a round. Errors: see [`GroupsError`].
    pub fn decode(bytes: &[u8]) -> Result<GroupRound, GroupsError> {
        wire::decode(bytes)
    }
}
