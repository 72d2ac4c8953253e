//! Discarding logs and parts of them, and reading them again.

use std::fs;

use caudal_broker_base::ids::{Offset, Term};

use super::*;
use crate::rig::{FIRST, PARTITION, Rig, SMALL, Script, payload_at, stored};
use crate::{CleanPlan, Discard, Entry, Job, MetaChange, MetaField, Round, Truncation};

const ALL: usize = usize::MAX;

/// A log of several segments with these entries.
fn filled(entries: &[Entry]) -> Rig {
    let mut rig = Rig::new(SMALL);
    rig.append(entries);
    rig.mark();
    rig
}

fn listed(rig: &Rig) -> DiscardedLogs {
    DiscardedLogs::list(Arc::clone(&rig.fs), rig.dir.path(), PARTITION).unwrap()
}

fn discard(rig: &mut Rig, provenance: Provenance) -> DiscardedLogs {
    let job = Job::Discard { partition: PARTITION, what: Discard::Log, provenance };
    rig.disk.run(vec![Round { jobs: vec![job], ..Round::default() }]).unwrap();
    assert!(!rig.folder().exists());
    listed(rig)
}

fn committed(count: u64) -> Provenance {
    Provenance::Committed(Index(FIRST + count - 1))
}

/// The entries that the logs lend for a range, as a repair requests them.
fn lent(logs: &DiscardedLogs, mut first: Index, last: Index) -> Vec<Entry> {
    let mut all = Vec::new();
    while first <= last {
        match logs.lend((first, last), Term(0), ALL).unwrap() {
            DiscardedLoan::Entries { entries, .. } => {
                first = entries.last().unwrap().index.next();
                all.extend(entries);
            }
            DiscardedLoan::LacksTo(index) => first = index.next(),
        }
    }
    all
}

/// The first offset of each batch that the logs restore.
fn restored(logs: &DiscardedLogs, survivors: &Survivors) -> Vec<i64> {
    let mut from = Offset(0);
    let mut offsets = Vec::new();
    while from < Offset(100) {
        let next = match logs.scan((from, Offset(100)), survivors, ALL).unwrap() {
            DiscardedRecords::Found(scanned) => {
                offsets.extend(scanned.batches.iter().map(|batch| batch.first().0));
                scanned.next
            }
            DiscardedRecords::LacksTo(offset) => offset,
        };
        assert!(next > from);
        from = next;
    }
    offsets
}

#[test]
fn a_discarded_log_lends_every_entry_that_is_intact() {
    let entries = Script::start().batches(8);
    let mut rig = filled(&entries);
    let (position, damaged) = rig.frames(2)[1];
    rig.damage(2, payload_at(position) + 65, |bytes| bytes[0] ^= 4);

    let logs = discard(&mut rig, Provenance::UNKNOWN);
    let intact: Vec<Entry> =
        entries.iter().filter(|entry| entry.index != damaged.index).map(stored).collect();
    assert_eq!(lent(&logs, Index(1), Index(100)), intact);
    assert!(logs.bytes() > 8 * 300);
}

#[test]
fn only_records_that_are_known_to_be_committed_are_restored() {
    let mut script = Script::start();
    let mut entries = script.batches(5);
    script.term += 1;
    entries.extend(script.batches(3));
    let mut rig = filled(&entries);
    let logs = discard(&mut rig, committed(2));
    assert_eq!(restored(&logs, &Survivors::default()), [0, 3]);

    // A committed entry of the current log proves the earlier ones of its term, and no others.
    let proven = |index, term| {
        restored(&logs, &Survivors { committed: (Index(index), Term(term)), ..Default::default() })
    };
    assert_eq!(proven(FIRST + 2, 6), [0, 3, 6]);
    assert_eq!(proven(FIRST + 50, 6), [0, 3, 6, 9, 12]);
    assert_eq!(proven(FIRST + 50, 8), [0, 3]);
}

#[test]
fn a_transaction_is_restored_only_with_its_commit() {
    let mut script = Script::start();
    let entries =
        [script.transactional(1), script.marker(1), script.batch(), script.transactional(2), script.batch()];
    let mut rig = filled(&entries);
    let logs = discard(&mut rig, committed(5));
    assert_eq!(restored(&logs, &Survivors::default()), [0, 2]);
}

