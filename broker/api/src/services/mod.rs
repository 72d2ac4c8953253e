//! The background work that no request starts. Only `server` uses this module.
//!
//! A service that serves or informs requests leaves its results in the state of the module that handles them.

mod access;
mod audit_topic;
mod inflated_batches;
mod orphans;
mod outages;
mod schema_export;
mod schema_follower;
mod schema_health;
mod statistics;
mod survey;
mod webhooks;

use std::sync::Arc;

use caudal_broker_base::ids::ShardId;
use tokio::task::JoinSet;

pub use self::access::run as audit;
use crate::RequestContext;

/// Starts a shard's periodic tasks, which end when the result is dropped. The first shard surveys the groups and
/// queues, follows and exports the schema registry, samples the statistics, watches for outages, removes the consumers of
/// crashed brokers, reloads the secrets of webhooks and frees unused decompressed batches.
pub fn maintain(context: &RequestContext) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let slots = Arc::clone(&context.slots);
    tasks.spawn(async move { slots.stalls.run().await });
    if context.shard == ShardId(0) {
        tasks.spawn(outages::watch(context.clone()));
        tasks.spawn(webhooks::watch(context.clone()));
        tasks.spawn(inflated_batches::run(context.clone()));
        tasks.spawn(schema_follower::run(context.as_broker()));
        tasks.spawn(schema_export::run(context.as_broker()));
        tasks.spawn(orphans::run(context.as_broker()));
        tasks.spawn(survey::run(context.as_broker()));
        tasks.spawn(statistics::run(context.as_broker()));
    }
    tasks
}
