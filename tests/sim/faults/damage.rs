//! Bad sectors and flipped bits that are aimed at entries.

use std::ops::Range;
use std::path::Path;

use caudal_broker::ids::{Index, PartitionId};
use caudal_broker::log::{Fs, OpenMode, paths};
use caudal_harness::lying_fs::{Crash, ROOT};

use super::stored_log::{Frame, StoredLog};
use crate::agreement::entries;
use crate::world::{World, partition_id};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Harm {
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
pub(crate) enum Aim {
    Any,
    Recent,
    /// The last one of a segment, and the first one of the next.
    Boundary,
    /// The first and the last one of the oldest segment.
    OldestSegment,
    Entry(Index),
}

pub(crate) const AIMS: [Aim; 5] = [Aim::Any, Aim::Recent, Aim::Recent, Aim::Boundary, Aim::OldestSegment];

pub(super) fn has_records(id: PartitionId) -> bool {
    id.topic == partition_id(0).topic
}

impl World {
    /// Damages the open logs of a broker as far as the budget allows, while it runs or after it is killed.
    pub(crate) fn damage_logs(&mut self, at: usize, ids: &[PartitionId], aim: Aim, is_killed: bool) {
        let open: Vec<PartitionId> = ids.iter().copied().filter(|id| self.probe(at, *id).is_some()).collect();
        if open.is_empty() || !self.write_back(at) {
            return;
        }
        if is_killed {
            self.crash_as(at, Crash::ProcessDies);
        }
        // Under a running broker, an unreadable block of a mapped file would be a SIGBUS, which is a crash.
        let harms =
            [(Harm::FlippedBit, 3), (Harm::ZeroedSector, 3), (Harm::UnreadableBlock, is_killed.into())];
        let harm = self.faults.weighted(&harms);
        self.destroying(&open, |world| {
            for &id in open.iter().filter(|id| is_killed || has_records(**id)) {
                world.damage_log((at, id), aim, harm);
            }
        });
    }

    fn damage_log(&mut self, (at, id): (usize, PartitionId), aim: Aim, harm: Harm) {
        let Some(log) = StoredLog::read(&self.hosts[at].fs, id) else { return };
        for frame in self.choose_frames(log.durable(), aim) {
            let position = frame.bytes.start + self.faults.below(frame.header.frame_bytes());
            let Some(hit) = log.within(&frame.path, &harm.extent(position)) else { continue };
            if self.may_damage((at, id), &hit, log.mark) {
                self.inflict((at, id), frame, position, harm);
            }
        }
    }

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

    fn choose_frames<'a>(&mut self, frames: &'a [Frame], aim: Aim) -> Vec<&'a Frame> {
        let Some(first) = frames.first() else { return Vec::new() };
        let count = frames.len() as u64;
        match aim {
            Aim::Entry(index) => frames.iter().filter(|frame| frame.header.index == index).collect(),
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
    pub(super) fn may_damage(&mut self, (at, id): (usize, PartitionId), hit: &[&Frame], mark: Index) -> bool {
        let indexes: Vec<Index> = hit.iter().map(|frame| frame.header.index).collect();
        // Guarantee 9: damage beyond the durable mark looks like an incomplete write.
        if indexes.iter().any(|index| *index > mark) {
            return false;
        }
        if self.copies.is_some() && has_records(id) {
            return true;
        }
        let is_only_bad_disk = self.damage.has_one_bad_disk;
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
    pub(super) fn damage_both_sides_of_mark(&mut self, at: usize, id: PartitionId) {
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

    pub(super) fn inflict(
        &mut self,
        (at, id): (usize, PartitionId),
        frame: &Frame,
        position: u64,
        harm: Harm,
    ) {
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
