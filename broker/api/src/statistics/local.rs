//! This broker's share of the statistics, without what the caller may not describe.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use caudal_broker_base::ids::TopicId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_runtime::health::remote_health;
use caudal_broker_runtime::host::process::DiskReading;
use caudal_broker_state::Topic;
use caudal_proto::sparse::count_records;
use caudal_proto::v1::{self, Measure};
use tokio::time::timeout;

use super::{RATES, history};
use crate::RequestContext;
use crate::limits::{HISTORY_SETTLE_MS, HISTORY_STEP_MS, STATISTICS_DISK_WAIT_MS};

/// # Errors
/// The work panicked.
pub(super) async fn collect(
    context: &RequestContext,
    mut request: v1::GetStatisticsRequest,
) -> Result<v1::GetStatisticsResponse, Refusal> {
    request.brokers &= context.may(Right::cluster(Operation::Describe));
    let disk = match request.brokers {
        true => {
            timeout(Duration::from_millis(STATISTICS_DISK_WAIT_MS), context.disk_usage()).await.ok().flatten()
        }
        false => None,
    };
    context.prepare_record_counts().await;
    // Ten thousand partitions take milliseconds, which the shard's producers must not wait for.
    let copy = context.clone();
    context.offload(move || response(&copy, &request, disk)).await
}

fn response(
    context: &RequestContext,
    request: &v1::GetStatisticsRequest,
    disk: Option<DiskReading>,
) -> v1::GetStatisticsResponse {
    let end = (request.until_ms - HISTORY_SETTLE_MS) / i64::from(HISTORY_STEP_MS);
    let (catalog, mut response) = (context.views.catalog(), v1::GetStatisticsResponse::default());
    let is_shown = |topic: &Topic| !topic.internal && context.shows_topic(&topic.name);
    let named = catalog.topic(&request.topic).filter(|topic| is_shown(topic));
    response.brokers.extend(request.brokers.then(|| broker(context, disk, end)));
    if request.topics {
        let topics = catalog.topics().filter(|topic| is_shown(topic));
        response.topics.extend(topics.filter_map(|one| Some(topic(context, one)?.0)));
    }
    if let Some((statistics, partitions)) = named.and_then(|named| topic(context, named)) {
        response.topics.extend((!request.topics).then_some(statistics));
        response.partitions = partitions;
    }
    if request.webhooks {
        response.webhooks = context.webhook_statistics();
    }
    if request.lags {
        response.lags = lags(context, &request.topic);
    }
    let samples = context.areas.statistics.samples.lock();
    if let Some((_, history)) =
        samples.topics.iter().find(|(id, _)| named.is_some_and(|named| named.id == **id))
    {
        response.topic_history = history.series(RATES, end);
    }
    for ((group, topics), history) in samples.groups.iter() {
        if **group == *request.group
            && shows_lag(context, group)
            && topics.iter().all(|topic| context.shows_topic(topic))
        {
            history::merge(
                &mut response.group_history,
                history.series([Measure::LagRecords, Measure::LagMs], end),
            );
        }
    }
    response
}

fn shows_lag(context: &RequestContext, group: &str) -> bool {
    context.may(Right::group(Operation::Describe, group))
}

