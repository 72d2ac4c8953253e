//! `DescribeLosses` and `AcceptLoss`, on any broker. They need no leader, unless the partition is compacted.

use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, Offset, PartitionId, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{Acceptance, Losses, OffsetRange};
use caudal_broker_state::{Topic, accepted_losses};
use caudal_proto::{methods, v1};
use futures_util::future::join_all;

use super::lost_transactions;
use crate::errors::{Failed, check_count, invalid};
use crate::limits::{ITEMS_PER_REQUEST_MAX, LOSSES_QUERY_MS};
use crate::topics::locate;
use crate::{Boxed, RequestContext};

/// How often an acceptance is tried. An attempt fails if this broker has not seen the partition's latest acceptance yet.
const ATTEMPTS: usize = 3;

impl RequestContext {
    /// The lost offsets that the reachable replicas of a partition know.
    ///
    /// # Errors
    /// The partition does not exist, or none of its replicas responds.
    pub fn describe_losses(
        &self,
        request: v1::DescribeLossesRequest,
    ) -> Boxed<'_, Result<v1::DescribeLossesResponse, Failed>> {
        Box::pin(async move {
            self.on_cluster()?;
            let (topic, id) = self.named_partition(&request.topic, request.partition)?;
            if request.own {
                return Ok(here(self, &topic, id).await.ok_or(Refusal::LeaderNotReady)?);
            }
            everywhere(self, &topic, id).await
        })
    }

    /// Accepts the loss of exactly the offsets in the request.
    ///
    /// # Errors
    /// The topic was recreated, some of the offsets are not lost, or there is no controller.
    pub fn accept_loss(
        &self,
        request: v1::AcceptLossRequest,
    ) -> Boxed<'_, Result<v1::AcceptLossResponse, Failed>> {
        Box::pin(async move {
            self.on_cluster()?;
            let (topic, id) = self.named_partition(&request.topic, request.partition)?;
            let mut ranges = checked_ranges(&request, &topic)?;
            let found = everywhere(self, &topic, id).await?;
            let lost = from_wire(&found.lost);

            if found.compacted {
                if let Some(range) = lost.iter().find(|range| !covers(&ranges, range)) {
                    return Err(outdated(range, "are lost too").into());
                }
                self.skip_lost_offsets(skip_request(&topic, id, false)).await?;
                return Ok(v1::AcceptLossResponse {});
            }

            // Retention may have deleted some of them since they were shown.
            let log_start = Offset(found.log_start);
            ranges.retain(|range| range.last >= log_start);
            for range in &mut ranges {
                range.first = range.first.max(log_start);
            }

            // Otherwise the acceptance would cover a later loss of these offsets.
            let known = OffsetRange::merge(&[lost, from_wire(&found.accepted)].concat());
            if let Some(range) = ranges.iter().find(|range| !covers(&known, range)) {
                return Err(outdated(range, "are not all lost").into());
            }

            if !ranges.is_empty() {
                let decisions = lost_transactions::from_wire(&found.transactions).into();
                record(self, &topic, id, Acceptance { ranges, decisions }, log_start).await?;
            }
            Ok(v1::AcceptLossResponse {})
        })
    }

    fn named_partition(&self, name: &str, partition: i32) -> Result<(Arc<Topic>, PartitionId), Refusal> {
        let views = &self.views;
        let topic = locate::found(|| views.topic_by_name(name), || locate::unknown_topic(views, name))?;
        let id = locate::partition(&topic, Some(partition))?;
        Ok((topic, id))
    }
}

/// What the replica on this broker knows; `None` if there is none, or its log cannot be read.
async fn here(
    context: &RequestContext,
    topic: &Topic,
    id: PartitionId,
) -> Option<v1::DescribeLossesResponse> {
    let view = context.views.partition(id)?;
    let reader = view.reader()?;
    // In this order, so that no loss is listed without its transactions.
    let Losses { current, earlier } = reader.losses();
    let decisions = lost_transactions::search(context, &view, id).await.ok()?;
    let log_start = reader.log_start();
    let mut damaged = OffsetRange::subtract(&reader.unaccepted_damage(), &reader.held_back_by(&decisions));
    damaged.retain(|range| range.last >= log_start);
    Some(v1::DescribeLossesResponse {
        topic_id: locate::topic_id(id.topic),
        lost: to_wire(&[current, earlier].concat()),
        accepted: Vec::new(),
        repairing: to_wire(&damaged),
        compacted: topic.config.compacts || reader.is_compacted(),
        silent_node_ids: Vec::new(),
        log_start: log_start.0,
        transactions: lost_transactions::to_wire(&decisions),
    })
}

/// What all replicas know together. Health reports the losses of each, and their ranges can differ.
async fn everywhere(
    context: &RequestContext,
    topic: &Topic,
    id: PartitionId,
) -> Result<v1::DescribeLossesResponse, Failed> {
    let broker = context.as_broker();
    let (replicas, silent_node_ids) = query_replicas(&broker, topic, id).await;
    let Some(log_start) = replicas.iter().map(|replica| replica.log_start).min() else {
        let why = "none of its replicas responds: start their brokers";
        return Err(invalid("partition", why).into());
    };

    let mut lost = Vec::new();
    let mut repairing = Vec::new();
    let mut decisions = Vec::new();
    for replica in &replicas {
        lost.extend(from_wire(&replica.lost));
        repairing.extend(from_wire(&replica.repairing));
        decisions.extend(lost_transactions::from_wire(&replica.transactions));
    }

    let compacted = replicas.iter().any(|replica| replica.compacted);
    if compacted {
        // Only the leader knows whether another replica's clean files have the records.
        lost = from_wire(&broker.skip_lost_offsets(skip_request(topic, id, true)).await?.skipped);
    }

    let lost = OffsetRange::merge(&lost);
    repairing.retain(|range| !covers(&lost, range));
    let mut accepted = accepted_losses::of(topic, id.partition).ranges;
    accepted.retain(|range| range.last.0 >= log_start && !compacted);
    Ok(v1::DescribeLossesResponse {
        topic_id: locate::topic_id(id.topic),
        lost: to_wire(&lost),
        accepted: to_wire(&accepted),
        repairing: to_wire(&repairing),
        compacted,
        silent_node_ids,
        log_start,
        transactions: lost_transactions::to_wire(&decisions),
    })
}

