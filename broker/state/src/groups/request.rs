//! Requests to a group's coordinator, and its answers.

use core::net::IpAddr;
use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_base::refusal::GroupRefusal;
use caudal_broker_base::rights::UserId;
use caudal_proto::name::GroupName;

use crate::transactions::{TransactionReply, TransactionRequest};

/// A request to the coordinator of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupRequest {
    /// A heartbeat: the member may join, change something about itself, or have released partitions.
    Beat(Beat),
    /// A heartbeat of Kafka's protocol. A join with the instance id of a running member is rejected with `FencedInstance`.
    KafkaBeat {
        beat: Beat,
        /// The field of the heartbeat's subscription that keeps its current value.
        unchanged: Option<SubscriptionField>,
    },
    /// A request that is valid only if its sender is a member already, and holds the instance id if there is one.
    AsMember {
        instance: Option<Arc<str>>,
        request: Box<GroupRequest>,
    },
    /// Answered when the member's epoch differs from this one, or the member is gone. Does not count as a heartbeat.
    Watch {
        group: GroupName,
        member: Arc<str>,
        /// The epoch that it knows.
        epoch: i32,
    },
    Leave {
        group: GroupName,
        member: Arc<str>,
        /// Whether it is a static member that will return: it keeps its partitions until its session ends.
        returns: bool,
    },
    Commit(Commit),
    Offsets {
        group: GroupName,
        /// The partitions; empty for all.
        partitions: Vec<PartitionId>,
    },
    /// Sets committed offsets from outside; refused if the group has members.
    Seek {
        /// The group; it is created if it does not exist.
        group: GroupName,
        offsets: Vec<NewOffset>,
        /// Checks the request without changing anything.
        validate_only: bool,
    },
    /// Sets the offsets of partitions that have none, or an imported one. The group may have members.
    Import {
        group: GroupName,
        offsets: Vec<NewOffset>,
    },
    /// Deletes a group without members, and its offsets.
    Delete {
        group: GroupName,
        /// Checks the request without changing anything.
        validate_only: bool,
    },
    /// Deletes committed offsets; refused for topics that members subscribe to.
    DeleteOffsets {
        group: GroupName,
        partitions: Vec<PartitionId>,
        /// Checks the request without changing anything.
        validate_only: bool,
    },
    /// A request of a member of a classic group.
    Classic(ClassicRequest),
    /// Changes a classic group so that the coordinator makes the assignment.
    Convert(Conversion),
    /// Lists all groups of this coordinator.
    List,
    Describe(GroupName),
    /// Only `StableOffsets` is planned here; the leader handles the others itself.
    Transaction(TransactionRequest),
    /// Only reads are planned here; the leader proposes changes itself.
    Queue(Box<caudal_broker_queues::Request>),
}

impl GroupRequest {
    /// The member for which this request counts as a heartbeat.
    pub fn speaker(&self) -> Option<(&GroupName, &Arc<str>)> {
        match self {
            GroupRequest::Beat(beat) | GroupRequest::KafkaBeat { beat, .. } => {
                Some((&beat.group, &beat.member))
            }
            GroupRequest::AsMember { request, .. } => request.speaker(),
            GroupRequest::Classic(ClassicRequest::Join { joining, .. }) => {
                Some((&joining.group, &joining.member))
            }
            GroupRequest::Classic(
                ClassicRequest::Sync { group, member, .. } | ClassicRequest::Beat { group, member, .. },
            ) => Some((group, member)),
            _ => None,
        }
    }
}

/// A heartbeat. `None` means no change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Beat {
    pub group: GroupName,
    /// The member's id; the caller chooses one for a member without an id.
    pub member: Arc<str>,
    /// The epoch of the assignment that it uses; 0 to join.
    pub epoch: i32,
    /// Its instance id, which survives restarts: it replaces the previous member with the same one.
    pub instance: Option<Arc<str>>,
    pub rack: Option<Arc<str>>,
    /// The client's name and address, for operators.
    pub client: Arc<str>,
    pub host: Arc<str>,
    /// Its subscription.
    pub subscription: Option<Subscription>,
    /// The assignor that it prefers.
    pub assignor: Option<Assignor>,
    /// The partitions that it still has. Partitions that it was told to release by this epoch, and that are not in this list,
    /// become free.
    pub owned: Option<Vec<PartitionId>>,
    /// How long it may be silent.
    pub session_timeout_ms: Option<u32>,
    /// How long it may take to release partitions.
    pub rebalance_timeout_ms: Option<u32>,
    /// The time since its application last polled, if it reports that.
    pub polled_ms_ago: Option<u64>,
}

