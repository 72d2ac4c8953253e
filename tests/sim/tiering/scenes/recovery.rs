//! New Raft groups that adopt the objects of lost ones, and tombstones.

use std::ops::ControlFlow;
use std::path::Path;

use caudal_broker::ids::PartitionId;
use caudal_broker::log::{Epoch, Fs, paths};
use caudal_broker::node::{Acks, Call, Input, Reply};
use caudal_broker::shard::ShardInput;
use caudal_broker::state::{self, limits::TIERED_RECOVERY_GAP};
use caudal_broker_tiered::{Name, Objects, Upload};
use caudal_harness::lying_fs::{Crash, ROOT};

use super::*;
use crate::replies::Waiting;
use crate::writer::Writer;

impl Scene {
    /// All brokers restart, and only the survivor keeps its log.
    fn lose_logs(&mut self, survivor: Option<usize>) {
        self.cluster.world.wiped = Some(partition());
        let hosts = 0..self.cluster.world.hosts.len();
        for at in hosts.clone() {
            if self.cluster.world.hosts[at].broker.is_some() {
                self.stop(at);
            }
            if Some(at) != survivor {
                let home = paths::partition_home(Path::new(ROOT), partition());
                self.cluster.world.hosts[at].fs.remove_dir_all(&home).expect("a log");
            }
        }
        hosts.for_each(|at| self.cluster.world.start(at));
        self.cluster.pulses(60);
    }

    fn try_recovery(&mut self) -> bool {
        let Some(at) = self.cluster.leaders(PartitionId::CONTROL).pop() else { return false };
        let world = &mut self.cluster.world;
        world.answers.clear();
        let call =
            Call::Recover { topic: "t".to_owned(), partition: 0, validate_only: false, conflict: None };
        let input = Input::Call(world.ticket(at, Waiting::Scene), call);
        world.input(at, PartitionId::CONTROL, ShardInput::Machine(input));
        self.until("the controller responds", |scene| !scene.cluster.world.answers.is_empty());
        matches!(self.cluster.world.answers.pop(), Some(Reply::Control(Ok(state::Reply::Recovered(Ok(_))))))
    }

    fn recover(&mut self) {
        self.until("the recovery is accepted", Scene::try_recovery);
    }

    /// Two brokers must serve these records, and a new one after the gap.
    #[track_caller]
    fn finish_recovery(mut self, kept: &[i64]) {
        self.tiers().conditions.is_store_verified = true;
        self.cluster.pulses(80);
        assert_eq!(self.offsets(), kept);
        let next = self.write_cold();
        assert!(next > kept[kept.len() - 1] + TIERED_RECOVERY_GAP, "{next}");
        let other = (self.leader() + 1) % self.cluster.world.hosts.len();
        self.lead(other);
        self.finish(&[kept, &[next]].concat());
    }

    fn objects(&mut self) -> Objects<'_> {
        Objects::new(&self.tiers().bucket, partition())
    }
}

#[test]
fn tiered_records_outlive_all_replicas_twice() {
    let mut scene = Scene::new(3, &EAGER);
    scene.write_cold();
    scene.lose_logs(None);
    scene.recover();
    scene.cluster.pulses(80);
    let second = scene.write_cold();
    scene.lose_logs(None);
    scene.recover();
    scene.finish_recovery(&[0, second]);
}

#[test]
fn a_survivor_behind_the_bucket_is_replaced_whenever_it_crashes() {
    for pulses in 0..4 {
        let mut scene = Scene::new(3, &EAGER);
        scene.write_cold();
        let survivor = (scene.leader() + 1) % 3;
        scene.stop(survivor);
        scene.write_cold();
        scene.lose_logs(Some(survivor));
        scene.recover();
        scene.cluster.pulses(pulses);
        scene.stop(survivor);
        scene.cluster.world.start(survivor);
        scene.finish_recovery(&[0, 1]);
    }
}

#[test]
fn a_survivor_keeps_its_later_records_while_the_recovery_waits_for_the_bucket() {
    let mut scene = Scene::new(3, &[EAGER[0]]);
    scene.write();
    scene.until("the record is uploaded", |scene| scene.head().link.end == Offset(1));
    scene.tiers().bucket.is_down = true;
    scene.write();
    let survivor = scene.leader();
    scene.lose_logs(Some(survivor));
    scene.recover();
    scene.cluster.pulses(60);
    assert!(scene.cluster.leaders(partition()).is_empty() && !scene.try_recovery());
    scene.alter(EAGER[1].0, EAGER[1].1);
    scene.tiers().end_faults();
    scene.finish_recovery(&[0, 1]);
}

