//! A log against a `Vec` of entries, while the process and the power die at any moment, calls fail, and a leader
//! overwrites what is not committed.
//!
//! What must hold after each end: every entry that was reported as synced, and not cut since, is there; what is there
//! is the beginning of a history that was; nothing counts as damaged; readers get, byte for byte, what was committed.

mod check;
mod damage;
mod entries;
mod indexing;
mod journal;
mod neighbor;
mod world;

use caudal_broker::limits::SMALL_SYNCS_IN_A_ROW;
use caudal_harness::lying_fs::{Fault, Op};
use caudal_harness::suite::size;
use proptest::prelude::*;

use entries::Maker;
use world::{Step, World};

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (1..6usize, 0..400usize).prop_map(|(count, bytes)| Step::Append { count, bytes }),
        1 => (30..40u32).prop_map(|count| Step::SmallSyncs { count }),
        6 => Just(Step::Plan),
        6 => Just(Step::Finish),
        2 => (0..12u64, 1..4usize).prop_map(|(back, count)| Step::Overwrite { back, count }),
        3 => Just(Step::Commit),
        3 => (any::<u16>(), 0..3000usize).prop_map(|(at, bytes)| Step::Read { at, bytes }),
        1 => any::<u16>().prop_map(|at| Step::ReadEntries { at }),
        1 => any::<u16>().prop_map(|at| Step::ByTime { at }),
        1 => any::<u16>().prop_map(|at| Step::MoveStart { at }),
        1 => Just(Step::Roll),
        6 => Just(Step::Indexing),
        3 => Just(Step::RunIndexJob),
        1 => Just(Step::CloseFiles),
        1 => (0..3u64).prop_map(|size| Step::Configure { size }),
        1 => (0..5000u64).prop_map(|bytes| Step::Reserve { bytes }),
        2 => any::<bool>().prop_map(|power| Step::Crash { power }),
        1 => Just(Step::Close),
        2 => (0..40u64, any::<bool>()).prop_map(|(after, power)| Step::CutAfter { after, power }),
        1 => (0..4u64, any::<bool>()).prop_map(|(after, write)| Step::Fail { after, write }),
        1 => (0..30_000u64).prop_map(|room| Step::FullDisk { room }),
        1 => (0..4u64).prop_map(|after| Step::NoRoom { after }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: size(75, 300), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn what_was_synced_is_there_after_every_end(seed: u64, steps in prop::collection::vec(step(), 1..80)) {
        let mut world = World::new(seed);
        for step in &steps {
            world.run(step);
        }
        world.finish();
    }
}

/// What readers hold is whole for as long as they do, also of segments whose room comes back meanwhile.
#[test]
fn what_was_read_stays_whole_while_its_segment_goes() {
    let mut world = World::new(1);
    for _ in 0..6 {
        world.run(&Step::Append { count: 5, bytes: 300 });
        world.rest();
    }
    world.run(&Step::Commit);
    world.run(&Step::Read { at: 0, bytes: 1 << 20 });
    let segments = world.segments().len();
    world.run(&Step::MoveStart { at: u16::MAX });
    world.rest();
    assert!(segments > 3 && world.segments().len() < 3, "{segments} segments");
    for _ in 0..30 {
        world.run(&Step::Finish);
    }
    world.finish();
}

/// An ordinary life, with the power cut at every single call of it.
#[test]
fn a_cut_at_every_call() {
    let life = [
        Step::Append { count: 5, bytes: 300 },
        Step::Plan,
        Step::Append { count: 3, bytes: 300 },
        Step::Finish,
        Step::Plan,
        Step::Finish,
        Step::Append { count: 9, bytes: 200 },
        Step::Plan,
        Step::Finish,
        Step::Plan,
        Step::Finish,
        Step::Overwrite { back: 12, count: 3 },
        Step::Plan,
        Step::Finish,
        Step::Plan,
        Step::Finish,
        Step::Commit,
        Step::MoveStart { at: u16::MAX },
        Step::Plan,
        Step::Finish,
        Step::Append { count: 2, bytes: 10 },
        Step::Plan,
        Step::Finish,
    ];
    let mut world = World::new(0);
    for step in &life {
        world.run(step);
    }
    let calls = world.finish();
    for after in 0..calls {
        let mut world = World::new(after);
        world.run(&Step::CutAfter { after, power: true });
        for step in &life {
            world.run(step);
        }
        world.finish();
    }
}

