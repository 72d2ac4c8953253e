//! A log's side of the journal: it offers copies of small writes, and has them released before it seals or truncates a segment.

use caudal_broker_base::ids::PartitionId;

use super::Log;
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

    pub(super) fn is_journaled(&self) -> bool {
        self.journaled != Journaled::No
    }

    pub(super) fn sync_file(&self) -> SyncFile {
        let (file, failed) = (self.active.file.clone(), self.active.sync_failed.clone());
        SyncFile { partition: self.partition, file, copy: None, failed }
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
