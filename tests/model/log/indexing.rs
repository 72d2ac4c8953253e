//! Index files that are written while a log runs shorten a start, and never change what it finds.

use caudal_broker::log::paths;
use caudal_harness::lying_fs::{Fault, Op};

use super::world::Step::*;
use super::world::{Step, World};

const APPEND: Step = Append { count: 3, bytes: 300 };
const ROUND: &[Step] = &[Plan, Finish];
const WRITE: &[Step] = &[APPEND, Plan, Finish];
/// Afterwards the job waits for [`RunIndexJob`].
const BEGIN: &[Step] = &[Indexing, Plan, Finish, Indexing];
const END: &[Step] = &[RunIndexJob, Indexing];
/// Replaces entries that were written before the last one.
const CUT: &[Step] = &[Overwrite { back: 2, count: 1 }, Plan, Finish, Plan, Finish];
const SEAL: &[Step] = &[Roll, Plan, Finish, Plan, Finish];

/// A log whose segments are sealed only on request.
fn roomy(seed: u64, has_journal: bool) -> World {
    let mut world = if has_journal { World::with_journal(seed, 16 * 1024) } else { World::new(seed) };
    world.play(&[&[Configure { size: 100 }, Crash { power: false }], WRITE, WRITE]);
    world
}

impl World {
    fn unindexed_bytes(&mut self) -> u64 {
        self.process().log.unindexed_bytes()
    }

    fn has_index(&self, sequence: u64) -> bool {
        self.shared_fs().exists(&paths::index_path(&self.folder(), sequence)).expect("a healthy disk")
    }
}

#[test]
fn a_start_after_a_power_cut_scans_only_what_was_written_since_the_index_file() {
    for seed in 0..40 {
        let mut world = roomy(seed, seed % 2 == 1);
        assert!(world.unindexed_bytes() > 0);
        world.play(&[BEGIN, END]);
        assert_eq!(world.unindexed_bytes(), 0);
        world.play(&[WRITE]);
        let since = world.unindexed_bytes();
        world.run(&Crash { power: true });
        assert_eq!(world.unindexed_bytes(), since, "seed {seed}");
    }
}

#[test]
fn an_index_file_does_not_raise_the_durable_mark_above_the_synced_entries() {
    for seed in 0..20 {
        let mut world = roomy(seed, false);
        world.play(&[&[APPEND, Indexing], END]);
        assert!(!world.has_index(1));
        world.run(&Crash { power: true });
    }
}

#[test]
fn a_power_cut_leaves_the_previous_index_file_or_the_next() {
    for seed in 0..120 {
        let mut world = roomy(seed, false);
        world.play(&[BEGIN, END, WRITE]);
        let since = world.unindexed_bytes();
        world.play(&[&[CutAfter { after: seed % 12, power: true }], BEGIN, END, &[Crash { power: true }]]);
        assert!([0, since].contains(&world.unindexed_bytes()), "seed {seed}");
    }
}

#[test]
fn a_start_after_a_power_cut_rebuilds_no_index_file_of_a_sealed_segment() {
    for seed in 0..20 {
        let mut world = roomy(seed, false);
        for _ in 0..6 {
            world.play(&[SEAL, WRITE]);
        }
        assert_eq!(world.segments().len(), 7);
        world.play(&[BEGIN, END, BEGIN, END]);
        assert_eq!(world.unindexed_bytes(), 0);
        let calls = world.trace(&[&[Crash { power: true }]]);
        assert!(calls.iter().all(|call| !call.contains(".idx")), "seed {seed}: {calls:#?}");
    }
}

#[test]
fn a_truncation_removes_the_index_file_only_if_that_describes_its_entries() {
    let mut world = roomy(0, false);
    world.play(&[BEGIN, END, WRITE, CUT]);
    assert!(world.has_index(1));
    world.play(&[BEGIN, END, CUT]);
    assert!(!world.has_index(1));
    assert_eq!(world.unindexed_bytes(), world.segments()[0].bytes);
    // The log has not learnt yet that the job is done.
    world.play(&[BEGIN, &[RunIndexJob], CUT]);
    assert!(!world.has_index(1));
}

#[test]
fn a_job_that_has_been_overtaken_writes_nothing() {
    for overtaking in [CUT, SEAL, &[Reopen]] {
        let mut world = roomy(0, false);
        world.play(&[BEGIN, overtaking]);
        assert_eq!(world.trace(&[&[RunIndexJob]]), Vec::<String>::new());
    }
}

#[test]
fn a_full_disk_only_delays_an_index_file() {
    for op in [Op::Create, Op::Write, Op::Sync] {
        let mut world = roomy(0, false);
        let before = world.unindexed_bytes();
        world.disk_of_test().fail(op, "index.tmp", 0, Fault::NoSpace);
        world.play(&[BEGIN, END]);
        assert_eq!((world.unindexed_bytes(), world.has_index(1)), (before, false));
        world.play(&[BEGIN, END]);
        assert_eq!(world.unindexed_bytes(), 0);
    }
}

/// Index files are written between appends, truncations and rolls, and the power or the process is cut at every call.
#[test]
fn a_cut_at_every_call() {
    let reads = &[Commit, CloseFiles, Read { at: 0, bytes: 1 << 20 }][..];
    let life = [
        BEGIN,
        WRITE,
        END,
        BEGIN,
        END,
        CUT,
        BEGIN,
        CUT,
        END,
        WRITE,
        BEGIN,
        END,
        WRITE,
        BEGIN,
        SEAL,
        END,
        WRITE,
        BEGIN,
        END,
        &[Overwrite { back: 5, count: 2 }],
        ROUND,
        ROUND,
        BEGIN,
        END,
        reads,
    ];
    for has_journal in [false, true] {
        let calls = roomy(0, has_journal).trace(&life).len() as u64;
        for after in 0..calls {
            let mut world = roomy(after, has_journal);
            world.run(&CutAfter { after, power: after % 4 > 0 });
            world.play(&life);
            world.finish();
        }
    }
}
