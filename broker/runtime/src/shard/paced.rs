//! Syncs the logs of paced topics apart from the rounds: a large sync must not hold up synced topics.
//!
//! Such a log plans its work as any other. Its files are synced first, on another thread; its meta changes and jobs then go into
//! a round. A log has one plan at a time, so two syncs of a file never overlap: only one of them would learn of an error.

use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_log::{Fatal, Fs, Location, Round, SyncFile, sync_files};
use caudal_broker_node::Now;

use super::{OpenLog, Shard};

/// How far the plan of a paced log is.
#[derive(Default)]
pub(super) enum Stage {
    /// It has none, or all of it is in a round.
    #[default]
    Idle,
    /// Its files are being synced; this is the rest.
    Syncing(Round),
    /// The rest waits for the next round.
    Synced(Round),
}

/// Files to sync outside the shard's thread.
pub struct PacedSync {
    fs: Arc<dyn Fs>,
    files: Vec<SyncFile>,
    logs: Vec<PartitionId>,
}

/// The logs of a [`PacedSync`] that has succeeded.
pub struct PacedSyncDone {
    logs: Vec<PartitionId>,
    /// Files that were deleted meanwhile. Only a round can restore them.
    missing: Vec<SyncFile>,
}

impl PacedSync {
    /// Syncs the files.
    ///
    /// # Errors
    /// A sync failed: the process must stop.
    pub fn run(mut self) -> Result<PacedSyncDone, Fatal> {
        sync_files(&*self.fs, self.files.iter())?;
        self.files.retain(|sync| matches!(sync.file.location(), Location::Missing(_)));
        Ok(PacedSyncDone { logs: self.logs, missing: self.files })
    }
}

impl OpenLog {
    /// Whether entries wait for a truncation, the next segment, or room.
    pub(super) fn has_unwritten(&self) -> bool {
        self.log.written() < self.log.last().0
    }

    /// Whether the log's work can wait, because the state machine has yet to ask for the sync of its entries.
    pub(super) fn waits_for_pace(&self) -> bool {
        (self.sync_to..self.log.written()).contains(&self.log.synced()) && !self.has_unwritten()
    }
}

impl Shard {
    /// The next paced sync, after [`Shard::take_round`]; `None` while another one runs, or if none is due.
    pub fn take_paced_sync(&mut self, now: Now) -> Option<PacedSync> {
        if self.paced_in_flight {
            return None;
        }
        let (mut files, mut logs) = (Vec::new(), Vec::new());
        for partition in std::mem::take(&mut self.paced_due).iter() {
            let Some(open) = self.logs.get_mut(&partition) else { continue };
            let in_round = self.in_flight.as_ref().is_some_and(|round| round.logs.contains(&partition));
            if in_round || !matches!(open.stage, Stage::Idle) {
                self.paced_due.insert(partition);
                continue;
            }
            let mut plan = Round::default();
            open.log.plan(now.wall_ms, &mut plan);
            if !plan.is_empty() {
                files.append(&mut plan.sync);
                logs.push(partition);
                open.stage = Stage::Syncing(plan);
            }
        }
        self.paced_in_flight = !logs.is_empty();
        self.paced_in_flight.then(|| PacedSync { fs: Arc::clone(&self.fs), files, logs })
    }

    /// Handles the end of a paced sync.
    ///
    /// # Errors
    /// A write failed: the process must stop.
    pub fn paced_sync_done(&mut self, now: Now, mut done: PacedSyncDone) -> Result<(), Fatal> {
        self.paced_in_flight = false;
        for partition in done.logs {
            let Some(open) = self.logs.get_mut(&partition) else { continue };
            // A log that was opened since has no plan.
            let Stage::Syncing(mut rest) = std::mem::take(&mut open.stage) else { continue };
            rest.sync.extend(done.missing.extract_if(.., |sync| sync.partition == partition));
            if rest.is_empty() {
                self.log_done(now, partition, &[])?;
            } else {
                open.stage = Stage::Synced(rest);
                self.touched.insert(partition);
            }
        }
        Ok(())
    }
}
