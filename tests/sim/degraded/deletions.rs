//! Nothing is deleted or compacted by settings that had been changed, and retention still works when it must.

use caudal_broker::ids::{Offset, PartitionId};
use caudal_broker::limits::RETENTION_TICKS;
use caudal_broker::log::ReadError;
use caudal_broker::node::demotion::{Symptoms, Verdict};
use caudal_broker::node::{Acks, Batch, Call, Input, Reply};
use caudal_broker::state::Request;
use caudal_proto::batch::{self, Builder, Codec};

use super::SEED;
use super::connections::{replicates, shard_for};
use super::faults::Fault;
use super::simulation::Simulation;
use crate::tiering::tiers::Tiers;
use crate::world::partition_id;

const RETENTION: (&str, &str) = ("retention.ms", "4000");
const COMPACTION: [(&str, &str); 3] =
    [("cleanup.policy", "compact"), ("segment.ms", "1000"), ("min.cleanable.dirty.ratio", "0")];
const TOMBSTONES: (&str, &str) = ("delete.retention.ms", "5000");
const DAY_MS: &str = "86400000";

/// Three brokers, of which one that is not the controller has the only replica of the first partition. Returns that one too.
fn with_single_replica(settings: &[(&str, &str)]) -> (Simulation, usize) {
    let mut sim = Simulation::new(SEED, 3, settings);
    let [_, owner] = sim.roles();
    sim.move_to(owner);
    (sim, owner)
}

impl Simulation {
    fn put(&mut self, at: usize, key: &str, value: Option<&str>) {
        let mut builder = Builder::new();
        let headers = [("end", Some(&b"!"[..]))];
        let timestamp = self.cluster.world.now.wall_ms;
        builder.push(timestamp, Some(key.as_bytes()), value.map(str::as_bytes), headers).expect("a record");
        let bytes = builder.finish(Codec::None, None).expect("a batch");
        let batch = Batch::new(batch::check(&bytes).expect("a valid batch"), bytes);
        let partition = partition_id(0);
        let reply = self.call(at, partition, Call::Produce { partition, batch, acks: Acks::All });
        assert!(matches!(reply, Reply::Produced(Ok(_))), "{reply:?}");
    }

    /// Whether the first partition still has this record.
    fn has(&self, at: usize, offset: i64) -> bool {
        if self.cluster.published(at, partition_id(0)).expect("a replica").log_start.0 > offset {
            return false;
        }
        let reader = self.cluster.world.reader_at(at, partition_id(0)).expect("a log");
        match reader.read(Offset(offset), Offset(offset + 1), 1, true) {
            Err(ReadError::Remote { .. }) => true,
            read => read.expect("a readable log").batches.iter().any(|bytes| {
                batch::records(bytes, 1 << 20)
                    .expect("records")
                    .any(|record| record.expect("a record").offset == offset)
            }),
        }
    }

    fn symptoms(&self, at: usize) -> Symptoms {
        self.broker(at).expect("a running broker").machine(PartitionId::CONTROL).symptoms()
    }

    /// Waits until the broker has wanted to delete the first record for several seconds.
    #[track_caller]
    fn await_decision(&mut self, at: usize) {
        self.until("it decides to delete", 30, |sim| sim.symptoms(at).is_expiry_waiting || !sim.has(at, 0));
        assert!(self.has(at, 0), "the record is deleted without a confirmation");
    }

    /// Raises a setting that the broker cannot receive. The first record must stay until the setting is restored.
    #[track_caller]
    fn check_missed_change(&mut self, at: usize, (key, value): (&str, &str)) {
        self.alter(key, DAY_MS);
        self.await_decision(at);
        self.end_faults();
        self.until("the controller responds", 5, |sim| !sim.symptoms(at).is_expiry_waiting);
        self.run(3);
        assert!(self.has(at, 0), "the record is deleted although {key} has changed");
        self.alter(key, value);
        self.until("the restored setting applies", 15, |sim| !sim.has(at, 0));
    }

    fn cut_from_controller(&mut self, at: usize) {
        let [controller] = self.roles();
        self.inject(Fault::Cut(controller, at));
    }
}

#[test]
fn changed_retention_deletes_nothing() {
    let (mut sim, owner) = with_single_replica(&[RETENTION]);
    assert!(sim.write(owner, 10));
    sim.cut_from_controller(owner);
    sim.check_missed_change(owner, RETENTION);
}

#[test]
fn changed_retention_deletes_nothing_of_a_replicated_partition_even_without_demotion() {
    // With this seed every broker has a replica.
    let mut sim = Simulation::new(10, 5, &[RETENTION]);
    sim.may_withdraw = false;
    let [_, leader] = sim.roles();
    sim.transfer(partition_id(0), leader);
    assert!(sim.write(leader, 10));
    sim.cut_from_controller(leader);
    sim.check_missed_change(leader, RETENTION);
}