fn broker(context: &RequestContext, disk: Option<DiskReading>, end: i64) -> v1::BrokerStatistics {
    let shards = &context.areas.statistics.meters.shards;
    let current_bytes: u64 =
        context.views.all().iter().filter_map(|view| view.reader()).map(|reader| reader.bytes()).sum();
    let log_bytes = current_bytes + context.views.discarded.total();
    let samples = context.areas.statistics.samples.lock();
    let mut history = samples.broker_rates.series(RATES, end);
    history.extend(samples.latencies.series([Measure::CommitP50Ms, Measure::CommitP99Ms], end));
    v1::BrokerStatistics {
        node_id: context.node(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        uptime_ms: context.clock.micros() / 1000,
        disk_bytes: disk.map(|disk| disk.size_bytes),
        disk_free_bytes: disk.map(|disk| disk.free_bytes),
        log_bytes,
        connections: shards.iter().map(|shard| shard.connections.load(Relaxed) as u64).sum(),
        rates: Some(message(samples.rates())),
        history,
    }
}

/// A topic, and those of its partitions that this broker leads; `None` if it has no replica here.
fn topic(
    context: &RequestContext,
    topic: &Topic,
) -> Option<(v1::TopicStatistics, Vec<v1::PartitionStatistics>)> {
    let mut views = topic.placements().filter_map(|(id, _)| context.views.partition(id)).peekable();
    views.peek()?;
    let (mut led, mut replicated_bytes, mut records) = (Vec::new(), 0, 0);
    let now_ms = context.clock.now().wall_ms;
    for view in views {
        let bytes = view.reader().map_or(0, |reader| reader.bytes());
        replicated_bytes += bytes;
        if view.state().ready {
            let (log_start, high_watermark) = (view.log_start().0, view.high_watermark().0);
            let sparse = view
                .reader()
                .map(|reader| context.readers.cold().sparse_ranges(&reader, view.log_start()))
                .unwrap_or_default();
            records += count_records(&sparse, std::iter::once(log_start..high_watermark)).unsigned_abs();
            let (tier, remote) = remote_health::status(&context.views, &view, now_ms).unzip();
            let tier = tier.unwrap_or_default();
            led.push(v1::PartitionStatistics {
                partition: view.id.partition,
                log_start,
                high_watermark,
                bytes,
                remote,
                local_start: tier.local_start.0,
                remote_end: tier.remote_end.0,
            });
        }
    }
    let statistics = v1::TopicStatistics {
        name: topic.name.to_string(),
        bytes: led.iter().map(|partition| partition.bytes).sum(),
        replicated_bytes,
        records,
        partitions: u32::try_from(led.len()).unwrap_or(u32::MAX),
        rates: Some(topic_rates(context, topic.id)),
        remote: led.iter().filter_map(|partition| partition.remote).reduce(remote_health::sum),
    };
    Some((statistics, led))
}

fn topic_rates(context: &RequestContext, id: TopicId) -> v1::Rates {
    message(
        context.areas.statistics.samples.lock().traffic.get(&id).map(|(_, rates)| *rates).unwrap_or_default(),
    )
}

fn message([produced_records, produced_bytes, fetched_records, fetched_bytes]: [f32; 4]) -> v1::Rates {
    v1::Rates { produced_records, produced_bytes, fetched_records, fetched_bytes }
}

/// The lag of the groups that this broker coordinates, in one topic or, if `only` is empty, in all.
fn lags(context: &RequestContext, only: &str) -> Vec<v1::GroupLag> {
    let survey = context.areas.statistics.meters.groups.newest().unwrap_or_default();
    let mut lags = Vec::new();
    for (name, group) in &survey.groups {
        // Another broker may coordinate it by now.
        let is_here = context.views.partition(group.home).is_some_and(|view| view.state().ready);
        if !is_here || !shows_lag(context, name) {
            continue;
        }

        let mut by_topic: BTreeMap<&str, (i64, i64)> =
            group.partial_topics.iter().map(|topic| (&**topic, (0, 0))).collect();
        for partition in group.partitions.values() {
            let (records, ms) = by_topic.entry(&partition.topic).or_default();
            (*records, *ms) = (*records + partition.lag_records, partition.lag_ms.max(*ms));
        }

        let topics = by_topic.len();
        by_topic.retain(|topic, _| context.shows_topic(topic));
        let omits_topics = by_topic.len() < topics;
        by_topic.retain(|topic, _| only.is_empty() || *topic == only);
        lags.extend(by_topic.into_iter().map(|(topic, (lag_records, lag_ms))| v1::GroupLag {
            group_id: name.to_string(),
            topic: topic.to_owned(),
            lag_records,
            lag_ms,
            is_partial: group.partial_topics.contains(topic),
            omits_topics,
        }));
    }
    lags
}
