//! Direct syncs and jobs run alongside the rounds: small writes do not wait for them, and nothing is acknowledged too early.

use caudal_broker::limits::{JOURNAL_TINY_WRITE_BYTES, JOURNAL_WRITE_BYTES_MAX};
use caudal_broker::log::Job;
use caudal_broker::shard::SyncPriority;

use super::*;
use crate::disk_work::DiskWork;

const LARGE: usize = JOURNAL_WRITE_BYTES_MAX + 1;

impl World {
    /// A lone broker whose logs have all had a sync, so that the journal can take their next writes.
    fn journaling() -> World {
        let mut world = World::new(5, 1);
        world.memory = false;
        world.found();
        world.pulses(30);
        for partition in [0, 1, 0, 1].map(partition_id) {
            assert!(world.is_acknowledged(partition));
        }
        world
    }

    fn disk_work(&mut self, at: usize) -> &mut DiskWork {
        &mut self.hosts[at].broker.as_mut().expect("a broker").disk_work
    }

    /// Sends batches of this total size to their leader at once. Returns whether it acknowledges them within a few ticks.
    fn write_bytes(&mut self, partition: PartitionId, bytes: usize) -> bool {
        let leader = self.leader(partition).expect("a leader");
        let mut writer = Writer::new(99, partition.partition as u32, false, Acks::All);
        self.answers.clear();
        // Two, because one may not exceed the topic's `max.message.bytes`.
        for _ in 0..2 {
            self.records += 1;
            let batch = writer.make(vec![self.records], self.now.wall_ms, bytes / 2).batch;
            let call = Call::Produce { partition, batch, acks: Acks::All };
            let ticket = self.ticket(leader, Waiting::Scene);
            self.input(leader, partition, ShardInput::Machine(Input::Call(ticket, call)));
        }
        self.has_acknowledged()
    }

    fn has_acknowledged(&mut self) -> bool {
        self.pulses(2);
        assert!(
            self.answers.iter().all(|reply| matches!(reply, Reply::Produced(Ok(_)))),
            "{:?}",
            self.answers
        );
        self.answers.len() == 2
    }

    /// Raft panics if a message commits entries that its log lacks, and the shard then reopens the log.
    fn cause_panic(&mut self, follower: usize, partition: PartitionId) {
        let leader = self.leader(partition).expect("a leader");
        let word = self.word(leader, follower, partition);
        let message =
            Box::new(peer::Message { written: 0, r#type: APPEND, index: 1 << 40, commit: 1 << 40, ..word });
        self.input(follower, partition, ShardInput::Machine(Input::Peer { from: node(leader), message }));
        self.pulses(2);
    }

    /// Writes until a broker, whose jobs hang, asks for the next segment.
    fn fill_half_a_segment(&mut self, at: usize, partition: PartitionId) {
        self.disk_work(at).jobs_hang = true;
        for _ in 0..40 {
            assert!(self.write_bytes(partition, LARGE));
            if self.disk_work(at).jobs().any(|job| matches!(job, Job::Prepare { .. })) {
                return;
            }
        }
        panic!("no segment is prepared");
    }
}

#[test]
fn a_small_write_does_not_wait_for_the_large_sync_of_another_partition() {
    let mut world = World::journaling();
    world.disk_work(0).direct_syncs_hang = true;
    assert!(!world.write_bytes(partition_id(0), LARGE));
    assert!(world.write_bytes(partition_id(1), 100));
    world.answers.clear();
    world.disk_work(0).direct_syncs_hang = false;
    assert!(world.has_acknowledged());
}

#[test]
fn the_sync_of_a_journaled_segment_that_has_grown_goes_before_large_syncs() {
    let mut world = World::journaling();
    world.disk_work(0).direct_syncs_hang = true;
    assert!(!world.write_bytes(partition_id(0), LARGE));
    assert!((0..40).any(|_| !world.write_bytes(partition_id(1), 4000)), "its segment grows");
    let mut priorities = world.disk_work(0).priorities();
    priorities.retain(|priority| *priority != SyncPriority::Urgent);
    assert_eq!(priorities, [SyncPriority::Normal, SyncPriority::Occasional]);
}

#[test]
fn a_write_that_the_journal_declines_is_acknowledged_only_after_its_own_sync() {
    let mut world = World::journaling();
    let bytes = JOURNAL_TINY_WRITE_BYTES as usize + 1;
    world.disk_work(0).direct_syncs_hang = true;
    assert!(
        world.write_bytes(partition_id(0), bytes),
        "the journal takes it while the disk is not saturated"
    );
    world.disk_work(0).is_saturated = true;
    assert!(!world.write_bytes(partition_id(0), bytes));
    assert!(world.write_bytes(partition_id(1), 100), "tiny writes are still journaled");
    world.answers.clear();
    world.disk_work(0).direct_syncs_hang = false;
    assert!(world.has_acknowledged());

    let last = world.probe(0, partition_id(0)).expect("a replica").last;
    world.crash_as(0, Crash::PowerDies);
    world.start(0);
    world.pulses(30);
    assert!(
        world.probe(0, partition_id(0)).expect("a replica").last > last,
        "it is kept, and a new term follows"
    );
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn writes_do_not_wait_for_the_creation_of_the_next_segment() {
    let mut world = World::journaling();
    world.fill_half_a_segment(0, partition_id(0));
    for partition in [0, 1].map(partition_id) {
        assert!(world.write_bytes(partition, 100) && world.write_bytes(partition, LARGE));
    }
    // Only a full segment has to wait, and then continues.
    assert!((0..40).any(|_| !world.write_bytes(partition_id(0), LARGE)));
    world.disk_work(0).jobs_hang = false;
    assert!(world.has_acknowledged());
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn the_sync_of_a_closed_log_does_not_count_for_its_successor() {
    let mut world = three(false);
    let partition = partition_id(0);
    let follower = (world.leader(partition).expect("a leader") + 1) % 3;
    world.disk_work(follower).direct_syncs_hang = true;
    assert!(world.write_bytes(partition, LARGE));
    world.cause_panic(follower, partition);
    assert!(world.write_bytes(partition, LARGE));
    assert_eq!(world.disk_work(follower).direct_syncs(), 2);

    let before = world.probe(follower, partition).expect("a replica");
    assert!(before.persisted < before.last, "{before:?}");
    let now = world.now;
    world.hosts[follower].broker.as_mut().expect("a broker").run_oldest_sync(now).expect("a disk that works");
    // The rest of a plan may need a round before its entries count.
    world.pulses(2);
    assert_eq!(world.probe(follower, partition).expect("a replica").persisted, before.persisted);
    assert_eq!(world.disk_work(follower).direct_syncs(), 1);

    world.disk_work(follower).direct_syncs_hang = false;
    world.pulses(2);
    assert_eq!(world.probe(follower, partition).expect("a replica").persisted, before.last);
}

#[test]
fn a_log_is_reopened_only_after_its_jobs() {
    let mut world = three(false);
    let partition = partition_id(0);
    let follower = (world.leader(partition).expect("a leader") + 1) % 3;
    world.fill_half_a_segment(follower, partition);
    world.cause_panic(follower, partition);
    assert!(world.probe(follower, partition).is_none());
    world.disk_work(follower).jobs_hang = false;
    world.write_segments(partition);
    world.pulses(30);
    assert!(world.probe(follower, partition).is_some());
    assert_eq!(world.agreement.disagreement(&world.hosts), None);
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}
