//! The inputs and outputs of the state machine for tiered partitions.

use caudal_broker_base::ids::{Index, Offset, PartitionId, Term};
use caudal_broker_log::{Epoch, Head, ObjectDefect, TierProgress, UploadStatus};

use crate::Node;

/// What tiering depends on outside the shard.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TierConditions {
    pub upload_interval_ms: u64,
    /// Whether this broker's remote store is known to be the cluster's, and no clone's. Until then no job begins, and no file is deleted.
    pub is_store_verified: bool,
    pub is_disk_nearly_full: bool,
    /// `remote.check_before_delete`.
    pub checks_before_delete: bool,
}

#[derive(Debug)]
pub enum TierEvent {
    /// Sent once a second, and after each step. The response is [`TierOutput::Order`].
    Progress {
        progress: TierProgress,
        conditions: TierConditions,
        /// Whether a job of this partition still runs, perhaps from an earlier term.
        is_busy: bool,
    },
    Done(TierJob, Result<TierDone, TierFailure>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TierFailure {
    /// For operators.
    pub message: String,
    /// As in [`UploadStatus`].
    pub superseded_by: Option<Epoch>,
}

impl From<String> for TierFailure {
    fn from(message: String) -> TierFailure {
        TierFailure { message, superseded_by: None }
    }
}

#[derive(Debug)]
pub enum TierOutput {
    /// An entry with this head is committed.
    Head(Head),
    Order(Box<TierOrder>),
}

/// What a replica's log should do.
#[derive(Debug, Default)]
pub struct TierOrder {
    /// Delete the local files below this offset; the entries up to this index are applied.
    pub evict: Option<(Offset, Index)>,
    /// Seal the active segment, so that it can be deleted later.
    pub roll: bool,
    pub job: Option<TierJob>,
    pub status: UploadStatus,
}

/// Work on the remote store. It stays safe however long it is delayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TierJob {
    /// The incarnation of the partition and the term in which it was ordered.
    pub leadership: (u64, Term),
    pub epoch: Epoch,
    /// The committed head. For work that deletes, it is of `epoch`.
    pub head: Option<Head>,
    /// The committed log start.
    pub log_start: Offset,
    /// Whether an upload must look for later objects first: it is this leader's first, or the last one has failed.
    pub lists_first: bool,
    pub work: TierWork,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TierWork {
    /// Store and confirm the next object, which may be empty.
    Upload { until: Offset },
    /// Find the log start that retention demands.
    Retention { older_than: Option<i64>, keep_bytes: Option<u64> },
    /// Delete the objects between an earlier log start and the one that the head records.
    Expire { from: Offset },
    /// List the partition, and delete all garbage.
    Sweep,
    /// Read the objects with these offsets, and restore unreadable ones from the entries up to `applied`. Followers do this too.
    Check { from: Offset, to: Offset, cause: CheckCause, applied: Index },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckCause {
    /// Local retention is about to delete the records.
    Deletion,
    /// A read or a verification failed.
    Evidence,
    /// The object with this number was unreadable at its last check.
    Defect { number: u64, is_missing: bool },
}

/// The result of each kind of [`TierWork`]. A sibling is an orphan with the head's number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TierDone {
    Uploaded { head: Head, has_sibling: bool },
    Retention { log_start: Offset, oldest_append_time: Option<i64> },
    Expired,
    Swept { has_sibling: bool, lacks_index: bool, defects: Vec<ObjectDefect> },
    Checked { to: Offset, defects: Vec<ObjectDefect> },
}

impl Node {
    /// The offset below which the replica here may upload; `None` if it does not take part.
    pub fn uploadable_end(&self, id: PartitionId) -> Option<Offset> {
        self.partitions.get(&id)?.uploadable_end()
    }
}