#[test]
fn changed_retention_deletes_nothing_from_the_bucket() {
    let retention = ("retention.ms", "15000");
    let (mut sim, owner) =
        with_single_replica(&[("remote.storage.enable", "true"), ("local.retention.ms", "500"), retention]);
    sim.cluster.tiers = Some(Tiers::new(SEED));
    assert!(sim.write(owner, 1000));
    sim.cut_from_controller(owner);
    sim.until("the record leaves the disk without a confirmation", 14, |sim| {
        sim.cluster.world.reader_at(owner, partition_id(0)).is_some_and(|log| log.local_start() > Offset(0))
    });
    sim.check_missed_change(owner, retention);
}

#[test]
fn a_changed_compaction_lag_compacts_nothing() {
    let lag = ("min.compaction.lag.ms", "3000");
    let (mut sim, owner) = with_single_replica(&[&COMPACTION[..], &[lag]].concat());
    sim.put(owner, "key", Some("old"));
    sim.put(owner, "key", Some("new"));
    sim.cut_from_controller(owner);
    sim.check_missed_change(owner, lag);
}

/// The first record is a tombstone that will expire, on a broker that is cut from the controller.
fn with_tombstone() -> (Simulation, usize) {
    let (mut sim, owner) = with_single_replica(&[&COMPACTION[..], &[TOMBSTONES]].concat());
    sim.put(owner, "deleted", None);
    sim.put(owner, "key", Some("value"));
    sim.until("the log is cleaned", 20, |sim| {
        sim.cluster
            .world
            .reader_at(owner, partition_id(0))
            .is_some_and(|log| log.clean_status().clean_end == Offset(2))
    });
    sim.cut_from_controller(owner);
    (sim, owner)
}

#[test]
fn changed_tombstone_retention_removes_no_tombstone() {
    let (mut sim, owner) = with_tombstone();
    sim.check_missed_change(owner, TOMBSTONES);
}

#[test]
fn settings_that_arrive_in_the_pass_of_a_check_remove_no_tombstone() {
    let (mut sim, owner) = with_tombstone();
    sim.alter(TOMBSTONES.0, DAY_MS);
    sim.await_decision(owner);
    sim.cluster.world.hosts[owner].broker.as_mut().unwrap().holds_mail = true;
    sim.end_faults();
    sim.run(2);
    sim.until("the check is due", 2, |sim| sim.symptoms(owner).ticks % 10 == 9);

    let world = &mut sim.cluster.world;
    let broker = world.hosts[owner].broker.as_mut().unwrap();
    broker.holds_mail = false;
    broker.deliver_mail(world.now, shard_for(partition_id(0)));
    broker.tick(world.now);
    sim.run(5);
    assert!(sim.has(owner, 0));
}

#[test]
fn a_confirmation_counts_only_after_the_broker_has_applied_the_changes() {
    let (mut sim, owner) = with_single_replica(&[RETENTION]);
    assert!(sim.write(owner, 10));
    sim.connections.intercepts = Box::new(move |to, message| to == owner && replicates(message));
    sim.check_missed_change(owner, RETENTION);
}

#[test]
fn a_deposed_controller_confirms_nothing() {
    let mut sim = Simulation::new(SEED, 3, &[RETENTION]);
    let [deposed, second, third] = sim.roles();
    sim.move_to(deposed);
    // It will check retention before it notices that it no longer leads.
    sim.until("retention is nearly due", 11, |sim| {
        (sim.symptoms(deposed).ticks + 3).is_multiple_of(RETENTION_TICKS)
    });
    assert!(sim.write(deposed, 10));
    sim.inject(Fault::Cut(deposed, second));
    sim.inject(Fault::Cut(deposed, third));
    sim.inject(Fault::Suspended(deposed));
    sim.run(3);
    sim.alter(RETENTION.0, DAY_MS);
    sim.run(2);
    sim.faults.pop();
    assert_eq!(sim.cluster.leaders(PartitionId::CONTROL).len(), 2);
    sim.check_missed_change(deposed, RETENTION);
}

#[test]
fn a_late_response_confirms_no_later_decision() {
    let (mut sim, owner) = with_single_replica(&[RETENTION]);
    sim.connections.intercepts = Box::new(move |to, message| to == owner && message.confirmation.is_some());
    assert!(sim.write(owner, 10));
    sim.await_decision(owner);
    assert!(sim.write(owner, 10));
    sim.cut_from_controller(owner);
    sim.alter(RETENTION.0, DAY_MS);
    sim.run(15);
    // The first copy confirms the decision from before the change. The second one arrives during the next request.
    for _ in 0..2 {
        let response = sim.connections.intercepted[0].clone();
        sim.connections.deliver_at(0, response);
        sim.run(1);
        assert!(!sim.has(owner, 0) && sim.has(owner, 1));
    }
}

