//! Advances forwarding queues to the time of a restore.
//!
//! Their positions are those of an earlier run. A delayed record has been copied several times since, and each copy would be
//! delivered.
//!
//! # Invariants
//! * A copy counts as finished only if the restore has the delivered record, or another copy that stays unfinished.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use caudal_proto::batch::{self, INFLATE_BYTES_MAX, Record};
use caudal_proto::delay::{
    self, DELIVER_AT_NAMES, DUE_HEADER, FORWARD_DELAY_MS, FORWARD_TO, SOURCE_HEADER, waiting_topic,
};

use super::restore::FILTER;
use super::{Progress, Queue};
use crate::backup::Error;
use crate::backup::extent::Extent;
use crate::backup::history::History;
use crate::backup::limits::{DELAYED_RECORDS_MAX, FINISHED_SPANS_MAX};
use crate::backup::reader::Reader;
use crate::backup::rewind::TopicState;
use crate::tasks::blocking;

/// What all copies of a delayed record have in common: a hash of its source, its due time, its key and its value.
type Identity = [u64; 2];

/// The last restored copy of a delayed record. Later copies compare as greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LastCopy {
    Waiting { timestamp_ms: i64, rung: i32, offset: i64 },
    Delivered,
}

/// What a restored queue must do with a record.
#[derive(Clone, Copy)]
enum State {
    Finished,
    /// The queue's filter skips it, so it may be part of a finished span.
    Skipped,
    Unfinished,
}

/// A restored topic that the queue reads.
struct Source {
    id: String,
    name: String,
    is_waiting: bool,
    partitions: Vec<Extent>,
}

/// The last copy of each delayed record.
#[derive(Default)]
struct Copies {
    last: BTreeMap<Identity, LastCopy>,
    is_partial: bool,
}

/// Marks the records of forwarding queues as finished that had moved on by the time of the restore. `topics` has the restored
/// topics by their names in the cluster.
pub(in crate::backup) async fn finish_moved_records(
    history: &History,
    topics: &BTreeMap<String, TopicState>,
    queues: &mut BTreeMap<String, Queue>,
    warnings: &mut Vec<String>,
) -> Result<(), Error> {
    for (name, queue) in queues {
        let Some(target) = queue.settings.get(FORWARD_TO) else { continue };
        let mut sources = Vec::new();
        let mut delivered = Vec::new();
        // The queue neither reads nor writes a topic that is restored under another name.
        for (topic, state) in topics.iter().filter(|(topic, state)| state.topic().name == **topic) {
            let id = state.topic().id.clone();
            let partitions = state.partitions.clone();
            if queue.topics.contains_key(&id) {
                let is_waiting = *topic == waiting_topic(name);
                sources.push(Source { id, name: topic.clone(), is_waiting, partitions });
            } else if topic == target {
                // Earlier deliveries do not count, because a seek may have scheduled their records again.
                for (partition, extent) in partitions.into_iter().enumerate() {
                    delivered.push((extent, state.end_before(history, partition)));
                }
            }
        }
        if sources.is_empty() {
            continue;
        }

        let mut advanced = queue.clone();
        let work = move || advance(&mut advanced, &sources, &delivered).map(|is_exact| (advanced, is_exact));
        let (advanced, is_exact) = blocking(work).await?;
        *queue = advanced;
        if !is_exact {
            warnings.push(format!(
                "queue {name:?} has too many delayed records to compare their copies, so some may be delivered \
                 several times"
            ));
        }
    }
    Ok(())
}

/// `delivered` has the target's partitions, each with the first offset that counts. Returns false if a limit was reached. Blocks.
fn advance(queue: &mut Queue, sources: &[Source], delivered: &[(Extent, i64)]) -> Result<bool, Error> {
    let mut copies = Copies::default();
    for source in sources.iter().filter(|source| source.is_waiting) {
        for (rung, extent) in (0..).zip(&source.partitions) {
            let progress = queue.topics[&source.id].get(&rung).cloned().unwrap_or_default();
            scan(extent, progress.offset, |offset, record| {
                if let Some(record) = record.filter(|_| !progress.is_finished(offset)) {
                    copies.add(record, LastCopy::Waiting { timestamp_ms: record.timestamp, rung, offset });
                }
            })?;
        }
    }
    for (extent, from) in delivered {
        scan(extent, *from, |_, record| {
            if let Some(record) = record {
                copies.add(record, LastCopy::Delivered);
            }
        })?;
    }

    let mut spans_left = FINISHED_SPANS_MAX;
    for source in sources {
        let mut partitions = BTreeMap::new();
        for (partition, extent) in (0..).zip(&source.partitions) {
            let before = queue.topics[&source.id].get(&partition).cloned().unwrap_or_default();
            let mut after = ProgressBuilder::new(before.offset, spans_left);
            scan(extent, before.offset, |offset, record| {
                let state = match record {
                    _ if before.is_finished(offset) => State::Finished,
                    Some(record) if source.is_waiting => copies.of_waiting(record, partition),
                    Some(record) => copies.of_input(record, &source.name, partition, &queue.settings),
                    None => State::Unfinished,
                };
                after.push(offset, state);
            })?;
            spans_left -= after.progress.finished.len();
            partitions.insert(partition, after.progress);
        }
        queue.topics.insert(source.id.clone(), partitions);
    }
    Ok(!copies.is_partial && spans_left > 0)
}

