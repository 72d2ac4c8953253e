//! Consumer groups: membership, committed offsets, lag and repairs.
//!
//! Only the coordinator serves members and their offsets; another broker rejects the request and names the coordinator, unless it
//! is asked to relay it. Any broker accepts the requests of operators, and forwards them.
//! The `state` crate makes the decisions. This module adds what only
//! other brokers know: the ends of partitions, and the age of their records.

mod assignment;
mod classic;
mod commit;
mod conversion;
pub(crate) mod coordinator;
mod delete;
pub(crate) mod describe;
mod ends;
mod explain;
pub(crate) mod heartbeat;
mod host;
pub(crate) mod lag;
mod list;
mod member_client;
pub mod member_requests;
mod membership;
mod offsets;
mod page;
mod relayed;
mod requests;
pub(crate) mod responses;
mod seek;
mod subscribing;
mod transactional;

use std::sync::Arc;

use caudal_broker_runtime::meters::groups::GroupsMeter;
pub use caudal_broker_state::{
    Assignment, Beat, CONSUMER, ClassicPhase, ClassicRequest, ClassicView, CommittedOffset, ConsumerMetadata,
    GroupDescription, GroupKind, GroupState, GroupSummary, Joining, MemberDescription, MemberView, NewOffset,
    Subscription, SubscriptionField,
};

pub use self::assignment::assigned;
pub use self::classic::Read as TopicsRead;
pub use self::commit::not_committed;
pub use self::coordinator::group as group_name;
pub use self::host::MemberHost;
pub use self::member_client::{MemberClient, member_id};
pub use self::page::{GroupOrder, GroupPage, GroupQuery, ListedGroup};
pub use self::subscribing::{assignor, unquoted as unquoted_pattern};

/// What a broker keeps in memory for groups, shared by all shards.
pub(crate) struct GroupMemory {
    /// The ends of partitions, to check committed offsets.
    ends: ends::Ends,
    /// The last surveys of the groups that this broker coordinates.
    pub(crate) surveys: Arc<GroupsMeter>,
}

impl GroupMemory {
    pub(crate) fn new(surveys: Arc<GroupsMeter>) -> GroupMemory {
        GroupMemory { ends: ends::Ends::default(), surveys }
    }
}
