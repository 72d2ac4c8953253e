//! Memory topics with paced syncs: what readers see before a sync, and where the offsets go on when that is lost.

use caudal_broker::ids::Offset;
use caudal_broker::limits::{EARLY_OFFSETS_MAX, PEER_MESSAGES_IN_FLIGHT};
use caudal_broker::log::{ReadError, Reader};
use caudal_broker::node::{Guard, Marks};
use caudal_broker::state::Request;
use caudal_harness::lying_fs::{Fault, Op};

use super::*;

fn id() -> PartitionId {
    partition_id(0)
}

fn alone() -> World {
    let mut world = World::new(7, 1);
    world.memory = true;
    world.found();
    world.network.faulty = false;
    world.pulses(30);
    world
}

impl World {
    fn leading(&self) -> usize {
        self.leader(id()).expect("a leader")
    }

    /// The leader's committed offset and its high watermark.
    pub(super) fn shown(&self) -> (i64, i64) {
        let view = &self.hosts[self.leading()].broker.as_ref().expect("a broker").views[&id()];
        view.published.as_ref().map(|view| (view.committed.0, view.high_watermark.0)).expect("a view")
    }

    fn reader(&self) -> Reader {
        self.hosts[self.leading()].broker.as_ref().expect("a broker").views[&id()].reader.clone()
    }

    pub(super) fn alter(&mut self, key: &str, value: &str) {
        // The first request may only raise the level.
        for _ in 0..2 {
            self.ask_to_alter(key, value);
            self.pulses(10);
        }
    }

    /// The leader's answers to a call, after brokers and disks have done all that they do without a tick.
    fn at_once(&mut self, call: Call) -> Vec<Reply> {
        self.answers.clear();
        let leader = self.leading();
        let ticket = self.ticket(leader, Waiting::Scene);
        self.input(leader, id(), ShardInput::Machine(Input::Call(ticket, call)));
        for _ in 0..16 {
            (0..self.hosts.len()).for_each(|at| self.round_trip(at));
            self.deliver();
        }
        self.take_replies(leader);
        std::mem::take(&mut self.answers)
    }

    /// Writes a batch of many sectors that takes `count` offsets. Returns the first, if it is acknowledged without a tick.
    fn write(&mut self, count: i64) -> Option<i64> {
        self.records += 1;
        let mut writer = Writer::new(99, 0, false, Acks::All);
        let mut batch = writer.make(vec![self.records], self.now.wall_ms, 5_000).batch;
        batch.header.count = count as i32;
        let answers = self.at_once(Call::Produce { partition: id(), batch, acks: Acks::All });
        receipt(&answers).map(|receipt| receipt.base_offset.0)
    }

    fn restart(&mut self, at: usize, crash: Crash) {
        self.crash_as(at, crash);
        self.start(at);
    }

    /// The next sync of the broker's log fails, and takes what was not synced. The machine stays up.
    fn fail_sync(&mut self, at: usize) {
        self.hosts[at].fs.fail(Op::Sync, ".log", 0, Fault::Io);
        (self.hosts[at].planned, self.power_cuts) = (true, false);
        for _ in 0..10 {
            self.tick(at);
            self.round_trip(at);
        }
        assert!(self.hosts[at].broker.is_none());
        self.start(at);
    }

    /// The offset that the next leader gives first.
    fn goes_on_at(&mut self) -> i64 {
        self.pulses(60);
        assert!(self.wrong.is_empty(), "{:?}", self.wrong);
        self.write(1).expect("an answer")
    }
}

#[test]
fn records_are_shown_without_a_sync_which_follows_within_a_second() {
    let mut world = three(true);
    let count = 2 * PEER_MESSAGES_IN_FLIGHT as i64;
    for offset in 0..count {
        assert_eq!(world.write(1), Some(offset));
        assert_eq!(world.shown(), (0, offset + 1));
    }
    world.pulses(10);
    assert_eq!(world.shown(), (count, count));
}

#[test]
fn a_written_batch_leaves_memory_before_its_sync() {
    let mut world = alone();
    let mut batch = Writer::new(99, 0, false, Acks::All).make(vec![1], world.now.wall_ms, 5_000).batch;
    batch.bytes = batch.bytes.to_vec().into();
    let bytes = batch.bytes.clone();
    assert!(receipt(&world.at_once(Call::Produce { partition: id(), batch, acks: Acks::All })).is_some());
    assert_eq!((world.shown(), bytes.is_unique()), ((0, 1), true));
}

#[test]
fn no_more_is_shown_than_a_later_leader_would_skip() {
    let mut world = alone();
    world.hosts[0].paced_syncs_hang = true;
    assert_eq!((world.write(EARLY_OFFSETS_MAX), world.write(1)), (Some(0), None));
    assert_eq!(world.shown(), (0, EARLY_OFFSETS_MAX));
    world.hosts[0].paced_syncs_hang = false;
    world.pulse();
    assert_eq!((world.answers.len(), world.shown().1), (1, EARLY_OFFSETS_MAX + 1));
}

