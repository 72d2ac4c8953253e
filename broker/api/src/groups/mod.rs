//! Consumer groups: membership, committed offsets, lag and repairs.
//!
//! Only the coordinator serves members and their offsets; another broker rejects the request and names the coordinator. Any
//! broker accepts the requests of operators, and forwards them. The `state` crate makes the decisions. This module adds what only
//! other brokers know: the ends of partitions, and the age of their records.

mod classic;
mod commit;
mod conversion;
pub(crate) mod coordinator;
mod delete;
pub(crate) mod describe;
pub(crate) mod ends;
mod explain;
pub(crate) mod lag;
mod list;
mod membership;
mod offsets;
mod page;
mod requests;
pub(crate) mod responses;
mod seek;
mod subscribing;
mod transactional;

pub use caudal_broker_state::{
    Assignment, Beat, CONSUMER, ClassicPhase, ClassicRequest, ClassicView, CommittedOffset, ConsumerMetadata,
    GroupDescription, GroupKind, GroupState, GroupSummary, Joining, MemberDescription, MemberView, NewOffset,
    Subscription, SubscriptionField,
};

pub use self::classic::Read as TopicsRead;
pub use self::commit::not_committed;
pub use self::coordinator::group as group_name;
pub use self::page::{GroupPage, GroupQuery, ListedGroup};
pub use self::subscribing::{assignor, unquoted as unquoted_pattern};
