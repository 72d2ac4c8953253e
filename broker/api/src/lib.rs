//! What listeners of every protocol share: finding what a request names, reading, waiting, and forwarding to another broker.
//! Budgets bound what a request makes the broker hold in memory.
//!
//! Each call finds its caller in its [`RequestContext`]. Budgets are taken before the work begins, and a client's own limits
//! are checked before those of all clients. The values are in `limits.rs`, and for users in `docs/LIMITS.md`.

pub mod access;
pub mod batches;
pub mod channels;
pub mod classic;
pub mod clients;
pub mod cluster_offsets;
pub mod control;
pub mod conversion;
pub mod coordinator;
pub mod counted;
pub mod ends;
pub mod forward;
pub mod inflating;
pub mod leaders;
pub mod list_offsets;
pub mod locate;
pub mod missing;
pub mod moves;
pub mod permits;
pub mod poll;
pub mod producers;
pub mod read_ahead;
pub mod reading;
pub mod reasons;
pub mod rules;
pub mod sent_ahead;
pub mod shards;
pub mod slots;
pub mod steps;
pub mod subscribing;
pub mod topics;
pub mod trim;
pub mod turns;
pub mod users;

use std::sync::Arc;

use self::access::{Caller, Security};
use self::inflating::Inflating;
use self::permits::Permits;
use self::shards::Shards;
use self::slots::RequestSlot;
use self::turns::Turns;
use crate::ids::ShardId;
use crate::refusal::Refusal;
use crate::runtime::clock::Clock;
use crate::runtime::lifecycle::Lifecycle;
use crate::runtime::meters::ShardMeter;
use crate::runtime::meters::groups::GroupsMeter;
use crate::runtime::readers::Readers;
use crate::runtime::views::Views;

/// What clients learn about this broker.
#[derive(Debug)]
pub struct About {
    /// The cluster's id.
    pub cluster: String,
    /// HOST:PORT of the gRPC listener, as clients reach it.
    pub address: String,
}

/// Gives a request access to the broker: one for each shard, with the caller of the request.
#[derive(Clone)]
pub struct RequestContext {
    /// Calls the shards.
    pub shards: Shards,
    /// Checks logins and rights.
    pub security: Arc<Security>,
    /// What the shards publish.
    pub views: Arc<Views>,
    /// Reads records that are not in memory.
    pub readers: Readers,
    /// Inflates batches.
    pub inflating: Inflating,
    /// Limits how many groups are described at a time for this shard's connections.
    pub describing: Arc<Permits>,
    /// Lets clients with long requests take turns.
    pub turns: Turns,
    /// The client, or [`Caller::NOBODY`].
    pub caller: Caller,
    /// The request's slot, which counts the memory of its answer; `None` for requests of the broker itself.
    pub slot: Option<Arc<RequestSlot>>,
    pub clock: Clock,
    /// The broker's life.
    pub life: Arc<Lifecycle>,
    /// The shard that serves the connection.
    pub shard: ShardId,
    /// What clients are told.
    pub about: Arc<About>,
    /// Connections for requests that another broker must decide.
    pub channels: Arc<channels::Channels>,
    /// The ends of partitions, to check committed offsets.
    pub ends: Arc<ends::Ends>,
    /// The last survey of the groups that this broker coordinates.
    pub groups: Arc<GroupsMeter>,
    /// This shard's counters.
    pub meter: Arc<ShardMeter>,
}

impl RequestContext {
    /// This broker's number; 0 until it is registered.
    pub fn node(&self) -> i32 {
        self.views.node().map_or(0, |node| node.0)
    }
}

/// The control partition's answer does not fit the request.
pub fn mismatched_reply() -> Refusal {
    Refusal::Internal { why: "the control partition's answer is of another kind than the request".to_owned() }
}
