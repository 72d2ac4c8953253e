//! A tiered log: its head, the deletion of uploaded files, and what waits for an upload.

use std::collections::BTreeSet;
use std::ops::Range;

use caudal_broker_base::ids::{Index, Offset, PartitionId};

use crate::segment::SEGMENT_HEADER_BYTES;
use crate::{Epoch, Head, Log, ReadError, Reader, SegmentFacts};

/// What a replica decides on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TierProgress {
    pub head: Option<Head>,
    pub local_start: Offset,
    /// Uploads may reach this offset.
    pub stable: Offset,
    /// The approximate size of the records between the head and `stable`.
    pub stable_bytes: u64,
    /// The local files, the oldest first.
    pub files: Vec<SegmentFacts>,
    pub evidence: RemoteEvidence,
}

/// What readers of the remote store have found since the last [`TierProgress`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemoteEvidence {
    /// The last offset of each range that could not be read.
    pub unreadable: BTreeSet<Offset>,
    /// Whether a verification has ended. The operator may have restored objects before it.
    pub is_verified: bool,
}

/// Consecutive objects that are missing or damaged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectDefect {
    /// The number of the last one.
    pub number: u64,
    pub objects: u64,
    /// Empty if they have no records.
    pub offsets: Range<Offset>,
    pub is_missing: bool,
    /// Names the last one.
    pub message: String,
}

/// What operators see of one replica.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TierStatus {
    pub remote_bytes: u64,
    /// The offset after the last uploaded record.
    pub remote_end: Offset,
    pub local_start: Offset,
    /// The approximate size of the records that are not uploaded.
    pub pending_bytes: u64,
    pub uploads: UploadStatus,
}

/// The part of [`TierStatus`] that the state machine knows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UploadStatus {
    /// Since when a record has waited for its upload, in ms since the epoch. Only the leader knows.
    pub pending_since_ms: Option<i64>,
    /// The producer whose open transaction is what that record waits for.
    pub blocking_producer: Option<i64>,
    /// Why the last job failed.
    pub error: Option<String>,
    /// The epoch of the later objects or claims that stop the leader's uploads.
    pub superseded_by: Option<Epoch>,
    /// The first few defects, and the number of objects in all of them.
    pub defects: Vec<ObjectDefect>,
    pub defective_objects: u64,
    /// Because of a defect, this replica keeps its records from this offset on.
    pub kept_from: Option<Offset>,
}

impl Log {
    /// Applies a committed head. If that returns `true`, the caller must add it to the meta log before the next plan.
    pub fn set_head(&mut self, head: Head) -> bool {
        let follows = head.follows(self.start.head.as_ref());
        if follows {
            self.start.head = Some(head);
            self.shared.clean.set_start(&self.start);
        }
        follows
    }

    /// Deletes the files that end at or below both `to` and the head. The entries up to `applied` must be applied.
    pub fn evict(&mut self, to: Offset, applied: Index) {
        let Some(head) = self.start.head else { return };
        self.shared.clean.evict(to.min(head.link.end));
        self.applied = self.applied.max(applied);
        self.drop_segments();
    }

    /// Seals the active segment as soon as possible.
    pub fn request_roll(&mut self) {
        self.roll = true;
    }

    /// Each piece of evidence is returned once.
    pub fn tier_progress(&self, stable: Offset) -> TierProgress {
        let reader = self.reader();
        let stable_bytes =
            reader.bytes_from(reader.first_pending()).saturating_sub(reader.bytes_from(stable));
        TierProgress {
            head: self.start.head,
            local_start: reader.local_start(),
            stable,
            stable_bytes,
            files: self.retained(),
            evidence: std::mem::take(&mut self.shared.evidence.lock()),
        }
    }

    pub fn set_upload_status(&self, status: UploadStatus) {
        *self.shared.uploads.lock() = status;
    }
}

impl Reader {
    pub fn partition(&self) -> PartitionId {
        self.shared().clean.partition
    }