#[test]
fn a_survivor_that_contradicts_the_bucket_is_replaced() {
    let mut scene = Scene::new(3, &EAGER);
    scene.write_cold();
    let deposed = scene.leader();
    let (world, others) = (&mut scene.cluster.world, [(deposed + 1) % 3, (deposed + 2) % 3]);
    others.iter().for_each(|at| world.crash_as(*at, Crash::PowerDies));
    for value in [901, 902] {
        let batch = Writer::new(98, 0, false, Acks::All).make(vec![value], world.now.wall_ms, 100).batch;
        let input = Input::Call(
            world.ticket(deposed, Waiting::Scene),
            Call::Produce { partition: partition(), batch, acks: Acks::All },
        );
        world.input(deposed, partition(), ShardInput::Machine(input));
    }
    scene.cluster.pulses(3);
    scene.stop(deposed);
    others.iter().for_each(|at| scene.cluster.world.start(*at));
    scene.cluster.pulses(60);
    assert_eq!(scene.write_cold(), 1);
    scene.lose_logs(Some(deposed));
    scene.recover();
    scene.finish_recovery(&[0, 1]);
}

#[test]
fn the_old_group_cannot_confirm_an_upload_that_the_adoption_has_missed() {
    let mut scene = Scene::new(1, &EAGER);
    scene.write_cold();
    scene.write();
    let late = scene.take_job(|job| matches!(job.stage, Stage::Put(_)));
    scene.tiers().conditions.is_store_verified = false;
    scene.lose_logs(None);
    scene.recover();
    scene.leader();
    let bucket = &scene.tiers().bucket;
    let ControlFlow::Continue(confirm) = late.task.step(late.stage, bucket) else {
        panic!("the write failed")
    };
    assert!(matches!(late.task.step(confirm, bucket), ControlFlow::Break(Err(_))));
    // The recovery has given up the second record.
    scene.tiers().checker = Default::default();
    scene.finish_recovery(&[0]);
}

#[test]
fn siblings_yield_the_highest_end_and_the_highest_log_start() {
    let mut scene = Scene::new(1, &EAGER);
    scene.write_cold();
    scene.tiers().conditions.is_store_verified = false;
    scene.write();
    scene.write();
    let reader = scene.reader();
    for (random, log_start, until) in [(1, 0, 2), (2, 0, 3), (3, 1, 2)] {
        let (parent, log_start, until) = (reader.head(), Offset(log_start), Offset(until));
        let upload = Upload {
            parent,
            epoch: Epoch::default(),
            random,
            log_start,
            until,
            max_bytes: 1 << 20,
            accepts_loss: false,
        };
        let objects = scene.objects();
        objects.put(&objects.build(&reader, &upload).unwrap()).unwrap();
    }
    scene.lose_logs(None);
    scene.recover();
    scene.finish_recovery(&[1, 2]);
}

#[test]
fn a_tombstone_after_an_adoption_deletes_nothing() {
    let mut scene = Scene::new(1, &EAGER);
    scene.write_cold();
    scene.tiers().conditions.is_store_verified = false;
    scene.lose_logs(None);
    scene.recover();
    scene.leader();
    scene.objects().write_tombstone(Epoch::default()).unwrap();
    scene.objects().purge().unwrap();
    scene.finish_recovery(&[0]);
}

#[test]
fn an_adoption_after_a_tombstone_stops() {
    let mut scene = Scene::new(1, &EAGER);
    scene.write_cold();
    scene.objects().write_tombstone(Epoch::default()).unwrap();
    scene.lose_logs(None);
    scene.recover();
    scene.cluster.pulses(40);
    assert!(matches!(scene.objects().list("").unwrap().pop(), Some(Name::Claim(_))));
    assert!(scene.cluster.leaders(partition()).is_empty());
}

#[test]
fn a_topic_stays_tiered_if_its_only_broker_loses_the_meta_log_and_the_control_log() {
    let mut scene = Scene::new(1, &EAGER[..1]);
    scene.write();
    scene.until("the record is uploaded", |scene| scene.reader().head().is_some());
    scene.stop(0);
    let world = &mut scene.cluster.world;
    let host = &mut world.hosts[0];
    for sequence in [1, 2] {
        host.fs.remove_file(&paths::meta_path(Path::new(ROOT), sequence)).expect("a file");
    }
    host.fs.remove_dir_all(&paths::partition_home(Path::new(ROOT), PartitionId::CONTROL)).expect("a log");
    host.control_ruined = true;
    world.start(0);
    (0..20).for_each(|_| world.pulse());
    let catalog = crate::agreement::catalog(&world.hosts).expect("a catalog");
    assert!(catalog.topic_by_id(partition().topic).expect("a topic").config.tiering.enabled);
}
