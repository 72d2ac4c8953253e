//! `DescribeLosses` and `AcceptLoss`, on any broker. They need no leader, unless the partition is compacted.
//!
//! If every replica lacks an entry, an acceptance first recovers the partition, whose new leader writes the loss entries (ADR 101).

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::{NodeId, Offset, PartitionId, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{Acceptance, Losses, OffsetRange};
use caudal_broker_state::{Topic, accepted_losses};
use caudal_proto::{methods, v1};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::lost_transactions;
use crate::errors::{Failed, check_count, invalid};
use crate::limits::{ITEMS_PER_REQUEST_MAX, LOSS_RECOVERY_CHECK_MS, LOSS_RECOVERY_CHECKS, LOSSES_QUERY_MS};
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
                check_ranges("missing", &request.missing)?;
                return Ok(here(self, &topic, id, from_wire(&request.missing))
                    .await
                    .ok_or(Refusal::LeaderNotReady)?);
            }
            everywhere(self, &topic, id).await
        })
    }

    /// Accepts the loss of the offsets in the request, except those that a recovery restores.
    ///
    /// # Errors
    /// The topic was recreated, the losses have changed, a recovery has not finished yet, or there is no controller.
    pub fn accept_loss(
        &self,
        request: v1::AcceptLossRequest,
    ) -> Boxed<'_, Result<v1::AcceptLossResponse, Failed>> {
        Box::pin(async move {
            self.on_cluster()?;
            let (topic, id) = self.named_partition(&request.topic, request.partition)?;
            let mut ranges = checked_ranges(&request, &topic)?;
            let (found, is_recovered) = after_recovery(self, &request, &ranges).await?;
            let lost = from_wire(&found.lost);

            if found.compacted || is_recovered {
                check_all_confirmed(&lost, &ranges)?;
            }
            if let Some(effects) = &request.effects {
                lost_transactions::check_confirmed(&found.transactions, &effects.hidden)?;
            }
            if found.compacted {
                self.skip_lost_offsets(skip_request(&topic, id, false)).await?;
                return Ok(v1::AcceptLossResponse { accepted: found.lost });
            }

            // Retention may have deleted some of them since they were shown.
            let log_start = Offset(found.log_start);
            ranges.retain(|range| range.last >= log_start);
            for range in &mut ranges {
                range.first = range.first.max(log_start);
            }

            // Otherwise the acceptance would cover a later loss of these offsets.
            let intact = OffsetRange::subtract(&ranges, &[lost, from_wire(&found.accepted)].concat());
            if let Some(range) = intact.first().filter(|_| !is_recovered) {
                return Err(outdated(range, "are not lost").into());
            }

            let ranges = OffsetRange::subtract(&ranges, &intact);
            let accepted = to_wire(&ranges);
            if !ranges.is_empty() {
                let decisions = lost_transactions::from_wire(&found.transactions).into();
                record(self, &topic, id, Acceptance { ranges, decisions }, log_start).await?;
            }
            Ok(v1::AcceptLossResponse { accepted })
        })
    }

    fn named_partition(&self, name: &str, partition: i32) -> Result<(Arc<Topic>, PartitionId), Refusal> {
        let views = &self.views;
        let topic = locate::found(|| views.topic_by_name(name), || locate::unknown_topic(views, name))?;
        let id = locate::partition(&topic, Some(partition))?;
        Ok((topic, id))
    }
}

/// The losses once the partition has been recovered, if it needs that, and whether it did.
async fn after_recovery(
    context: &RequestContext,
    request: &v1::AcceptLossRequest,
    confirmed: &[OffsetRange],
) -> Result<(v1::DescribeLossesResponse, bool), Failed> {
    let mut is_recovering = request.effects.as_ref().is_some_and(|effects| effects.replaces_replicas);
    let mut awaited = None;
    for _ in 0..LOSS_RECOVERY_CHECKS {
        // The recovery changes the placement.
        let (topic, id) = context.named_partition(&request.topic, request.partition)?;
        checked_ranges(request, &topic)?;
        awaited = topic.partitions[id.partition as usize].all().next().map(|(node, _)| node);

        match everywhere(context, &topic, id).await {
            Ok(found) if found.replaces_replicas => {
                check_recovery_confirmed(&found, request, confirmed)?;
                is_recovering = true;
                recover(context, &request.topic, request.partition).await.or_else(ignore_wait)?;
            }
            Ok(found) => {
                // A client that sends no effects may be repeating a request whose recovery has begun.
                let is_damaged = OffsetRange::subtract(confirmed, &from_wire(&found.repairing)) != confirmed;
                is_recovering |= request.effects.is_none() && is_damaged;

                let decided = from_wire(&[&found.readable[..], &found.lost, &found.accepted].concat());
                let is_finished = found.has_leader && OffsetRange::subtract(confirmed, &decided).is_empty();
                if is_finished || !is_recovering {
                    return Ok((found, is_recovering));
                }
                awaited = found.silent_node_ids.first().copied().map(NodeId).or(awaited);
            }
            // The new replicas are being opened, or the leader of a compacted partition is still asking them.
            Err(_) if is_recovering => {}
            Err(failed) => return Err(failed),
        }
        sleep(Duration::from_millis(LOSS_RECOVERY_CHECK_MS)).await;
    }

    let partition = format!("{}:{}", request.topic, request.partition);
    Err(Refusal::RecoveryWaits { partition, node: awaited.unwrap_or_default() }.into())
}