#[test]
fn a_confirmation_survives_the_loss_of_the_controllers_heartbeats() {
    let (mut sim, owner) = with_single_replica(&[RETENTION]);
    assert!(sim.write(owner, 10));
    sim.connections.intercepts = Box::new(|_, message| message.confirmation.is_some());
    sim.until("it asks the controller", 20, |sim| !sim.connections.intercepted.is_empty());
    let request = sim.connections.intercepted[0].clone();
    (0..3).for_each(|other| sim.inject(Fault::OneWay(request.to, other)));
    sim.connections.deliver_at(0, request);
    sim.advance();
    sim.end_faults();
    sim.until("the record expires", 3, |sim| !sim.has(owner, 0));
}

#[test]
fn without_a_controller_expiry_waits_until_the_disk_is_nearly_full() {
    for brokers in [2, 3] {
        let mut sim = Simulation::new(SEED, brokers, &[RETENTION]);
        let [_, owner] = sim.roles();
        sim.move_to(owner);
        (0..brokers).filter(|at| *at != owner).for_each(|at| sim.kill(at));
        assert!(sim.write(owner, 10));
        sim.await_decision(owner);
        sim.run(3);
        assert!(sim.has(owner, 0) && sim.write(owner, 10));
        sim.are_disks_nearly_full = true;
        sim.until("the record expires", 2, |sim| !sim.has(owner, 0));
        assert!(sim.assessment(owner).verdict.waives_confirmation && sim.ever_withdrawn.is_empty());
    }
}

#[test]
fn a_nearly_full_disk_waits_while_another_broker_knows_a_controller() {
    let (mut sim, owner) = with_single_replica(&[RETENTION]);
    sim.are_disks_nearly_full = true;
    assert!(sim.write(owner, 10));
    sim.cut_from_controller(owner);
    // As in release 0.6.0, the third broker does not relay.
    sim.connections.intercepts = Box::new(|_, message| message.confirmation.is_some());
    sim.run(12);
    sim.await_decision(owner);
}

#[test]
fn retention_works_and_nobody_withdraws_when_all_disks_are_full() {
    let mut sim = Simulation::new(SEED, 3, &[("retention.ms", "15000")]);
    let [_, leader] = sim.roles();
    sim.transfer(partition_id(0), leader);
    assert!(sim.write(leader, 10));
    for host in &sim.cluster.world.hosts {
        host.fs.set_quota(Some(host.fs.used()));
    }
    assert!((0..100).any(|_| !sim.write(leader, 60_000)), "the disks fill up");
    sim.are_disks_full = true;
    sim.until("the records expire", 35, |sim| !sim.has(leader, 0));
    assert!(!sim.assessment(leader).verdict.waives_confirmation && sim.ever_withdrawn.is_empty());
}

#[test]
fn retention_continues_on_a_broker_that_is_cut_from_the_controller() {
    let (mut sim, owner) = with_single_replica(&[RETENTION]);
    // Otherwise it would reject writes as soon as it misses a command.
    sim.may_withdraw = false;
    sim.cut_from_controller(owner);
    for offset in 0..2 {
        assert!(sim.write(owner, 10));
        sim.until("the record expires", 16, |sim| !sim.has(owner, offset));
        assert!(!sim.assessment(owner).verdict.waives_confirmation);
        sim.control(Request::InitProducer { continue_from: None });
    }
}

#[test]
fn a_relay_does_not_pass_on_its_waiver() {
    let (mut sim, owner) = with_single_replica(&[RETENTION]);
    let [controller, _, relay] = sim.roles();
    assert!(sim.write(owner, 10));
    // Only the relay's disk is nearly full, so it waives its own confirmations.
    sim.kill(controller);
    sim.connections.intercepts = Box::new(|_, message| message.confirmation.is_none());
    sim.await_decision(owner);
    let verdict = Verdict { waives_confirmation: true, ..Verdict::default() };
    sim.processes[relay].tell_shards(|| Input::Verdict(Box::new(verdict.clone())));
    sim.run(3);
    assert!(sim.has(owner, 0));
}

#[test]
fn a_relay_that_has_missed_the_change_confirms_nothing() {
    let mut sim = Simulation::new(SEED, 5, &[RETENTION]);
    let [controller] = sim.roles();
    // Without these two, the control partition still has a majority.
    let mut others = (0..5).rev().filter(|at| *at != controller);
    let owner = others.next().unwrap();
    let relay = others.next().unwrap();
    sim.move_to(owner);
    assert!(sim.write(owner, 10));
    sim.cut_from_controller(owner);
    sim.connections.intercepts = Box::new(move |to, message| to == relay && replicates(message));
    sim.check_missed_change(owner, RETENTION);
}

#[test]
fn a_restarted_relay_knows_of_a_change_in_its_snapshot() {
    let (mut sim, owner) = with_single_replica(&[("retention.ms", "20000")]);
    let [_, _, relay] = sim.roles();
    assert!(sim.write(owner, 10));
    sim.connections.intercepts = Box::new(move |to, message| to == owner && replicates(message));
    sim.alter("retention.ms", DAY_MS);
    for _ in 0..=sim.cluster.world.snapshot_entries {
        sim.control(Request::InitProducer { continue_from: None });
    }
    sim.run(1);
    sim.kill(relay);
    sim.start(relay);
    sim.await_decision(owner);
}
