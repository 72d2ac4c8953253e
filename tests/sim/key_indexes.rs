//! Keeps a key index for each replica while a workload runs, damages its files, and compares its searches with the records.
//!
//! The files have a disk of their own, so they also outlive logs that are replaced or rebuilt. The records come from a scan of the
//! replica's log, which the workload checks against its model.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IoSlice;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker::ids::{Offset, PartitionId};
use caudal_broker::log::{Fs, InflatedBatches, OpenMode, Reader, paths};
use caudal_broker_keys::{KeyIndex, Memory, Order, Pass, Placement, Query, Settings, Step, Subject};
use caudal_harness::lying_fs::{Crash, LyingFs, ROOT};
use caudal_proto::partitioner::Partitioner;

use crate::compaction::model::{Record, decode};
use crate::rng::Rng;
use crate::runner::scenario::{Scenario, WorkloadKind};
use crate::world::{PARTITIONS, World, record_partitions};

/// The indexes of one host.
struct Machine {
    fs: Arc<LyingFs>,
    /// How often its broker had been started when they were opened.
    lives: u64,
    memory: Arc<Memory>,
    indexes: BTreeMap<PartitionId, KeyIndex>,
}

pub(crate) struct KeyIndexes {
    subject: Subject,
    rng: Rng,
    machines: BTreeMap<usize, Machine>,
    /// Earlier files of any host and partition.
    copies: Vec<Vec<u8>>,
}

impl KeyIndexes {
    /// `None` in most runs: an index reads all records, and so finds damage that would otherwise stay hidden for long.
    pub(crate) fn new(scenario: &Scenario) -> Option<KeyIndexes> {
        let mut rng = Rng::new(scenario.seed, "key indexes");
        let has_keys = matches!(
            scenario.workload,
            WorkloadKind::Compaction | WorkloadKind::Transactions | WorkloadKind::Import
        );
        (has_keys && rng.once_in(3)).then(|| KeyIndexes::of(Subject::Keys, rng))
    }

    pub(crate) fn of(subject: Subject, rng: Rng) -> KeyIndexes {
        KeyIndexes { subject, rng, machines: BTreeMap::new(), copies: Vec::new() }
    }

    /// Some work on the indexes of one host.
    pub(crate) fn step(&mut self, world: &mut World, at: usize) {
        let id = if world.heavy { record_partitions()[0] } else { self.rng.pick(&record_partitions()) };
        self.step_in(world, at, id);
    }

    pub(crate) fn step_in(&mut self, world: &mut World, at: usize, id: PartitionId) {
        let host = &world.hosts[at];
        let view =
            host.broker.as_ref().filter(|_| !host.paused && !host.planned).and_then(|it| it.views.get(&id));
        let Some((reader, published)) = view.and_then(|it| Some((it.reader.clone(), it.published.clone()?)))
        else {
            return;
        };
        self.open(at, host.lives, id, &reader);

        let last_stable = published.last_stable.min(published.committed);
        let index = &self.machines[&at].indexes[&id];
        match self.rng.below(40) {
            0..12 => {
                let stops = self.rng.once_in(20);
                let is_checkpoint = self.rng.once_in(4);
                let pass = Pass { reader: &reader, last_stable, is_checkpoint, pace: &|_| !stops };
                if let Err(caudal_broker_keys::Error::File(error)) = index.advance(pass) {
                    world.wrong.push(format!("the index of {id} on broker {at} cannot be written: {error}"));
                }
            }
            12..16 if self.subject == Subject::Keys => {
                let offsets = reader.log_start().0..last_stable.0;
                let checked = check(index, &reader, offsets, &mut self.rng, world);
                world
                    .wrong
                    .extend(checked.err().map(|why| format!("the index of {id} on broker {at}: {why}")));
            }
            16 => {
                let is_damaged = self.damage(at, id).is_some();
                world.coverage.counts.add("damaged index files", u64::from(is_damaged));
            }
            _ => {}
        }
    }

    /// The index of a replica, on a host whose broker has been started `lives` times.
    pub(crate) fn index(&mut self, at: usize, lives: u64, id: PartitionId, reader: &Reader) -> &KeyIndex {
        self.open(at, lives, id, reader);
        &self.machines[&at].indexes[&id]
    }

    fn open(&mut self, at: usize, lives: u64, id: PartitionId, reader: &Reader) {
        let rng = &mut self.rng;
        let machine = self.machines.entry(at).or_insert_with(|| Machine {
            fs: Arc::new(LyingFs::new(rng.next())),
            lives,
            memory: Memory::new(rng.pick(&[2000, 1 << 20])),
            indexes: BTreeMap::new(),
        });
        if machine.lives != lives || rng.once_in(200) {
            machine.indexes.clear();
            machine.lives = lives;
            machine.fs.crash(if rng.once_in(4) { Crash::PowerDies } else { Crash::ProcessDies });
        }

        machine.indexes.entry(id).or_insert_with(|| {
            let placement = Placement {
                partitioner: Partitioner::Murmur2,
                partition: id.partition,
                partition_count: PARTITIONS,
            };
            let settings = Settings {
                fs: Arc::clone(&machine.fs) as Arc<dyn Fs>,
                directory: directory(id),
                subject: self.subject,
                placement: Some(placement).filter(|_| self.subject == Subject::Keys),
                first_offset: Arc::default(),
                remote: None,
                filter_memory: Memory::new(rng.pick(&[0, 1 << 20])),
                secret: [rng.below(2) as u8; 16],
                memory: Arc::clone(&machine.memory),
                file_entries_min: rng.pick(&[1, 10, 300]),
                rebuild_slack_bytes: 0,
            };
            KeyIndex::open(settings, reader)
        });
    }