/// Rejects a recovery whose effects the operator has not seen.
fn check_recovery_confirmed(
    found: &v1::DescribeLossesResponse,
    request: &v1::AcceptLossRequest,
    confirmed: &[OffsetRange],
) -> Result<(), Refusal> {
    check_all_confirmed(&from_wire(&found.lost), confirmed)?;

    let Some(effects) = &request.effects else { return Ok(()) };
    if !effects.replaces_replicas {
        let why = "the acceptance would now replace the replicas: list the losses again, and accept those";
        return Err(invalid("effects", why));
    }
    lost_transactions::check_confirmed(&found.transactions, &effects.hidden)
}

fn check_all_confirmed(lost: &[OffsetRange], confirmed: &[OffsetRange]) -> Result<(), Refusal> {
    OffsetRange::subtract(lost, confirmed)
        .first()
        .map_or(Ok(()), |range| Err(outdated(range, "are lost too")))
}

/// Ignores that the replicas have yet to stop, that the leader has yet to report its damage, or that another request was faster.
fn ignore_wait(failed: Failed) -> Result<(), Failed> {
    match failed.error().reason() {
        v1::Reason::LeaderNotReady | v1::Reason::MajorityIntact => Ok(()),
        _ => Err(failed),
    }
}

/// Recovers the partition, unless that would give up more than its damaged entries.
async fn recover(context: &RequestContext, topic: &str, partition: i32) -> Result<(), Failed> {
    let request = |validate_only| v1::RecoverPartitionRequest {
        topic: topic.to_owned(),
        partition,
        accept_loss: true,
        validate_only,
        adopt_remote: false,
    };
    let plan = context.recover_partition(request(true)).await?;
    if plan.known_end > plan.lost_from || plan.replicas.iter().any(|replica| replica.next_offset.is_none()) {
        let why = format!(
            "a broker is down, or the end of the log is lost too: start all brokers, or run \
             `caudal cluster recover {topic}:{partition} --accept-loss`"
        );
        return Err(invalid("partition", why).into());
    }
    context.recover_partition(request(false)).await.map(drop)
}

/// What the replica on this broker knows; `None` if there is none, or its log cannot be read.
async fn here(
    context: &RequestContext,
    topic: &Topic,
    id: PartitionId,
    missing: Vec<OffsetRange>,
) -> Option<v1::DescribeLossesResponse> {
    let view = context.views.partition(id)?;
    // In this order, so that a leader's losses are complete, and no loss is listed without its transactions.
    let has_leader = view.state().ready;
    let reader = view.reader()?;
    let Losses { current, earlier } = reader.losses();
    let mut decisions = lost_transactions::search(context, &view, id, missing).await.ok()?;

    let log_start = reader.log_start();
    let mut damaged = OffsetRange::subtract(&reader.unaccepted_damage(), &reader.held_back_by(&decisions));
    damaged.retain(|range| range.last >= log_start);

    // A replica that is still being copied would take a finished transaction for an open one.
    let placement = &topic.partitions[id.partition as usize];
    if !has_leader && placement.replicas.iter().all(|(node, _)| node.0 != context.node()) {
        decisions.clear();
    }
    Some(v1::DescribeLossesResponse {
        topic_id: locate::topic_id(id.topic),
        lost: to_wire(&[current, earlier].concat()),
        accepted: Vec::new(),
        repairing: to_wire(&damaged),
        compacted: topic.config.compacts || reader.is_compacted(),
        silent_node_ids: Vec::new(),
        log_start: log_start.0,
        transactions: lost_transactions::to_wire(&decisions),
        replaces_replicas: reader.awaits_recovery(),
        readable: to_wire(&reader.readable()),
        has_leader,
    })
}

