//! Follows the entries of some keys in offset order, and verifies each by reading its record.

use std::collections::{BTreeSet, BinaryHeap};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::Offset;
use caudal_broker_log::{InflatedBatches, Reader};
use caudal_proto::batch::{Codec, HEADER_BYTES, Indexed};

use crate::entry::{Entry, hash};
use crate::index::Settings;
use crate::limits::{SEARCH_ENTRY_BYTES, SEARCH_FOUND_BYTES, SEARCH_INFLATE_BYTES_MAX, SEARCH_READ_BYTES};
use crate::run::Run;
use crate::runs::Snapshot;
use crate::subject::Subject;
use crate::summary::Hole;

/// Which records a search wants, and at which end of its offsets it begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// The last record of each key.
    Latest,
    /// All records, from the end.
    Backward,
    /// All records, from the start.
    Forward,
}

/// What a search looks for.
#[derive(Debug, Clone)]
pub struct Query {
    /// At least one.
    pub keys: Arc<BTreeSet<Bytes>>,
    /// Those that are left to search; not empty.
    pub offsets: Range<i64>,
    /// See [`Order`].
    pub order: Order,
    /// Saves decompressing a batch again.
    pub inflated: Arc<InflatedBatches>,
}

/// The result for some of a query's offsets. They are not empty, and lie at the end at which the search begins.
#[derive(Debug)]
pub enum Step {
    /// The index has searched these offsets.
    Searched {
        /// The offsets.
        offsets: Range<i64>,
        /// A batch for each committed record that was found, in offset order.
        batches: Vec<Bytes>,
        /// How much of the log was read, after decompression.
        read_bytes: usize,
    },
    /// The caller must scan these offsets, or ask again after it has scanned a part of them.
    Unindexed(Range<i64>),
}

pub(crate) fn step(snapshot: &Snapshot, settings: &Settings, log: (&Reader, i64), query: &Query) -> Step {
    let (reader, stable) = log;
    let first = if query.order == Order::Forward { query.offsets.start } else { query.offsets.end - 1 };
    let indexed = snapshot.start.offset..snapshot.end.min(stable).max(snapshot.start.offset);

    let revived = revived_offsets(snapshot, reader);
    let holes = || snapshot.holes().chain(&revived);

    // The part of the query around its first offset in which the index has either all records or none.
    let edges = holes().flat_map(|hole| [hole.start, hole.end]);
    let mut offsets = query.offsets.clone();
    for edge in edges.chain([indexed.start, indexed.end]) {
        match edge <= first {
            true => offsets.start = offsets.start.max(edge),
            false => offsets.end = offsets.end.min(edge),
        }
    }
    if !indexed.contains(&first) || holes().any(|hole| (hole.start..hole.end).contains(&first)) {
        return Step::Unindexed(offsets);
    }

    let records = Records::new(reader, &query.inflated);
    let search = Search { runs: &snapshot.runs, order: query.order, offsets: offsets.clone(), records };
    search.run(settings, &query.keys).unwrap_or(Step::Unindexed(offsets))
}

/// Where the log may have records that the index has never seen, because the cleaner had removed them.
fn revived_offsets(snapshot: &Snapshot, reader: &Reader) -> Vec<Hole> {
    let summaries = || snapshot.runs.iter().map(|run| &run.summary);

    // A log that has lost a clean file reads its segments again.
    let cleaned_to = summaries().map(|summary| summary.cleaned_to).max().unwrap_or_default();
    let revived = (cleaned_to > 0).then(|| Hole { start: reader.uncleaned_from().0.0, end: cleaned_to });

    // Or it fetches the records from a replica that may not have cleaned them.
    let clean_end = summaries().map(|summary| summary.clean_end).max().unwrap_or_default();
    let fetched = reader.less_clean_than(Offset(clean_end)).into_iter();
    let fetched = fetched.map(|offsets| Hole { start: offsets.start.0, end: offsets.end.0 });

    revived.into_iter().chain(fetched).filter(|hole| hole.start < hole.end).collect()
}

/// Whether the log certainly has no committed record at an offset.
pub(crate) fn is_gone(reader: &Reader, offset: i64) -> bool {
    matches!(Records::new(reader, &InflatedBatches::new(0)).batch_with(offset), Ok(None))
}

/// The next entry of a key. The greatest is the one to follow first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Hit<'a> {
    rank: i64,
    offset: i64,
    hash: u64,
    key: &'a [u8],
}

struct Search<'a> {
    runs: &'a [Arc<Run>],
    order: Order,
    /// They are all indexed.
    offsets: Range<i64>,
    records: Records<'a>,
}