#[test]
fn deleted_records_are_not_restored_and_their_files_are_obsolete() {
    let mut rig = filled(&Script::start().batches(8));
    let logs = discard(&mut rig, committed(8));
    let files = logs.files().unwrap();
    let first_end = files[0].next;
    assert_eq!(files.last().unwrap().next, Offset(24));

    let trimmed = Survivors { log_start: first_end, ..Survivors::default() };
    let compacted = Survivors { tombstones_to: first_end, ..Survivors::default() };
    for survivors in [trimmed, compacted] {
        assert_eq!(restored(&logs, &survivors), Vec::from_iter((first_end.0..24).step_by(3)));
        let obsolete: Vec<_> = files.iter().filter(|file| file.is_obsolete(&survivors)).collect();
        assert_eq!(obsolete, [&files[0]]);
    }
}

#[test]
fn a_clean_file_is_restored_only_if_it_has_met_the_tombstones_that_are_gone() {
    let mut rig = filled(&Script::start().batches(8));
    let plan =
        CleanPlan { file_bytes: 1 << 20, file_ms: i64::MAX, mapped_to: Offset(9), ..CleanPlan::default() };
    let mut writer = rig.log.clean_writer(Offset(0), plan);
    for batch in rig.log.reader().scan(Offset(0), Offset(6), ALL).unwrap().batches {
        writer.push(&batch, Offset(6), 0, |_| true).unwrap();
    }
    writer.finish(0).unwrap();
    fs::remove_dir_all(rig.folder()).unwrap();

    let logs = discard(&mut rig, Provenance::UNKNOWN);
    let with_tombstones_to =
        |offset| restored(&logs, &Survivors { tombstones_to: Offset(offset), ..Default::default() });
    assert_eq!(with_tombstones_to(9), [0, 3]);
    assert_eq!(with_tombstones_to(10), [0; 0]);
}

#[test]
fn a_truncation_keeps_its_records_only_if_it_is_asked_to() {
    let entries = Script::start().batches(8);
    for (kept, keeps_records) in [(1, true), (7, true), (1, false)] {
        let mut rig = filled(&entries);
        let from = entries[kept].index;
        assert!(rig.log.truncate(from, Truncation { must_be_intact: true, keeps_records }).unwrap());
        let mut successor = Script { index: from.0, term: 7, offset: entries[kept].base_offset.0 };
        rig.append(&successor.batches(8));
        rig.settle();

        let removed = entries[kept..].iter().filter(|_| keeps_records).map(stored);
        assert_eq!(lent(&listed(&rig), Index(1), Index(100)), Vec::from_iter(removed));
        assert_eq!(rig.entries().len(), kept + 8);
    }
}

#[test]
fn an_unreadable_log_is_counted_but_never_read() {
    let mut rig = filled(&Script::start().batches(8));
    let logs = discard(&mut rig, Provenance::Unreadable);
    assert_eq!((logs.directories().len(), logs.readable_directories().len()), (1, 0));
    assert_eq!(lent(&logs, Index(1), Index(100)), []);
    assert!(logs.bytes() > 0);
}

#[test]
fn the_start_discards_a_log_whose_replica_was_deleted_before_a_crash() {
    let entries = Script::start().batches(8);
    let mut rig = filled(&entries);
    let tombstone = MetaChange { partition: PARTITION, what: MetaField::Removed };
    rig.disk.run(vec![Round { meta: vec![tombstone], ..Round::default() }]).unwrap();

    rig.disk.sweep().unwrap();
    assert!(!rig.folder().exists());
    assert_eq!(DiscardedLogs::partitions(&*rig.fs, rig.dir.path()).unwrap(), [PARTITION]);
    let logs = listed(&rig);
    assert_eq!(lent(&logs, Index(1), Index(100)).len(), entries.len());

    let remove = Job::RemoveDiscarded { partition: PARTITION, directories: logs.directories() };
    rig.disk.run(vec![Round { jobs: vec![remove], ..Round::default() }]).unwrap();
    assert!(logs.is_outdated() && !paths::discarded_root(rig.dir.path()).exists());
}
