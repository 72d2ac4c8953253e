//! Counts the dead letters that wait for a redrive.
//!
//! The dead letter topic is the only reliable source: a queue's totals begin at zero after a restore or a standby's failover,
//! and other queues can write to the same topic. So a broker reads each letter once, and remembers whose it is.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use caudal_broker_api::topics::topic_id_bytes;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::{Partition, Rules, Status};
use caudal_proto::redrive::{PROGRESS_ANNOTATION, Progress};
use caudal_proto::sparse::count_records;
use parking_lot::Mutex;
use siphasher::sip::SipHasher13;

use super::chunks::{Chunk, Read};
use super::dead_letters::headers;
use super::describe::Logs;
use super::limits::{CHUNK_BYTES, LETTER_INDEX_KEPT_MS, LETTER_INDEX_MAX, LETTER_INDEX_READING_MS};
use super::positions::partitions_of;
use super::redrive::progress_id;
use crate::QueueContext;

/// What this broker has read of dead letter topics.
#[derive(Default)]
pub(super) struct LetterIndex(Mutex<BTreeMap<Partition, PartitionLetters>>);

struct PartitionLetters {
    /// The offsets that were read.
    read: Range<i64>,
    /// For each letter among them, the hash of its queue's name, and its offset.
    letters: BTreeSet<(u64, i64)>,
    used_ms: u64,
}

fn name_hash(queue: &[u8]) -> u64 {
    SipHasher13::new().hash(queue)
}

impl LetterIndex {
    /// The reads that extend the index over the wanted offsets.
    fn next_reads(&self, wanted: &BTreeMap<Partition, Range<i64>>, now_ms: u64) -> Vec<Read> {
        let mut index = self.0.lock();
        index.retain(|_, known| now_ms < known.used_ms + LETTER_INDEX_KEPT_MS);
        let is_full = index.values().map(|known| known.letters.len()).sum::<usize>() >= LETTER_INDEX_MAX;

        let mut reads = Vec::new();
        for (&partition, offsets) in wanted {
            let start = offsets.start;
            let empty = || PartitionLetters { read: start..start, letters: BTreeSet::new(), used_ms: now_ms };
            let known = index.entry(partition).or_insert_with(empty);
            // Starting again also frees the memory of the letters that were redriven or deleted.
            if start < known.read.start || (is_full && start > known.read.start) {
                *known = empty();
            }
            known.used_ms = now_ms;
            if !is_full && !offsets.is_empty() && known.read.end < offsets.end {
                reads.push(Read { partition, from: known.read.end, bytes: CHUNK_BYTES });
            }
        }
        reads
    }

    fn add(&self, read: &Read, chunk: &Chunk) {
        let mut letters = Vec::new();
        for (offset, record) in chunk.records(read.from) {
            if let Some(queue) = record.and_then(|record| record.header(headers::QUEUE)) {
                letters.push((name_hash(queue), offset));
            }
        }

        // A concurrent request may have read further, or started again.
        if let Some(known) = self.0.lock().get_mut(&read.partition)
            && (known.read.start..=known.read.end).contains(&read.from)
        {
            known.letters.extend(letters);
            known.read.end = known.read.end.max(chunk.to);
        }
    }

    /// The known letters of a queue at these offsets that were not retried singly, and how many of the offsets were not read.
    pub(super) fn count(
        &self,
        queue: &str,
        partition: Partition,
        offsets: &Range<i64>,
        progress: &Progress,
    ) -> (u64, u64) {
        assert!(offsets.start <= offsets.end, "invariant: the offsets ascend");
        let all = offsets.end.abs_diff(offsets.start);
        let index = self.0.lock();
        let Some(known) = index.get(&partition) else { return (0, all) };

        let hash = name_hash(queue.as_bytes());
        let letters = known.letters.range((hash, offsets.start)..(hash, offsets.end));
        let waiting = letters.filter(|(_, offset)| progress.is_pending(partition.number, *offset)).count();
        let read = known.read.end.min(offsets.end) - known.read.start.max(offsets.start);
        (waiting as u64, all - read.max(0).unsigned_abs())
    }
}

/// The offsets of a partition that a redrive from this position would read; `None` if its leader did not respond.
fn pending_offsets(position: (Partition, i64), logs: &Logs) -> Option<Range<i64>> {
    let log = logs.get(&position)?;
    Some(position.1.max(log.log_start).min(log.high_watermark)..log.high_watermark)
}

impl QueueContext {
    /// The first pending letter of each partition, and the whole progress; `None` if there is no dead letter topic that
    /// the caller may describe.
    pub(crate) fn redrive_positions(&self, status: &Status) -> Option<(Vec<(Partition, i64)>, Progress)> {
        let name = &status.definition.rules.dead_letter_topic;
        let id = self.api.topic_id(name).filter(|_| self.api.may(Right::topic(Operation::Describe, name)))?;
        let topic = self.api.views().topic_by_id(id)?;
        let annotation = status.definition.annotations.get(PROGRESS_ANNOTATION).map_or("", String::as_str);
        let progress = Progress::parse(progress_id(&topic_id_bytes(id)), annotation);
        let partitions = partitions_of(&[topic]).into_iter();
        let positions = partitions.map(|it| (it, progress.first_pending(it.number))).collect();
        Some((positions, progress))
    }

