//! Disks without room: what is there is read, what makes room is done, and everybody hears why nothing else is.

use caudal_broker::ids::NodeId;
use caudal_broker::node::{Batch, Call, Input};
use caudal_broker::refusal::Refusal;
use caudal_harness::lying_fs::{Fault, Op};

use super::*;

impl World {
    /// What the leader of a partition answers to a batch.
    pub(super) fn answer_to(&mut self, partition: PartitionId, batch: &Batch) -> Result<Receipt, Refusal> {
        self.answers.clear();
        let leader = self.leader(partition).expect("a leader");
        let (ticket, batch, acks) = (self.ticket(leader, Waiting::Scene), batch.clone(), Acks::All);
        self.input(
            leader,
            partition,
            ShardInput::Machine(Input::Call(ticket, Call::Produce { partition, batch, acks })),
        );
        self.pulses(3);
        match std::mem::take(&mut self.answers).pop() {
            Some(Reply::Produced(answer)) => answer,
            other => panic!("{other:?}"),
        }
    }

    /// Gives no more room to brokers than they have.
    fn fill_disks(&mut self, brokers: &[usize]) {
        for at in brokers {
            let fs = &self.hosts[*at].fs;
            fs.set_quota(Some(fs.used()));
        }
    }

    /// Writes batches of about so many bytes to a partition until there is no room for one; whose disks are full.
    fn write_until_full(&mut self, partition: PartitionId, bytes: usize) -> Vec<NodeId> {
        for _ in 0..5000 {
            self.answers.clear();
            let Some(leader) = self.leader(partition) else {
                self.pulse();
                continue;
            };
            self.records += 1;
            let mut writer = Writer::new(99, partition.partition as u32, false, Acks::All);
            let batch = writer.make(vec![self.records], self.now.wall_ms, bytes).batch;
            let (ticket, acks) = (self.ticket(leader, Waiting::Scene), Acks::All);
            self.input(
                leader,
                partition,
                ShardInput::Machine(Input::Call(ticket, Call::Produce { partition, batch, acks })),
            );
            // What is not committed is answered when its leader lets it go.
            for _ in 0..100 {
                if self.answers.is_empty() {
                    self.pulse();
                }
            }
            if let Some(Reply::Produced(Err(Refusal::DiskFull { nodes, .. }))) = self.answers.first() {
                return nodes.clone();
            }
        }
        panic!("there is room for everything");
    }

    /// Removes the segments of a partition from a disk without room. Then the broker starts again, on one that has some.
    fn let_go_without_room(&mut self, partition: PartitionId) {
        let before = self.probe(0, partition).expect("a replica").first;
        let fs = &self.hosts[0].fs;
        fs.set_quota(Some(fs.used()));
        self.let_go(partition);
        assert!(self.probe(0, partition).expect("a replica").first > before);
        self.hosts[0].fs.set_quota(None);
        self.crash_as(0, Crash::ProcessDies);
        self.start(0);
        self.pulses(30);
    }
}

fn one() -> World {
    let mut world = World::new(7, 1);
    world.found();
    world.pulses(30);
    world
}