/// The topics that a member subscribes to.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Subscription {
    /// By name; they need not exist yet.
    pub topics: BTreeSet<Arc<str>>,
    /// All topics whose whole name matches.
    pub pattern: Option<Arc<str>>,
    /// The pattern matches only topics that this user may read from this address.
    pub reader: Option<(UserId, IpAddr)>,
}

/// One of the two fields in which a member names its topics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SubscriptionField {
    Topics,
    Pattern,
}

/// How partitions are assigned to members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Assignor {
    /// Moves as few partitions as possible, until no member has two more than another subscriber.
    #[default]
    Sticky,
    /// As `Sticky`, but also spreads the partitions of each topic evenly.
    Uniform,
    /// Gives each member a range of each topic's partitions, the same one for similar topics.
    Range,
}

/// Offsets to commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// The group; one without members is created if it does not exist.
    pub group: GroupName,
    /// The member and its epoch; `None` if the group has no members.
    pub member: Option<(Arc<str>, i32)>,
    pub offsets: Vec<NewOffset>,
}

/// An offset to commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewOffset {
    pub partition: PartitionId,
    /// The next record to handle.
    pub offset: Offset,
    /// The leader epoch of the last handled record; -1 if it is not known.
    pub leader_epoch: i32,
    /// The client's own text.
    pub metadata: Arc<str>,
}

/// A committed offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The next record to handle.
    pub offset: Offset,
    /// The leader epoch of the last handled record; -1 if it is not known.
    pub leader_epoch: i32,
    /// The client's own text.
    pub metadata: Arc<str>,
    /// When it was committed, by the coordinator's clock, in ms since the epoch.
    pub committed_ms: i64,
    /// Whether it comes from [`GroupRequest::Import`].
    pub imported: bool,
}

impl CommittedOffset {
    /// Whether it is a position in the log. Kafka's clients also commit negative offsets: those are stored and returned to them,
    /// and otherwise count as no commit.
    pub fn is_position(&self) -> bool {
        self.offset.0 >= 0
    }
}

/// A request of a member of a classic group. The answer is a [`ClassicView`] of the current state. To wait for a generation or
/// an assignment, the client uses `Watch` until the view's epoch changes, and then asks again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClassicRequest {
    /// The member joins the next generation.
    Join {
        joining: Joining,
        /// Its subscription, if it is a consumer: the coordinator itself does not read the metadata.
        reads: Option<ConsumerMetadata>,
    },
    /// The member asks for its assignment; the leader sends those of all members.
    Sync {
        group: GroupName,
        member: Arc<str>,
        /// The generation that it is in.
        generation: i32,
        assignments: Vec<Assignment>,
    },
    /// A heartbeat. The phase in the answer says whether the member must join again.
    Beat {
        group: GroupName,
        member: Arc<str>,
        /// The generation that it is in.
        generation: i32,
    },
    /// Asks for the current state. Does not count as a heartbeat.
    Look { group: GroupName, member: Arc<str> },
}

/// A member's assignment, as bytes that only the members read.
pub type Assignment = (Arc<str>, Bytes);

/// A member that joins a classic group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Joining {
    pub group: GroupName,
    /// The member's id; the caller chooses one for a member without an id.
    pub member: Arc<str>,
    /// Its instance id, which survives restarts.
    pub instance: Option<Arc<str>>,
    /// The client's name and address, for operators.
    pub client: Arc<str>,
    pub host: Arc<str>,
    /// How long it may be silent.
    pub session_timeout_ms: u32,
    /// How long the others wait for it to join again.
    pub rebalance_timeout_ms: u32,
    /// The protocol type.
    pub protocol_type: Arc<str>,
    /// Names and metadata, the preferred one first.
    pub protocols: Vec<(Arc<str>, Bytes)>,
}

/// The metadata of a consumer of the classic protocol, which is meant for the leader of its group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerMetadata {
    pub subscription: Subscription,
    pub rack: Option<Arc<str>>,
    /// The partitions that it still reads while it joins.
    pub owned: Vec<PartitionId>,
    /// The generation in which it got them.
    pub generation: i32,
}

/// The members of a classic group, converted so that the coordinator makes the assignment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conversion {
    pub group: GroupName,
    /// The group's epoch when they were read. If it has changed, nothing happens.
    pub epoch: i32,
    /// Their subscriptions: each once, without patterns.
    pub subscriptions: Vec<Arc<Subscription>>,
    pub members: Vec<ConvertedMember>,
}

/// A converted member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConvertedMember {
    pub member: Arc<str>,
    /// The index of its subscription.
    pub subscription: usize,
    /// The partitions that the group's leader assigned to it.
    pub partitions: Vec<PartitionId>,
}

