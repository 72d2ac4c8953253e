//! `GetStatistics`: sizes, rates and lags with an hour of history, merged from all brokers.
//!
//! Each broker leaves out what the caller may not describe, so the broker that merges never has it.

mod history;
mod local;
pub(crate) mod sampler;

use std::time::Duration;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_broker_state::Member;
use caudal_proto::v1::{self, Measure};
use tokio::task::JoinSet;

use crate::RequestContext;
use crate::access::Needs;
use crate::cluster::forward::{self, answered};
use crate::errors::{Failed, invalid};
use crate::limits::GROUP_PLACES_WAIT_MS;

const RATES: [Measure; 4] =
    [Measure::ProducedRecords, Measure::ProducedBytes, Measure::FetchedRecords, Measure::FetchedBytes];

/// Brokers below this command level are of a release without `GetStatistics`. They would record the unknown method in the audit
/// trail, as the user's attempt to alter the cluster.
const FIRST_LEVEL_WITH_STATISTICS: u32 = 3;

impl RequestContext {
    /// The statistics that the caller may describe, whatever the listener has said that the request needs. A topic or group that
    /// the caller may not describe has none, like one that does not exist.
    ///
    /// # Errors
    /// The caller's login has ended, or `until_ms` is negative.
    pub async fn statistics(
        &self,
        mut request: v1::GetStatisticsRequest,
    ) -> Result<v1::GetStatisticsResponse, Refusal> {
        let context = self.needing(Needs::Topic(Operation::Describe));
        self.security.admit(&context.caller)?;
        match request.until_ms {
            ..0 => return Err(invalid("until_ms", "expected milliseconds since the epoch, or 0 for now")),
            0 => request.until_ms = self.clock.now().wall_ms,
            _ => {}
        }
        let mut others = JoinSet::new();
        for member in self.brokers().into_iter().filter(|member| !request.own && member.id.0 != self.node()) {
            let (context, request) =
                (context.clone(), v1::GetStatisticsRequest { own: true, ..request.clone() });
            others.spawn(async move {
                let missing = |reason| v1::GetStatisticsResponse {
                    missing: vec![v1::MissingBroker { node_id: member.id.0, reason }],
                    ..Default::default()
                };
                remote(&context, &member, request).await.unwrap_or_else(missing)
            });
        }
        let own = local::collect(&context, request).await?;
        Ok(merge(own, others.join_all().await))
    }
}

/// The share of another broker, or why it is missing.
async fn remote(
    context: &RequestContext,
    member: &Member,
    request: v1::GetStatisticsRequest,
) -> Result<v1::GetStatisticsResponse, String> {
    let silent = || if context.is_up(member.id) { "it does not respond" } else { "it is down" }.to_owned();
    let mut service = forward::cluster(context.channel(member.id).map_err(|_| silent())?);
    if member.level < FIRST_LEVEL_WITH_STATISTICS {
        return Err("its release does not report statistics: upgrade it".to_owned());
    }
    let call = answered(service.get_statistics(context.forward(request)));
    match context.unless_dead(member.id, Duration::from_millis(GROUP_PLACES_WAIT_MS), call).await {
        Some(Ok(response)) => Ok(response),
        Some(Err(Failed::There(status))) => Err(status.message().to_owned()),
        Some(Err(_)) | None => Err(silent()),
    }
}

fn merge(
    mut all: v1::GetStatisticsResponse,
    others: Vec<v1::GetStatisticsResponse>,
) -> v1::GetStatisticsResponse {
    for share in others {
        all.brokers.extend(share.brokers);
        all.topics.extend(share.topics);
        all.lags.extend(share.lags);
        all.partitions.extend(share.partitions);
        all.missing.extend(share.missing);
        history::merge(&mut all.topic_history, share.topic_history);
        history::merge(&mut all.group_history, share.group_history);
    }
    all.brokers.sort_by_key(|broker| broker.node_id);
    all.brokers.iter().for_each(|broker| history::merge(&mut all.cluster_history, broker.history.clone()));
    all.missing.sort_by_key(|broker| broker.node_id);
    all.topics.sort_by(|one, other| one.name.cmp(&other.name));
    all.topics.dedup_by(|share, sum| (share.name == sum.name).then(|| add(sum, share)).is_some());
    // During an election, two brokers may report the same partition or group.
    all.partitions.sort_by_key(|partition| (partition.partition, -partition.high_watermark));
    all.partitions.dedup_by_key(|partition| partition.partition);
    all.lags.sort_by(|one, other| (&one.group_id, &one.topic).cmp(&(&other.group_id, &other.topic)));
    all.lags.dedup_by(|one, other| (&one.group_id, &one.topic) == (&other.group_id, &other.topic));
    all
}

fn add(sum: &mut v1::TopicStatistics, share: &v1::TopicStatistics) {
    sum.bytes += share.bytes;
    sum.replicated_bytes += share.replicated_bytes;
    sum.records += share.records;
    sum.partitions += share.partitions;
    let (sum, share) = (sum.rates.get_or_insert_default(), share.rates.unwrap_or_default());
    sum.produced_records += share.produced_records;
    sum.produced_bytes += share.produced_bytes;
    sum.fetched_records += share.fetched_records;
    sum.fetched_bytes += share.fetched_bytes;
}