#[test]
fn a_paced_sync_that_hangs_holds_up_no_round() {
    let mut world = alone();
    world.hosts[0].paced_syncs_hang = true;
    world.write(1);
    world.pulses(10);
    world.ask_control(Waiting::Producer, Request::InitProducer { continue_from: None });
    world.pulse();
    assert_eq!((world.producer_ids.len(), world.shown()), (1, (0, 1)));
}

#[test]
fn trims_and_transfers_do_not_wait_for_the_pace() {
    let mut world = three(true);
    world.write(1);
    let trimmed = world.at_once(Call::Trim { partition: id(), before: Offset(1), validate_only: false });
    assert_eq!(trimmed, [Reply::Trimmed(Ok((Offset(0), Offset(1))))]);
    world.write(1);
    let next = (world.leading() + 1) % 3;
    world.at_once(Call::Transfer { partition: id(), to: node(next) });
    assert_eq!((world.leading(), world.write(1)), (next, Some(2)));
}

#[test]
fn a_dead_process_and_a_clean_stop_skip_no_offset() {
    let mut world = alone();
    world.write(1);
    world.restart(0, Crash::ProcessDies);
    assert_eq!(world.goes_on_at(), 1);
    world.tell(0, &|| ShardInput::Machine(Input::Stop));
    world.pulse();
    world.hosts[0].broker.as_mut().expect("a broker").close().expect("a disk that works");
    world.restart(0, Crash::PowerDies);
    assert_eq!(world.goes_on_at(), 2);
}

#[test]
fn the_version_of_a_lost_record_is_not_reused_on_a_topic_that_was_never_paced() {
    let mut world = World::new(7, 1);
    world.found();
    world.network.faulty = false;
    world.pulses(30);
    world.alter("durability", "memory");

    let view = &world.hosts[0].broker.as_ref().expect("a broker").views[&id()];
    let epoch = view.published.as_ref().expect("a view").epoch;
    let guard = Guard { epoch, seen_to: Offset(0), watched: Vec::new(), watches_keys: false };
    let mut batch = Writer::new(99, 0, false, Acks::All).make(vec![1], world.now.wall_ms, 5_000).batch;
    batch.marks = Some(Box::new(Marks { hashes: Vec::new(), has_keys: false, guard: Some(guard) }));
    assert!(receipt(&world.at_once(Call::Produce { partition: id(), batch, acks: Acks::All })).is_some());

    // The broker cannot know whether it has acknowledged more than its disk has.
    world.restart(0, Crash::PowerDies);
    assert_eq!(world.goes_on_at(), EARLY_OFFSETS_MAX + 1);
}

#[test]
fn a_power_cut_skips_offsets_once_however_often_the_broker_starts() {
    let mut world = alone();
    world.write(1);
    world.restart(0, Crash::PowerDies);
    world.restart(0, Crash::ProcessDies);
    let next = world.goes_on_at();
    assert!((EARLY_OFFSETS_MAX..=EARLY_OFFSETS_MAX + 1).contains(&next), "{next}");
    world.restart(0, Crash::ProcessDies);
    assert_eq!(world.goes_on_at(), next + 1);
}

#[test]
fn a_failed_sync_skips_offsets_although_the_machine_stays_up() {
    let mut world = alone();
    world.write(1);
    world.fail_sync(0);
    assert_eq!(world.goes_on_at(), EARLY_OFFSETS_MAX);
}

#[test]
fn a_topic_that_was_switched_to_synced_still_skips_offsets() {
    let mut world = alone();
    world.hosts[0].paced_syncs_hang = true;
    world.write(1);
    world.pulses(10);
    world.alter("durability", "synced");
    assert_eq!(world.shown(), (0, 1));
    world.restart(0, Crash::PowerDies);
    world.hosts[0].paced_syncs_hang = false;
    assert!(world.goes_on_at() >= EARLY_OFFSETS_MAX);
}

#[test]
fn a_deposed_leader_overwrites_nothing_that_its_readers_hold() {
    let mut world = three(true);
    let [leader, second, third] = [0, 1, 2].map(|step| (world.leading() + step) % 3);
    world.network.cut(leader, third, true);
    assert_eq!(world.write(1), Some(0));
    let old = world.reader();
    let held = old.read(Offset(0), Offset(1), 1, false).expect("a record").batches;
    // One machine loses the record while the other that has it is cut off.
    world.network.cut(leader, second, true);
    world.fail_sync(second);
    assert_eq!(world.goes_on_at(), EARLY_OFFSETS_MAX);
    let late = old.read(Offset(0), Offset(1), 1, false);
    assert!(matches!(late, Err(ReadError::Withdrawn { .. })), "{late:?}");
    let end = Offset(EARLY_OFFSETS_MAX + 1);
    let behind = world.reader().read(Offset(1), end, 1, false).expect("the record behind the gap");
    assert_eq!((behind.batches.len(), behind.next_offset), (1, end));
    world.network.heal();
    world.pulses(60);
    assert_eq!(world.agreement.disagreement(&world.hosts), None);
    assert_eq!((held.len(), world.hosts[leader].fs.violations()), (1, vec![]));
}
