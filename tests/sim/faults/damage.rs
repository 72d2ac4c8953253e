//! Bad sectors and flipped bits that are aimed at entries, and the situations in which they are most dangerous.

use std::ops::Range;
use std::path::Path;

use caudal_broker::ids::{Index, PartitionId};
use caudal_broker::log::{Fs, OpenMode, paths};
use caudal_broker::node::Call;
use caudal_harness::lying_fs::{Crash, ROOT};

use super::stored_log::{Frame, StoredLog};
use crate::agreement::{entries, partitions};
use crate::runner::Runner;
use crate::world::{PARTITIONS, World, partition_id};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Harm {
    FlippedBit,
    ZeroedSector,
    UnreadableBlock,
}

impl Harm {
    /// The bytes that are lost together with the one at `position`.
    fn extent(self, position: u64) -> Range<u64> {
        let size = match self {
            Harm::FlippedBit => 1,
            Harm::ZeroedSector => 512,
            Harm::UnreadableBlock => 4096,
        };
        let start = position / size * size;
        start..start + size
    }
}

/// Which of a log's durable entries are damaged.
#[derive(Debug, Clone, Copy)]
enum Aim {
    Any,
    Recent,
    /// The last one of a segment, and the first one of the next.
    Boundary,
    /// The first and the last one of the oldest segment.
    OldestSegment,
}

