//! One run of the cleaner over one log, in short steps.
//!
//! 1. The keys of the records above the clean end go into the key map, up to the target or until the map is full. If held
//!    records are released, the map begins at the first of them.
//! 2. Everything from the log start to the end of the map is written to new clean files, without the superseded records and the
//!    expired tombstones. Each file counts as soon as it is complete, the oldest first, so a run may end after any step.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_log::{CleanError, CleanWriter, Loader, PieceFacts, ReadError, Reader, StoredBatch};
use caudal_proto::batch::{RecordKey, Unpacked};

use super::key_map::{KeyMap, KeyMapConfig};
use crate::limits::{CLEANER_STEP_BYTES, CLEANER_WAIT_MS_MAX, INFLATE_BYTES_MAX};
use crate::{CleanStep, ShardInput};

/// A run that has not finished.
pub struct CleanTask {
    pub partition: PartitionId,
    number: u64,
    /// The share of the log that is dirty, in percent; more than 100 if the disk is full or the maximum lag has passed.
    dirty_percent: u64,
    reader: Reader,
    writer: CleanWriter,
    /// The first offset of the key map.
    map_from: Offset,
    phase: Phase,
    /// The first batch that cannot be decoded. It may hide older records of the tombstones after it.
    undecodable: Option<Offset>,
    bytes: u64,
    written_bytes: u64,
    removed: u64,
}

enum Phase {
    /// The task only takes the reserve of disk space.
    Reserving,
    Waiting,
    Mapping {
        map: KeyMap,
        position: Offset,
    },
    /// `pieces` are the clean files at the beginning, in descending order, as far as they are not passed yet.
    Writing {
        map: KeyMap,
        pieces: Vec<PieceFacts>,
    },
}

/// The result of a step.
pub struct Stepped {
    /// `None` if the run is over.
    pub rest: Option<CleanTask>,
    /// For the partition's shard.
    pub input: Option<ShardInput>,
    /// How many bytes were read, and how many records removed.
    pub bytes: u64,
    pub removed: u64,
    /// About how many bytes were written.
    pub written_bytes: u64,
}

impl CleanTask {
    /// A run from `map_from` to the targets in the writer's plan.
    pub(crate) fn new(
        (partition, number): (PartitionId, u64),
        (reader, writer): (Reader, CleanWriter),
        map_from: Offset,
        dirty_percent: u64,
    ) -> CleanTask {
        let (phase, undecodable) = (Phase::Waiting, None);
        CleanTask {
            partition,
            number,
            dirty_percent,
            reader,
            writer,
            map_from,
            phase,
            undecodable,
            bytes: 0,
            written_bytes: 0,
            removed: 0,
        }
    }

    /// Turns the run into a task that only takes the reserve, because the disk may be full by the time of the first run.
    pub(crate) fn only_reserving(self) -> CleanTask {
        CleanTask { phase: Phase::Reserving, ..self }
    }

    pub fn with_loader(self, loader: Arc<dyn Loader>) -> CleanTask {
        CleanTask { reader: self.reader.with_loader(loader), ..self }
    }

    /// The most urgent task runs first. One that has waited long is more urgent than any other, so none starves.
    pub fn urgency(&self, waited_ms: u64) -> u64 {
        if waited_ms > CLEANER_WAIT_MS_MAX { waited_ms } else { self.dirty_percent }
    }

    pub fn is_cancelled(&self) -> bool {
        self.writer.is_cancelled()
    }

    /// Reads and writes about [`CLEANER_STEP_BYTES`].
    pub fn step(mut self, key_map: &KeyMapConfig, now_ms: i64) -> Stepped {
        let installed = self.writer.installed();
        let result = catch_unwind(AssertUnwindSafe(|| self.advance(key_map, now_ms))).unwrap_or_else(|_| {
            Err(CleanError::Write(std::io::Error::other("the cleaner panicked; this is a bug")))
        });
        let (partition, number) = (self.partition, self.number);
        let (bytes, removed) = (std::mem::take(&mut self.bytes), std::mem::take(&mut self.removed));
        let written_bytes = std::mem::take(&mut self.written_bytes);
        let (step, rest) = match result {
            Ok(false) => ((self.writer.installed() > installed).then_some(CleanStep::Installed), Some(self)),
            result => (Some(CleanStep::Cleaned { number, result: result.map(drop) }), None),
        };
        Stepped {
            rest,
            input: step.map(|step| ShardInput::Clean(partition, step)),
            bytes,
            removed,
            written_bytes,
        }
    }