    /// The newest committed object. It covers every local start that was read before.
    pub fn head(&self) -> Option<Head> {
        self.shared().clean.layout().head
    }

    pub fn log_start(&self) -> Offset {
        self.shared().clean.layout().log_start
    }

    /// The offsets from the log start to before this one are read from the remote store.
    pub fn local_start(&self) -> Offset {
        self.shared().clean.layout().local_start
    }

    pub fn tier_status(&self) -> TierStatus {
        let (local_start, head) = (self.local_start(), self.head().unwrap_or_default());
        let pending_bytes = self.bytes_from(self.first_pending());
        let uploads = self.upload_status();
        TierStatus {
            remote_bytes: head.bytes,
            remote_end: head.link.end,
            local_start,
            pending_bytes,
            uploads,
        }
    }

    pub fn upload_status(&self) -> UploadStatus {
        self.shared().uploads.lock().clone()
    }

    /// Makes the replica check the object with this offset, and restore or report it.
    pub fn note_unreadable_object(&self, offset: Offset) {
        self.shared().evidence.lock().unreadable.insert(offset);
    }

    /// Makes the replica look at its objects again.
    pub fn note_remote_verified(&self) {
        self.shared().evidence.lock().is_verified = true;
    }

    /// Redirects a read whose segment was deleted meanwhile, or whose uploaded records are damaged on every responding replica.
    pub(crate) fn or_remote(&self, from: Offset, error: ReadError) -> ReadError {
        let Some(head) = self.head() else { return error };
        let is_remote = match &error {
            ReadError::Io(_) | ReadError::Remote { .. } => from < self.local_start(),
            ReadError::Damaged { first, .. } => {
                let is_unavailable = self.shared().damaged_entries().unavailable().at(*first).is_some();
                *first < head.link.end
                    && (is_unavailable
                        || self.is_missing_on_responders(*first)
                        || self.lost_at(*first).is_some())
            }
            _ => false,
        };
        if is_remote { ReadError::Remote { offset: from } } else { error }
    }

    fn first_pending(&self) -> Offset {
        self.log_start().max(self.head().unwrap_or_default().link.end)
    }

    /// The approximate size of the local records from an offset on. It reads no file.
    fn bytes_from(&self, offset: Offset) -> u64 {
        let (segments, layout) = (self.shared().segments(), self.shared().clean.layout());
        if offset >= segments.active.next_offset() {
            // An idle replica is asked again and again, and its indexes should stay packed.
            return 0;
        }
        let active = segments.live();
        let (indexed_offset, position, next_offset, next_position) = {
            let indexes = active.indexes.read();
            let entries = indexes.0.entries();
            let (before, after) = entries.split_at(entries.partition_point(|entry| entry.offset <= offset));
            let first = before
                .last()
                .map_or((active.base.next_offset, SEGMENT_HEADER_BYTES), |it| (it.offset, it.position.0));
            let next =
                after.first().map_or((active.next_offset, active.end), |it| (it.offset, it.position.0));
            (first.0, first.1, next.0, next.1)
        };
        let pieces = layout.pieces.iter().filter(|piece| piece.next <= layout.segments_start);
        let spans = (pieces.map(|piece| (piece.first, piece.next, piece.file.summary.file_bytes())))
            .chain(segments.sealed.iter().map(|it| (it.base.next_offset, it.tip.next_offset, it.facts.bytes)))
            .chain([
                (indexed_offset, next_offset, next_position.saturating_sub(position)),
                (next_offset, active.next_offset, active.end.saturating_sub(next_position)),
            ]);
        let share = |(first, next, bytes): (Offset, Offset, u64)| {
            (bytes as f64 * (next.0 - first.max(offset).0) as f64 / (next.0 - first.0) as f64).ceil() as u64
        };
        spans.filter(|(first, next, _)| *next > offset.max(*first)).map(share).sum()
    }
}
