//! Prefetched records. With order by key, only one record of a key is available or with the application at a time.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;

use crate::record::Record;

/// A record, and the lease that holds it.
#[derive(Debug)]
pub(super) struct Leased {
    pub(super) record: Record,
    pub(super) delivery_count: u32,
    /// The receiver's own number for the lease.
    pub(super) lease: u64,
    /// From this time on, the application does not get the record.
    pub(super) return_at: Instant,
}

impl Leased {
    fn bytes(&self) -> usize {
        let size = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers = self.record.headers.iter().map(|header| header.key.len() + size(&header.value));
        size(&self.record.key) + size(&self.record.value) + headers.sum::<usize>()
    }
}

/// A record key, with its partition and topic.
type Key = (Bytes, i32, Arc<str>);

#[derive(Default)]
pub(super) struct Buffer {
    is_ordered: bool,
    ready: VecDeque<Leased>,
    /// For each key with a record that is ready or with the application: its later records.
    followers: BTreeMap<Key, VecDeque<Leased>>,
    records: usize,
    bytes: usize,
}

impl Buffer {
    pub(super) fn new(is_ordered: bool) -> Self {
        Buffer { is_ordered, ..Buffer::default() }
    }

    pub(super) fn ready(&self) -> &VecDeque<Leased> {
        &self.ready
    }

    pub(super) fn records(&self) -> usize {
        self.records
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn push(&mut self, leased: Leased) {
        self.records += 1;
        self.bytes += leased.bytes();
        match self.key(&leased.record).map(|key| self.followers.entry(key)) {
            Some(Entry::Occupied(followers)) => followers.into_mut().push_back(leased),
            Some(Entry::Vacant(key)) => {
                key.insert(VecDeque::new());
                self.ready.push_back(leased);
            }
            None => self.ready.push_back(leased),
        }
    }

    pub(super) fn pop(&mut self) -> Option<Leased> {
        self.ready.pop_front().inspect(|leased| self.subtract(leased))
    }

    /// The record was accepted, so the next one of its key is ready.
    pub(super) fn advance_key(&mut self, record: &Record) {
        if let Some(Entry::Occupied(mut followers)) = self.key(record).map(|key| self.followers.entry(key)) {
            match followers.get_mut().pop_front() {
                Some(next) => self.ready.push_back(next),
                None => drop(followers.remove()),
            }
        }
    }

    /// The record was not accepted. Removes the later records of its key, which must not overtake it.
    pub(super) fn remove_key(&mut self, record: &Record) -> VecDeque<Leased> {
        let followers = self.key(record).and_then(|key| self.followers.remove(&key)).unwrap_or_default();
        followers.iter().for_each(|leased| self.subtract(leased));
        followers
    }

    /// Removes the matching records, and all later records of their keys.
    pub(super) fn remove(&mut self, matches: impl Fn(&Leased) -> bool) -> Vec<Leased> {
        let mut removed = Vec::new();
        for leased in std::mem::take(&mut self.ready) {
            if matches(&leased) {
                removed.extend(
                    self.key(&leased.record).and_then(|key| self.followers.remove(&key)).unwrap_or_default(),
                );
                removed.push(leased);
            } else {
                self.ready.push_back(leased);
            }
        }
        for followers in self.followers.values_mut() {
            if let Some(first) = followers.iter().position(&matches) {
                removed.extend(followers.drain(first..));
            }
        }
        removed.iter().for_each(|leased| self.subtract(leased));
        removed
    }

    fn subtract(&mut self, leased: &Leased) {
        self.records -= 1;
        self.bytes -= leased.bytes();
    }

    fn key(&self, record: &Record) -> Option<Key> {
        let key = record.key.as_ref().filter(|_| self.is_ordered)?;
        Some((key.clone(), record.partition, record.topic.clone()))
    }
}
