//! The situations in which damage is most dangerous. Each needs several faults in order, which chance would seldom arrange.

use caudal_broker::ids::PartitionId;
use caudal_broker::node::Call;
use caudal_harness::lying_fs::Crash;

use super::damage::{AIMS, Aim, has_records};
use super::stored_log::StoredLog;
use crate::agreement::partitions;
use crate::runner::Runner;
use crate::world::{PARTITIONS, partition_id};

impl Runner<'_> {
    pub(super) fn damage_sectors(&mut self, at: usize) {
        // The checks of topics and groups tolerate no loss.
        let keeps_copies = self.scenario.keeps_copies();
        let world = self.world();
        let aim = world.faults.pick(&AIMS);
        let mut ids = partitions();
        ids.retain(|id| world.faults.once_in(if has_records(*id) { 2 } else { 12 }));
        ids.retain(|id| has_records(*id) || keeps_copies);
        self.damage_and_promote(at, &ids, aim);
    }

    pub(super) fn damage_trimmed_segment(&mut self, at: usize) {
        // The others roll a segment while this broker is down.
        self.world().crash(at);
        self.keep_down(at, 12);
        self.advance(12);

        let world = self.world();
        let ids: Vec<PartitionId> = (0..PARTITIONS as u32).map(partition_id).collect();
        for &partition in &ids {
            let Some(log) = StoredLog::read(&world.hosts[at].fs, partition) else { continue };
            if let Some(kept) = log.durable().iter().rfind(|frame| frame.header.count > 0)
                && world.allows_trims
            {
                let before = kept.header.base_offset;
                world.call_leader(partition, Call::Trim { partition, before, validate_only: false });
            }
        }
        self.advance(12);
        self.damage_and_promote(at, &ids, Aim::OldestSegment);
    }

    pub(super) fn damage_all_replicas(&mut self) {
        let world = self.world();
        let ids: Vec<PartitionId> = (0..PARTITIONS as u32).map(partition_id).collect();
        let aim = world.faults.pick(&[Aim::Recent, Aim::Recent, Aim::Any]);
        let hosts = world.hosts.len();
        let first = world.faults.below(hosts as u64) as usize;
        // They all still run, because only a running broker can be checked for an intact copy.
        for at in (first..hosts).chain(0..first) {
            world.damage_logs(at, &ids, aim, false);
        }
        for at in 0..hosts {
            if world.faults.once_in(2) {
                world.crash(at);
            }
        }
    }

    /// If the others only lose their links, they will truncate the leader's entries. If they crash, they will need them.
    pub(super) fn damage_uncommitted_entries(&mut self, at: usize) {
        let ids: Vec<PartitionId> = (0..PARTITIONS as u32).map(partition_id).collect();
        for &id in &ids {
            self.world().transfer_leadership(id, at);
        }
        self.advance(4);

        let world = self.world();
        let others = [(at + 1) % 3, (at + 2) % 3];
        let others_crash = world.faults.once_in(2);
        for other in others {
            if others_crash {
                world.crash(other);
                world.hosts[other].down_until = u64::MAX;
            } else {
                world.network.cut(at, other, true);
            }
        }
        self.advance(25);
        self.world().damage_logs(at, &ids, Aim::Recent, false);
        for other in others {
            self.keep_down(other, 0);
        }
        self.world().reconnect();
    }

    /// Damages a running or a killed broker, which is then often asked to lead.
    fn damage_and_promote(&mut self, at: usize, ids: &[PartitionId], aim: Aim) {
        let world = self.world();
        let is_killed = world.faults.below(5) < 3;
        world.damage_logs(at, ids, aim, is_killed);
        if world.faults.once_in(2) {
            self.keep_down(at, 0);
            self.advance(3);
            for &id in ids {
                self.world().transfer_leadership(id, at);
            }
        }
    }

    /// Two brokers acknowledge records and are killed. The one with the damage then starts together with the third.
    pub(super) fn damage_tail(&mut self, at: usize) {
        let world = self.world();
        if !(0..3).all(|host| world.is_working(host)) {
            return;
        }
        let behind = world.other_host(at);
        let intact = 3 - at - behind;
        for id in partitions() {
            world.transfer_leadership(id, intact);
        }
        self.advance(4);
        self.world().crash(behind);
        self.world().hosts[behind].down_until = u64::MAX;
        self.advance(8);

        let world = self.world();
        world.exchange(8);
        if world.write_back(at) {
            world.crash_as(at, Crash::ProcessDies);
            world.crash(intact);
            for id in (0..PARTITIONS as u32).map(partition_id) {
                world.destroying(&[id], |world| world.damage_both_sides_of_mark(at, id));
            }
        }
        self.keep_down(at, 0);
        self.keep_down(behind, 0);
        self.keep_down(intact, 25);
    }

    /// A lone broker issues a producer id, is killed, loses the last entry of its control log, and is asked for another id.
    pub(super) fn shorten_control_log(&mut self) {
        let id = PartitionId::CONTROL;
        let world = self.world();
        world.init_producer();
        world.exchange(2);
        if !world.write_back(0) {
            return;
        }
        world.crash_as(0, Crash::ProcessDies);
        let host = &mut world.hosts[0];
        let Some(last) = StoredLog::read(&host.fs, id).and_then(|mut log| log.frames.pop()) else { return };
        tracing::info!("the control log loses entry {}", last.header.index);
        host.fs.zero(&last.path, last.bytes).expect("the segment exists");
        // If the loss is noticed, the partition is rebuilt, which needs disk space.
        host.fs.set_quota(None);
        host.control_ruined = true;
        // Guarantee 9: beyond the durable mark, it looks like an incomplete write, so the index is used again.
        world.agreement.forget_from(id, last.header.index);
        world.coverage.counts.add("shortened control logs", 1);
        self.advance(3);
        self.world().init_producer();
    }

    /// If a broker is down, it is started after exactly so many ticks.
    pub(super) fn keep_down(&mut self, at: usize, ticks: u64) {
        self.world().hosts[at].down_until = u64::MAX;
        self.advance(ticks);
        let world = self.world();
        world.hosts[at].down_until = 0;
        if world.hosts[at].broker.is_none() {
            world.start(at);
        }
    }
}