/// The phase of a classic group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClassicPhase {
    /// All members must join.
    Joining,
    /// The leader must make the assignment.
    Assigning,
    /// Every member can get its assignment.
    Stable,
}

/// The state of a classic group, as one member sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassicView {
    pub member: Arc<str>,
    /// Changes when there is something new for the member: `Watch` waits for that.
    pub epoch: i32,
    /// The newest generation; commits and heartbeats contain it.
    pub generation: i32,
    /// The phase of the group.
    pub phase: ClassicPhase,
    /// The protocol type.
    pub protocol_type: Arc<str>,
    /// The protocol of the generation.
    pub protocol: Arc<str>,
    /// The member that makes the assignment.
    pub leader: Option<Arc<str>>,
    /// For the leader, once all have joined: each member with its instance id and its metadata for the protocol.
    pub members: Vec<(Arc<str>, Option<Arc<str>>, Bytes)>,
    /// The member's assignment; empty until the leader has made it.
    pub assignment: Bytes,
    /// The member's metadata for each protocol.
    pub protocols: Vec<(Arc<str>, Bytes)>,
    /// Set if the coordinator makes the assignment: the member's partitions. Such a group has no leader and no protocol. The
    /// member must also join again when it has to release partitions.
    pub partitions: Option<Vec<PartitionId>>,
}

/// The answer to the request of the same name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupReply {
    /// To `Beat` and `Watch`.
    Member(MemberView),
    Classic(Box<ClassicView>),
    /// To requests without any other answer.
    Done,
    /// To `Commit`, `Seek` and `Import`: the refused offsets; the others are committed.
    Committed(Vec<(PartitionId, GroupRefusal)>),
    /// To `Offsets`, `DeleteOffsets` and `Delete`: the committed offsets, or the deleted ones.
    Offsets(Vec<(PartitionId, CommittedOffset)>),
    /// To `List`, sorted by name.
    Groups(Vec<GroupSummary>),
    Group(Box<GroupDescription>),
    Transaction(TransactionReply),
    Queue(Box<caudal_broker_queues::Response>),
}

/// The current assignment of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberView {
    pub member: Arc<str>,
    /// Increases with every change of its assignment.
    pub epoch: i32,
    /// The longest heartbeat interval that the coordinator asks for.
    pub heartbeat_ms: u32,
    /// Its partitions, each with its committed offset.
    pub partitions: Vec<(PartitionId, Option<CommittedOffset>)>,
}

/// What makes the assignment in a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupKind {
    Consumer,
    /// A member, with metadata that the coordinator does not read.
    Classic,
    /// No member has ever joined: the group only has offsets.
    Offsets,
}

/// The state of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupState {
    /// It has no members.
    Empty,
    Rebalancing,
    /// Every member has its assigned partitions.
    Stable,
}

/// A group in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupSummary {
    pub group: GroupName,
    pub kind: GroupKind,
    pub state: GroupState,
    /// Whether all members of a classic group have joined, and wait for their leader's assignment.
    pub awaits_assignment: bool,
    /// The protocol type of a classic group.
    pub protocol_type: Arc<str>,
    pub members: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupDescription {
    /// The entry in a list.
    pub summary: GroupSummary,
    /// Increases with every change.
    pub epoch: i32,
    /// The assignor; in a classic group the name of its protocol.
    pub assignor: String,
    /// Its members, sorted by id.
    pub members: Vec<MemberDescription>,
    /// The committed offsets, by partition.
    pub offsets: Vec<(PartitionId, CommittedOffset)>,
    /// Partitions that a member subscribes to, but no member has.
    pub unassigned: Vec<PartitionId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberDescription {
    pub member: Arc<str>,
    /// Its instance id, which survives restarts.
    pub instance: Option<Arc<str>>,
    /// The client's name.
    pub client: Arc<str>,
    /// The client's address.
    pub host: Arc<str>,
    pub rack: Option<Arc<str>>,
    pub epoch: i32,
    /// Its subscription.
    pub subscription: Subscription,
    pub assigned: Vec<PartitionId>,
    /// Partitions that it still has to release.
    pub releasing: Vec<PartitionId>,
    /// The time since its last heartbeat.
    pub silent_ms: u64,
    /// The time since its application last polled, if it reports that.
    pub polled_ms_ago: Option<u64>,
    /// In a classic group: its metadata for the leader.
    pub metadata: Bytes,
    /// In a classic group: its assignment from the leader.
    pub assignment: Bytes,
    /// Whether it uses the classic protocol although the coordinator makes the assignment.
    pub classic: bool,
}