impl Runner<'_> {
    pub(super) fn damage_sectors(&mut self, at: usize) {
        let world = self.world();
        let aim = world.faults.pick(&[Aim::Any, Aim::Recent, Aim::Recent, Aim::Boundary, Aim::OldestSegment]);
        let mut ids = partitions();
        ids.retain(|id| world.faults.once_in(if has_records(*id) { 2 } else { 12 }));
        self.damage_logs(at, &ids, aim);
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
        self.damage_logs(at, &ids, Aim::OldestSegment);
    }

    /// Damages a running or a killed broker, which is then often asked to lead.
    fn damage_logs(&mut self, at: usize, ids: &[PartitionId], aim: Aim) {
        let is_only_bad_disk = self.scenario.bad_disk.is_some();
        let world = self.world();
        let open: Vec<PartitionId> =
            ids.iter().copied().filter(|id| world.probe(at, *id).is_some()).collect();
        if open.is_empty() || !world.write_back(at) {
            return;
        }
        let is_killed = !world.faults.once_in(4);
        if is_killed {
            world.crash_as(at, Crash::ProcessDies);
        }
        // Under a running broker, an unreadable block of a mapped file would be a SIGBUS, which is a crash.
        let harms =
            [(Harm::FlippedBit, 3), (Harm::ZeroedSector, 3), (Harm::UnreadableBlock, is_killed.into())];
        let harm = world.faults.weighted(&harms);
        for &id in open.iter().filter(|id| is_killed || has_records(**id)) {
            let Some(log) = StoredLog::read(&world.hosts[at].fs, id) else { continue };
            for frame in world.choose_frames(log.durable(), aim) {
                let position = frame.bytes.start + world.faults.below(frame.header.frame_bytes());
                let Some(hit) = log.within(&frame.path, &harm.extent(position)) else { continue };
                if world.may_damage((at, id), &hit, log.mark, is_only_bad_disk) {
                    world.inflict((at, id), frame, position, harm);
                }
            }
        }
        if world.faults.once_in(2) {
            self.keep_down(at, 0);
            self.advance(3);
            for id in open {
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
                world.damage_both_sides_of_mark(at, id);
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
    fn keep_down(&mut self, at: usize, ticks: u64) {
        self.world().hosts[at].down_until = u64::MAX;
        self.advance(ticks);
        let world = self.world();
        world.hosts[at].down_until = 0;
        if world.hosts[at].broker.is_none() {
            world.start(at);
        }
    }
}

fn has_records(id: PartitionId) -> bool {
    id.topic == partition_id(0).topic
}

impl World {
    /// Empties the journal, whose replay would undo damage, and writes the durable marks back, so that no power cut lowers them.
    pub(crate) fn write_back(&mut self, at: usize) -> bool {
        if !self.is_working(at) {
            return false;
        }
        let host = &mut self.hosts[at];
        let is_settled = host.broker.as_mut().is_some_and(|broker| broker.settle().is_ok());
        let sync = |sequence| {
            host.fs.open(&paths::meta_path(Path::new(ROOT), sequence), OpenMode::ReadWrite)?.sync()
        };
        is_settled && sync(1).is_ok() && sync(2).is_ok()
    }

    pub(super) fn flip_shared_files(&mut self, at: usize) {
        if !self.is_working(at) {
            return;
        }
        self.crash_as(at, Crash::ProcessDies);
        let root = Path::new(ROOT);
        let fs = &self.hosts[at].fs;
        let meta_paths = [1, 2].map(|sequence| paths::meta_path(root, sequence));
        for path in meta_paths.into_iter().chain(paths::journal_paths(root)) {
            let position = self.faults.below(1500);
            let mut byte = [0];
            let read = fs.open(&path, OpenMode::Read).and_then(|file| file.read_at(&mut byte, position));
            // A zero may be unused space.
            if read.is_ok() && byte != [0] {
                tracing::info!("damage: a bit at {position} of {} on host {at}", path.display());
                fs.flip(&path, position, 1 << self.faults.below(8)).expect("the file exists");
            }
        }
        self.start(at);
    }

    /// The budget leaves a copy of every record, so no leader may tell a reader to skip one.
    pub(crate) fn check_nothing_is_given_up(&mut self) {
        for &id in self.rotten.keys() {
            for at in self.damage.hosts(id) {
                let leads = self.probe(at, id).is_some_and(|probe| probe.ready);
                let Some(reader) = self.reader_at(at, id).filter(|_| leads) else { continue };
                for range in reader.damaged_and_lost().1 {
                    if range.last >= reader.log_start() && reader.lost_at(range.last).is_some() {
                        self.wrong.push(format!(
                            "broker {at} gives up records of {id} that have a copy: {range:?}"
                        ));
                    }
                }
            }
        }
    }

    fn choose_frames<'a>(&mut self, frames: &'a [Frame], aim: Aim) -> Vec<&'a Frame> {
        let Some(first) = frames.first() else { return Vec::new() };
        let count = frames.len() as u64;
        match aim {
            Aim::Any => vec![&frames[self.faults.below(count) as usize]],
            Aim::Recent => vec![&frames[(count - 1 - self.faults.below(count.min(6))) as usize]],
            Aim::Boundary => {
                frames.windows(2).rfind(|pair| pair[0].path != pair[1].path).into_iter().flatten().collect()
            }
            Aim::OldestSegment => {
                let mut batches =
                    frames.iter().filter(|frame| frame.path == first.path && frame.header.count > 0);
                batches.next().into_iter().chain(batches.next_back()).collect()
            }
        }
    }

    /// Whether the guarantees cover the loss of these frames. If so, it is charged to the budget.
    fn may_damage(
        &mut self,
        (at, id): (usize, PartitionId),
        hit: &[&Frame],
        mark: Index,
        is_only_bad_disk: bool,
    ) -> bool {
        let indexes: Vec<Index> = hit.iter().map(|frame| frame.header.index).collect();
        // Guarantee 9: damage beyond the durable mark looks like an incomplete write.
        if indexes.iter().any(|index| *index > mark) {
            return false;
        }
        // A replica is replaced if it loses its end, or any entry of a state machine.
        let may_be_replaced = !has_records(id) || indexes.contains(&mark);
        if may_be_replaced || (is_only_bad_disk && !self.memory) {
            return (is_only_bad_disk || !has_records(id)) && !self.memory && self.damage.expend(id, at);
        }
        let first = self.other_host(at);
        for keeper in (first..self.hosts.len()).chain(0..first).filter(|host| *host != at) {
            if hit.iter().all(|frame| self.has_copy(keeper, id, frame))
                && self.damage.rely_on(id, &indexes, at, keeper)
            {
                return true;
            }
        }
        false
    }

    /// Whether a replica has synced the same entry and can read it, or no longer needs it.
    fn has_copy(&self, at: usize, id: PartitionId, frame: &Frame) -> bool {
        let index = frame.header.index;
        let Some(probe) = self.probe(at, id).filter(|probe| probe.persisted >= index) else { return false };
        let copy = entries(&self.hosts[at], id, index, index.next()).pop();
        index < probe.first || copy.is_some_and(|entry| entry.term == frame.header.term)
    }

    /// The start must find the older damage. Otherwise nothing distinguishes the newer one from an incomplete write.
    fn damage_both_sides_of_mark(&mut self, at: usize, id: PartitionId) {
        let Some(log) = StoredLog::read(&self.hosts[at].fs, id) else { return };
        let is_scanned = |frame: &&Frame| Some(&frame.path) == log.scanned_at_start.as_ref();
        let Some(old) = log.durable().iter().find(is_scanned) else { return };
        let tail = &log.frames[log.durable().len()..];
        if tail.is_empty() || !self.damage.expend(id, at) {
            return;
        }
        let recent = &tail[self.faults.below(tail.len() as u64) as usize];
        self.inflict((at, id), old, old.bytes.start, Harm::ZeroedSector);
        self.inflict((at, id), recent, recent.bytes.end - 1, Harm::ZeroedSector);
        self.coverage.counts.add("damaged tails", 1);
    }

    fn inflict(&mut self, (at, id): (usize, PartitionId), frame: &Frame, position: u64, harm: Harm) {
        let Frame { path, header, .. } = frame;
        let bytes = harm.extent(position);
        tracing::info!(
            "damage: {id} on host {at}: {harm:?} at {bytes:?} of {}, aimed at entry {} ({:?}, offset {}) at {:?}",
            path.display(),
            header.index,
            header.kind,
            header.base_offset,
            frame.bytes
        );
        let fs = &self.hosts[at].fs;
        let result = match harm {
            Harm::FlippedBit => fs.flip(path, position, 1 << self.faults.below(8)),
            Harm::ZeroedSector => fs.zero(path, bytes),
            Harm::UnreadableBlock => fs.make_unreadable(path, bytes.start, bytes.end),
        };
        result.expect("the segment exists");
        self.note_damage(at, &[id]);
        self.coverage.counts.add("bad sectors", 1);
        self.coverage
            .counts
            .add("bad sectors on several replicas", u64::from(self.damage.hosts(id).count() > 1));
    }
}