/// A log writes zeros ahead while readers hold its batches, and the power goes, or a call fails, at any moment of that.
#[test]
fn zeros_ahead_cost_no_entry_whatever_fails() {
    for after in 0..20 {
        let faults = [
            Step::CutAfter { after, power: true },
            Step::Fail { after, write: false },
            Step::NoRoom { after },
        ];
        for fault in faults {
            let mut world = World::new(after);
            let small = Step::SmallSyncs { count: SMALL_SYNCS_IN_A_ROW };
            let (read, cut) = (Step::Read { at: 0, bytes: 1 << 20 }, Step::Overwrite { back: 2, count: 1 });
            for step in [small, Step::Commit, read, fault, small, cut, small, Step::Crash { power: true }] {
                world.run(&step);
            }
        }
    }
}

#[test]
fn zeros_ahead_take_one_more_write_for_many_syncs() {
    let mut world = World::new(0);
    world.run(&Step::Configure { size: 100 });
    world.run(&Step::Crash { power: false });
    world.run(&Step::SmallSyncs { count: SMALL_SYNCS_IN_A_ROW - 2 });
    world.disk_of_test().trace(true);
    world.run(&Step::SmallSyncs { count: 10 });
    let calls = world.disk_of_test().trace(false);
    assert_eq!(
        calls.iter().filter(|call| call.contains("write") && call.contains(".log")).count(),
        11,
        "{calls:#?}"
    );
}

/// Where room that was taken is none, entries wait for some, and the process goes on.
#[test]
fn entries_wait_for_room_that_a_full_disk_took_back() {
    for seed in 0..50 {
        let mut world = World::new(seed);
        world.run(&Step::Append { count: 3, bytes: 300 });
        world.settle();
        world.run(&Step::NoRoom { after: 0 });
        world.run(&Step::Append { count: 4, bytes: 300 });
        world.settle();
        assert_eq!(world.history().len(), 7, "a process that dies forgets what it did not write");
        world.finish();
        assert_eq!(world.history().len(), 7);
    }
}

#[test]
fn a_disk_without_space_for_another_file_only_delays_the_next_segment() {
    let mut world = World::new(0);
    world.disk_of_test().fail(Op::Create, ".log", 0, Fault::NoSpace);
    world.run(&Step::Append { count: 20, bytes: 300 });
    world.settle();
    world.rest();
    assert_eq!(world.synced, world.last().0);
}

/// The next segment is opened only when it is needed. By then no descriptor may be free, or another program may have deleted it.
#[test]
fn a_next_segment_that_cannot_be_opened_is_created_again() {
    for is_deleted in [false, true] {
        let mut world = World::new(0);
        let next = caudal_broker::log::paths::segment_path(&world.folder(), 2);
        while !world.shared_fs().exists(&next).unwrap() {
            world.run(&Step::Append { count: 1, bytes: 100 });
            world.settle();
        }
        if is_deleted {
            world.shared_fs().remove_file(&next).unwrap();
        } else {
            world.disk_of_test().fail(Op::Read, "0000000002.log", 0, Fault::NoSpace);
        }
        let calls = world.trace(&[&[Step::Roll][..], &[Step::Plan, Step::Finish].repeat(4)[..]]);
        assert_eq!(world.segments().len(), 2, "{calls:#?}");
        world.finish();
    }
}

/// A write that found no room halfway leaves whole frames after the end. None of them stay where a new leader's entries take the
/// place of its own, nor where these go to the next segment.
#[test]
fn nothing_stays_of_a_write_that_found_no_room() {
    for seed in 0..50 {
        for then in [Step::Overwrite { back: 4, count: 1 }, Step::Roll] {
            let mut world = World::new(seed);
            // The next segment is ready only if the first one is half full.
            world.run(&Step::Append { count: 3 + seed as usize % 8, bytes: 300 });
            world.settle();
            // An append repeats its failed write at once.
            world.run(&Step::NoRoom { after: 0 });
            world.run(&Step::NoRoom { after: 0 });
            world.run(&Step::Append { count: 4, bytes: 300 });
            world.run(&then);
            world.settle();
            world.check_ends();
            world.finish();
        }
    }
}

