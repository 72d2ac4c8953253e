//! Refusals of a group's coordinator.

use crate::ids::{NodeId, PartitionId};

/// Why a request to a group, or one partition of it, is not carried out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupRefusal {
    /// The coordinators of groups coordinate transactions too.
    #[error(transparent)]
    Transaction(#[from] super::TransactionRefusal),
    /// The text is not a valid group name.
    #[error("invalid group name {group:?}: {why}")]
    InvalidName {
        /// The text, cut at 300 characters.
        group: String,
        /// Which rule it breaks.
        why: String,
    },
    /// No group has this name.
    #[error("group {group:?} does not exist")]
    Unknown {
        /// The name.
        group: String,
    },
    #[error("queue {queue:?} does not exist: create it with `caudal queue create`")]
    UnknownQueue { queue: String },
    #[error("queue {queue:?} already exists")]
    QueueExists { queue: String },
    #[error("{group:?} is a queue, not a consumer group: use `caudal queue`, or choose another name")]
    IsQueue { group: String },
    #[error("{group:?} is a consumer group, not a queue: use `caudal group`, or choose another name")]
    IsGroup { group: String },
    #[error("unknown queue setting {key:?}; {hint}")]
    UnknownSetting { key: String, hint: String },
    /// No member has this id.
    #[error(
        "group {group:?} has no member {member}: its session expired, or it never joined; join the group again"
    )]
    UnknownMember {
        /// The group.
        group: String,
        /// The member.
        member: String,
    },
    /// The member's epoch is not the current one.
    #[error("member {member} sent epoch {sent}, but its current epoch is {current}")]
    FencedEpoch {
        /// The member.
        member: String,
        /// The epoch it sent.
        sent: i32,
        /// The epoch it has.
        current: i32,
    },
    /// Another process has the instance id.
    #[error(
        "another process took over instance {instance:?} of group {group:?}: this member is fenced and must stop"
    )]
    FencedInstance {
        /// The group.
        group: String,
        /// The instance.
        instance: String,
    },
    #[error(
        "the group has committed offset {offset} for partition {partition} in this cluster, and an import does not \
         replace that: delete the offset with `caudal group delete-offsets`"
    )]
    OffsetCommitted { partition: PartitionId, offset: i64 },
    /// The member does not have the partition.
    #[error("partition {partition} is not assigned to member {member}, or the member's epoch is out of date")]
    NotAssigned {
        /// The member.
        member: String,
        /// Topic and partition.
        partition: PartitionId,
    },
    /// The group has members.
    #[error("group {group:?} has active members, but must be empty for this operation: stop {members}")]
    NotEmpty {
        /// The group.
        group: String,
        /// Its members, in text; the first few of many.
        members: String,
    },
    /// The pattern cannot be used.
    #[error("invalid pattern {pattern:?}: {why}")]
    InvalidPattern {
        /// The pattern, cut at 300 characters.
        pattern: String,
        /// What is wrong with it.
        why: String,
    },
    /// The subscription has more partitions than a group may have.
    #[error(
        "the subscription covers {partitions} partitions, but the limit for a group is {limit}: subscribe to \
         fewer topics"
    )]
    SubscriptionTooLarge {
        /// How many it has.
        partitions: u64,
        /// The limit.
        limit: u64,
    },
    /// A limit is reached.
    #[error("{what} is at its limit of {limit}")]
    Full {
        /// What there is too much of.
        what: &'static str,
        /// The limit.
        limit: u64,
    },
    /// There is no such assignor.
    #[error("unknown assignor {name:?}: use uniform, range or sticky")]
    UnknownAssignor {
        /// The name.
        name: String,
    },
    /// The group is of another kind, or its members have no protocol in common.
    #[error("this member cannot join group {group:?}: {why}")]
    Inconsistent {
        /// The group.
        group: String,
        /// What is inconsistent.
        why: String,
    },
    /// A field's value is not valid.
    #[error("{field}: {why}")]
    Invalid {
        /// The field.
        field: &'static str,
        /// What is wrong with it, and which values are valid.
        why: String,
    },
    /// Another broker coordinates the group.
    #[error("this broker is not the group's coordinator; the coordinator is {}", leader.map_or("not known".to_owned(), |n| format!("node {n}")))]
    NotCoordinator {
        /// Which broker does, if known.
        leader: Option<NodeId>,
        /// HOST:PORT of its gRPC listener, if known.
        address: Option<String>,
    },
    /// The group rebalances: its members have to join again.
    #[error("group {group:?} is rebalancing: join the group again")]
    Rebalancing {
        /// The group.
        group: String,
    },
}

impl GroupRefusal {
    /// Whether a member that gets this refusal has lost its membership: it must release all partitions and join again.
    pub fn ends_membership(&self) -> bool {
        matches!(
            self,
            GroupRefusal::UnknownMember { .. }
                | GroupRefusal::FencedEpoch { .. }
                | GroupRefusal::FencedInstance { .. }
        )
    }
}
