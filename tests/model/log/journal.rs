//! Three logs that share a journal keep every synced entry, whichever call fails.

mod damage;
mod rules;

use std::io::IoSlice;
use std::path::Path;

use caudal_broker::limits::{JOURNAL_IDLE_MS, JOURNAL_MARK_MS, JOURNAL_MARK_SHARED_MS};
use caudal_broker::log::journal::{self, Contents, JournalStats};
use caudal_broker::log::{Fs, OpenMode, paths};
use caudal_harness::lying_fs::{Fault, Op, ROOT};
use caudal_harness::suite::size;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::world::Step::*;
use super::world::{PARTITION, Step, World};

/// The size of a file that holds two blocks, and of one that no test fills.
const TINY: u64 = 2400;
const ROOMY: u64 = 16 * 1024;

const APPEND: Step = Append { count: 2, bytes: 150 };
const APPEND_LARGE: Step = Append { count: 4, bytes: 28_000 };

const ROUND: &[Step] = &[Plan, Finish];
const WRITE: &[Step] = &[APPEND, Plan, Finish];
/// Replaces the last entry, which the durable mark does not cover yet.
const CUT: &[Step] = &[Overwrite { back: 1, count: 1 }, Plan, Finish, Plan, Finish];
const SEAL: &[Step] = &[Roll, Plan, Finish, Plan, Finish];
const SWITCH: &[Step] = &[MaintainJournal { after_ms: 0 }, MaintainJournal { after_ms: JOURNAL_IDLE_MS }];
const CHECKPOINT: &[Step] = &[Checkpoint, Checkpoint, Checkpoint, MaintainJournal { after_ms: 0 }];

fn root() -> &'static Path {
    Path::new(ROOT)
}

impl World {
    /// The last write of each log is durable only in the journal.
    fn journaling(seed: u64, file_bytes: u64) -> World {
        let mut world = World::with_journal(seed, file_bytes);
        world.play(&[&[Reserve { bytes: 1 }], WRITE, WRITE]);
        assert_eq!(world.stats().writes, 3);
        world
    }

    pub(super) fn play(&mut self, script: &[&[Step]]) {
        script.concat().iter().for_each(|step| self.run(step));
    }

    /// The calls that a script makes.
    pub(super) fn trace(&mut self, script: &[&[Step]]) -> Vec<String> {
        self.disk_of_test().trace(true);
        self.play(script);
        self.disk_of_test().trace(false)
    }

    fn stats(&mut self) -> JournalStats {
        self.process().disk.journal_stats().expect("a journal")
    }

    fn peek(&self) -> Contents {
        journal::peek(self.disk_of_test(), root()).expect("a healthy disk")
    }

    fn is_journaled(&self) -> bool {
        self.peek().writes.contains_key(&PARTITION)
    }

    fn content(&self, path: &Path) -> Vec<u8> {
        let file = self.disk_of_test().open(path, OpenMode::Read).expect("a file");
        let mut bytes = vec![0; file.len().expect("a length") as usize];
        file.read_at(&mut bytes, 0).expect("a healthy disk");
        bytes
    }
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let single = prop_oneof![
        20 => super::step().prop_filter("long", |step| !matches!(step, SmallSyncs { .. })),
        5 => Just(Checkpoint),
        5 => (0..2 * JOURNAL_IDLE_MS).prop_map(|after_ms| MaintainJournal { after_ms }),
        1 => (0..3_usize).prop_map(|neighbors| Busy { neighbors }),
        3 => prop::sample::select(vec![APPEND_LARGE, RecreateNeighbor, Reopen, FailWriteback]),
        1 => (0..20_u64, any::<bool>()).prop_map(|(after, power)| FailCall { after, fault: Fault::NoSpace, power }),
    ];
    let some = prop_oneof![3 => single.prop_map(|step| vec![step]), 1 => Just(WRITE.to_vec())];
    prop::collection::vec(some, 1..80).prop_map(|steps| steps.concat())
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: size(40, 1000),
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn journaled_entries_survive_any_sequence_of_faults(seed: u64, file_bytes in 1..3 * TINY, steps in steps()) {
        let mut world = World::journaling(seed, file_bytes);
        world.play(&[&steps]);
        world.finish();
    }
}

