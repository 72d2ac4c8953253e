//! What the run loop of a table has done, for metrics and for the progress display.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};

use caudal_lake_table::{Writer, now_ms};

use crate::caveats::Caveats;

/// The counters and gauges of one table in this process.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    /// Records that were read, including those that were read again after a conflict.
    pub(crate) records_read: AtomicU64,
    /// Records that were committed, including deletions and dead letters.
    pub(crate) records_committed: AtomicU64,
    pub(crate) dead_letters: AtomicU64,
    /// Committed rows with a value in `_rest`.
    pub(crate) unfit_values: AtomicU64,
    pub(crate) commits: AtomicU64,
    /// Attempts to commit that another writer has overtaken.
    pub(crate) conflicts: AtomicU64,
    /// Commits of merged files.
    pub(crate) merges: AtomicU64,
    /// Errors that were retried.
    pub(crate) failures: AtomicU64,
    /// Gauge: the offsets of this process's partitions that have not been read yet.
    pub(crate) lag: AtomicU64,
    /// Gauge: the partitions that this process owns.
    pub(crate) partitions: AtomicU64,
    /// Gauge: the data files and delete files of the table.
    pub(crate) live_files: AtomicU64,
    /// Gauge: the time of this process's last commit, in milliseconds since the epoch, or 0.
    pub(crate) last_commit_ms: AtomicU64,
    caveats: Mutex<Caveats>,
}

impl Counters {
    /// Those of the whole table, in the newest version that this process has seen.
    pub(crate) fn caveats(&self) -> MutexGuard<'_, Caveats> {
        self.caveats.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds what the writer has done since the last call.
    pub(super) fn collect(&self, writer: &mut Writer) {
        let (activity, totals) = (writer.take_activity(), writer.version().totals());
        self.records_committed.fetch_add(activity.records, Relaxed);
        self.dead_letters.fetch_add(activity.dead_letters, Relaxed);
        self.unfit_values.fetch_add(activity.rest_rows, Relaxed);
        self.commits.fetch_add(activity.commits, Relaxed);
        self.conflicts.fetch_add(activity.conflicts, Relaxed);
        self.merges.fetch_add(activity.merges, Relaxed);
        self.live_files.store(totals.data_files + totals.delete_files, Relaxed);
        let caveats = Caveats::of(writer.version());
        let earlier = std::mem::replace(&mut *self.caveats(), caveats.clone());
        for line in caveats.lines_since(&earlier, "; to convert the column, declare its type with --column") {
            tracing::warn!("{line}");
        }
        if activity.commits > 0 {
            self.last_commit_ms.store(now_ms().unsigned_abs(), Relaxed);
        }
    }
}