impl Copies {
    fn add(&mut self, record: &Record, copy: LastCopy) {
        let Some(identity) = identity_of_copy(record) else { return };
        if let Some(last) = self.last.get_mut(&identity) {
            *last = copy.max(*last);
        } else if self.last.len() < DELAYED_RECORDS_MAX {
            self.last.insert(identity, copy);
        } else {
            self.is_partial = true;
        }
    }

    fn of_waiting(&self, record: &Record, rung: i32) -> State {
        let this = LastCopy::Waiting { timestamp_ms: record.timestamp, rung, offset: record.offset };
        match identity_of_copy(record).and_then(|identity| self.last.get(&identity)) {
            Some(last) if *last > this => State::Finished,
            _ => State::Unfinished,
        }
    }

    fn of_input(
        &self,
        record: &Record,
        topic: &str,
        partition: i32,
        settings: &BTreeMap<String, String>,
    ) -> State {
        let delay_ms = settings.get(FORWARD_DELAY_MS).and_then(|text| text.parse().ok());
        let due_ms = match (delay::deliver_at(|name| header(record, name)), delay_ms) {
            (Some(value), _) => delay::due_time(&value, record.timestamp).ok(),
            (None, Some(delay_ms)) => Some(record.timestamp.saturating_add(delay_ms)),
            // Such a record can never be forwarded. With this filter, it is a job that needs no delay.
            (None, None) if settings.get(FILTER).is_some_and(|it| tests_deliver_at(it)) => {
                return State::Skipped;
            }
            (None, None) => None,
        };
        let Some(due_ms) = due_ms else { return State::Unfinished };

        let source = format!("{topic}:{partition}:{}", record.offset);
        let identity = identity(record, source.as_bytes(), due_ms.to_string().as_bytes());
        if self.last.contains_key(&identity) { State::Finished } else { State::Unfinished }
    }
}

fn tests_deliver_at(filter: &str) -> bool {
    DELIVER_AT_NAMES.iter().any(|name| filter.contains(name))
}

fn header(record: &Record, name: &str) -> Option<Bytes> {
    let (_, value) = record.headers.iter().filter(|(key, _)| key == name.as_bytes()).last()?;
    Some(value.unwrap_or_default())
}

fn identity_of_copy(record: &Record) -> Option<Identity> {
    Some(identity(record, &header(record, SOURCE_HEADER)?, &header(record, DUE_HEADER)?))
}

/// The source alone is ambiguous: its topic may have been recreated, and several queues may forward it with different delays.
fn identity(record: &Record, source: &[u8], due: &[u8]) -> Identity {
    [0_u8, 1].map(|half| {
        let mut hasher = DefaultHasher::new();
        (half, source, due, &record.key, &record.value).hash(&mut hasher);
        hasher.finish()
    })
}

/// Visits the restored records from an offset on, in order. The records of a malformed batch are `None`, at its last offset.
fn scan(extent: &Extent, from: i64, mut visit: impl FnMut(i64, Option<&Record>)) -> Result<(), Error> {
    // The files of different copies can overlap.
    let mut next = from.max(extent.start);
    for files in &extent.files {
        for file in &files.list {
            if file.end <= next {
                continue;
            }
            let mut reader = Reader::open(files.path(file), *file)?;
            while reader.chunk_bytes() > 0 {
                for (header, bytes) in reader.chunk(reader.buffer())? {
                    let end = extent.end.min(header.last_offset() + 1);
                    if header.base_offset >= end || next >= end {
                        continue;
                    }

                    let mut is_intact = false;
                    for record in batch::records(&bytes, INFLATE_BYTES_MAX).into_iter().flatten() {
                        is_intact = record.is_ok();
                        if let Some(record) = record.ok().filter(|it| (next..end).contains(&it.offset)) {
                            visit(record.offset, Some(&record));
                        }
                    }
                    if !is_intact {
                        visit(end - 1, None);
                    }
                    next = end;
                }
            }
        }
    }
    Ok(())
}

/// Builds the progress in a partition from the states of its records, in the order of their offsets.
struct ProgressBuilder {
    progress: Progress,
    /// The offset after the last unfinished record.
    span_start: i64,
    spans_max: usize,
}

impl ProgressBuilder {
    fn new(offset: i64, spans_max: usize) -> ProgressBuilder {
        ProgressBuilder { progress: Progress { offset, finished: Vec::new() }, span_start: offset, spans_max }
    }

    fn push(&mut self, offset: i64, state: State) {
        match state {
            State::Unfinished => self.span_start = offset + 1,
            State::Skipped => {}
            State::Finished if self.span_start <= self.progress.offset => self.progress.offset = offset + 1,
            State::Finished => {
                let spans = &mut self.progress.finished;
                if let Some((_, last)) = spans.last_mut().filter(|(first, _)| *first == self.span_start) {
                    *last = offset;
                } else if spans.len() < self.spans_max {
                    spans.push((self.span_start, offset));
                }
            }
        }
    }
}

#[test]
fn a_span_includes_skipped_records_but_never_an_unfinished_one() {
    let build = |states: &str, spans_max| {
        let mut builder = ProgressBuilder::new(10, spans_max);
        for (offset, letter) in (10..).zip(states.chars()) {
            let state = match letter {
                'f' => State::Finished,
                's' => State::Skipped,
                _ => State::Unfinished,
            };
            builder.push(offset, state);
        }
        builder.progress
    };
    assert_eq!(build("fsfusfsfufs", 9), Progress { offset: 13, finished: vec![(14, 17), (19, 19)] });
    assert_eq!(build("uffuf", 1), Progress { offset: 10, finished: vec![(11, 12)] });
}
