//! Decides which records may be handled at the same time. This module reads no clock and does no input or output.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::buffer::Key;
use crate::config::RECORD_OVERHEAD_BYTES;
use crate::record::Record;

/// The bytes that were read before a record. It identifies and orders records, even if an offset is read twice.
pub(super) type Position = u64;

/// The records that wait for a handler or have one.
#[derive(Default)]
pub(super) struct Schedule {
    end: Position,
    /// The partition and the key of each record.
    pending: BTreeMap<Position, (Key, Option<Bytes>)>,
    /// Records that wait for no other record.
    ready: BTreeMap<Position, Record>,
    /// For each key with a ready or running record, the records that follow it.
    blocked: BTreeMap<(Key, Bytes), VecDeque<(Position, Record)>>,
}

impl Schedule {
    pub(super) fn add(&mut self, record: Record) -> Position {
        let position = self.end;
        let partition = (record.topic.clone(), record.partition);
        self.end += size(&record) as u64;
        self.pending.insert(position, (partition.clone(), record.key.clone()));
        if let Some(key) = &record.key {
            // A busy key can stay for ever, so it must not keep its first batch in memory.
            match self.blocked.entry((partition, Bytes::copy_from_slice(key))) {
                Entry::Occupied(mut followers) => {
                    followers.get_mut().push_back((position, record));
                    return position;
                }
                Entry::Vacant(entry) => _ = entry.insert(VecDeque::new()),
            }
        }
        self.ready.insert(position, record);
        position
    }

    /// The oldest record that may start, if it is before `end`. Its key stays busy until [`Schedule::remove`].
    pub(super) fn take_before(&mut self, end: Position) -> Option<(Position, Record)> {
        let oldest = self.ready.first_entry()?;
        (*oldest.key() < end).then(|| oldest.remove_entry())
    }

    /// Removes a record that was taken, so that the next one of its key may start.
    pub(super) fn remove(&mut self, position: Position) {
        let (partition, key) = self.pending.remove(&position).expect("invariant: a record is removed once");
        let Some(key) = key else { return };
        let key = (partition, key);
        let followers = self.blocked.get_mut(&key).expect("invariant: the key of a taken record is busy");
        match followers.pop_front() {
            Some((next, record)) => _ = self.ready.insert(next, record),
            None => _ = self.blocked.remove(&key),
        }
    }

    /// The bytes from the oldest record on. Finished records count too, because they share their batches with the others.
    pub(super) fn span(&self) -> u64 {
        self.pending.first_key_value().map_or(0, |(oldest, _)| self.end - oldest)
    }
}

fn size(record: &Record) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers: usize = record.headers.iter().map(|header| header.key.len() + length(&header.value)).sum();
    RECORD_OVERHEAD_BYTES + length(&record.key) + length(&record.value) + headers
}
