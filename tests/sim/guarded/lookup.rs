//! Finds the ids and the key of a write through the real indexes, and scans what they do not cover.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker::ids::Offset;
use caudal_broker::log::{InflatedBatches, Reader};
use caudal_broker_keys::{Order, Query, Step, Subject};
use caudal_proto::batch::{self, Header, Record};
use caudal_proto::record_id;

use super::ledger::{Serial, Version};
use super::write::{Write, key_bytes};
use super::{partition, published};
use crate::key_indexes::KeyIndexes;
use crate::rng::Rng;
use crate::world::World;

/// The indexes of all hosts.
pub(super) struct Indexes(BTreeMap<Subject, KeyIndexes>);

/// The log of one host, as far as a lookup covers it.
pub(super) struct Scope {
    pub(super) at: usize,
    pub(super) reader: Reader,
    pub(super) end: Offset,
}

impl Indexes {
    pub(super) fn new(seed: u64) -> Indexes {
        let of = |subject| (subject, KeyIndexes::of(subject, Rng::new(seed, &format!("{subject:?}"))));
        Indexes([Subject::Keys, Subject::Ids].map(of).into())
    }

    /// Advances, checks or damages the indexes of one host.
    pub(super) fn step(&mut self, world: &mut World, at: usize) {
        for indexes in self.0.values_mut() {
            indexes.step_in(world, at, partition());
        }
    }

    /// The offsets of the records that are already stored; `None` if the log cannot be read.
    pub(super) fn originals(
        &mut self,
        world: &mut World,
        scope: &Scope,
        write: &Write,
    ) -> Option<BTreeMap<Serial, i64>> {
        let with_ids = || write.serials.iter().copied().filter(|_| write.has_ids);
        let tokens = with_ids().map(|serial| write.token(serial)).collect();
        let found = self.latest(world, scope, Subject::Ids, tokens)?;
        Some(with_ids().filter_map(|serial| Some((serial, *found.get(&write.token(serial))?))).collect())
    }

    /// `None` if the log cannot be read.
    pub(super) fn version(&mut self, world: &mut World, scope: &Scope, key: u64) -> Option<Version> {
        let found = self.latest(world, scope, Subject::Keys, [key_bytes(key)].into())?;
        Some(found.into_values().next())
    }

    /// The last offset of each key or token that has a record.
    fn latest(
        &mut self,
        world: &mut World,
        Scope { at, reader, end }: &Scope,
        subject: Subject,
        wanted: BTreeSet<Bytes>,
    ) -> Option<BTreeMap<Bytes, i64>> {
        let index = self.0.get_mut(&subject)?.index(*at, world.hosts[*at].lives, partition(), reader);
        let offsets = reader.log_start().0..end.0;
        let inflated = Arc::new(InflatedBatches::new(1 << 20));
        let mut query = Query { keys: Arc::new(wanted), offsets, order: Order::Latest, inflated };
        let mut found = BTreeMap::new();
        while found.len() < query.keys.len() && !query.offsets.is_empty() {
            let (passed, batches) = match index.search(reader, *end, &query) {
                Step::Searched { offsets, batches, .. } => {
                    world.coverage.counts.add("records found by index", batches.len() as u64);
                    (offsets, batches)
                }
                Step::Unindexed(offsets) => {
                    world.coverage.counts.add("unindexed ranges", 1);
                    (offsets.clone(), scan(reader, offsets)?)
                }
            };

            let named = batches.iter().flat_map(|batch| names(batch, subject));
            for (name, offset) in
                named.rev().filter(|(name, at)| query.keys.contains(name) && passed.contains(at))
            {
                found.entry(name).or_insert(offset);
            }
            query.offsets.end = passed.start;
        }

        let view = published(world, *at)?;
        let indexed_to = index.status(reader, view.epoch).indexed_to;
        world.coverage.counts.add("lookups of unsynced records", u64::from(*end > view.committed));
        if indexed_to > view.committed && *end <= view.high_watermark {
            world
                .wrong
                .push(format!("broker {at} has indexed uncommitted records, to {indexed_to}: {view:?}"));
        }
        Some(found)
    }
}

/// The batches that have some offsets; `None` if any of them cannot be read.
pub(super) fn scan(reader: &Reader, Range { mut start, end }: Range<i64>) -> Option<Vec<Bytes>> {
    let mut batches = Vec::new();
    while start < end {
        let scanned = reader.scan(Offset(start), Offset(end), 1 << 20).ok().filter(|it| it.next.0 > start)?;
        batches.extend(scanned.batches.into_iter().map(|batch| batch.bytes));
        start = scanned.next.0;
    }
    Some(batches)
}

pub(super) fn records(batch: &Bytes) -> Vec<Record> {
    batch::records(batch, 0).and_then(Iterator::collect).expect("a valid batch")
}

/// The key or the token of each record that has one, with its offset.
fn names(batch: &Bytes, subject: Subject) -> Vec<(Bytes, i64)> {
    let has_ids = Header::parse(batch).expect("a batch").has_ids();
    let name = |record: &Record| match subject {
        Subject::Keys => record.key.clone(),
        Subject::Ids => {
            let (_, id) = record.headers.iter().next().filter(|_| has_ids)?;
            Some(record_id::token(record.key.as_deref(), &id?).into())
        }
    };
    records(batch).iter().filter_map(|record| Some((name(record)?, record.offset))).collect()
}
