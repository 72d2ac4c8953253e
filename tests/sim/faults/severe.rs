//! Damage on several brokers at once, or together with another fault. These can leave a partition waiting for an operator.

use std::path::Path;

use caudal_broker::ids::PartitionId;
use caudal_broker::log::Fs;

use super::damage::{AIMS, Aim, Harm};
use super::stored_log::StoredLog;
use crate::runner::Runner;
use crate::runner::scenario::WorkloadKind;
use crate::world::{World, record_partitions};

impl Runner<'_> {
    /// One or two brokers start with damage, and have no disk space for the repair.
    pub(super) fn damage_on_full_disks(&mut self, first: usize) {
        let scenario = self.scenario;
        let world = self.world();
        let hosts = world.hosts.len();
        let count = hosts.min(1 + world.faults.below(2) as usize);
        let damaged: Vec<usize> = (first..first + count).map(|at| at % hosts).collect();
        for &at in &damaged {
            let aim = world.faults.pick(&AIMS);
            world.damage_logs(at, &record_partitions(), aim, true);
        }

        // The operator must free the space if this is the last fault. Only these checks tolerate any trim.
        let lasts = world.steps >= scenario.steps && scenario.workload == WorkloadKind::Records;
        let are_all_full = !world.faults.once_in(3);
        for at in (0..hosts).filter(|at| are_all_full || damaged.contains(at)) {
            let host = &mut world.hosts[at];
            host.fs.set_quota(Some(host.fs.used() + world.faults.below(4000)));
            host.stays_full = lasts;
        }
    }

    /// While one broker is down, another shuts down gracefully, and starts with damage.
    pub(super) fn damage_after_shutdown(&mut self, at: usize) {
        let world = self.world();
        let down = world.other_host(at);
        world.crash(down);
        world.hosts[down].down_until = u64::MAX;
        self.advance(4);

        self.world().shut_down_and_damage(at);
        self.keep_down(at, 0);
        self.keep_down(down, 12);
    }
}

impl World {
    /// Several brokers lose their oldest segments, as if an operator had freed disk space. Some also lose later ones.
    pub(super) fn delete_old_files(&mut self, first: usize) {
        let hosts = self.hosts.len();
        let count = if self.faults.once_in(2) { hosts } else { hosts.min(2) };
        let deletes_later_files = self.faults.once_in(2);
        let mut ids = record_partitions();
        ids.retain(|id| id.partition == 0 || self.faults.once_in(2));
        let mut victims: Vec<usize> = (first..first + count).map(|at| at % hosts).collect();
        victims.retain(|at| self.write_back(*at));

        // They all still run, because only a running broker can be checked for an intact copy.
        self.destroying(&ids, |world| {
            for &at in &victims {
                for &id in &ids {
                    world.delete_segments(at, id, deletes_later_files);
                }
            }
        });
        for at in victims {
            if !self.faults.once_in(4) {
                self.crash(at);
            }
        }
    }

    /// Deletes the oldest segment of a log, and perhaps any other sealed one.
    fn delete_segments(&mut self, at: usize, id: PartitionId, deletes_later_file: bool) {
        let Some(log) = StoredLog::read(&self.hosts[at].fs, id) else { return };
        let mut paths: Vec<&Path> = log.durable().iter().map(|frame| &*frame.path).collect();
        paths.dedup();
        // The last one has the durable mark.
        paths.pop();
        let Some((oldest, later)) = paths.split_first() else { return };
        let mut chosen = vec![*oldest];
        if deletes_later_file && !later.is_empty() {
            chosen.push(self.faults.pick(later));
        }

        for path in chosen {
            let Some(hit) = log.within(path, &(0..u64::MAX)) else { continue };
            if !self.may_damage((at, id), &hit, log.mark) {
                continue;
            }
            let (first, last) = (hit[0].header.index, hit[hit.len() - 1].header.index);
            tracing::info!("damage: {id} on host {at}: {} is deleted, with {first}..={last}", path.display());
            let fs = &self.hosts[at].fs;
            fs.remove_file(path).expect("the segment exists");
            if self.faults.once_in(2) {
                drop(fs.remove_file(&path.with_extension("idx")));
            }
            fs.sync_dir(path.parent().expect("a directory")).expect("no failure is planned");
            self.note_damage(at, &[id]);
            self.coverage.counts.add("deleted segments", 1);
        }
    }

    /// The same entry is damaged on every replica that has it, or two replicas lose their logs.
    pub(super) fn damage_last_copies(&mut self, first: usize) {
        let id = self.faults.pick(&record_partitions()[..if self.heavy { 1 } else { 3 }]);
        let hosts = self.hosts.len();
        let order: Vec<usize> = (first..hosts).chain(0..first).collect();
        if self.faults.once_in(5) {
            return order.iter().take(2).for_each(|at| self.lose_log_without_budget(*at, id));
        }

        let Some(log) = order.iter().find_map(|at| StoredLog::read(&self.hosts[*at].fs, id)) else { return };
        let indexes: Vec<_> = log.durable().iter().map(|frame| frame.header.index).collect();
        if indexes.is_empty() {
            return;
        }

        let aim = Aim::Entry(self.faults.pick(&indexes));
        for at in order {
            let is_killed = self.faults.once_in(2);
            self.damage_logs(at, &[id], aim, is_killed);
        }
    }

    /// Damages old entries of a broker after it has shut down gracefully. Returns `false` if it did not drain in time.
    pub(crate) fn shut_down_and_damage(&mut self, at: usize) -> bool {
        if !self.shut_down(at) {
            return false;
        }
        let ids = record_partitions();
        self.destroying(&ids, |world| {
            for &id in &ids {
                if world.faults.once_in(2) {
                    world.delete_segments(at, id, false);
                } else {
                    world.flip_old_entry(at, id);
                }
            }
        });
        true
    }

    fn flip_old_entry(&mut self, at: usize, id: PartitionId) {
        let Some(log) = StoredLog::read(&self.hosts[at].fs, id) else { return };
        let Some((_, old)) = log.durable().split_last().filter(|(_, old)| !old.is_empty()) else { return };
        let frame = &old[self.faults.below(old.len() as u64) as usize];
        if self.may_damage((at, id), &[frame], log.mark) {
            self.inflict((at, id), frame, frame.bytes.end - 1, Harm::FlippedBit);
        }
    }
}
