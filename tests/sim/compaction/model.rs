//! Everything that was committed to a partition, taken from its Raft entries, and what readers may see of it after compaction.

use std::collections::BTreeMap;

use bytes::Bytes;
use caudal_broker::ids::{Index, Offset};
use caudal_broker::log::{Kind, ReadError, Reader};
use caudal_broker::node::Probe;
use caudal_proto::batch::{self, HEADER_BYTES, Header};

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Record {
    pub(crate) offset: i64,
    pub(super) timestamp: i64,
    pub(crate) key: Option<Vec<u8>>,
    /// The checksum of the value; `None` for a tombstone.
    pub(super) value: Option<u32>,
    /// The number in its header.
    pub(super) id: Option<u64>,
}

impl Record {
    pub(crate) fn is_tombstone(&self) -> bool {
        self.key.is_some() && self.value.is_none()
    }
}

/// A batch that cannot be decoded counts as one record without a key.
pub(crate) fn decode(bytes: &Bytes) -> Vec<Record> {
    let header = Header::parse(bytes).expect("a batch");
    let convert = |record: batch::Record| Record {
        offset: record.offset,
        timestamp: record.timestamp,
        key: record.key.map(|key| key.to_vec()),
        value: record.value.map(|value| crc32fast::hash(&value)),
        id: record.headers.iter().find_map(|(_, id)| Some(u64::from_le_bytes(id?[..].try_into().ok()?))),
    };
    let records = batch::records(bytes, 1 << 20).and_then(|all| all.map(|it| it.map(convert)).collect());
    records.unwrap_or_else(|_| {
        let value = Some(crc32fast::hash(&bytes[HEADER_BYTES..]));
        vec![Record {
            offset: header.base_offset,
            timestamp: header.max_timestamp,
            value,
            ..Record::default()
        }]
    })
}

/// Reads as a consumer does, and skips what lies before each position. Every read must make progress.
pub(crate) fn read(reader: &Reader, from: i64, end: i64, max_bytes: usize) -> Result<Vec<Record>, ReadError> {
    let (mut records, mut position) = (Vec::new(), from);
    while position < end {
        let read = reader.read(Offset(position), Offset(end), max_bytes, true)?;
        if read.next_offset.0 <= position {
            return Err(std::io::Error::other(format!("no progress at offset {position} of {end}")).into());
        }
        records.extend(read.batches.iter().flat_map(decode).filter(|record| record.offset >= position));
        position = read.next_offset.0;
    }
    Ok(records)
}

#[derive(Default)]
pub(crate) struct Model {
    pub(crate) records: BTreeMap<i64, Record>,
    /// The append times of the records with ids, by offset.
    pub(super) with_ids: BTreeMap<i64, i64>,
    /// The highest committed log start.
    pub(crate) start: i64,
    /// The offset after the known entries.
    pub(super) end: i64,
    last_index: Index,
}

impl Model {
    /// Adds the entries that a replica has committed and synced. Entries that were removed before they were seen are skipped only
    /// if they have no records from the log start on.
    pub(super) fn learn(&mut self, reader: &Reader, probe: &Probe, log_start: i64) {
        let (from, to) = (self.last_index.next().max(probe.first), probe.commit.min(probe.persisted).next());
        if from >= to {
            return;
        }
        let entries = reader.entries(from, to, 1 << 30).unwrap_or_default();
        if from > self.last_index.next() {
            if entries.first().is_none_or(|first| first.base_offset.0 > self.end.max(log_start)) {
                return;
            }
            self.start = self.start.max(log_start);
        }
        for entry in entries {
            if entry.kind == Kind::SetLogStart {
                let start = i64::from_le_bytes(entry.payload[..].try_into().expect("an offset"));
                self.start = self.start.max(start);
            } else if entry.count > 0 {
                if Header::parse(&entry.payload).is_ok_and(|header| header.has_ids()) {
                    let offsets = entry.base_offset.0..entry.next_offset().0;
                    self.with_ids.extend(offsets.map(|offset| (offset, entry.append_time)));
                }
                let numbered = (entry.base_offset.0..).zip(decode(&entry.payload));
                self.records.extend(numbered.map(|(offset, record)| (offset, Record { offset, ..record })));
            }
            (self.last_index, self.end) = (entry.index, entry.base_offset.0 + i64::from(entry.count));
        }
    }

    /// The records of a range that no later one in it supersedes.
    pub(super) fn newest(&self, from: i64, end: i64) -> Vec<&Record> {
        let all = || self.records.range(from.max(self.start).min(end)..end).map(|(_, record)| record);
        let last: BTreeMap<_, _> = all().map(|record| (&record.key, record.offset)).collect();
        all().filter(|record| record.key.is_none() || last[&record.key] == record.offset).collect()
    }