/// What all replicas know together. Health reports the losses of each, and their ranges can differ.
async fn everywhere(
    context: &RequestContext,
    topic: &Topic,
    id: PartitionId,
) -> Result<v1::DescribeLossesResponse, Failed> {
    let broker = context.as_broker();
    let (mut replicas, silent_node_ids) = query_replicas(&broker, topic, id, &[]).await;
    let Some(log_start) = replicas.iter().map(|replica| replica.log_start).min() else {
        let why = "none of its replicas responds: start their brokers";
        return Err(invalid("partition", why).into());
    };

    let mut lost = union(&replicas, |replica| &replica.lost);
    let repairing = union(&replicas, |replica| &replica.repairing);
    let readable = union(&replicas, |replica| &replica.readable);
    let compacted = replicas.iter().any(|replica| replica.compacted);
    let has_leader = replicas.iter().any(|replica| replica.has_leader);
    let replaces_replicas = silent_node_ids.is_empty() && replicas.iter().any(|it| it.replaces_replicas);

    if replaces_replicas {
        let missing = unreadable(&repairing, &replicas);
        replicas.extend(query_replicas(&broker, topic, id, &missing).await.0);
        lost.extend(missing);
    } else if compacted {
        // Only the leader knows whether another replica's clean files have the records. It may have learned that just now.
        lost = from_wire(&broker.skip_lost_offsets(skip_request(topic, id, true)).await?.skipped);
        if !lost.is_empty() {
            replicas.extend(query_replicas(&broker, topic, id, &[]).await.0);
        }
    }

    let decisions: Vec<_> =
        replicas.iter().flat_map(|it| lost_transactions::from_wire(&it.transactions)).collect();
    let mut accepted = accepted_losses::of(topic, id.partition).ranges;
    accepted.retain(|range| range.last.0 >= log_start && !compacted);
    Ok(v1::DescribeLossesResponse {
        topic_id: locate::topic_id(id.topic),
        lost: to_wire(&lost),
        accepted: to_wire(&accepted),
        repairing: to_wire(&OffsetRange::subtract(&repairing, &lost)),
        compacted,
        silent_node_ids,
        log_start,
        transactions: lost_transactions::to_wire(&decisions),
        replaces_replicas,
        readable: to_wire(&readable),
        has_leader,
    })
}

/// The offsets that any of the replicas has in a list.
fn union<'a>(
    replicas: impl IntoIterator<Item = &'a v1::DescribeLossesResponse>,
    list: fn(&v1::DescribeLossesResponse) -> &Vec<v1::OffsetRange>,
) -> Vec<OffsetRange> {
    OffsetRange::merge(&Vec::from_iter(replicas.into_iter().flat_map(|replica| from_wire(list(replica)))))
}

/// The offsets among `damaged` that none of the replicas can read.
pub(super) fn unreadable<'a>(
    damaged: &[OffsetRange],
    replicas: impl IntoIterator<Item = &'a v1::DescribeLossesResponse>,
) -> Vec<OffsetRange> {
    OffsetRange::subtract(damaged, &union(replicas, |replica| &replica.readable))
}

/// The responses of the replicas, and the brokers of those that give none.
pub(super) async fn query_replicas(
    broker: &RequestContext,
    topic: &Topic,
    id: PartitionId,
    missing: &[OffsetRange],
) -> (Vec<v1::DescribeLossesResponse>, Vec<i32>) {
    let placement = &topic.partitions[id.partition as usize];
    let request = &v1::DescribeLossesRequest {
        topic: topic.name.to_string(),
        partition: id.partition,
        own: true,
        missing: to_wire(missing),
    };
    let query = |(node, _)| async move { (node, query_replica(broker, node, request.clone()).await) };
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
    request: v1::DescribeLossesRequest,
) -> Option<v1::DescribeLossesResponse> {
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

    check_ranges("ranges", &request.ranges)?;
    Ok(OffsetRange::merge(&from_wire(&request.ranges)))
}

fn check_ranges(field: &'static str, ranges: &[v1::OffsetRange]) -> Result<(), Refusal> {
    check_count(field, ranges.len(), ITEMS_PER_REQUEST_MAX)?;
    let is_valid =
        |it: &v1::OffsetRange| (0..=it.last_offset).contains(&it.first_offset) && it.last_offset < i64::MAX;
    if !ranges.iter().all(is_valid) {
        return Err(invalid(field, "an offset is out of range, or a first offset is above its last offset"));
    }
    Ok(())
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
