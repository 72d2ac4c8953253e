//! Counts the records that a queue without delays makes available before the delivery time in their header.
//!
//! The counts are in the memory of the coordinator's broker, whose scans see every record anyway.

use std::collections::BTreeMap;

use caudal_broker_queues::{Definition, Early, Partition, Status};
use caudal_proto::batch::IndexedRecord;
use caudal_proto::delay::{self, DELIVER_AT_NAMES};
use caudal_proto::v1;
use parking_lot::Mutex;

use super::dead_letters::headers;
use super::limits::{EARLY_KEPT_MS, EARLY_MARGIN_MS};
use super::positions::topic_name;
use crate::QueueContext;

/// By queue.
#[derive(Default)]
pub(super) struct EarlyRecords(Mutex<BTreeMap<String, Counted>>);

struct Counted {
    /// Distinguishes the queue from an earlier one with its name.
    created_ms: i64,
    early: Early,
    /// The last counted offset of each partition, because scans can be repeated.
    offsets: BTreeMap<Partition, i64>,
    /// When the count is forgotten, by the monotonic clock.
    until_ms: u64,
}

impl QueueContext {
    /// Called for each record that a queue admits, unless it is a forwarding queue.
    pub(super) fn count_if_early(
        &self,
        queue: &str,
        definition: &Definition,
        partition: Partition,
        record: &IndexedRecord<'_>,
    ) {
        // Most records have no delivery time, and one pass over their headers shows that.
        if !record.header_names().any(|name| DELIVER_AT_NAMES.iter().any(|known| known.as_bytes() == name)) {
            return;
        }

        let now = self.now();
        // Kafka producers write -1 if a record has no timestamp.
        let timestamp_ms = if record.timestamp() < 0 { now.wall_ms } else { record.timestamp() };
        let value = delay::deliver_at(|name| record.header(name)).unwrap_or_default();
        let Ok(due_ms) = delay::due_time(value, timestamp_ms) else { return };
        if due_ms <= now.wall_ms + EARLY_MARGIN_MS {
            return;
        }
        // A dead letter keeps its headers, but a queue on its topic does not run it as a job.
        if record.header(headers::TARGET).is_some_and(|it| it == topic_name(definition, partition).as_bytes())
        {
            return;
        }

        let mut queues = self.memory.early.0.lock();
        let created_ms = definition.created_ms;
        if queues.get(queue).is_none_or(|it| it.created_ms != created_ms || it.until_ms <= now.mono_ms) {
            queues.retain(|_, counted| now.mono_ms < counted.until_ms);
            let counted =
                Counted { created_ms, early: Early::default(), offsets: BTreeMap::new(), until_ms: 0 };
            queues.insert(queue.to_owned(), counted);
        }

        let counted = queues.get_mut(queue).expect("invariant: the queue was just found or inserted");
        if counted.offsets.get(&partition).is_none_or(|last| *last < record.offset) {
            counted.offsets.insert(partition, record.offset);
            counted.early = Early { records: counted.early.records + 1, partition, offset: record.offset };
            counted.until_ms = now.mono_ms + EARLY_KEPT_MS;
        }
    }

    /// What this broker has counted for the queue with this name and creation time.
    pub(crate) fn early_records(&self, queue: &str, created_ms: i64) -> Option<Early> {
        let queues = self.memory.early.0.lock();
        let counted = queues.get(queue)?;
        (counted.created_ms == created_ms && self.now().mono_ms < counted.until_ms).then_some(counted.early)
    }
}

/// `sees_all` says whether the caller may know the queue's topics.
pub(super) fn finding(status: &Status, sees_all: bool) -> Option<v1::QueueFinding> {
    let Early { records, partition, offset } = status.early?;
    let mut message = format!("Records that were not held until their delivery time: {records}.");
    if sees_all && let Some(topic) = status.definition.topic(partition.topic) {
        message += &format!(" The last one is offset {offset} of {}:{}.", topic.name, partition.number);
    }
    message += " This queue has no delays, so it ignores the headers deliver-at and deliver_at. To delay jobs, use a \
                queue that was created with `caudal queue create --delays`.";
    Some(v1::QueueFinding { kind: "delivered_early".to_owned(), message, is_problem: true })
}
