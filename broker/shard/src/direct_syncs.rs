//! Syncs segments outside the rounds, so that small writes never wait for a large sync (ADR 39).
//!
//! Such a log plans its work as any other. Its segment is synced first, on another thread; its meta changes and its release then
//! go into a round. A log has one plan at a time, so its syncs complete in order.

use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_log::{Fatal, Fs, Round, SyncFile, sync_files};
use caudal_broker_node::Now;

use super::{Owner, Shard};

/// How far the plan of a log is.
#[derive(Default)]
pub(super) enum Stage {
    /// It has none, or all of it is in a round.
    #[default]
    Idle,
    /// The [`DirectSync`] with this number is running, and `rest` follows it.
    Syncing { number: u64, rest: Box<Round> },
    /// The rest waits for the next round.
    Synced(Box<Round>),
    /// Its round is done, and a truncation waits for jobs.
    RemovingFiles,
}

/// The order in which waiting syncs begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SyncPriority {
    /// Of metadata or consumer groups, which the clients of all topics wait for.
    Urgent,
    /// Of a log whose writes are otherwise journaled. Its producers must not wait behind hundreds of new or rolled segments.
    Occasional,
    Normal,
}

/// Segments to sync outside the shard's thread: one, or those of all paced logs that are due.
pub struct DirectSync {
    fs: Arc<dyn Fs>,
    number: u64,
    files: Vec<SyncFile>,
    logs: Vec<PartitionId>,
    priority: SyncPriority,
}

/// A [`DirectSync`] that has succeeded.
pub struct DirectSyncDone {
    number: u64,
    logs: Vec<PartitionId>,
    /// Files that were deleted meanwhile. Only a round can restore them.
    missing: Vec<SyncFile>,
}

/// The direct syncs of a shard.
#[derive(Default)]
pub(super) struct DirectSyncs {
    last_number: u64,
    /// Those that the runtime has yet to take.
    due: Vec<DirectSync>,
    /// How many are due or running.
    unfinished: usize,
    /// The number of the paced sync that is running.
    pub(super) paced: Option<u64>,
}

impl DirectSync {
    /// The size of the frames that it makes durable.
    pub fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }

    pub fn priority(&self) -> SyncPriority {
        self.priority
    }

    /// Syncs the files.
    ///
    /// # Errors
    /// A sync failed: the process must stop.
    pub fn run(mut self) -> Result<DirectSyncDone, Fatal> {
        sync_files(&*self.fs, self.files.iter())?;
        self.files.retain(SyncFile::is_missing);
        Ok(DirectSyncDone { number: self.number, logs: self.logs, missing: self.files })
    }
}

impl DirectSyncs {
    pub(super) fn are_done(&self) -> bool {
        self.unfinished == 0
    }
}

impl Shard {
    /// The syncs that [`Shard::take_round`] and [`Shard::round_done`] have left out of the rounds. They may run in any order.
    pub fn take_direct_syncs(&mut self) -> Vec<DirectSync> {
        std::mem::take(&mut self.direct_syncs.due)
    }

    /// Begins a plan of one log with the sync of its segment.
    pub(super) fn sync_directly(&mut self, partition: PartitionId, plan: Round, priority: SyncPriority) {
        let (_, mut sync) = self.begin_direct_sync(vec![(partition, plan)]);
        sync.priority = if partition.topic.holds_state() { SyncPriority::Urgent } else { priority };
        self.direct_syncs.due.push(sync);
    }

    /// Returns the sync for the segments of these plans, with its number, and keeps the rest of each plan.
    pub(super) fn begin_direct_sync(&mut self, plans: Vec<(PartitionId, Round)>) -> (u64, DirectSync) {
        self.direct_syncs.last_number += 1;
        self.direct_syncs.unfinished += 1;
        let number = self.direct_syncs.last_number;
        let mut sync = DirectSync {
            fs: Arc::clone(&self.fs),
            number,
            files: Vec::new(),
            logs: Vec::new(),
            priority: SyncPriority::Normal,
        };
        for (partition, mut plan) in plans {
            let open = self.logs.get_mut(&partition).expect("invariant: only an open log has a plan");
            assert!(matches!(open.stage, Stage::Idle), "invariant: a log has one plan at a time");
            sync.files.extend(plan.sync.drain(..).map(|file| file.without_copy()));
            sync.logs.push(partition);
            open.stage = Stage::Syncing { number, rest: Box::new(plan) };
        }
        (number, sync)
    }

    /// Handles the end of a direct sync.
    ///
    /// # Errors
    /// A write failed: the process must stop.
    pub fn direct_sync_done(&mut self, now: Now, mut done: DirectSyncDone) -> Result<(), Fatal> {
        self.direct_syncs.unfinished -= 1;
        self.direct_syncs.paced.take_if(|number| *number == done.number);
        for partition in done.logs {
            let Some(open) = self.logs.get_mut(&partition) else { continue };
            let mut rest = match std::mem::take(&mut open.stage) {
                Stage::Syncing { number, rest } if number == done.number => rest,
                // The log was replaced meanwhile. This sync says nothing about the new one.
                other => {
                    open.stage = other;
                    continue;
                }
            };
            rest.sync.extend(done.missing.extract_if(.., |sync| sync.partition == partition));
            if needs_round(&rest) {
                open.stage = Stage::Synced(rest);
                self.touched.insert(partition);
                continue;
            }
            // No acknowledgement waits for a durable mark or a job, so they follow on their own.
            for change in rest.meta {
                self.change(partition, change.what);
            }
            for job in rest.jobs {
                self.job(Owner::Log(partition), job);
            }
            self.plan_done(now, partition)?;
        }
        Ok(())
    }
}

/// Whether a plan is incomplete until a round has run the rest of it. Every truncation has a release.
fn needs_round(rest: &Round) -> bool {
    !rest.sync.is_empty() || !rest.has_only_writes()
}
