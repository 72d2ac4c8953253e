//! Refusals of a group's coordinator.

use crate::ids::{NodeId, PartitionId};

/// Why a request to a group, or one partition of it, is not carried out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupRefusal {
    /// The text is not a valid group name.
    #[error("{group:?} cannot be a group's name: {why}")]
    InvalidName {
        /// The text, cut at 300 characters.
        group: String,
        /// Which rule it breaks.
        why: String,
    },
    /// No group has this name.
    #[error("no group is named {group:?}")]
    Unknown {
        /// The name.
        group: String,
    },
    /// No member has this id.
    #[error("group {group:?} has no member {member}: its session ended, or it never joined; join anew")]
    UnknownMember {
        /// The group.
        group: String,
        /// The member.
        member: String,
    },
    /// The member's epoch is not the current one.
    #[error("member {member} sent epoch {sent}, and has {current} by now")]
    FencedEpoch {
        /// The member.
        member: String,
        /// The epoch it sent.
        sent: i32,
        /// The epoch it has.
        current: i32,
    },
    /// Another process has the instance id.
    #[error("another process took over instance {instance:?} of group {group:?}: this one ends")]
    FencedInstance {
        /// The group.
        group: String,
        /// The instance.
        instance: String,
    },
    /// The member does not have the partition.
    #[error("member {member} does not have partition {partition}, or had it under an older epoch")]
    NotAssigned {
        /// The member.
        member: String,
        /// Topic and partition.
        partition: PartitionId,
    },
    /// The group has members.
    #[error("group {group:?} has members, and this needs it empty: stop {members}")]
    NotEmpty {
        /// The group.
        group: String,
        /// Its members, in text; the first few of many.
        members: String,
    },
    /// The pattern cannot be used.
    #[error("pattern {pattern:?} cannot be used: {why}")]
    InvalidPattern {
        /// The pattern, cut at 300 characters.
        pattern: String,
        /// What is wrong with it.
        why: String,
    },
    /// The subscription has more partitions than a group may have.
    #[error(
        "the subscription has {partitions} partitions, and a group may have {limit}: subscribe to fewer topics"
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
    #[error("no assignor is named {name:?}: uniform, range and sticky are")]
    UnknownAssignor {
        /// The name.
        name: String,
    },
    /// The group is of another kind, or its members have no protocol in common.
    #[error("group {group:?} cannot take this member: {why}")]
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
    #[error("this broker does not coordinate the group; {} does", leader.map_or("nobody known".to_owned(), |n| format!("node {n}")))]
    NotCoordinator {
        /// Which broker does, if known.
        leader: Option<NodeId>,
        /// HOST:PORT of its gRPC listener, if known.
        address: Option<String>,
    },
    /// The group rebalances: its members have to join again.
    #[error("the members of group {group:?} are joining anew: join again")]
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
