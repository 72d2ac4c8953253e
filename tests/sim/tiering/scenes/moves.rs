//! Moves to a broker with slow syncs, while producers keep writing.

use caudal_broker::node::{Acks, Call, Input};
use caudal_broker::shard::ShardInput;
use caudal_broker::state::Request;

use super::{Scene, partition};
use crate::agreement::catalog;
use crate::hosts::node;
use crate::replies::Waiting;
use crate::writer::Writer;

const TIERED: [(&str, &str); 2] = [("remote.storage.enable", "true"), ("local.retention.ms", "1")];

struct BusyMove {
    scene: Scene,
    target: usize,
    /// The target completes one sync in this many ticks.
    sync_ticks: u64,
    batches_per_tick: u64,
    ticks: u64,
}

impl BusyMove {
    /// Writes for three seconds, and then starts to replace the leader's replica.
    fn start(settings: &[(&str, &str)], sync_ticks: u64, batches_per_tick: u64) -> BusyMove {
        let mut scene = Scene::new(4, settings);
        scene.cluster.pulses(30);
        let leader = scene.leader();
        let world = &mut scene.cluster.world;
        let target = (0..4).find(|at| world.probe(*at, partition()).is_none()).expect("a free broker");
        world.hosts[target].slow_until = u64::MAX;
        let mut busy = BusyMove { scene, target, sync_ticks, batches_per_tick, ticks: 0 };
        busy.run(30);
        let to = (0..4).filter(|at| *at != leader).map(node).collect();
        let request =
            Request::MovePartition { topic: "t".into(), partition: 0, to, rate: None, validate_only: false };
        busy.scene.cluster.world.ask_control(Waiting::Other, request);
        busy
    }

    fn run(&mut self, ticks: u64) {
        for _ in 0..ticks {
            let leader = self.scene.leader();
            let world = &mut self.scene.cluster.world;
            self.ticks += 1;
            if self.ticks.is_multiple_of(self.sync_ticks) {
                let now = world.now_at(self.target);
                let broker = world.hosts[self.target].broker.as_mut().expect("a broker");
                broker.sync(now, crate::disk_work::Part::ALL).expect("a healthy disk");
            }
            let mut writer = Writer::new(99, 0, false, Acks::All);
            for _ in 0..self.batches_per_tick {
                world.records += 1;
                let batch = writer.make(vec![world.records], world.now.wall_ms, 0).batch;
                let call = Call::Produce { partition: partition(), batch, acks: Acks::All };
                let ticket = world.ticket(leader, Waiting::Other);
                world.input(leader, partition(), ShardInput::Machine(Input::Call(ticket, call)));
            }
            self.scene.cluster.pulses(1);
        }
    }

    fn is_finished(&self) -> bool {
        let Some(catalog) = catalog(&self.scene.cluster.world.hosts) else { return false };
        let placement = catalog.placement_of(partition()).expect("a partition");
        placement.moving.is_none() && placement.replica_on(node(self.target)).is_some()
    }

    /// The move must finish under load, and the target must then serve the same records as the leader.
    fn finish(mut self) {
        let deadline = self.ticks + 300;
        while !self.is_finished() {
            assert!(self.ticks < deadline, "the move does not finish");
            self.run(1);
        }
        self.scene.cluster.world.hosts[self.target].slow_until = 0;
        let last = self.scene.write();
        self.scene.lead(self.target);
        self.scene.finish(&Vec::from_iter(0..=last));
    }
}

#[test]
fn a_busy_partition_moves_to_a_broker_with_slow_syncs() {
    BusyMove::start(&[], 2, 70).finish();
}

#[test]
fn a_partition_with_short_local_retention_moves_to_a_broker_with_slow_syncs() {
    BusyMove::start(&TIERED, 4, 1).finish();
}

#[test]
fn a_target_that_lags_is_not_promoted_and_does_not_fill_the_disk_of_the_leader() {
    let mut busy = BusyMove::start(&TIERED, 1, 1);
    let leader = busy.scene.leader();
    // The target's disk hangs before it has synced its first entries.
    while busy.scene.cluster.world.probe(busy.target, partition()).is_none_or(|it| it.last <= it.first) {
        assert!(busy.ticks < 300, "the target receives nothing");
        busy.run(1);
    }
    busy.sync_ticks = u64::MAX;
    let end = busy.scene.reader().written_end();
    busy.run(80);
    let broker = busy.scene.cluster.world.hosts[leader].broker.as_ref().expect("a broker");
    assert_eq!(broker.voters(partition()).expect("a replica").learners.len(), 1);
    assert!(busy.scene.reader().local_start() <= end, "the leader keeps what the target lacks");

    busy.scene.tiers().conditions.is_disk_nearly_full = true;
    busy.run(15);
    assert!(busy.scene.reader().local_start() > end, "disk space is more important");

    busy.scene.tiers().conditions.is_disk_nearly_full = false;
    busy.sync_ticks = 2;
    busy.finish();
}
