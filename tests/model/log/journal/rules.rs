//! The journal's rules, one at a time.

use caudal_broker::log::{Disk, MetaLog, Round, paths};
use caudal_harness::lying_fs::Op;

use super::*;

/// Enough for the disk to lose an unsynced write in some.
const SEEDS: u64 = 6;

fn assert_survives_power_cut(script: &[&[Step]]) {
    for seed in 0..SEEDS {
        let mut world = World::journaling(seed, ROOMY);
        world.play(script);
        world.run(&Crash { power: true });
    }
}

impl World {
    fn syncs(&mut self, script: &[&[Step]]) -> Vec<String> {
        self.trace(script).into_iter().filter(|call| call.starts_with("sync")).collect()
    }

    fn syncs_segment(&mut self, script: &[&[Step]]) -> bool {
        self.syncs(script).contains(&format!("sync {}", paths::segment_path(&self.folder(), 1).display()))
    }

    fn journal_lengths(&self) -> [usize; 2] {
        paths::journal_paths(root()).map(|path| self.content(&path).len())
    }
}

#[test]
fn a_round_of_small_writes_takes_one_sync() {
    assert_eq!(World::journaling(0, ROOMY).syncs(&[WRITE; 5]), ["sync /data/journal.a"; 5]);
}

#[test]
fn the_mark_is_synced_once_a_second_and_only_if_it_has_changed() {
    let mut world = World::journaling(0, ROOMY);
    let (journal, mark) = ("sync /data/journal.a", "sync /data/meta.replay");
    let after = |after_ms| [MaintainJournal { after_ms }];
    assert_eq!(world.syncs(&[WRITE, &after(0), &after(JOURNAL_MARK_SHARED_MS - 1), WRITE]), [journal; 2]);
    assert_eq!(world.syncs(&[&after(JOURNAL_MARK_MS)]), [mark]);
    world.play(&[WRITE, &after(0)]);
    assert!(world.syncs(&[&after(JOURNAL_MARK_SHARED_MS)]).is_empty());
    assert_eq!(world.syncs(&[WRITE, WRITE]), [journal, mark, journal]);
    assert!(world.syncs(&[&after(0), &after(JOURNAL_MARK_MS - 1)]).is_empty());
    assert_eq!(world.syncs(&[&after(1), &after(JOURNAL_MARK_MS), &after(JOURNAL_MARK_MS)]), [mark]);
}

#[test]
fn large_batches_are_written_once() {
    let mut world = World::journaling(0, ROOMY);
    let before = world.stats().live_bytes;
    assert!(world.syncs_segment(&[&[APPEND_LARGE], ROUND]));
    assert!(world.stats().live_bytes - before < 1000, "only the neighbors are journaled");
}

#[test]
fn a_single_log_is_journaled_too() {
    let mut world = World::journaling(0, ROOMY);
    world.play(&[SWITCH, CHECKPOINT, &[Busy { neighbors: 0 }]]);
    assert!(!world.syncs_segment(&[WRITE; 3]));
    assert!(world.is_journaled());
    world.run(&Crash { power: true });
}

#[test]
fn a_small_write_does_not_stand_for_a_large_one_before_it() {
    // A write that makes the file grow is synced anyway, so the space is reserved first.
    assert_survives_power_cut(&[&[Reserve { bytes: 150_000 }], WRITE, &[APPEND_LARGE], WRITE]);
}

#[test]
fn truncated_entries_are_not_replayed() {
    assert_survives_power_cut(&[CUT]);
}

#[test]
fn a_truncation_waits_for_a_copy_in_flight() {
    assert_survives_power_cut(&[&[Close], WRITE, &[APPEND, Plan], CUT, ROUND]);
}

#[test]
fn a_release_applies_to_the_older_file() {
    assert_survives_power_cut(&[SWITCH, CUT]);
}

#[test]
fn a_release_makes_the_segment_durable_first() {
    let release: &[Step] = &[Overwrite { back: 1, count: 1 }, Plan, Finish];
    assert_survives_power_cut(&[release]);
    assert_survives_power_cut(&[SWITCH, release]);
}

#[test]
fn a_recreated_log_gets_no_records_of_the_deleted_one() {
    assert_survives_power_cut(&[&[RecreateNeighbor, Busy { neighbors: 1 }], WRITE, &[APPEND_LARGE], ROUND]);
}

#[test]
fn a_reopened_log_is_released_before_it_is_truncated() {
    assert_survives_power_cut(&[&[Reopen], CUT]);
}

#[test]
fn a_truncation_that_arrives_during_a_release_is_carried_out() {
    let mut world = World::journaling(0, ROOMY);
    world.settle();
    // The second truncation ends at the durable mark, so the meta log needs no round.
    world.play(&[WRITE, &[Overwrite { back: 1, count: 1 }, Plan, Overwrite { back: 2, count: 1 }]]);
    world.rest();
    assert_eq!(world.synced, world.last().0);
}

#[test]
fn a_write_during_a_checkpoint_needs_the_next_checkpoint() {
    assert_survives_power_cut(&[SWITCH, &[Checkpoint; 3], WRITE, SWITCH, CHECKPOINT]);
}