    /// Checks the result of reading a range. It must give each key its newest value in the range, or none if that is a
    /// tombstone. A deposed leader may have fetched files that were cleaned beyond its own end.
    pub(crate) fn check(
        &self,
        read: &[Record],
        (from, end): (i64, i64),
        is_deposed: bool,
    ) -> Result<(), String> {
        if let Some(pair) = read.windows(2).find(|pair| pair[0].offset >= pair[1].offset) {
            return Err(format!("offsets do not ascend: {pair:?}"));
        }
        if let Some(record) = read.iter().find(|record| self.records.get(&record.offset) != Some(record)) {
            return Err(format!("{record:?} was not written, but {:?}", self.records.get(&record.offset)));
        }
        let retained = read.iter().filter(|record| record.offset >= self.start);
        let state: BTreeMap<_, _> = retained.map(|record| (&record.key, record)).collect();
        for newest in self.newest(from, end) {
            let was_read = read.binary_search_by_key(&newest.offset, |record| record.offset).is_ok();
            let is_deleted =
                newest.is_tombstone() && state.get(&newest.key).is_none_or(|it| it.is_tombstone());
            let is_outdated = is_deposed && self.records.range(end..).any(|(_, it)| it.key == newest.key);
            if !(was_read || is_deleted || is_outdated) {
                return Err(format!("{newest:?} is missing; the key has {:?}", state.get(&newest.key)));
            }
        }
        Ok(())
    }

    /// Checks that a range has every record with an id that was appended after `expired_ms`. Returns how many of them are
    /// superseded.
    pub(super) fn check_ids(
        &self,
        read: &[Record],
        (from, end): (i64, i64),
        expired_ms: i64,
    ) -> Result<u64, String> {
        let newest = self.newest(from, end);
        let in_range = self.with_ids.range(from.max(self.start).min(end)..end);
        let mut superseded = 0;
        for (offset, _) in in_range.filter(|(_, append_time)| **append_time > expired_ms) {
            if read.binary_search_by_key(offset, |record| record.offset).is_err() {
                return Err(format!("{:?} is removed before its id has expired", self.records[offset]));
            }
            superseded += u64::from(!newest.iter().any(|record| record.offset == *offset));
        }
        Ok(superseded)
    }
}

/// Checks the searches of a log against all its records.
pub(crate) fn check_searches(reader: &Reader, records: &[Record], end: i64) -> Result<(), String> {
    for (before, record) in records.iter().enumerate().step_by(records.len() / 8 + 1) {
        let sparse = reader.sparse_ranges(Offset(record.offset));
        let lag = caudal_proto::sparse::count_records(&sparse, std::iter::once(record.offset..end));
        if lag < (records.len() - before) as i64 {
            return Err(format!("the lag of {lag} at offset {} is too low: {sparse:?}", record.offset));
        }
    }
    let first_from = |timestamp: i64| {
        let found = records.iter().find(|record| record.timestamp >= timestamp);
        found.map(|record| (Offset(record.offset), record.timestamp))
    };
    for timestamp in
        records.iter().step_by(records.len() / 8 + 1).flat_map(|it| [it.timestamp, it.timestamp + 1])
    {
        let found = reader.offset_for_time(timestamp, Offset(end)).map_err(|error| error.to_string())?;
        if found != first_from(timestamp) {
            return Err(format!("time {timestamp} is found at {found:?}, not {:?}", first_from(timestamp)));
        }
    }
    let expected = records.iter().map(|record| record.timestamp).max().and_then(first_from);
    let found = reader.newest_record(Offset(end)).map_err(|error| error.to_string())?;
    if found != expected {
        return Err(format!("the newest record is found at {found:?}, not {expected:?}"));
    }
    Ok(())
}

#[test]
fn a_record_that_is_removed_within_the_id_window_is_detected() {
    let all = [0, 1].map(|offset| Record { offset, key: Some(vec![1]), ..Record::default() });
    let model =
        Model { records: (0..).zip(all.clone()).collect(), with_ids: [(0, 50)].into(), ..Model::default() };
    assert_eq!(model.check_ids(&all, (0, 2), 49), Ok(1));
    assert!(model.check_ids(&all[1..], (0, 2), 49).is_err());
    assert_eq!(model.check_ids(&all[1..], (0, 2), 50), Ok(0));
}

#[test]
fn a_lost_value_a_revived_key_and_a_foreign_record_are_detected() {
    let record = |offset, key: u8, value| Record { offset, key: Some(vec![key]), value, ..Record::default() };
    let all = [record(0, 1, Some(5)), record(1, 2, Some(6)), record(2, 2, Some(7)), record(3, 1, None)];
    let model = Model { records: (0..).zip(all.clone()).collect(), ..Model::default() };
    let passes = |offsets: &[usize]| {
        model.check(&offsets.iter().map(|at| all[*at].clone()).collect::<Vec<_>>(), (0, 4), false).is_ok()
    };
    assert!(passes(&[0, 1, 2, 3]) && passes(&[2, 3]) && passes(&[2]));
    assert!(!passes(&[1, 3]), "an old value");
    assert!(!passes(&[3]), "no value");
    assert!(!passes(&[0, 2]), "a deleted key");
    assert!(!passes(&[2, 2, 3]), "a duplicate");
    assert!(model.check(&[record(2, 2, Some(8))], (0, 4), false).is_err());
}
