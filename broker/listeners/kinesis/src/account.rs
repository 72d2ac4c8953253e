//! Describes the cluster as an AWS account.

use caudal_broker_api::limits::REPLICAS_PER_BROKER_MAX;

use crate::details::ON_DEMAND;
use crate::error::Result;
use crate::limits::{DESCRIBED_LIMIT_MAX, ON_DEMAND_SHARDS};
use crate::operations::{Call, Reply};

/// The limits are those for one replica per shard. Only topics that the caller may describe are counted.
pub(crate) async fn limits(call: Call) -> Result<Reply> {
    let (context, mut out) = (&call.streams.context, call.writer());
    let limit = REPLICAS_PER_BROKER_MAX * u64::from(context.brokers_for_replicas().unsigned_abs());
    let topics = context.topics(false);
    for (name, number) in [
        ("ShardLimit", limit),
        ("OpenShardCount", topics.iter().map(|topic| topic.partitions.len() as u64).sum()),
        ("OnDemandStreamCountLimit", limit / ON_DEMAND_SHARDS.unsigned_abs()),
        (
            "OnDemandStreamCount",
            topics.iter().filter(|topic| topic.annotations.contains_key(ON_DEMAND)).count() as u64,
        ),
    ] {
        out.number(name, number.min(DESCRIBED_LIMIT_MAX));
    }
    Ok(out.into())
}

pub(crate) async fn settings(call: Call) -> Result<Reply> {
    let mut out = call.writer();
    out.object("MinimumThroughputBillingCommitment").text("Status", "DISABLED");
    Ok(out.into())
}
