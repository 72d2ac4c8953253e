//! Syncs the segments that the journal's older file mentions, a few at a time, while rounds go on.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use parking_lot::Mutex;

use crate::limits::CHECKPOINT_STEPS_MAX;
use crate::{Fatal, Fs, SyncFile, sync_files};

/// The work of checkpoints, for a thread other than the disk thread.
#[derive(Clone)]
pub struct Checkpointer {
    fs: Arc<dyn Fs>,
    state: Arc<Mutex<Checkpoint>>,
}

#[derive(Default)]
struct Checkpoint {
    number: u64,
    /// A segment stays here until a sync has succeeded that began after the switch.
    unsynced: BTreeMap<PartitionId, SyncFile>,
    total: usize,
    /// How full the current file is.
    fill_percent: usize,
}

impl Checkpointer {
    pub(crate) fn new(fs: Arc<dyn Fs>) -> Checkpointer {
        Checkpointer { fs, state: Arc::default() }
    }

    /// Syncs enough segments to finish by the time that the current file is half full. Returns whether some remain.
    ///
    /// # Errors
    /// A sync failed: the process must stop, and the next start replays the journal.
    pub fn step(&self) -> Result<bool, Fatal> {
        self.sync(|state| {
            let may_remain = state.total * 100_usize.saturating_sub(2 * state.fill_percent) / 100;
            state.unsynced.len().saturating_sub(may_remain).max(state.total.div_ceil(CHECKPOINT_STEPS_MAX))
        })
    }

    pub(super) fn finish(&self) -> Result<(), Fatal> {
        self.sync(|state| state.total).map(drop)
    }

    pub(super) fn begin(&self, unsynced: BTreeMap<PartitionId, SyncFile>) {
        let mut state = self.state.lock();
        *state = Checkpoint { number: state.number + 1, total: unsynced.len(), unsynced, fill_percent: 0 };
    }

    pub(super) fn set_fill(&self, percent: usize) {
        self.state.lock().fill_percent = percent;
    }

    /// Leaves the sync of a partition's segment to the caller.
    pub(super) fn take(&self, partition: PartitionId) -> Option<SyncFile> {
        self.state.lock().unsynced.remove(&partition)
    }

    pub(super) fn is_done(&self) -> bool {
        self.state.lock().unsynced.is_empty()
    }

    fn sync(&self, count: impl FnOnce(&Checkpoint) -> usize) -> Result<bool, Fatal> {
        let (number, segments): (u64, Vec<SyncFile>) = {
            let state = self.state.lock();
            (state.number, state.unsynced.values().take(count(&state)).cloned().collect())
        };
        sync_files(&*self.fs, segments.iter())?;
        Ok(self.note_synced(number, &segments))
    }

    /// Returns whether some segments remain.
    fn note_synced(&self, number: u64, segments: &[SyncFile]) -> bool {
        let mut state = self.state.lock();
        // The disk thread may have finished that checkpoint meanwhile, and begun another.
        if state.number == number {
            for segment in segments {
                state.unsynced.remove(&segment.partition);
            }
        }
        !state.unsynced.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::PARTITION;
    use crate::{DiskFs, OpenMode};

    #[test]
    fn a_sync_counts_only_for_the_checkpoint_that_began_it() {
        let directory = tempfile::tempdir().unwrap();
        let file = DiskFs.open(&directory.path().join("segment"), OpenMode::CreateNew).unwrap();
        let (checkpointer, segments) =
            (Checkpointer::new(Arc::new(DiskFs)), [SyncFile::new(PARTITION, file)]);
        for _ in 0..2 {
            checkpointer.begin([(PARTITION, segments[0].clone())].into());
        }
        assert!(checkpointer.note_synced(1, &segments));
        assert!(!checkpointer.note_synced(2, &segments));
    }
}
