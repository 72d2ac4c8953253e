//! `GetStatistics`: sizes, rates and lags with an hour of history, merged from all brokers.
//!
//! Each broker leaves out what the caller may not describe, so the broker that merges never has it.

mod history;
mod local;
pub(crate) mod sampler;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_broker_runtime::health::remote_health;
use caudal_proto::methods;
use caudal_proto::v1::{self, Measure};

use crate::RequestContext;
use crate::access::Needs;
use crate::errors::invalid;

const RATES: [Measure; 4] =
    [Measure::ProducedRecords, Measure::ProducedBytes, Measure::FetchedRecords, Measure::FetchedBytes];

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
        if request.own {
            return Ok(merge(local::collect(&context, request).await?, Vec::new()));
        }
        let share = v1::GetStatisticsRequest { own: true, ..request.clone() };
        let others = context.query_others(methods::GET_STATISTICS, &share, |_| true);
        let (others, own) = tokio::join!(others, local::collect(&context, request));
        let others = others.into_iter().map(|(node, response)| {
            response.unwrap_or_else(|failed| v1::GetStatisticsResponse {
                missing: vec![v1::MissingBroker { node_id: node.0, reason: self.why_missing(node, &failed) }],
                ..Default::default()
            })
        });
        Ok(merge(own?, others.collect()))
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
        all.webhooks.extend(share.webhooks);
        all.missing.extend(share.missing);
        history::merge(&mut all.topic_history, share.topic_history);
        history::merge(&mut all.group_history, share.group_history);
    }
    all.brokers.sort_by_key(|broker| broker.node_id);
    all.brokers.iter().for_each(|broker| history::merge(&mut all.cluster_history, broker.history.clone()));
    all.missing.sort_by_key(|broker| broker.node_id);
    all.webhooks.sort_by_cached_key(|share| (share.endpoint.clone(), share.topic.clone(), share.node_id));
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
    sum.remote = sum.remote.into_iter().chain(share.remote).reduce(remote_health::sum);
    let (sum, share) = (sum.rates.get_or_insert_default(), share.rates.unwrap_or_default());
    sum.produced_records += share.produced_records;
    sum.produced_bytes += share.produced_bytes;
    sum.fetched_records += share.fetched_records;
    sum.fetched_bytes += share.fetched_bytes;
}