    /// Returns whether the run is complete.
    fn advance(&mut self, key_map: &KeyMapConfig, now_ms: i64) -> Result<bool, CleanError> {
        if self.is_cancelled() {
            return Err(CleanError::Cancelled);
        }
        self.phase = match std::mem::replace(&mut self.phase, Phase::Waiting) {
            Phase::Reserving => {
                self.writer.take_reserve();
                return Ok(true);
            }
            Phase::Waiting => {
                self.writer.take_reserve();
                let map = KeyMap::new(key_map, self.map_from, self.writer.plan.clean_to);
                Phase::Mapping { map, position: self.map_from }
            }
            Phase::Mapping { mut map, position } if position < map.end() => {
                let (batches, position) = self.read(position, map.end())?;
                batches.iter().for_each(|batch| map_keys(&mut map, batch));
                Phase::Mapping { map, position }
            }
            Phase::Mapping { map, .. } => {
                self.writer.plan.mapped_to = map.end();
                let pieces = self.reader.clean_pieces().into_iter().rev().collect();
                Phase::Writing { map, pieces }
            }
            Phase::Writing { map, mut pieces } if self.writer.position() < map.end() => {
                self.write(&map, &mut pieces, now_ms)?;
                Phase::Writing { map, pieces }
            }
            Phase::Writing { .. } => {
                self.writer.finish(now_ms)?;
                self.writer.take_reserve();
                return Ok(true);
            }
        };
        Ok(false)
    }

    /// Reads the next batches. Offsets that retention has deleted meanwhile count as empty.
    fn read(&mut self, from: Offset, until: Offset) -> Result<(Vec<StoredBatch>, Offset), CleanError> {
        match self.reader.scan(from, until, CLEANER_STEP_BYTES) {
            Ok(scanned) if scanned.next > from => {
                self.bytes += scanned.bytes as u64;
                Ok((scanned.batches, scanned.next))
            }
            Ok(_) => {
                Err(ReadError::Io(std::io::Error::other(format!("the log ends at offset {from}"))).into())
            }
            Err(ReadError::BelowStart { log_start, .. }) => Ok((Vec::new(), log_start.min(until))),
            Err(error) => Err(error.into()),
        }
    }

    fn write(&mut self, map: &KeyMap, pieces: &mut Vec<PieceFacts>, now_ms: i64) -> Result<(), CleanError> {
        let position = self.writer.position();
        while pieces.pop_if(|piece| piece.next <= position).is_some() {}
        let until = match pieces.last() {
            Some(piece) if piece.first <= position && self.is_current(piece, map) => {
                self.undecodable = self.undecodable.or(piece.first_undecodable);
                return self.writer.skip(piece.next, now_ms);
            }
            Some(piece) if piece.first <= position => piece.next,
            Some(piece) => piece.first,
            None => map.end(),
        };
        let (batches, next) = self.read(position, until.min(map.end()))?;
        for batch in &batches {
            if !self.writer.holds(batch) && map.are_superseded(batch.first(), batch.next()) {
                self.removed += batch.header.count.unsigned_abs() as u64;
                continue;
            }
            let removed_before = self.removed;
            let (tombstones_to, removed) = (self.tombstones_to(), &mut self.removed);
            let unpacked = Unpacked::new(&batch.bytes, INFLATE_BYTES_MAX).ok();
            let mut is_superseded = map.superseded_among(unpacked.iter().flat_map(keyed_records));
            let keep = |RecordKey { offset, key, is_tombstone }: RecordKey<'_>| {
                let is_expired = is_tombstone && Offset(offset) < tombstones_to;
                let goes = is_expired || (key.is_some() && is_superseded(Offset(offset)));
                *removed += u64::from(goes);
                !goes
            };
            self.writer.push_unpacked(batch, unpacked.as_ref(), next, now_ms, keep)?;
            if unpacked.is_none() && self.undecodable.is_none() {
                tracing::warn!(partition = %self.partition, offset = %batch.first(), "compaction cannot decode a batch; it is kept, and so are the tombstones after it");
                self.undecodable = Some(batch.first());
            }
            let records = u64::from(batch.header.count.unsigned_abs()).max(1);
            let kept = records.saturating_sub(self.removed - removed_before);
            self.written_bytes += batch.bytes.len() as u64 * kept / records;
        }
        self.writer.advance(next);
        Ok(())
    }

    fn tombstones_to(&self) -> Offset {
        self.writer.plan.tombstones_to.min(self.undecodable.unwrap_or(Offset(i64::MAX)))
    }

    /// Whether this run would remove nothing from a file.
    fn is_current(&self, piece: &PieceFacts, map: &KeyMap) -> bool {
        let tombstones_to = self.tombstones_to().min(piece.first_undecodable.unwrap_or(Offset(i64::MAX)));
        let has_expired = piece.first_tombstone.is_some_and(|first| first < tombstones_to);
        let has_released = piece.first_held.is_some_and(|first| first < self.writer.plan.ids_to);
        piece.mapped_to >= map.end() && !has_expired && !has_released && !piece.needs_rewrite
    }
}

/// Adds the keys of a batch. Those of a batch that cannot be decoded supersede nothing.
fn map_keys(map: &mut KeyMap, batch: &StoredBatch) {
    if let Ok(unpacked) = Unpacked::new(&batch.bytes, INFLATE_BYTES_MAX) {
        map.extend(keyed_records(&unpacked));
    }
}

fn keyed_records(batch: &Unpacked) -> impl Iterator<Item = (&[u8], Offset)> {
    batch.keys().filter_map(|record| Some((record.key?, Offset(record.offset))))
}