/// The process dies while a new leader's entries take the place of others that lie in two segments, goes on, and then the power
/// goes: what was removed does not come back in the place of what was written since.
#[test]
fn what_was_cut_does_not_come_back_after_another_start() {
    for seed in 0..4 {
        for after in 0..20 {
            let mut world = World::new(seed * 20 + after);
            // The first segment stays less than half full, so no new file takes the name of the second one.
            let few = Step::Append { count: 3, bytes: 10 };
            for step in [Step::Configure { size: 100 }, few, Step::Roll, few] {
                world.run(&step);
                world.settle();
            }
            assert_eq!(world.segments().len(), 2);
            world.run(&Step::CutAfter { after, power: false });
            for step in [
                Step::Overwrite { back: 4, count: 1 },
                Step::Plan,
                Step::Finish,
                few,
                Step::Plan,
                Step::Finish,
            ] {
                world.run(&step);
            }
            world.run(&Step::Crash { power: true });
        }
    }
}

/// The disk is too full to sync the removal of segments that a new leader cuts away, and then the power goes.
#[test]
fn what_was_cut_does_not_come_back_after_a_full_disk() {
    for seed in 0..20 {
        let mut world = World::new(seed);
        world.run(&Step::Append { count: 20, bytes: 300 });
        world.settle();
        for _ in 0..10 {
            world.disk_of_test().fail(Op::SyncFolder, "topics", 0, Fault::NoSpace);
        }
        for step in
            [Step::Overwrite { back: 19, count: 1 }, Step::Plan, Step::Finish, Step::Plan, Step::Finish]
        {
            world.run(&step);
        }
        world.run(&Step::Crash { power: true });
    }
}

/// The power goes at any step of freeing segments that retention removed: some of a log, or all.
#[test]
fn no_piece_of_a_removed_segment_stays_in_the_log() {
    for seed in 0..60 {
        let mut world = World::new(seed);
        world.run(&Step::Append { count: 20, bytes: 300 });
        world.settle();
        world.run(&Step::Commit);
        world.run(&Step::MoveStart { at: u16::MAX >> (seed % 2) });
        world.rest();
        let first = world.segments()[0].sequence;
        for _ in 0..world.draw(12) {
            world.run(&Step::Finish);
        }
        world.run(&Step::Crash { power: true });
        assert_eq!(world.segments()[0].sequence, first, "seed {seed}");
    }
}

/// One flipped bit of a log at rest, below the durable mark or not yet: at most the entry that holds it is damaged.
/// Everything else is served, and the log goes on.
#[test]
fn one_flipped_byte_damages_one_entry() {
    let mut damaged = 0;
    for seed in 0..150 {
        let mut world = World::new(seed);
        let mut maker = Maker::new(seed);
        for _ in 0..4 {
            world.run(&Step::Append { count: 1 + maker.below(5) as usize, bytes: maker.below(400) as usize });
            if seed % 2 == 0 { world.settle() } else { world.rest() }
        }
        damaged += u64::from(world.flip_and_check());
    }
    assert!((75..150).contains(&damaged), "{damaged} of 150 flips cost an entry, the others were put right");
}

/// A segment file is what its header says, whatever its name is.
#[test]
fn segments_with_other_names_are_found() {
    for seed in 0..60 {
        let mut world = World::new(seed);
        for _ in 0..5 {
            world.run(&Step::Append { count: 6, bytes: 300 });
            world.settle();
        }
        world.misname_and_check();
    }
}

/// A block of a log at rest that cannot be read: only entries in it are damaged, everything else is served.
#[test]
fn an_unreadable_block_damages_what_it_holds() {
    let mut opened = 0;
    for seed in 0..60 {
        let mut world = World::new(seed);
        world.run(&Step::Configure { size: 40 });
        for _ in 0..6 {
            world.run(&Step::Append { count: 20, bytes: 500 });
            world.settle();
        }
        opened += u64::from(world.lose_block_and_check());
    }
    assert!(opened >= 40, "{opened} of 60 logs opened");
}

/// What the disk does not give behind the durable mark may have been acknowledged: the log has lost its end, and nothing is
/// written over it.
#[test]
fn a_new_end_that_cannot_be_read_is_lost_and_left_alone() {
    for seed in 0..20 {
        let mut world = World::new(seed);
        world.run(&Step::Configure { size: 40 });
        world.run(&Step::Append { count: 5, bytes: 500 });
        world.settle();
        world.run(&Step::Append { count: 25, bytes: 500 });
        world.rest();
        world.lose_new_end_and_check();
    }
}
