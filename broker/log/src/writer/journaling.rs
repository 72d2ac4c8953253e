//! A log's side of the journal: it offers copies of small writes, and has them released before it seals or truncates a segment.

use caudal_broker_base::ids::PartitionId;

use super::Log;
use crate::limits::{EARLY_GROWTH_BYTES_MAX, LOG_SPARE_BYTES, SEGMENT_FIRST_BYTES};
use crate::{Fatal, Round, SegmentWrite, SyncFile};

/// Whether the journal may have records for the active segment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Journaled {
    #[default]
    No,
    /// A round was given a copy. The disk thread decides whether it uses one.
    Possibly,
    /// The log was open before. Recovery may have changed what was journaled then.
    BeforeRecovery,
}

impl Log {
    /// Sets whether small writes may go through the journal. Those of the control partition never do, so that a damaged journal
    /// costs no metadata.
    pub fn use_journal(&mut self, is_used: bool) {
        self.uses_journal = is_used && self.partition != PartitionId::CONTROL;
    }

    /// Must be called before a running broker opens this log again: recovery reads the disk, and does not replay the journal.
    ///
    /// # Errors
    /// The sync failed.
    pub fn sync_journaled(&self) -> Result<(), Fatal> {
        if self.is_journaled() { self.sync_file().sync() } else { Ok(()) }
    }

    /// Must be called on the new log after that.
    pub fn note_reopened(&mut self) {
        self.journaled = Journaled::BeforeRecovery;
    }

    /// Whether the next plan has a sync that the journal cannot replace.
    pub fn needs_direct_sync(&self) -> bool {
        self.needs_sync() && (!self.active.has_copy() || self.needs_release())
    }

    /// Whether the log has small writes that the journal has been taking. It then needs a direct sync only once in a while, for
    /// example when its segment has grown.
    pub fn has_journaled_writes(&self) -> bool {
        self.small_syncs.suit_journal()
    }

    /// Notes that the journal has replaced the sync of the last plan.
    pub fn note_journaled(&mut self) {
        self.small_syncs.journaled();
    }

    pub(super) fn is_journaled(&self) -> bool {
        self.journaled != Journaled::No
    }

    pub(super) fn sync_file(&self) -> SyncFile {
        let (file, failed) = (self.active.file.clone(), self.active.sync_failed.clone());
        let bytes = self.small_syncs.unplanned_bytes();
        SyncFile { partition: self.partition, file, bytes, copy: None, failed, was_in_place: false }
    }

    /// Adds the sync of the active segment to a round, with a copy of the unsynced bytes if that can stand for them.
    pub(super) fn plan_sync(&mut self, round: &mut Round) {
        let copy = self.active.take_copy(self.uses_journal).filter(|_| !self.needs_release());
        let copy = copy.map(|(position, bytes)| {
            self.journaled = Journaled::Possibly;
            SegmentWrite { segment: self.header(self.active.sequence), position, bytes }
        });
        round.sync.push(SyncFile { copy, ..self.sync_file() });
    }

    /// Doubles the segment's file somewhat before `end` requires it, at a distance that differs between partitions.
    ///
    /// A round that follows a growth must sync the segment itself, because a replay of the journal must not need disk space.
    /// Keys fill the partitions of a topic equally fast, so one round would otherwise have to sync all of them.
    pub(super) fn grow_early(&mut self, end: u64) {
        let (allocated, limit) = (self.active.allocated(), self.limit());
        if self.journaled != Journaled::Possibly || !(SEGMENT_FIRST_BYTES..limit).contains(&allocated) {
            return;
        }
        // Multiples of 2^32 divided by the golden ratio are spread evenly, however many there are.
        let number =
            self.partition.partition.cast_unsigned().wrapping_add(self.partition.topic.0.as_u128() as u32);
        let share = u64::from(number.wrapping_mul(0x9e37_79b9));
        let early = (share * (allocated / 2).min(EARLY_GROWTH_BYTES_MAX)) >> u32::BITS;
        if end + LOG_SPARE_BYTES + early > allocated {
            self.active.try_growing((2 * allocated).min(limit));
        }
    }

    /// Returns whether the round releases this log.
    pub(super) fn plan_release(&self, round: &mut Round) -> bool {
        // A truncation may have arrived while a release was in flight. It still waits for a round, and an empty one is not run.
        let releases = self.cut.is_some() || self.is_journaled() && self.needs_release();
        round.releases.extend(releases.then_some(self.partition));
        releases
    }

    fn needs_release(&self) -> bool {
        self.cut.is_some() || self.wants_seal() || self.journaled == Journaled::BeforeRecovery
    }
}
