//! Runs and prunes in a directory and in a bucket, each killed or paused before every one of its changes.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use caudal_proto::batch::{self, Builder, Codec};
use serde_json::json;

use super::*;
use crate::backup::reader::Reader;
use crate::backup::writer::Writer;

fn topic_id(topic: u8) -> String {
    format!("00000000-0000-0000-0000-{topic:012}")
}

fn record(offset: i64) -> Bytes {
    let mut builder = Builder::new();
    builder.push(1, None, Some(b"value"), []).unwrap();
    let mut bytes = builder.finish(Codec::None, None).unwrap().to_vec();
    batch::stamp(&mut bytes, offset, 0);
    bytes.into()
}

/// Adds a run of topics whose logs cover these offsets, in files of `step` records. Run N begins at time N.
fn create(root: &Location, logs: &[(u8, Range<i64>)], step: i64) -> Result<u64, Error> {
    let backup = Backup::lock(root)?;
    let (previous, mut topics) = (backup.manifest(None).ok(), Vec::new());
    for (topic, log) in logs {
        let id = topic_id(*topic);
        let before = previous.as_ref().and_then(|it| Some(it.by_id().get(&*id)?.partitions[0]));
        let (mut writer, _) = Writer::open(backup.partition(&id, 0), before)?;
        if writer.files().first() > Some(log.start) || writer.files().end().is_some_and(|end| end < log.start)
        {
            writer.restart()?;
        }
        for first in (writer.files().end().unwrap_or(log.start)..log.end).step_by(step as usize) {
            let end = log.end.min(first + step);
            writer.append(first, end, &(first..end).map(record).collect::<Vec<_>>())?;
            writer.flush()?;
        }
        let partitions = [writer.files().entry(log.start, log.end)];
        topics.push(json!({"name": id, "id": id, "replicas": 1, "settings": {}, "groups": {}, "partitions": partitions}));
    }
    let run = previous.map_or(1, |manifest| manifest.run + 1);
    let manifest = json!({"run": run, "time_ms": run, "cluster_id": "c", "defaults": {}, "topics": topics});
    backup.commit(&serde_json::from_value(manifest).unwrap(), Some(&[]))?;
    Ok(run)
}

/// Topic 1 is trimmed, topic 2 is left out after two runs, topic 3 is copied again, and topic 4 expires completely.
fn add_history(root: &Location) {
    create(root, &[(1, 0..4), (2, 0..2), (3, 0..2), (4, 0..2)], 2).unwrap();
    create(root, &[(1, 2..6), (2, 0..4), (3, 0..2), (4, 0..2)], 2).unwrap();
    create(root, &[(1, 5..8), (3, 7..9), (4, 2..2)], 2).unwrap();
    create(root, &[(1, 8..10), (3, 7..9), (4, 2..2)], 2).unwrap();
}

const LATER: [(u8, Range<i64>); 4] = [(1, 8..16), (2, 0..6), (4, 2..4), (5, 0..4)];

fn keep(keep_runs: usize) -> PruneOptions {
    PruneOptions { keep_runs, before_ms: None, removes_topics: true, dry_run: false }
}

/// Checks that every listed run has exactly its records.
fn restorable_runs(root: &Location) -> Vec<u64> {
    let backup = Backup::open(root).unwrap();
    let runs = backup.runs().unwrap();
    for topic in runs.iter().flat_map(|run| backup.manifest(Some(*run)).unwrap().topics) {
        let (entry, mut offsets) = (topic.partitions[0], Vec::new());
        let files = Files::of(&backup.partition(&topic.id, 0), &entry).unwrap();
        for file in &files.list {
            let mut reader = Reader::open(files.path(file), *file).unwrap();
            offsets
                .extend(reader.chunk(reader.buffer()).unwrap().iter().map(|(header, _)| header.base_offset));
        }
        offsets.retain(|offset| *offset >= entry.start);
        assert_eq!(offsets, Vec::from_iter(entry.start..entry.end));
    }
    runs
}

fn stored_records(root: &Location) -> u64 {
    size(&root.join(DATA)) / record(0).len() as u64
}

fn size(root: &Location) -> u64 {
    root.list().unwrap().iter().map(|entry| entry.bytes).sum()
}

/// Its lock can be taken over at once, as if the holder had been paused for long.
fn bucket() -> Location {
    let root = Location::in_memory(Duration::ZERO).unwrap();
    add_history(&root);
    root
}

fn on_both<T>(test: impl Fn(&Location) -> T) -> [T; 2] {
    let directory = tempfile::tempdir().unwrap();
    let root = Location::directory(directory.path());
    add_history(&root);
    [test(&root), test(&bucket())]
}

/// Runs `work`, and `event` before its change number `step`. `None` if it makes fewer changes.
fn interrupt<T>(
    root: &Location,
    step: usize,
    work: impl FnOnce(&Location) -> T,
    event: fn(&Location) -> io::Result<()>,
) -> Option<T> {
    let changes = Arc::new(AtomicUsize::new(0));
    let (counter, other) = (Arc::clone(&changes), root.clone());
    let result = work(&root.with_fault(move || {
        if counter.fetch_add(1, Ordering::Relaxed) == step { event(&other) } else { Ok(()) }
    }));
    (changes.load(Ordering::Relaxed) > step).then_some(result)
}

