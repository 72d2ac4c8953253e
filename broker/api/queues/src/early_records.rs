//! The records whose delivery time has not come when a queue without delays reads them.
//!
//! Caudal's own queues postpone them when they are leased. Other queues, and any before format level 5, deliver and count them.
//! The counts are in the memory of the coordinator's broker, whose scans see every record anyway.

use std::collections::BTreeMap;

use caudal_broker_queues::{Definition, Early, Partition, Span, Status};
use caudal_broker_state::POSTPONING_LEVEL;
use caudal_proto::batch::IndexedRecord;
use caudal_proto::delay::{self, DELIVER_AT_NAMES};
use caudal_proto::queue::IGNORE_TIMES;
use caudal_proto::v1;
use parking_lot::Mutex;

use super::chunks::Chunk;
use super::dead_letters::headers;
use super::limits::{EARLY_KEPT_MS, EARLY_MARGIN_MS, POSTPONE_MS_MAX};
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

/// Most records have no delivery time, and one pass over their headers shows that.
fn has_time(record: &IndexedRecord<'_>) -> bool {
    record.header_names().any(|name| DELIVER_AT_NAMES.iter().any(|known| known.as_bytes() == name))
}

/// Decides which leased records of a queue must wait.
#[derive(Clone, Copy)]
pub(crate) struct Timing<'a> {
    definition: &'a Definition,
    now_ms: i64,
}

impl Timing<'_> {
    pub(super) fn is_ordered(self) -> bool {
        self.definition.rules.ordered
    }

    /// The offsets of a span that must wait, each with the ms after which it is looked at again.
    pub(super) fn early_records(self, partition: Partition, chunk: &Chunk, span: Span) -> Vec<(i64, u32)> {
        let mut early = Vec::new();
        for (offset, record) in chunk.records(span.first).take_while(|(offset, _)| *offset <= span.last) {
            let remaining_ms = record.map_or(0, |record| self.remaining_ms(partition, &record));
            if remaining_ms > 0 {
                early.push((offset, remaining_ms.min(POSTPONE_MS_MAX) as u32));
            }
        }
        early
    }

    /// The time until the record is due. It is not positive if the record has no valid delivery time.
    fn remaining_ms(self, partition: Partition, record: &IndexedRecord<'_>) -> i64 {
        if !has_time(record) {
            return 0;
        }
        // A dead letter keeps its headers, but a queue on its topic does not run it as a job.
        if record
            .header(headers::TARGET)
            .is_some_and(|it| it == topic_name(self.definition, partition).as_bytes())
        {
            return 0;
        }

        // Kafka producers write -1 if a record has no timestamp. A delay then has no beginning.
        let value = delay::deliver_at(|name| record.header(name)).unwrap_or_default();
        delay::due_time(value, record.timestamp()).map_or(0, |due_ms| due_ms - self.now_ms)
    }
}

impl QueueContext {
    /// `None` unless the queue postpones early records.
    pub(crate) fn timing<'a>(&self, queue: &str, definition: &'a Definition) -> Option<Timing<'a>> {
        let has_own_way = definition.has_delays() || definition.forward_to().is_some();
        let postpones = !has_own_way
            && definition.keeps_jobs(queue)
            && !definition.annotations.contains_key(IGNORE_TIMES)
            && self.api.views().catalog().level_in_use() >= POSTPONING_LEVEL;
        postpones.then(|| Timing { definition, now_ms: self.now().wall_ms })
    }

    /// Called for each record that a queue admits, unless it is a forwarding queue.
    pub(super) fn count_if_early(
        &self,
        queue: &str,
        definition: &Definition,
        partition: Partition,
        record: &IndexedRecord<'_>,
    ) {
        // Reading the clock would cost more than this look at the headers.
        if !has_time(record) {
            return;
        }
        let now = self.now();
        let is_early =
            Timing { definition, now_ms: now.wall_ms }.remaining_ms(partition, record) > EARLY_MARGIN_MS;
        if !is_early
            || definition.annotations.contains_key(IGNORE_TIMES)
            || self.timing(queue, definition).is_some()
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