/// The responses of the replicas, and the brokers of those that give none.
pub(super) async fn query_replicas(
    broker: &RequestContext,
    topic: &Topic,
    id: PartitionId,
) -> (Vec<v1::DescribeLossesResponse>, Vec<i32>) {
    let placement = &topic.partitions[id.partition as usize];
    let query =
        |(node, _)| async move { (node, query_replica(broker, node, &topic.name, id.partition).await) };
    let mut responses = join_all(placement.all().map(query)).await;
    responses.sort_by_key(|(node, _)| *node);

    let mut replicas = Vec::new();
    let mut silent = Vec::new();
    for (node, response) in responses {
        // Another broker may know another topic of this name.
        match response.filter(|response| response.topic_id == locate::topic_id(id.topic)) {
            Some(response) => replicas.push(response),
            None => silent.push(node.0),
        }
    }
    (replicas, silent)
}

/// What the replica on one broker knows; `None` if it does not respond.
pub(super) async fn query_replica(
    broker: &RequestContext,
    node: NodeId,
    topic: &str,
    partition: i32,
) -> Option<v1::DescribeLossesResponse> {
    let request = v1::DescribeLossesRequest { topic: topic.to_owned(), partition, own: true };
    if node.0 == broker.node() {
        return broker.describe_losses(request).await.ok();
    }
    broker.query_within(LOSSES_QUERY_MS, node, methods::DESCRIBE_LOSSES, request).await.ok()
}

/// Adds the ranges to the topic's annotation, and to the audit trail.
async fn record(
    context: &RequestContext,
    topic: &Topic,
    id: PartitionId,
    added: Acceptance,
    log_start: Offset,
) -> Result<(), Failed> {
    let shown: Vec<String> =
        added.ranges.iter().map(|range| format!("{} to {}", range.first, range.last)).collect();
    let change =
        format!("accepted the loss of offsets {} of {}:{}", shown.join(", "), topic.name, id.partition);
    let topic = topic.clone();
    let recording = context.audited(|context| async move {
        let result = annotate(&context.as_broker(), topic, id.partition, &added, log_start).await;
        Ok((result.is_ok().then_some(change), result))
    });
    recording.await?
}

pub(super) async fn annotate(
    broker: &RequestContext,
    mut topic: Topic,
    partition: i32,
    added: &Acceptance,
    log_start: Offset,
) -> Result<(), Failed> {
    for _ in 0..ATTEMPTS {
        let change = accepted_losses::change(&topic, partition, added, log_start);
        let request = v1::AnnotateTopicRequest {
            name: change.name,
            topic_id: locate::topic_id(change.id),
            set: change.set.into_iter().collect(),
            expected: change.expected.into_iter().collect(),
        };
        let response = broker.annotate_topic(request).await?;
        if response.applied {
            return Ok(());
        }
        topic.annotations = Arc::new(response.annotations.into_iter().collect());
    }
    Err(Refusal::Throttled { limit: "the number of concurrent acceptances for one partition" }.into())
}

/// The ranges of a request, merged.
fn checked_ranges(request: &v1::AcceptLossRequest, topic: &Topic) -> Result<Vec<OffsetRange>, Refusal> {
    let Some(topic_id) = TopicId::from_slice(&request.topic_id) else {
        return Err(invalid("topic_id", "pass the id that DescribeLosses has returned"));
    };
    if topic_id != topic.id {
        return Err(Refusal::UnknownTopicId { id: topic_id.to_string() });
    }

    check_count("ranges", request.ranges.len(), ITEMS_PER_REQUEST_MAX)?;
    if request.ranges.iter().any(|range| range.first_offset < 0 || range.first_offset > range.last_offset) {
        return Err(invalid("ranges", "a first offset is negative, or above its last offset"));
    }
    Ok(OffsetRange::merge(&from_wire(&request.ranges)))
}

fn outdated(range: &OffsetRange, state: &str) -> Refusal {
    let why =
        format!("offsets {} to {} {state}: list the losses again, and accept those", range.first, range.last);
    invalid("ranges", why)
}

fn skip_request(topic: &Topic, id: PartitionId, validate_only: bool) -> v1::SkipLostOffsetsRequest {
    v1::SkipLostOffsetsRequest {
        topic: topic.name.to_string(),
        partition: id.partition,
        accept_loss: true,
        validate_only,
    }
}

/// `merged` has no ranges that touch.
fn covers(merged: &[OffsetRange], range: &OffsetRange) -> bool {
    merged.iter().any(|other| other.first <= range.first && range.last <= other.last)
}

pub(super) fn from_wire(ranges: &[v1::OffsetRange]) -> Vec<OffsetRange> {
    ranges
        .iter()
        .map(|it| OffsetRange { first: Offset(it.first_offset), last: Offset(it.last_offset) })
        .collect()
}

pub(super) fn to_wire(ranges: &[OffsetRange]) -> Vec<v1::OffsetRange> {
    let merged = OffsetRange::merge(ranges);
    merged.iter().map(|it| v1::OffsetRange { first_offset: it.first.0, last_offset: it.last.0 }).collect()
}