fn kill(_: &Location) -> io::Result<()> {
    Err(io::Error::other("killed"))
}

#[test]
fn a_prune_frees_exactly_what_no_kept_run_needs() {
    on_both(|root| {
        let before = size(root);
        let planned = prune(root, &PruneOptions { dry_run: true, ..keep(2) }).unwrap();
        assert_eq!((size(root), stored_records(root)), (before, 20));
        assert_eq!(prune(root, &keep(2)).unwrap(), planned);
        assert_eq!((restorable_runs(root), stored_records(root)), (vec![3, 4], 8));
        assert_eq!(size(root), before - planned.bytes);
        assert_eq!(root.join(CREDENTIALS).names().unwrap().len(), 2);
        assert_eq!(prune(root, &keep(2)).unwrap().files, 0);

        create(root, &LATER, 2).unwrap();
        assert_eq!((restorable_runs(root), stored_records(root)), (vec![3, 4, 5], 8 + 18));
        let foreign = root.join(&format!("{DATA}/{}/0/2/notes.txt", topic_id(3)));
        foreign.write(Bytes::new()).unwrap();
        prune(root, &keep(1)).unwrap();
        assert_eq!((restorable_runs(root), stored_records(root)), (vec![5], 20));
        foreign.read().unwrap();
    });
}

#[test]
fn a_run_is_removed_only_if_both_rules_allow_it_and_it_is_not_the_latest() {
    let root = bucket();
    for (keep_runs, before_ms, removed) in
        [(9, None, 0), (0, None, 3), (1, Some(3), 2), (3, Some(3), 1), (0, Some(9), 3)]
    {
        let pruned = prune(&root, &PruneOptions { before_ms, dry_run: true, ..keep(keep_runs) }).unwrap();
        assert_eq!(pruned.removed_runs, Vec::from_iter(1..=removed));
    }
}

#[test]
fn nothing_is_pruned_if_a_kept_run_is_incomplete() {
    on_both(|root| {
        let copy = root.join(&format!("{DATA}/{}/0/2", topic_id(3)));
        copy.delete(&copy.names().unwrap()).unwrap();
        let before = size(root);
        assert!(matches!(prune(root, &keep(1)), Err(Error::NotPruned { .. })));
        assert_eq!(size(root), before);
    });
}

#[test]
fn a_prune_keeps_the_files_of_an_interrupted_run() {
    let root = bucket();
    interrupt(&root, 5, |root| create(root, &[(1, 8..16), (5, 0..6)], 2), kill).unwrap().unwrap_err();
    prune(&root, &keep(2)).unwrap();
    assert_eq!(stored_records(&root), 8 + 10);
}

#[test]
fn a_prune_that_is_killed_at_any_point_leaves_every_run_restorable() {
    let is_killed = |step: usize| {
        on_both(|root| {
            let result = interrupt(root, step, |root| prune(root, &keep(2)), kill);
            assert!([1, 2, 3, 4].ends_with(&restorable_runs(root)));
            create(root, &LATER, 2).unwrap();
            prune(root, &keep(3)).unwrap();
            assert_eq!((restorable_runs(root), stored_records(root)), (vec![3, 4, 5], 8 + 18), "step {step}");
            result.is_some()
        })
    };
    assert!((0..).take_while(|step| is_killed(*step).contains(&true)).count() > 10);
}

#[test]
fn a_prune_that_loses_its_lock_at_any_point_harms_no_later_run() {
    let steps = (0..).map_while(|step| {
        let root = bucket();
        let other = |root: &Location| create(root, &LATER, 2).map(drop).map_err(io::Error::other);
        drop(interrupt(&root, step, |root| prune(root, &keep(2)), other)?);
        assert!(restorable_runs(&root).ends_with(&[3, 4, 5]));
        create(&root, &LATER, 2).unwrap();
        assert!(restorable_runs(&root).ends_with(&[3, 4, 5, 6]));
        Some(())
    });
    assert!(steps.count() > 10);
}

#[test]
fn a_run_that_loses_its_lock_at_any_point_fails_and_harms_no_other() {
    let steps = (0..).map_while(|step| {
        let root = bucket();
        let other = |root: &Location| {
            create(root, &[(1, 8..17), (2, 0..6), (4, 2..4), (5, 2..5)], 3).unwrap();
            prune(root, &keep(1)).map(drop).map_err(io::Error::other)
        };
        interrupt(&root, step, |root| create(root, &LATER, 2), other)?.unwrap_err();
        assert_eq!(Backup::open(&root).unwrap().manifest(None).unwrap().topics[0].partitions[0].end, 17);
        create(&root, &[(1, 8..20), (2, 0..6), (4, 2..4), (5, 2..6)], 1).unwrap();
        assert_eq!(restorable_runs(&root), [5, 6]);
        prune(&root, &keep(2)).unwrap();
        assert_eq!((restorable_runs(&root), stored_records(&root)), (vec![5, 6], 24), "step {step}");
        Some(())
    });
    assert!(steps.count() > 5);
}

#[test]
fn a_run_fails_if_a_prune_took_over_before_its_manifest_arrived() {
    let other = |root: &Location| prune(root, &keep(1)).map(drop).map_err(io::Error::other);
    interrupt(&bucket(), 1, |root| create(root, &[(2, 0..4)], 2), other).unwrap().unwrap_err();
}
