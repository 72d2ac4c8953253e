//! Converts queue types between the admin API and the gRPC messages.

use caudal_proto::v1 as wire;

use super::queue_state::{
    Queue, QueueCounts, QueueDescription, QueueFinding, QueueForwarding, QueueHolder, QueueOffset,
    QueueOwner, QueuePartition, QueuePosition, QueueReport, QueueTopic, QueueTotals,
};
use crate::error::Error;
use crate::topic_wire::{malformed, topic_id};

pub(super) fn queue(queue: wire::Queue) -> Result<Queue, Error> {
    let topic = |topic: wire::QueueTopic| {
        Ok(QueueTopic { topic_id: topic_id(&topic.topic_id)?, topic: topic.topic, deleted: topic.deleted })
    };
    Ok(Queue {
        name: queue.name,
        topics: queue.topics.into_iter().map(topic).collect::<Result<_, Error>>()?,
        settings: queue.settings.into_iter().collect(),
        defaults: queue.defaults.into_iter().collect(),
        annotations: queue.annotations.into_iter().collect(),
        share_group: queue.share_group,
        revision: queue.revision,
        created_ms: queue.created_ms,
        owner: Some(queue.owner).filter(|name| !name.is_empty()),
    })
}

pub(super) fn report(mut response: wire::Queue) -> Result<QueueReport, Error> {
    Ok(QueueReport {
        created_topics: std::mem::take(&mut response.created_topics),
        deleted_topics: std::mem::take(&mut response.deleted_topics),
        warnings: std::mem::take(&mut response.warnings),
        queue: queue(response)?,
    })
}

fn owner(response: &wire::QueueDescription) -> Option<QueueOwner> {
    let present = |text: &String| (!text.is_empty()).then(|| text.clone());
    Some(QueueOwner {
        name: present(&response.queue.as_ref()?.owner)?,
        push_host: present(&response.push_host),
        problem: present(&response.owner_problem),
    })
}

pub(super) fn description(response: wire::QueueDescription) -> Result<QueueDescription, Error> {
    let wire::QueueCounts { ready, leased, delayed, dead, parked_keys } = response.counts.unwrap_or_default();
    let wire::QueueTotals { delivered, accepted, released, expired, dead_lettered, dropped, removed } =
        response.totals.unwrap_or_default();
    let holder =
        |wire::QueueHolder { receiver, records, held_ms }| QueueHolder { receiver, records, held_ms };
    let finding =
        |wire::QueueFinding { kind, message, is_problem }| QueueFinding { kind, message, is_problem };
    Ok(QueueDescription {
        owner: owner(&response),
        dead_letters: response.dead_letters,
        forwarding: response.forwarding.map(forwarding),
        delays: response.delays.map(forwarding),
        queue: queue(response.queue.ok_or_else(|| malformed("the description has no queue"))?)?,
        coordinator: response.coordinator,
        lag: response.lag,
        // An older broker sends no bounds.
        ready_min: response.ready_max.map_or(ready.cast_signed(), |_| response.ready_min),
        ready_max: response.ready_max,
        counts: QueueCounts { ready, leased, delayed, dead, parked_keys },
        totals: QueueTotals { delivered, accepted, released, expired, dead_lettered, dropped, removed },
        partitions: response.partitions.into_iter().map(partition).collect::<Result<_, _>>()?,
        receivers: response.receivers.into_iter().map(holder).collect(),
        findings: response.findings.into_iter().map(finding).collect(),
    })
}

fn forwarding(forwarding: wire::QueueForwarding) -> QueueForwarding {
    QueueForwarding {
        target: forwarding.target,
        waiting: forwarding.waiting,
        late_ms: forwarding.late_ms,
        problem: Some(forwarding.problem).filter(|problem| !problem.is_empty()),
    }
}

fn partition(partition: wire::QueuePartition) -> Result<QueuePartition, Error> {
    Ok(QueuePartition {
        topic_id: topic_id(&partition.topic_id)?,
        topic: partition.topic,
        partition: partition.partition,
        start_offset: partition.start_offset,
        next_offset: partition.next_offset,
        end_offset: partition.end_offset,
        lag: partition.lag,
        finished: partition.finished.iter().map(|span| span.first_offset..=span.last_offset).collect(),
    })
}

pub(super) fn position(position: QueuePosition) -> wire::QueuePosition {
    use wire::queue_position::To;
    let to = match position {
        QueuePosition::Start => To::Anchor(wire::SeekAnchor::Start.into()),
        QueuePosition::End => To::Anchor(wire::SeekAnchor::End.into()),
        QueuePosition::TimestampMs(ms) => To::TimestampMs(ms),
        QueuePosition::Queue(name) => To::Queue(name),
        QueuePosition::Offsets(offsets) => {
            To::Offsets(wire::QueueOffsets { offsets: offsets.into_iter().map(offset).collect() })
        }
    };
    wire::QueuePosition { to: Some(to) }
}

fn offset(QueueOffset { topic, partition, offset, finished }: QueueOffset) -> wire::QueueOffset {
    let spans = finished
        .iter()
        .map(|span| wire::OffsetSpan { first_offset: *span.start(), last_offset: *span.end() });
    wire::QueueOffset { topic, partition, offset, finished: spans.collect() }
}