#[test]
fn a_producer_is_remembered_whose_segments_went_from_a_full_disk() {
    let (mut world, partition) = (one(), partition_id(0));
    let mut writer = Writer::new(99, 0, true, Acks::All);
    let first = writer.make(vec![1], world.now.wall_ms, 0).batch;
    let receipt = world.answer_to(partition, &first).expect("room");
    world.write_segments(partition);
    world.let_go_without_room(partition);
    let again = world.answer_to(partition, &first).expect("its first receipt");
    assert_eq!((again.base_offset, again.duplicate), (receipt.base_offset, true));
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn a_producer_goes_on_that_was_written_down_before_its_last_batches_went_from_a_full_disk() {
    let (mut world, partition) = (one(), partition_id(0));
    let mut writer = Writer::new(99, 0, true, Acks::All);
    // There is room when the first one goes, and none for the second.
    for _ in 0..2 {
        let batch = writer.make(vec![1], world.now.wall_ms, 0).batch;
        world.answer_to(partition, &batch).expect("room");
        world.write_segments(partition);
        if batch.header.base_sequence == 0 {
            world.let_go(partition);
        }
    }
    world.let_go_without_room(partition);
    let next = writer.make(vec![1], world.now.wall_ms, 0).batch;
    assert_eq!(world.answer_to(partition, &next).map(|receipt| receipt.duplicate), Ok(false));
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn a_batch_is_remembered_whose_segment_went_from_a_full_disk_and_the_next_one_stayed() {
    let (mut world, partition) = (one(), partition_id(0));
    let mut writer = Writer::new(99, 0, true, Acks::All);
    let first = writer.make(vec![1], world.now.wall_ms, 0).batch;
    let receipt = world.answer_to(partition, &first).expect("room");
    world.write_segments(partition);
    let second = writer.make(vec![1], world.now.wall_ms, 0).batch;
    world.answer_to(partition, &second).expect("room");
    world.let_go_without_room(partition);
    let again = world.answer_to(partition, &first).expect("its first receipt");
    assert_eq!((again.base_offset, again.duplicate), (receipt.base_offset, true));
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn with_all_disks_full_everything_can_be_read_and_a_trim_makes_room() {
    let (mut world, partition) = (three(false), partition_id(0));
    world.write_segments(partition);
    world.fill_disks(&[0, 1, 2]);
    // To the last bytes; and each hands over until all know of each other.
    let hear = |world: &mut World| {
        (0..9).any(|_| {
            world.pulses(20);
            world.write_until_full(partition, 100).len() > 1
        })
    };
    assert!(hear(&mut world));
    // Each of them leads, with a first entry of its own.
    for _ in 0..6 {
        let leader = world.leader(partition).expect("a leader");
        world.crash_as(leader, Crash::ProcessDies);
        world.pulses(60);
        assert!(world.leader(partition).is_some(), "what is committed can be read");
        world.start(leader);
        world.pulses(60);
    }
    assert!(hear(&mut world));
    world.let_go(partition);
    world.pulses(30);
    assert!(world.is_acknowledged(partition), "the disks are as large as before");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
    assert_eq!(world.agreement.disagreement(&world.hosts), None);
}

#[test]
fn a_partition_without_records_elects_and_moves_with_all_disks_full() {
    let (mut world, partition) = (three(false), partition_id(0));
    world.fill_disks(&[0, 1, 2]);
    for _ in 0..12 {
        let leader = world.leader(partition).expect("a leader");
        world.crash_as(leader, Crash::ProcessDies);
        world.pulses(60);
        assert!(world.leader(partition).is_some());
        world.start(leader);
        world.pulses(60);
    }
    let stays = (world.leader(partition).expect("a leader") + 1) % 3;
    world.move_to(partition, &[stays]);
    world.pulses(200);
    assert_eq!(world.leader(partition), Some(stays));
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn what_most_disks_have_no_room_for_is_let_go_and_then_refused() {
    let (mut world, partition) = (three(false), partition_id(0));
    world.write_segments(partition);
    let leader = world.leader(partition).expect("a leader");
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    world.fill_disks(&others);
    let mut full = world.write_until_full(partition, 30_000);
    full.sort_unstable();
    let mut expected = others.map(node);
    expected.sort_unstable();
    assert_eq!(full, expected, "the leader has room");
    world.pulses(60);
    world.let_go(partition);
    world.pulses(30);
    assert!(world.is_acknowledged(partition), "the new log start was not behind what nobody takes");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
    assert_eq!(world.agreement.disagreement(&world.hosts), None);
}

#[test]
fn a_disk_that_takes_back_the_room_it_gave_ends_no_broker() {
    let (mut world, partition) = (three(false), partition_id(0));
    assert!(world.is_acknowledged(partition));
    let lives: Vec<u64> = world.hosts.iter().map(|host| host.lives).collect();
    let folder = format!("{}/{}/", partition.topic, partition.partition);
    for _ in 0..4 {
        world.hosts.iter().for_each(|host| host.fs.fail(Op::Write, &folder, 0, Fault::NoSpace));
    }
    assert!(!world.is_acknowledged(partition), "nobody has written it");
    world.pulses(60);
    assert!(matches!(world.answers[..], [Reply::Produced(Ok(_))]), "{:?}", world.answers);
    assert!(world.is_acknowledged(partition));
    assert!(lives.into_iter().eq(world.hosts.iter().map(|host| host.lives)));
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
    assert_eq!(world.agreement.disagreement(&world.hosts), None);
}

#[test]
fn the_meta_log_is_rewritten_on_a_full_disk_after_a_power_cut() {
    // The seed decides which unsynced changes survive.
    for seed in 0..8 {
        let mut world = World::new(seed, 1);
        world.meta_bytes = 16_384;
        world.found();
        world.pulses(10);
        world.crash_as(0, Crash::PowerDies);
        let fs = &world.hosts[0].fs;
        fs.set_quota(Some(fs.used()));
        world.meta_bytes = 1;
        world.start(0);
        world.pulses(10);
        assert!(world.wrong.is_empty(), "seed {seed}: {:?}", world.wrong);
        assert!(world.leader(partition_id(0)).is_some());
    }
}
