//! Consumer groups: their members, the assigned partitions, and committed offsets. The state of a coordinator partition.
//!
//! The partition's leader checks each request with [`Groups::plan`]. The request is answered from the applied state, or becomes
//! a [`GroupCommand`]. Many commands are replicated together as a [`GroupRound`], and every replica applies it with
//! [`Groups::apply`]. At the end of a round, each group gets at most one new assignment.
//!
//! * `plan.rs`: checks a request, and turns it into a command or an answer; `subscription.rs`: resolves subscriptions;
//! * `identity.rs`: the additional checks of Kafka's protocol on members and instance ids;
//! * `apply.rs`: applies a round; `roster.rs`: joining, heartbeats and leaving; `offsets.rs`: committed offsets;
//! * `pending.rs`: offsets that are committed in transactions; `queues.rs`: the queues of the same partition;
//! * `round_end.rs`: the end of a round, when partitions change members; `assign.rs`: the assignors;
//! * `group.rs`, `membership.rs`: one group, and one member; `room.rs`: limits; `budget.rs`: the reserve;
//! * `group_scan.rs`: changes that follow from the catalog, or from time passing;
//! * `classic.rs`: groups whose members assign the partitions themselves, and changing the protocol of a group with members;
//! * `describe.rs`: descriptions of groups; `wire.rs`, `snapshot.rs`, `fields.rs`: rounds and the whole state as bytes.
//!
//! # Which member has a partition
//!
//! A member has a partition from the moment it is assigned, until the member has reported that it released the partition, or
//! has left. A member that must release a partition gets a view with a higher epoch, in which the partition is missing. Only a
//! heartbeat with at least that epoch frees it. So a late or repeated message can never give two members the same partition.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_queues::Queues;
use caudal_proto::name::GroupName;

use super::catalog::Catalog;
use super::transactions::{TransactionEvent, Transactions};

mod apply;
mod assign;
mod budget;
mod classic;
mod command;
mod describe;
pub(crate) mod fields;
mod group;
mod group_scan;
mod identity;
mod loss;
mod membership;
mod offsets;
mod pending;
mod plan;
mod queues;
mod request;
mod room;
mod roster;
mod round_end;
mod snapshot;
mod subscription;
#[cfg(test)]
mod tests;
mod wire;

use caudal_broker_base::refusal::GroupRefusal;

pub use classic::CONSUMER;
pub use command::{GroupCommand, GroupRound, GroupsError, MemberUpdate};
pub use describe::Membership;
use group::Group;
use group_scan::GroupScan;
use pending::PendingOffsets;
pub use request::{
    Assignment, Assignor, Beat, ClassicPhase, ClassicRequest, ClassicView, Commit, CommittedOffset,
    ConsumerMetadata, Conversion, ConvertedMember, GroupDescription, GroupKind, GroupReply, GroupRequest,
    GroupState, GroupSummary, Joining, MemberDescription, MemberView, NewOffset, Subscription,
    SubscriptionField,
};
pub use subscription::{Resolution, ResolvedTopic, TopicShape};

/// All groups of one coordinator partition.
#[derive(Debug, Clone, Default)]
pub struct Groups {
    groups: BTreeMap<GroupName, Group>,
    /// The highest epoch of a deleted group: new groups begin above it, so that no epoch occurs twice for the same group name.
    past_epoch: i32,
    /// An upper limit for the size of the snapshot.
    bytes: u64,
    /// The limit of `bytes`; 0 until a command has raised it.
    raised_capacity: u64,
    pending: PendingOffsets,
    /// The transactional ids that this partition coordinates.
    transactions: Transactions,
    queues: Queues,
    /// Only used by the leader; not part of the state.
    scan: GroupScan,
}

impl PartialEq for Groups {
    fn eq(&self, other: &Groups) -> bool {
        (&self.groups, self.past_epoch, self.bytes) == (&other.groups, other.past_epoch, other.bytes)
            && (&self.pending, &self.transactions) == (&other.pending, &other.transactions)
            && self.raised_capacity == other.raised_capacity
            && self.queues == other.queues
    }
}

impl Eq for Groups {}

/// What a request is checked against, besides the groups.
#[derive(Debug, Clone, Copy)]
pub struct GroupsContext<'a> {
    /// The topics that members can subscribe to.
    pub topics: &'a Catalog,
    /// The coordinator's clock, in ms since the epoch.
    pub now_ms: i64,
}

/// The outcome of checking a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupPlan {
    /// Nothing changes. The answer comes from the applied state. An answer to `Offsets` must not be older than what other
    /// clients have seen: so first an entry is committed that was proposed after the request, and then the request is planned
    /// again.
    Answer(Result<GroupReply, GroupRefusal>),
    /// The command is replicated with the next round. The round's reply at the command's position is the answer.
    Propose(GroupCommand),
}

/// The result of a round.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GroupsApplied {
    /// The reply to each command, by its position.
    pub replies: Vec<Result<GroupReply, GroupRefusal>>,
    /// Members that were added, removed, or changed in a way that [`Groups::view`] or [`Groups::membership`] shows. Each once,
    /// in order.
    pub changed: Vec<(GroupName, Arc<str>)>,
    /// What happened to transactions, in order.
    pub transactions: Vec<TransactionEvent>,
    /// The queues that had commands.
    pub queues: BTreeSet<String>,
}

impl Groups {
    pub fn transactions(&self) -> &Transactions {
        &self.transactions
    }

    /// Errors: there is no such group.
    fn group(&self, name: &GroupName) -> Result<&Group, GroupRefusal> {
        // A group that lost its last offset earlier in the same round still exists here, but does not count any more: answers
        // must not depend on where rounds end.
        let known = self.groups.get(name).filter(|known| !known.is_nothing());
        known.ok_or_else(|| GroupRefusal::Unknown { group: name.to_string() })
    }

    /// The group of a member. Errors: there is no such group, and so no such member.
    fn group_of(&self, name: &GroupName, member: &str) -> Result<&Group, GroupRefusal> {
        let unknown = || GroupRefusal::UnknownMember { group: name.to_string(), member: member.to_owned() };
        self.groups.get(name).ok_or_else(unknown)
    }

    /// Removes a group with all its state.
    fn remove(&mut self, name: &GroupName) {
        if let Some(group) = self.groups.remove(name) {
            self.past_epoch = self.past_epoch.max(group.epoch);
            self.bytes -= group.bytes + group.bytes_of_offsets();
        }
    }
}