#[test]
fn a_replay_rewrites_what_only_the_cache_has() {
    assert_survives_power_cut(&[WRITE, &[FailWriteback, Crash { power: false }]]);
}

#[test]
fn an_error_that_a_checkpoint_saw_also_fails_the_round() {
    let mut world = World::journaling(1, ROOMY);
    world.play(&[SWITCH, &[APPEND_LARGE, Plan]]);
    world.disk_of_test().fail_writeback(&world.folder().to_string_lossy());
    let checkpointer = world.process().disk.checkpointer();
    assert!((0..3).any(|_| checkpointer.step().is_err()));
    assert!(world.finish_round().is_err() && checkpointer.step().is_err());
    assert!(world.is_journaled());
    world.finish();
}

#[test]
fn a_lost_meta_log_is_rebuilt_from_replayed_segments() {
    for seed in 0..SEEDS {
        let mut world = World::journaling(seed, ROOMY);
        world.end_process(true);
        let fs = world.shared_fs();
        for sequence in [1, 2] {
            fs.remove_file(&paths::meta_path(root(), sequence)).unwrap();
        }
        let replayed = journal::replay(&fs, root()).unwrap();
        let mut meta = MetaLog::begin_anew(fs.clone(), root(), true).unwrap();
        replayed.finish(&mut meta).unwrap();
        let disk = Disk::new(fs.clone(), ROOT.into(), meta);
        world.neighbors.iter().for_each(|neighbor| neighbor.check(&neighbor.open(&fs, &disk).unwrap()));
    }
}

#[test]
fn growth_zeros_and_paced_writes_are_synced_directly() {
    let mut world = World::journaling(0, ROOMY);
    assert!(world.syncs_segment(&[&[Reserve { bytes: 70_000 }], WRITE]));
    assert!(!world.syncs_segment(&[WRITE]));
    world.play(&[&[Overwrite { back: 2, count: 1 }], ROUND]);
    assert!(world.syncs_segment(&[ROUND]));
    world.process().log.use_journal(false);
    world.play(&[WRITE, &[APPEND]]);
    world.process().log.use_journal(true);
    assert!(world.syncs_segment(&[WRITE]));
    assert!(!world.syncs_segment(&[WRITE]));
}

#[test]
fn a_replay_needs_no_disk_space_and_keeps_the_journal_if_it_fails() {
    for seed in 0..SEEDS {
        let mut world = World::with_journal(seed, ROOMY);
        world.play(&[WRITE; 12]);
        world.end_process(true);
        (0..2).for_each(|_| world.disk_of_test().fail(Op::Write, ".log", 0, Fault::NoSpace));
        assert!(world.replay().is_err_and(|error| error.contains("keep journal.a")) && world.is_journaled());
        world.run(&FullDisk { room: 0 });
        assert!(journal::replay(&world.shared_fs(), root()).is_ok());
        world.finish();
    }
}

#[test]
fn a_sealed_segment_has_no_records_and_a_clean_stop_leaves_none() {
    let mut world = World::journaling(0, ROOMY);
    assert!(world.syncs_segment(&[SEAL]) && world.segments().len() == 2 && !world.is_journaled());
    world.play(&[WRITE, SWITCH, WRITE]);
    world.process().disk.settle().unwrap();
    world.end_process(true);
    assert_eq!(world.journal_lengths(), [0, 0]);
    world.start();
}

#[test]
fn a_full_journal_syncs_directly_and_is_drained_by_a_release() {
    let prepare = |seed| {
        // Each file takes one block.
        let mut world = World::journaling(seed, 1);
        world.play(&[WRITE, WRITE]);
        assert_eq!((world.stats().writes, world.stats().overflows), (6, 3));
        world
    };
    fail_every_call(prepare, |world| world.play(&[CUT]));
}

#[test]
fn a_full_disk_syncs_directly_until_there_is_space() {
    let mut world = World::journaling(0, ROOMY);
    world.play(&[SWITCH, &[FullDisk { room: 0 }], WRITE]);
    assert_eq!((world.stats().writes, world.stats().overflows), (3, 3));
    // The release drains the journal, which frees the older file's space.
    world.play(&[CUT, WRITE]);
    assert!(world.is_journaled() && world.stats().overflows == 3);
    world.run(&Crash { power: true });
}

#[test]
fn neither_records_nor_descriptors_linger() {
    let mut world = World::journaling(0, TINY);
    let partition = world.neighbors.pop().unwrap().partition;
    let segment = paths::segment_path(&paths::partition_dir(root(), partition, 1), 1);
    assert!(world.disk_of_test().open(&segment, OpenMode::Alone).is_err());
    world.process().disk.run(vec![Round { releases: vec![partition], ..Round::default() }]).unwrap();
    assert!(world.disk_of_test().open(&segment, OpenMode::Alone).is_ok());
    world.play(&[WRITE, WRITE, WRITE, CHECKPOINT]);
    assert!(!world.journal_lengths().contains(&0), "a file that filled up is kept for reuse");
    world.play(&[SWITCH, CHECKPOINT]);
    assert_eq!(world.journal_lengths(), [0, 0]);
}