/// Repeats an action with a fault at each of its calls, and then cuts the power. The short form tries a power cut and one
/// other fault at each call.
fn fail_every_call(prepare: impl Fn(u64) -> World, act: impl Fn(&mut World)) {
    let mut world = prepare(0);
    let before = world.disk_of_test().operations();
    act(&mut world);
    let calls = world.finish() - before;
    assert!(calls > 10 && world.journaled > 3, "{calls} calls, {} journaled writes", world.journaled);
    for after in 0..calls {
        let others = [
            CutAfter { after, power: false },
            FailCall { after, fault: Fault::Io, power: false },
            FailCall { after, fault: Fault::NoSpace, power: true },
        ];
        for turn in 0..size(1, 6) {
            for fault in [CutAfter { after, power: true }, others[((after + turn) % 3) as usize]] {
                let seed = after + turn * 1001;
                eprintln!("seed {seed}: {fault:?}");
                let mut world = prepare(seed);
                world.run(&fault);
                act(&mut world);
                world.run(&Crash { power: true });
            }
        }
    }
}

fn fail_every_call_of(script: &[&[Step]]) {
    fail_every_call(|seed| World::journaling(seed, TINY), |world| world.play(script));
}

#[test]
fn a_fault_at_every_call_of_writes_and_checkpoints() {
    let large: &[Step] = &[APPEND_LARGE, Plan, APPEND, Checkpoint, Finish];
    fail_every_call_of(&[WRITE, WRITE, large, ROUND, CHECKPOINT, WRITE, WRITE, &[Close]]);
}

#[test]
fn a_fault_at_every_call_of_cuts_seals_and_retention() {
    fail_every_call_of(&[SWITCH, CUT, WRITE, SEAL, &[Commit, MoveStart { at: u16::MAX }], WRITE, WRITE]);
}

#[test]
fn a_fault_at_every_call_of_recreating_and_reopening() {
    fail_every_call_of(&[&[RecreateNeighbor], WRITE, &[Reopen], WRITE, WRITE]);
}

#[test]
fn a_fault_at_every_call_of_a_replay() {
    for power in [true, false] {
        let prepare = |seed| {
            let mut world = World::journaling(seed, ROOMY);
            world.play(&[SWITCH, CUT, WRITE]);
            world.end_process(power);
            world
        };
        fail_every_call(prepare, World::start);
    }
}

/// After a failed writeback, ext4 has some synced blocks only in its cache. A start writes them again.
#[test]
fn a_start_that_cannot_write_cached_blocks_again_reports_no_damage() {
    for seed in (0..size(10, 100)).step_by(2) {
        for failed_sync in 0..12 {
            let mut world = World::journaling(seed, ROOMY);
            let fs = world.disk_of_test().clone();
            // Dirties the blocks of the acknowledged records, as the next block of the journal does.
            for path in paths::journal_paths(root()) {
                let file = fs.open(&path, OpenMode::ReadWrite).expect("a file");
                file.write_at(&[IoSlice::new(&world.content(&path))], 0).expect("a healthy disk");
            }
            fs.fail_writeback("journal");
            world.stop();

            // Each start checks that no log has a lost end, and that every synced entry is there.
            world.power_on_cut = false;
            fs.fail(Op::Sync, "journal", failed_sync, Fault::Io);
            world.start();
            world.run(&Crash { power: true });
        }
    }
}

#[test]
fn an_entry_that_exceeds_a_segment_waits_for_space_without_spinning() {
    const CALLS_MAX: u64 = 2000;
    for room in (0..40_000).step_by(4000) {
        let mut world = World::journaling(1, ROOMY);
        world.play(&[&[Configure { size: 2 }], SEAL, &[FullDisk { room }]]);
        let before = world.disk_of_test().operations();
        // The power cut ends an endless loop.
        world.play(&[&[CutAfter { after: CALLS_MAX, power: true }, APPEND_LARGE], &ROUND.repeat(8)]);
        let calls = world.disk_of_test().operations() - before;
        assert!(calls < CALLS_MAX, "{calls} calls with {room} free bytes");
        world.finish();
    }
}
