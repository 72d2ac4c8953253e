//! Where a queue starts, and seeks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_api::Boxed;
use caudal_broker_api::errors::{Failed, check_count, invalid, shown};
use caudal_broker_api::limits::ITEMS_PER_REQUEST_MAX;
use caudal_broker_api::topics::{partition_id, topic_id_bytes};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::settings::Start;
use caudal_broker_queues::{Action, Definition, Partition, Position, Seek, Span};
use caudal_broker_state::Topic;
use caudal_proto::queue::redriven_topic;
use caudal_proto::v1::list_offsets_item::At;
use caudal_proto::v1::queue_position::To;
use caudal_proto::v1::{self, SeekAnchor};

use super::limits::{FINISHED_SPANS_MAX, PARTITIONS_MAX, PATIENCE};
use crate::QueueContext;

pub(crate) const END: At = At::Anchor(v1::OffsetAnchor::End as i32);

pub(crate) fn topic_of(partition: Partition) -> Option<v1::TopicRef> {
    Some(v1::TopicRef { topic: Some(v1::topic_ref::Topic::Id(topic_id_bytes(partition.topic.into()))) })
}

pub(super) fn partitions_of(topics: &[Arc<Topic>]) -> Vec<Partition> {
    topics.iter().flat_map(|topic| topic.placements()).map(|(id, _)| id.into()).collect()
}

pub(crate) fn topic_name(definition: &Definition, partition: Partition) -> String {
    definition.topic(partition.topic).map(|topic| topic.name.clone()).unwrap_or_default()
}

/// The first offset that a queue cannot read yet.
pub(super) fn end_of(definition: &Definition, log: &v1::ListOffsetsResult) -> i64 {
    let stable = log.last_stable_offset.filter(|_| !definition.rules.read_uncommitted);
    stable.unwrap_or(log.high_watermark).max(log.log_start)
}

