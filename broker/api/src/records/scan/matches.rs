//! Collects the records of some keys from the batches of one range of offsets.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use caudal_proto::batch::{self, Header, Record};
use caudal_proto::v1::{self, ScanMode, StoredRecord};

use crate::limits::{INFLATE_BYTES_MAX, SCAN_WINDOW_BYTES_MAX};

/// The records that match. They are copies, so they do not keep their batches in memory.
pub(super) struct Matches {
    mode: ScanMode,
    /// Empty means that every record matches.
    keys: Arc<BTreeSet<Bytes>>,
    /// The offsets whose records are collected. The range shrinks if they exceed `bytes_max`.
    pub offsets: Range<i64>,
    /// A backward scan extends `offsets` to the start of its first batch, so as not to read that twice, but not below this.
    floor: i64,
    bytes_max: usize,
    pub bytes: usize,
    in_order: VecDeque<StoredRecord>,
    last_of_key: BTreeMap<Bytes, StoredRecord>,
}

/// How far [`Matches::search`] has come.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Searched {
    pub batches: usize,
    /// After decompression.
    pub bytes: usize,
    /// The first offset of the batches that are left, if there are any.
    pub stopped_at: Option<i64>,
}

impl Matches {
    pub(super) fn new(
        mode: ScanMode,
        keys: &Arc<BTreeSet<Bytes>>,
        offsets: Range<i64>,
        floor: i64,
        bytes_max: usize,
    ) -> Matches {
        Matches {
            mode,
            keys: Arc::clone(keys),
            offsets,
            floor,
            bytes_max,
            bytes: 0,
            in_order: VecDeque::new(),
            last_of_key: BTreeMap::new(),
        }
    }

    /// Searches batches in offset order. It stops early after much decompression, so that other work gets a turn.
    pub(super) fn search(&mut self, batches: &[Bytes]) -> Result<Searched, batch::Error> {
        let mut searched = Searched::default();
        for batch in batches {
            let header = Header::parse(batch)?;
            if header.base_offset >= self.offsets.end || searched.bytes >= SCAN_WINDOW_BYTES_MAX {
                searched.stopped_at = Some(header.base_offset);
                break;
            }
            if self.mode != ScanMode::Forward {
                self.offsets.start = self.offsets.start.min(header.base_offset.max(self.floor));
            }

            let records = batch::records(batch, INFLATE_BYTES_MAX)?;
            searched.batches += 1;
            searched.bytes += records.bytes().max(batch.len());
            for record in records {
                let record = record?;
                if self.wants(&record) {
                    self.keep(copy(&record, header.leader_epoch));
                }
            }
        }
        Ok(searched)
    }

    fn wants(&self, record: &Record) -> bool {
        self.offsets.contains(&record.offset)
            && (self.keys.is_empty() || record.key.as_ref().is_some_and(|key| self.keys.contains(key)))
    }

    fn keep(&mut self, record: StoredRecord) {
        let next_offset = record.offset + 1;
        self.bytes += memory(&record);
        if self.mode == ScanMode::Latest {
            let key = record.record.as_ref().and_then(|record| record.key.clone()).unwrap_or_default();
            self.bytes -= self.last_of_key.insert(key, record).as_ref().map_or(0, memory);
        } else {
            self.in_order.push_back(record);
        }

        if self.mode == ScanMode::Backward {
            // The oldest records are left to the next scan.
            while self.is_overfull() && self.in_order.len() > 1 {
                let Some(oldest) = self.in_order.pop_front() else { break };
                self.bytes -= memory(&oldest);
                self.offsets.start = oldest.offset + 1;
                self.floor = self.offsets.start;
            }
        } else if self.is_overfull() {
            self.offsets.end = next_offset;
        }
    }

    pub(super) fn is_overfull(&self) -> bool {
        self.bytes > self.bytes_max
    }

    /// In offset order, or with [`ScanMode::Latest`] in key order.
    pub(super) fn into_records(self) -> impl DoubleEndedIterator<Item = StoredRecord> {
        self.in_order.into_iter().chain(self.last_of_key.into_values())
    }
}

fn copy(record: &Record, leader_epoch: i32) -> StoredRecord {
    let copied = |bytes: Option<&[u8]>| bytes.map(Bytes::copy_from_slice);
    let headers = record.headers.iter().map(|(key, value)| v1::RecordHeader {
        key: String::from_utf8_lossy(&key).into_owned(),
        value: copied(value.as_deref()),
    });
    let contents = v1::Record {
        key: copied(record.key.as_deref()),
        value: copied(record.value.as_deref()),
        headers: headers.collect(),
        timestamp_ms: (record.timestamp >= 0).then_some(record.timestamp),
    };
    StoredRecord { offset: record.offset, leader_epoch, record: Some(contents), ..Default::default() }
}

/// The memory of a record, approximately. It exceeds the record's size in a response.
pub(crate) fn memory(stored: &StoredRecord) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let header = |it: &v1::RecordHeader| size_of::<v1::RecordHeader>() + it.key.len() + length(&it.value);
    let contents = stored.record.as_ref().map_or(0, |record| {
        length(&record.key) + length(&record.value) + record.headers.iter().map(header).sum::<usize>()
    });
    size_of::<StoredRecord>() + contents
}
