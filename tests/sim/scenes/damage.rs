//! Disks lose synced entries: some that the durable mark does not cover yet, uncommitted ones, or a whole segment.

mod discarded;
mod doubt;
mod full_disks;
mod histories;
mod last_copies;
mod leaders;
mod losses;
mod missing_segments;
mod old_peers;
mod recoveries;
mod repairs;
mod scene;

use std::ops::Range;
use std::path::Path;

use caudal_broker::log::segment::SEGMENT_HEADER_BYTES;
use caudal_broker::log::{Fs, MetaLog, OpenMode, paths};

use super::*;
use crate::network::Letter;

#[test]
fn a_follower_that_lost_entries_above_its_durable_mark_is_replaced() {
    // A heartbeat comes together with those of other partitions, or as a message of its own.
    for as_message in [false, true] {
        let (mut world, partition, root) = (three(false), partition_id(0), Path::new("/data"));
        let leader = world.leader(partition).expect("a leader");
        let victim = (leader + 1) % 3;
        // The mark follows the first of these entries, and then waits for a second.
        assert!(world.is_acknowledged(partition) && world.is_acknowledged(partition));
        let before = world.probe(victim, partition).expect("a replica");
        let bytes = world.reader_at(victim, partition).expect("a log").bytes();
        // Otherwise the journal might restore the entry.
        world.hosts[victim].broker.as_mut().expect("a broker").settle().expect("a disk that works");
        world.crash_as(victim, Crash::ProcessDies);
        let fs = &*world.hosts[victim].fs;
        let meta = &MetaLog::peek(fs, root).expect("a meta log")[&partition];
        assert!(meta.durable_index < before.last.0);
        let path = paths::segment_path(&paths::partition_dir(root, partition, meta.generation), 1);
        let file = fs.open(&path, OpenMode::ReadWrite).expect("a segment");
        file.set_len(SEGMENT_HEADER_BYTES + bytes - 1).expect("a disk that works");
        drop(file);
        world.start(victim);
        if as_message {
            for _ in 0..5 {
                world.pass_unsynced(victim);
            }
            let word = world.word(leader, victim, partition);
            let message = peer::Message { written: 0, r#type: HEARTBEAT, commit: before.last.0, ..word };
            let (from, message) = (node(leader), Box::new(message));
            world.input(victim, partition, ShardInput::Machine(Input::Peer { from, message }));
            world.pass_unsynced(victim);
            assert!(world.probe(victim, partition).is_none(), "it takes no part any more");
        }
        world.pulses(300);
        let wrong = std::mem::take(&mut world.wrong);
        assert!(wrong.iter().all(|why| why.contains("missing from the disk")), "{wrong:?}");
        let after = world.probe(victim, partition).expect("a replica");
        assert!(after.replica > before.replica && after.last >= before.last);
        assert!(world.is_acknowledged(partition));
    }
}

#[test]
fn a_leader_feeds_a_new_replica_through_a_repaired_segment_in_which_a_term_began() {
    let (mut world, partition, root) = (three(false), partition_id(0), Path::new("/data"));
    world.write_segments(partition);
    let leader = world.leader(partition).expect("a leader");
    world.crash_as(leader, Crash::ProcessDies);
    world.start(leader);
    world.pulses(60);
    world.write_segments(partition);
    world.pulses(20);
    let leader = world.leader(partition).expect("a leader");
    let (repaired, replaced) = ((leader + 1) % 3, (leader + 2) % 3);

    world.crash_as(repaired, Crash::ProcessDies);
    let fs = &*world.hosts[repaired].fs;
    let generation = MetaLog::peek(fs, root).expect("a meta log")[&partition].generation;
    let dir = paths::partition_dir(root, partition, generation);
    fs.remove_file(&paths::segment_path(&dir, 3)).expect("a segment");
    world.start(repaired);
    world.pulses(60);
    let ticket = world.ticket(leader, Waiting::Scene);
    let transfer = Input::Call(ticket, Call::Transfer { partition, to: node(repaired) });
    world.input(leader, partition, ShardInput::Machine(transfer));
    world.pulses(20);
    assert_eq!(world.leader(partition), Some(repaired));

    let before = world.probe(replaced, partition).expect("a replica");
    world.crash_as(replaced, Crash::ProcessDies);
    world.hosts[replaced].fs.remove_dir_all(&paths::partition_home(root, partition)).expect("a log");
    world.start(replaced);
    // Less than until the leadership goes back by itself: another leader knows the terms.
    world.pulses(200);
    let after = world.probe(replaced, partition).expect("a replica");
    assert!(after.replica > before.replica && after.last >= before.last, "{:?}", after.last);
    assert_eq!(world.leader(partition), Some(repaired));
}

impl World {
    /// Stops all brokers after the leader has appended a batch that only `holders` of its followers have received, and
    /// corrupts the leader's copy. Returns the hosts, beginning with the leader and the holders.
    fn corrupt_uncommitted_batch(&mut self, partition: PartitionId, holders: usize) -> Vec<usize> {
        let leader = self.leader(partition).expect("a leader");
        let hosts: Vec<usize> = (0..self.hosts.len()).map(|n| (leader + n) % self.hosts.len()).collect();
        for at in &hosts[1 + holders..] {
            self.crash_as(*at, Crash::ProcessDies);
        }
        self.hand_over(leader, partition, Acks::All);
        // The durable mark must cover the batch, or it would be truncated as an incomplete write.
        self.pulses(30);
        self.stop_and_corrupt_last_entry(leader, partition);
        for at in &hosts[1..=holders] {
            self.crash_as(*at, Crash::ProcessDies);
        }
        hosts
    }

    fn stop_and_corrupt_last_entry(&mut self, at: usize, partition: PartitionId) {
        let end = SEGMENT_HEADER_BYTES + self.reader_at(at, partition).expect("a log").bytes();
        self.stop_and_corrupt(at, partition, end - 1..end);
    }

    /// Stops a broker, and changes a bit in each of these bytes of its first segment.
    fn stop_and_corrupt(&mut self, at: usize, partition: PartitionId, positions: Range<u64>) {
        // Otherwise the journal might restore the entry.
        self.hosts[at].broker.as_mut().expect("a broker").settle().expect("a disk that works");
        self.crash_as(at, Crash::ProcessDies);
        let fs = &*self.hosts[at].fs;
        let home = paths::partition_home(Path::new("/data"), partition);
        let segments = crate::rot::segments(fs, &home).expect("a log");
        for position in positions {
            fs.flip(&segments[0], position, 1).expect("a segment");
        }
    }

    /// Transfers the leadership, and returns as soon as the new leader is ready.
    fn elect(&mut self, at: usize, partition: PartitionId) {
        for _ in 0..30 {
            match self.leader(partition) {
                Some(leader) if leader == at => return,
                Some(leader) => {
                    let ticket = self.ticket(leader, Waiting::Scene);
                    let transfer = Input::Call(ticket, Call::Transfer { partition, to: node(at) });
                    self.input(leader, partition, ShardInput::Machine(transfer));
                }
                None => {}
            }
            self.pulse();
        }
        panic!("host {at} is not elected");
    }

    /// Tells the running brokers which others are down. A real broker notices that soon after its start.
    fn detect_stopped_brokers(&mut self) {
        for stopped in 0..self.hosts.len() {
            if self.hosts[stopped].broker.is_some() {
                continue;
            }
            for at in 0..self.hosts.len() {
                self.tell(at, &|| ShardInput::Machine(Input::PeerDown(node(stopped))));
            }
        }
    }

    /// Starts these hosts, which are no majority without the first. That one cannot be repaired from the others.
    fn start_without_a_copy(&mut self, partition: PartitionId, hosts: &[usize]) {
        hosts.iter().for_each(|at| self.start(*at));
        self.detect_stopped_brokers();
        self.pulses(160);
        assert_eq!((self.probe(hosts[0], partition), self.leader(partition)), (None, None));
        let health = &self.hosts[hosts[0]].broker.as_ref().expect("a broker").damage[&partition];
        assert!(health.as_ref().is_some_and(|text| text.contains("start the brokers")), "{health:?}");
    }

    /// Checks that the partition accepts writes, and that this host has an intact copy of its records. Returns their number.
    fn records_after_recovery(&mut self, partition: PartitionId, at: usize) -> u32 {
        assert!(self.is_acknowledged(partition));
        self.pulses(60);
        let probe = self.probe(at, partition).expect("a replica");
        let leader = self.leader(partition).and_then(|leader| self.probe(leader, partition));
        assert_eq!(Some(probe.last), leader.map(|leader| leader.last));
        let reader = self.reader_at(at, partition).expect("a log");
        let (mut next, mut records) = (probe.first, 0);
        while next <= probe.last {
            for entry in reader.entries(next, probe.last.next(), usize::MAX).expect("intact entries") {
                records += entry.count;
                next = entry.index.next();
            }
        }
        assert!(self.wrong.is_empty(), "{:?}", self.wrong);
        records
    }
}

#[test]
fn a_replica_is_replaced_if_only_it_has_a_damaged_uncommitted_batch() {
    for memory in [false, true] {
        let (mut world, partition) = (three(memory), partition_id(0));
        assert!(world.is_acknowledged(partition));
        let hosts = world.corrupt_uncommitted_batch(partition, 0);
        world.start_without_a_copy(partition, &hosts[..2]);
        world.start(hosts[2]);
        world.pulses(30);
        assert!(world.leader(partition).is_some());
        world.pulses(200);
        assert_eq!(world.records_after_recovery(partition, hosts[0]), 2, "the damaged batch is truncated");
    }
}

#[test]
fn a_damaged_uncommitted_batch_is_repaired_from_a_follower() {
    // This seed has five replicas.
    let (mut world, partition) = (World::new(5, 5), partition_id(0));
    world.found();
    world.network.faulty = false;
    world.pulses(30);
    assert!(world.is_acknowledged(partition));
    let hosts = world.corrupt_uncommitted_batch(partition, 1);
    world.start_without_a_copy(partition, &[hosts[0], hosts[2], hosts[3]]);
    world.start(hosts[1]);
    world.pulses(60);
    assert_eq!(world.records_after_recovery(partition, hosts[0]), 3, "the damaged batch is repaired");
}

#[test]
fn a_retry_is_not_written_again_by_a_replica_that_started_with_the_original_damaged() {
    // With one batch, the replica does not know the producer at all.
    for (batches, restarts) in [(1, false), (2, false), (1, true), (2, true)] {
        let (mut world, partition) = (three(false), partition_id(0));
        let victim = (world.leader(partition).expect("a leader") + 1) % 3;
        let mut writer = Writer::new(99, 0, true, Acks::All);
        let mut written = Vec::new();
        for record in 0..batches {
            let batch = writer.make(vec![record], world.now.wall_ms, 0).batch;
            written.push((world.answer_to(partition, &batch).expect("a receipt"), batch));
        }
        let (receipt, batch) = written.pop().expect("a batch");
        world.pulses(30);
        world.stop_and_corrupt_last_entry(victim, partition);

        world.network.drops = Box::new(|letter| matches!(letter, Letter::Message(it) if it.wanted.is_some()));
        world.start(victim);
        world.pulses(30);
        assert_eq!(world.probe(victim, partition), None, "it stays out of Raft until its repair");

        world.network.drops = Box::new(|_| false);
        world.pulses(200);
        if restarts {
            world.crash_as(victim, Crash::ProcessDies);
            world.start(victim);
        }
        world.elect(victim, partition);
        let retry = world.answer_to(partition, &batch).expect("a receipt");
        assert_eq!((retry.base_offset, retry.duplicate), (receipt.base_offset, true));
        let next = writer.make(vec![batches], world.now.wall_ms, 0).batch;
        assert!(!world.answer_to(partition, &next).expect("a receipt").duplicate);
        assert!(world.wrong.is_empty(), "{:?}", world.wrong);
    }
}

#[test]
fn a_follower_that_lost_the_term_of_its_last_committed_entry_is_repaired() {
    let (mut world, partition) = (three(false), partition_id(0));
    let victim = world.leader(partition).expect("a leader");
    let others = [(victim + 1) % 3, (victim + 2) % 3];
    others.iter().for_each(|at| world.crash_as(*at, Crash::ProcessDies));
    world.hand_over(victim, partition, Acks::All);
    world.pulses(30);
    let before = world.probe(victim, partition).expect("a replica");
    assert_eq!((before.commit, before.last), (before.first, before.first.next()));
    world.stop_and_corrupt(victim, partition, SEGMENT_HEADER_BYTES..SEGMENT_HEADER_BYTES + 32);

    others.iter().for_each(|at| world.start(*at));
    world.pulses(60);
    world.start(victim);
    world.pulses(60);
    assert_eq!(world.probe(victim, partition).expect("a replica").replica, before.replica);
    assert_eq!(world.records_after_recovery(partition, victim), 1);
}