    /// Reads the new dead letters of these queues for a limited time. The next request continues there.
    pub(super) async fn index_dead_letters(&self, statuses: &[Status], logs: &Logs) {
        let mut wanted = BTreeMap::<Partition, Range<i64>>::new();
        for (positions, _) in statuses.iter().filter_map(|status| self.redrive_positions(status)) {
            for position in positions {
                let Some(offsets) = pending_offsets(position, logs) else { continue };
                let merged = wanted.entry(position.0).or_insert_with(|| offsets.clone());
                *merged = merged.start.min(offsets.start)..merged.end.max(offsets.end);
            }
        }

        let index = &self.memory.letters;
        let context = self.for_queues();
        // Another producer's open transaction must not hide the letters after it.
        let rules = Rules { read_uncommitted: true, ..Rules::default() };
        let deadline_ms = self.now().mono_ms + LETTER_INDEX_READING_MS;
        loop {
            let reads = index.next_reads(&wanted, self.now().mono_ms);
            if reads.is_empty() {
                return;
            }

            let mut has_progress = false;
            for (read, found) in reads.iter().zip(context.chunks(&rules, &reads).await) {
                if let Ok(Some(chunk)) = found {
                    index.add(read, &chunk);
                    has_progress = true;
                }
            }
            if !has_progress || self.now().mono_ms >= deadline_ms {
                return;
            }
        }
    }

    /// `None` if the number is unknown. It is an upper bound while some of the topic has not been read.
    pub(crate) fn dead_letters(&self, status: &Status, logs: &Logs) -> Option<u64> {
        let (positions, progress) = self.redrive_positions(status)?;
        let mut records = 0;
        let mut own = 0;
        let mut unread = 0;
        for position in positions {
            let offsets = pending_offsets(position, logs)?;
            let (known, unknown) = self.memory.letters.count(&status.name, position.0, &offsets, &progress);
            own += known;
            unread += unknown;

            let number = position.0.number;
            let retried = progress.retried.range((number, offsets.start)..(number, offsets.end)).count();
            let all = count_records(&logs.get(&position)?.sparse(), std::iter::once(offsets)).unsigned_abs();
            records += all.saturating_sub(retried as u64);
        }

        let bound = records.min(own + unread);
        if own > 0 || bound == 0 {
            return Some(bound);
        }
        // Nothing shows that the unread records are this queue's. Those of another queue must not raise an alert.
        Some(bound.min(status.totals.dead_lettered)).filter(|count| *count > 0)
    }
}

#[cfg(test)]
mod tests {
    use caudal_proto::batch::{Builder, Codec};

    use super::*;

    /// Letters of these queues, from offset 0.
    fn chunk(queues: &[&str]) -> Chunk {
        let mut builder = Builder::new();
        for queue in queues {
            builder.push(0, None, None, [(headers::QUEUE, Some(queue.as_bytes()))]).unwrap();
        }
        Chunk::index(&[builder.finish(Codec::None, None).unwrap()], usize::MAX / 2)
    }

    fn next_read(index: &LetterIndex, offsets: Range<i64>) -> Option<Read> {
        index.next_reads(&[(Partition::default(), offsets)].into(), 0).pop()
    }

    #[test]
    fn letters_are_read_once_and_unread_offsets_are_reported() {
        let index = LetterIndex::default();
        let progress = Progress::parse("id".to_owned(), "id r0:3");
        let count = |queue, offsets| index.count(queue, Partition::default(), &offsets, &progress);
        let letters = chunk(&["a", "b", "a", "a"]);

        index.add(&next_read(&index, 1..4).unwrap(), &letters);
        assert!(next_read(&index, 2..4).is_none());
        assert_eq!([count("a", 0..6), count("b", 1..4), count("b", 2..4)], [(1, 3), (1, 0), (0, 0)]);

        index.add(&next_read(&index, 0..4).unwrap(), &letters);
        assert_eq!(count("a", 0..4), (2, 0));
        assert_eq!(next_read(&index, 0..6).unwrap().from, 4);
    }

    #[test]
    fn a_full_index_continues_after_a_redrive() {
        let index = LetterIndex::default();
        let end = LETTER_INDEX_MAX as i64;
        index.add(&next_read(&index, 0..end).unwrap(), &chunk(&vec!["a"; LETTER_INDEX_MAX]));
        assert!(next_read(&index, 0..end + 1).is_none());

        next_read(&index, end..end + 1);
        assert_eq!(next_read(&index, end..end + 1).unwrap().from, end);
    }
}