impl QueueContext {
    /// Moves a queue without its timer.
    pub(super) fn seek_one_queue(
        &self,
        request: v1::SeekQueueRequest,
    ) -> Boxed<'_, Result<v1::SeekGroupResponse, Failed>> {
        Box::pin(async move {
            let name = &request.queue;
            self.on_queue(Operation::Read, name)?;
            let to =
                request.to.and_then(|to| to.to).ok_or_else(|| invalid("to", "a position is required"))?;
            loop {
                let status = self.status(name, false).await?;
                let definition = &status.definition;
                if !matches!(&to, To::Offsets(named) if !named.offsets.is_empty()) {
                    self.check_reader(name, definition)?;
                }
                let mut topics = self.live_topics(definition);
                if topics.len()
                    < definition.topics.iter().filter(|topic| !self.api.is_deleted(topic.id.into())).count()
                {
                    return Err(Refusal::LeaderNotReady.into());
                }
                // Rewinding the copies together with the input would repeat a record once for each of them.
                let copies = match &to {
                    To::Offsets(_) => None,
                    To::Anchor(anchor) if *anchor == SeekAnchor::End as i32 => None,
                    To::Queue(_) => definition.waiting_topic(name),
                    To::Anchor(_) | To::TimestampMs(_) => definition.topic_of_copies(name),
                };
                topics.retain(|topic| Some(topic.id.into()) != copies);
                if matches!(to, To::TimestampMs(_)) || to == To::Anchor(SeekAnchor::Start.into()) {
                    topics.retain(|topic| !self.is_redriven_topic(name, &topic.name));
                }
                let positions = self.positions(definition, &topics, &to, false).await?;
                let before: BTreeMap<_, _> =
                    status.partitions.iter().map(|it| (it.position.partition, it.position.offset)).collect();
                let sought = |&Position { partition, offset, .. }: &Position| v1::SoughtPartition {
                    topic_id: topic_id_bytes(partition.topic.into()),
                    topic: topic_name(definition, partition),
                    partition: partition.number,
                    before: before.get(&partition).copied(),
                    after: offset,
                };
                let partitions = positions.iter().map(sought).collect();
                let (action, what) =
                    (Action::Seek(Seek { positions }), format!("moved the offsets of queue {name:?}"));
                if request.validate_only
                    || !self.change_queue(name, definition.revision, action, what).await?.outdated
                {
                    return Ok(v1::SeekGroupResponse { partitions });
                }
            }
        })
    }

    pub(super) fn live_topics(&self, definition: &Definition) -> Vec<Arc<Topic>> {
        definition.topics.iter().filter_map(|topic| self.api.views().topic_by_id(topic.id.into())).collect()
    }

    /// They are looked up before the queue is created, so that it misses no record that is produced afterwards.
    pub(super) async fn start_positions(
        &self,
        name: &str,
        definition: &Definition,
        topics: &[Arc<Topic>],
        start: Option<&v1::QueuePosition>,
    ) -> Result<Vec<Position>, Failed> {
        let default = match definition.start()? {
            Start::Earliest => To::Anchor(SeekAnchor::Start.into()),
            Start::Latest => To::Anchor(SeekAnchor::End.into()),
            Start::MsAgo(ms) => To::TimestampMs(self.now().wall_ms.saturating_sub(ms)),
        };
        let to = start.and_then(|start| start.to.as_ref()).unwrap_or(&default);
        // Unless a restore gives offsets, the copies in a waiting topic or a new queue's due topic are those of a deleted queue.
        let old = match definition.revision {
            0 => definition.topic_of_copies(name),
            _ => definition.waiting_topic(name),
        };
        let old = old.filter(|_| !matches!(to, To::Offsets(_)));
        // So are those in its topic for redrives, which it gets before the first one.
        let redriven = redriven_topic(definition.timer_of(name).unwrap_or(name));
        let is_old = |topic: &Arc<Topic>| {
            Some(topic.id.into()) == old || (definition.revision != 0 && *topic.name == redriven)
        };
        let (copies, inputs): (Vec<_>, Vec<_>) = topics.iter().cloned().partition(is_old);
        let mut positions = self.positions(definition, &inputs, to, true).await?;
        positions
            .extend(self.positions(definition, &copies, &To::Anchor(SeekAnchor::End.into()), true).await?);
        Ok(positions)
    }

    /// With `all`, partitions that `to` does not name get their log start.
    pub(super) async fn positions(
        &self,
        definition: &Definition,
        topics: &[Arc<Topic>],
        to: &To,
        all: bool,
    ) -> Result<Vec<Position>, Failed> {
        let everywhere = |offset| {
            partitions_of(topics).into_iter().map(move |partition| Position {
                partition,
                offset,
                finished: Vec::new(),
            })
        };
        let named = match to {
            To::Anchor(anchor) if *anchor == SeekAnchor::Start as i32 => everywhere(0).collect(),
            To::Anchor(anchor) if *anchor != SeekAnchor::End as i32 => {
                return Err(invalid("anchor", "expected SEEK_ANCHOR_START or SEEK_ANCHOR_END").into());
            }
            To::Anchor(_) | To::TimestampMs(_) => everywhere(i64::MAX).collect(),
            To::Queue(other) => self.positions_of_queue(other, topics).await?,
            To::Offsets(offsets) => self.named_positions(&offsets.offsets, topics)?,
        };
        let mut wanted = BTreeMap::new();
        wanted.extend(
            everywhere(0).filter(|_| all).chain(named).map(|position| (position.partition, position)),
        );
        let (partitions, mut positions): (Vec<_>, Vec<_>) = wanted.into_iter().unzip();
        // The ends come first: a record that arrives after a search by time has found nothing must not be skipped.
        let by_time = if let To::TimestampMs(ms) = to { Some(At::TimestampMs(*ms.max(&0))) } else { None };
        for at in [Some(END), by_time].into_iter().flatten() {
            let lookups: Vec<_> = partitions.iter().map(|partition| (*partition, at)).collect();
            for (position, log) in positions.iter_mut().zip(self.logs(&lookups, PATIENCE).await) {
                if let Some(error) = log.error {
                    let partition =
                        format!("{}:{}", topic_name(definition, position.partition), log.partition);
                    return Err(Failed::Partition(Box::new(error), partition));
                }
                match at {
                    At::Anchor(_) => clamp(position, log.log_start, end_of(definition, &log)),
                    _ if log.offset >= 0 => position.offset = position.offset.min(log.offset),
                    _ => {}
                }
            }
        }
        Ok(positions)
    }

    async fn positions_of_queue(&self, name: &str, topics: &[Arc<Topic>]) -> Result<Vec<Position>, Failed> {
        self.on_queue(Operation::Describe, name)?;
        let status = self.status(name, true).await?;
        let shared = topics.iter().filter(|topic| status.definition.topic(topic.id.into()).is_some());
        let shared = partitions_of(&shared.cloned().collect::<Vec<_>>());
        if shared.is_empty() {
            return Err(invalid("queue", format!("queue {name:?} reads none of this queue's topics")).into());
        }
        if !status.inexact.is_empty() {
            tracing::warn!(
                queue = name,
                "a copy of the queue's position may deliver finished records again: {}",
                status.inexact
            );
        }
        let mut known: BTreeMap<_, _> =
            status.partitions.into_iter().map(|it| (it.position.partition, it.position)).collect();
        let position =
            |partition| known.remove(&partition).unwrap_or(Position { partition, ..Position::default() });
        Ok(shared.into_iter().map(position).collect())
    }

    fn named_positions(
        &self,
        offsets: &[v1::QueueOffset],
        topics: &[Arc<Topic>],
    ) -> Result<Vec<Position>, Refusal> {
        check_count("offsets", offsets.len(), PARTITIONS_MAX)?;
        check_count("finished", offsets.iter().map(|it| it.finished.len()).sum(), FINISHED_SPANS_MAX)?;
        let topics: BTreeMap<&str, _> = topics.iter().map(|topic| (&*topic.name, topic)).collect();
        let position = |named: &v1::QueueOffset| {
            self.api.check(Right::topic(Operation::Read, &named.topic))?;
            let unknown =
                || invalid("offsets", format!("the queue does not read topic {:?}", shown(&named.topic)));
            let partition =
                partition_id(topics.get(&*named.topic).ok_or_else(unknown)?, Some(named.partition))?;
            let finished: Vec<Span> = named
                .finished
                .iter()
                .map(|span| Span { first: span.first_offset, last: span.last_offset })
                .collect();
            if !finished.is_sorted_by(|one, next| one.first <= one.last && one.last < next.first) {
                return Err(invalid(
                    "finished",
                    "the spans must be in ascending order, and must not overlap",
                ));
            }
            Ok(Position { partition: partition.into(), offset: named.offset, finished })
        };
        offsets.iter().map(position).collect()
    }

    /// Looks up an offset in each partition, as the broker.
    pub(crate) async fn logs(
        &self,
        lookups: &[(Partition, At)],
        patience: Duration,
    ) -> Vec<v1::ListOffsetsResult> {
        let item = |&(it, at): &(Partition, At)| v1::ListOffsetsItem {
            topic: topic_of(it),
            partition: Some(it.number),
            at: Some(at),
        };
        let (context, mut results) = (self.for_queues(), Vec::new());
        for some in lookups.chunks(ITEMS_PER_REQUEST_MAX) {
            let request = v1::ListOffsetsRequest { items: some.iter().map(item).collect() };
            let response = context.api.relay_list_offsets(request, patience).await;
            results.extend(response.expect("invariant: the request has few enough items").results);
        }
        results
    }
}

/// Nothing beyond the end may count as finished: later records would be skipped.
fn clamp(position: &mut Position, start: i64, end: i64) {
    position.offset = position.offset.clamp(start, end);
    position.finished.retain_mut(|span| {
        *span = Span { first: span.first.max(position.offset), last: span.last.min(end - 1) };
        span.first <= span.last
    });
}