impl Search<'_> {
    /// `None` if a run is damaged.
    fn run(mut self, settings: &Settings, keys: &BTreeSet<Bytes>) -> Option<Step> {
        let mut hits = BinaryHeap::with_capacity(keys.len());
        for key in keys {
            hits.extend(self.first_hit(key, hash(&settings.secret, key), self.offsets.clone())?);
        }

        let mut batches = Vec::new();
        let mut found_bytes = 0;
        let mut previous = None;
        while let Some(hit) = hits.pop() {
            // Two keys with one hash have the same entries, and a step must not end between them.
            let is_spent = found_bytes >= SEARCH_FOUND_BYTES || self.records.read_bytes >= SEARCH_READ_BYTES;
            if is_spent && previous != Some(hit.offset) {
                return Some(self.stop_before(hit.offset, batches));
            }
            previous = Some(hit.offset);

            let Ok(found) = self.records.of_key(settings.subject, hit.key, hit.offset) else {
                return Some(self.stop_before(hit.offset, batches));
            };
            if found.is_none() || self.order != Order::Latest {
                hits.extend(self.first_hit(hit.key, hit.hash, self.split_at(hit.offset).1)?);
            }
            if let Some((batch, bytes)) = found {
                batches.push(batch);
                found_bytes += bytes;
            }
        }
        Some(self.searched(self.offsets.clone(), batches))
    }

    /// The offsets that the search passes before this one, and those after it.
    fn split_at(&self, offset: i64) -> (Range<i64>, Range<i64>) {
        let older = self.offsets.start..offset;
        let newer = offset + 1..self.offsets.end;
        if self.order == Order::Forward { (older, newer) } else { (newer, older) }
    }

    /// If the search has passed nothing, the record is unreadable, and the caller's scan finds out why.
    fn stop_before(&self, offset: i64, batches: Vec<Bytes>) -> Step {
        let (passed, _) = self.split_at(offset);
        if passed.is_empty() { Step::Unindexed(offset..offset + 1) } else { self.searched(passed, batches) }
    }

    fn searched(&self, offsets: Range<i64>, mut batches: Vec<Bytes>) -> Step {
        if self.order != Order::Forward {
            batches.reverse();
        }
        Step::Searched { offsets, batches, read_bytes: self.records.read_bytes }
    }

    /// The first entry of a key among some offsets, in the order of the search. `None` if a run is damaged.
    fn first_hit<'k>(&self, key: &'k [u8], hash: u64, offsets: Range<i64>) -> Option<Option<Hit<'k>>> {
        let is_forward = self.order == Order::Forward;
        let first = self.runs.partition_point(|run| run.summary.end.offset <= offsets.start);
        let end = self.runs.partition_point(|run| run.summary.start.offset < offsets.end);
        let mut runs = self.runs[first..end.max(first)].iter().filter(|run| run.may_contain(hash));

        while let Some(run) = if is_forward { runs.next() } else { runs.next_back() } {
            let entry = match is_forward {
                true => run.neighbours(Entry::new(hash, offsets.start))?.from,
                false => run.neighbours(Entry::new(hash, offsets.end))?.before,
            };
            if let Some(entry) =
                entry.filter(|entry| entry.hash() == hash && offsets.contains(&entry.offset()))
            {
                let offset = entry.offset();
                return Some(Some(Hit {
                    rank: if is_forward { -offset } else { offset },
                    offset,
                    hash,
                    key,
                }));
            }
        }
        Some(None)
    }
}

/// Reads committed records by offset, and decodes a batch only once for consecutive ones.
struct Records<'a> {
    reader: &'a Reader,
    inflated: &'a InflatedBatches,
    batch: Option<Batch>,
    read_bytes: usize,
}

/// The batch that was read last.
struct Batch {
    offsets: Range<i64>,
    records: Arc<Indexed>,
    /// Whether `records` has only the record that was wanted first. Most searches want no other one of that batch.
    is_partial: bool,
}

/// A record is damaged, was deleted during the search, or is in a batch that is too large.
struct Unreadable;

impl<'a> Records<'a> {
    fn new(reader: &'a Reader, inflated: &'a InflatedBatches) -> Records<'a> {
        Records { reader, inflated, batch: None, read_bytes: 0 }
    }

    /// A batch with only the record at an offset, and its size after decompression; `None` unless that record has the key.
    fn of_key(
        &mut self,
        subject: Subject,
        key: &[u8],
        offset: i64,
    ) -> Result<Option<(Bytes, usize)>, Unreadable> {
        let Some(batch) = self.batch_with(offset)? else { return Ok(None) };
        let Some(record) =
            batch.records(offset).next().filter(|record| subject.of(record, &mut Vec::new()) == Some(key))
        else {
            return Ok(None);
        };

        let selected = batch.select(&[offset..=offset]).ok_or(Unreadable)?;
        let bytes = selected.len().max(HEADER_BYTES + record.bytes as usize);
        Ok(Some((selected, bytes)))
    }

    /// `None` if the log has no committed record at this offset.
    fn batch_with(&mut self, offset: i64) -> Result<Option<&Indexed>, Unreadable> {
        self.read_bytes += SEARCH_ENTRY_BYTES;
        match self.batch.as_mut().filter(|batch| batch.offsets.contains(&offset)) {
            Some(batch) if batch.is_partial => {
                let all = Indexed::new(batch.records.batch(), 0).map_err(|_| Unreadable)?;
                batch.records = Arc::new(all);
                batch.is_partial = false;
            }
            Some(_) => {}
            None => self.batch = self.read(offset)?,
        }

        let records = self.batch.as_ref().map(|batch| &*batch.records);
        Ok(records.filter(|records| records.offsets(offset..=offset).next().is_some()))
    }

    /// `None` if no committed batch spans this offset.
    fn read(&mut self, offset: i64) -> Result<Option<Batch>, Unreadable> {
        let scanned = self.reader.scan(Offset(offset), Offset(offset + 1), 1).map_err(|_| Unreadable)?;
        let Some(stored) = scanned.batches.first() else {
            return if scanned.next.0 > offset { Ok(None) } else { Err(Unreadable) };
        };

        let is_partial = stored.header.codec() == Ok(Codec::None);
        let records = match is_partial {
            true => Indexed::only(&stored.bytes, offset, 0).map(Arc::new),
            false => self.inflated.indexed(&stored.bytes, SEARCH_INFLATE_BYTES_MAX),
        };
        let records = records.map_err(|_| Unreadable)?;
        self.read_bytes += records.bytes().max(stored.bytes.len());

        let boundary = self.reader.clean_boundary_before(Offset(offset));
        let offsets = stored.header.base_offset.max(boundary.0)..stored.header.last_offset() + 1;
        Ok(Some(Batch { offsets, records, is_partial }))
    }
}
