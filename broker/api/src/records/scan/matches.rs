//! Collects the records of some keys from the batches of one range of offsets.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_keys::Subject;
use caudal_proto::batch::{self, Header, Record};
use caudal_proto::record_id;
use caudal_proto::v1::{self, ScanMode, StoredRecord};

use crate::limits::{INFLATE_BYTES_MAX, SCAN_WINDOW_BYTES_MAX};

/// The records that match. They are copies, so they do not keep their batches in memory.
pub(super) struct Matches {
    mode: ScanMode,
    subject: Subject,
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
        (mode, subject): (ScanMode, Subject),
        keys: &Arc<BTreeSet<Bytes>>,
        offsets: Range<i64>,
        floor: i64,
        bytes_max: usize,
    ) -> Matches {
        Matches {
            mode,
            subject,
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

            searched.batches += 1;
            if !self.subject.may_be_in(&header) {
                searched.bytes += batch.len();
                continue;
            }
            let records = batch::records(batch, INFLATE_BYTES_MAX)?;
            searched.bytes += records.bytes().max(batch.len());
            for record in records {
                let record = record?;
                let key = match self.subject {
                    Subject::Keys => record.key.clone(),
                    Subject::Ids => token(&record),
                };
                if self.wants(record.offset, key.as_ref()) {
                    let stored = match self.subject {
                        Subject::Keys => copy(&record, header.leader_epoch),
                        Subject::Ids => with_digest(&record),
                    };
                    self.keep(key.as_deref().unwrap_or_default(), stored);
                }
            }
        }
        Ok(searched)
    }

    fn wants(&self, offset: i64, key: Option<&Bytes>) -> bool {
        self.offsets.contains(&offset)
            && (self.keys.is_empty() || key.is_some_and(|key| self.keys.contains(key)))
    }

    fn keep(&mut self, key: &[u8], record: StoredRecord) {
        let next_offset = record.offset + 1;
        self.bytes += memory(&record);
        if self.mode == ScanMode::Latest {
            let key = self.keys.get(key).cloned().unwrap_or_default();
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

    /// In offset order. With [`ScanMode::Latest`], see [`Matches::into_latest`].
    pub(super) fn into_records(self) -> impl DoubleEndedIterator<Item = StoredRecord> {
        self.in_order.into_iter()
    }

    pub(super) fn into_latest(self) -> BTreeMap<Bytes, StoredRecord> {
        self.last_of_key
    }
}

/// The value of a record's last header with this name.
pub(crate) fn header(record: &Record, name: &str) -> Option<Bytes> {
    let named = record.headers.iter().filter(|(key, _)| key == name.as_bytes());
    named.last().map(|(_, value)| value.unwrap_or_default())
}

/// `None` if the record has no id.
pub(crate) fn token(record: &Record) -> Option<Bytes> {
    Some(record_id::token(record.key.as_deref(), &header(record, record_id::HEADER)?).into())
}

/// The digest of a record's value, as that was sent.
pub(crate) fn digest(record: &Record) -> Bytes {
    let stored = header(record, record_id::DIGEST_HEADER).map(|digest| Bytes::copy_from_slice(&digest));
    stored.unwrap_or_else(|| record_id::digest(record.value.as_deref()).into())
}

/// A record that has the digest in place of its value, and nothing else, so that a small retry takes little memory.
fn with_digest(record: &Record) -> StoredRecord {
    let contents = v1::Record { value: Some(digest(record)), ..Default::default() };
    StoredRecord { offset: record.offset, record: Some(contents), ..Default::default() }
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
        id: None,
    };
    let id = header(record, record_id::HEADER).map(|id| String::from_utf8_lossy(&id).into_owned());
    StoredRecord { offset: record.offset, leader_epoch, record: Some(contents), id, ..Default::default() }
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