    /// Deletes, truncates, changes or replaces a file. `None` if there is none.
    fn damage(&mut self, at: usize, id: PartitionId) -> Option<()> {
        let rng = &mut self.rng;
        let fs = &self.machines[&at].fs;
        let names = fs.list(&directory(id)).ok().filter(|names| !names.is_empty())?;
        let path = directory(id).join(&names[rng.below(names.len() as u64) as usize]);
        let file = fs.open(&path, OpenMode::ReadWrite).expect("a file that can be damaged");
        let length = Some(file.len().expect("a file that can be damaged")).filter(|length| *length > 0)?;

        let mut content = vec![0; length as usize];
        file.read_at(&mut content, 0).expect("a file that can be damaged");
        self.copies.push(content);

        // Small files are mostly padding.
        let position = (rng.below(length) / 4096 * 4096 + rng.below(100)).min(length - 1);
        let copy = &self.copies[rng.below(self.copies.len() as u64) as usize];
        let damaged = match rng.below(4) {
            0 => fs.remove_file(&path),
            1 => file.set_len(position),
            2 => file.write_at(&[IoSlice::new(&[rng.next() as u8])], position),
            _ => file.set_len(0).and_then(|()| file.write_at(&[IoSlice::new(copy)], 0)),
        };
        damaged.expect("a file that can be damaged");
        Some(())
    }
}

fn directory(id: PartitionId) -> PathBuf {
    paths::key_index_dir(Path::new(ROOT), id)
}

/// The committed records among some offsets; `None` if any of them cannot be read.
fn scan(reader: &Reader, offsets: &Range<i64>) -> Option<Vec<Record>> {
    let mut records = Vec::new();
    let mut from = offsets.start;
    while from < offsets.end {
        let scanned =
            reader.scan(Offset(from), Offset(offsets.end), 1 << 20).ok().filter(|it| it.next.0 > from)?;
        let decoded = scanned.batches.iter().flat_map(|batch| decode(&batch.bytes));
        records.extend(decoded.filter(|record| (from..offsets.end).contains(&record.offset)));
        from = scanned.next.0;
    }
    Some(records)
}

/// Searches for some keys in each order, and checks every step.
fn check(
    index: &KeyIndex,
    reader: &Reader,
    offsets: Range<i64>,
    rng: &mut Rng,
    world: &mut World,
) -> Result<(), String> {
    let recent = scan(reader, &(offsets.start.max(offsets.end - 50)..offsets.end)).unwrap_or_default();
    let known: Vec<_> =
        recent.into_iter().filter_map(|record| record.key).filter(|_| rng.once_in(4)).collect();
    let others = [format!("key-{}", rng.below(100)), "absent".to_owned()].map(String::into_bytes);
    let keys: BTreeSet<Bytes> = known.into_iter().chain(others).map(Bytes::from).collect();

    for order in [Order::Latest, Order::Backward, Order::Forward] {
        let skipped = if rng.once_in(3) { rng.below(20) as i64 } else { 0 };
        let mut query = Query {
            inflated: Arc::new(InflatedBatches::new(1 << 20)),
            keys: Arc::new(keys.clone()),
            offsets: offsets.start + skipped..offsets.end - skipped,
            order,
        };
        while !query.offsets.is_empty() {
            let passed = match index.search(reader, Offset(offsets.end), &query) {
                Step::Unindexed(passed) => passed,
                Step::Searched { offsets: passed, batches, .. } => {
                    let found: Vec<_> = batches.iter().flat_map(decode).collect();
                    if let Some(records) = scan(reader, &passed) {
                        compare(&found, records, &query, reader.clean_status().clean_end.0)?;
                        world.coverage.counts.add("records found by index", found.len() as u64);
                    }
                    passed
                }
            };

            let Range { start, end } = query.offsets;
            query.offsets = match order {
                _ if passed.is_empty() => return Err(format!("{query:?} does not advance")),
                Order::Forward if passed.start == start && passed.end <= end => passed.end..end,
                Order::Latest | Order::Backward if passed.end == end && passed.start >= start => {
                    start..passed.start
                }
                _ => return Err(format!("{query:?} has passed {passed:?}")),
            };
        }
    }
    Ok(())
}

fn compare(found: &[Record], mut records: Vec<Record>, query: &Query, clean_end: i64) -> Result<(), String> {
    records.retain(|record| record.key.as_ref().is_some_and(|key| query.keys.contains(&key[..])));
    let last_offsets: BTreeMap<_, _> =
        records.iter().map(|record| (record.key.clone(), record.offset)).collect();
    let is_last = |record: &Record| last_offsets[&record.key] == record.offset;
    if query.order == Order::Latest {
        records.retain(is_last);
    }

    // Clean files from another replica can bring back superseded records and tombstones that this one had removed.
    let is_revived = |record: &Record| {
        let is_deletion = record.is_tombstone() && found.iter().all(|other| other.key != record.key);
        record.offset < clean_end && !found.contains(record) && (!is_last(record) || is_deletion)
    };
    records.retain(|record| !is_revived(record));
    if found == records {
        Ok(())
    } else {
        Err(format!("{query:?} has found {found:?} instead of {records:?}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runner::fixed::{check, scenarios};

    fn run(workload: WorkloadKind, brokers: usize) {
        let indexed = scenarios(workload, brokers).filter(|scenario| KeyIndexes::new(scenario).is_some());
        check(indexed, (4, 40), &[("records found by index", 10_000), ("damaged index files", 200)]);
    }

    #[test]
    fn an_index_finds_what_compaction_has_left() {
        run(WorkloadKind::Compaction, 1);
        run(WorkloadKind::Compaction, 3);
    }

    #[test]
    fn an_index_finds_only_committed_transactions() {
        run(WorkloadKind::Transactions, 3);
    }
}
