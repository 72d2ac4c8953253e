//! A round: everything that one shard asks of the disk at once, and the results.
//!
//! The shard itself writes to its segment files, and collects what must become durable. The disk thread takes the rounds of all
//! shards, appends to the one meta log, syncs, and reports the results. While it syncs one round, the shard collects the next:
//! that is the group commit. The order within a round keeps the files consistent after a crash (`docs/internals/on-disk-format.md`):
//!
//! 1. the journal releases partitions;
//! 2. meta changes are appended to the meta log, in the order of the round;
//! 3. the segment files are synced, or the journal in their place;
//! 4. at the same time, the meta log is synced, if one of the changes must be durable;
//! 5. the jobs run, in order. A running broker does that on another thread, while later rounds go on.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset, PartitionId, Term};
use parking_lot::Mutex;

use super::{
    EarlierProducers, Fatal, File, Head, IndexJob, Location, MetaChange, ProducerFrame, SegmentHeader,
};
use crate::Provenance;

/// What one shard asks of the disk.
#[derive(Default)]
pub struct Round {
    /// Rises by one with each round of the shard.
    pub number: u64,
    /// Partitions whose earlier journal records must never be replayed.
    pub releases: Vec<PartitionId>,
    /// Changes of the meta log, in order.
    pub meta: Vec<MetaChange>,
    /// Files whose bytes must become durable. They were written before the round was sent.
    pub sync: Vec<SyncFile>,
    /// Work on files that the open logs do not write to, after the syncs.
    pub jobs: Vec<Job>,
}

impl Round {
    /// Whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.meta.is_empty() && self.sync.is_empty() && self.jobs.is_empty() && self.releases.is_empty()
    }

    /// Whether it syncs nothing but its writes: no release, and no meta change that must be durable.
    pub fn has_only_writes(&self) -> bool {
        self.releases.is_empty() && !self.meta.iter().any(|change| change.what.must_sync())
    }

    /// Takes the jobs, which must run after the round. The round then releases the logs that they remove or replace.
    pub fn take_jobs(&mut self) -> Vec<Job> {
        for job in &self.jobs {
            if matches!(
                job,
                Job::Create { .. } | Job::RemoveLog { .. } | Job::Discard { what: Discard::Log, .. }
            ) {
                self.releases.push(job.partition());
            }
        }
        std::mem::take(&mut self.jobs)
    }
}

/// A file to sync, and the partition that it belongs to.
#[derive(Clone)]
pub struct SyncFile {
    /// The partition, for messages.
    pub partition: PartitionId,
    /// The file.
    pub file: Arc<dyn File>,
    /// The size of the frames that the sync makes durable.
    pub bytes: u64,
    /// Everything that has changed in the file since its last round. The journal may store this instead of a sync.
    pub(crate) copy: Option<SegmentWrite>,
    /// Whether a sync has failed. Locked during each: the kernel reports an error once, and a checkpoint also syncs the file.
    pub(crate) failed: Arc<Mutex<bool>>,
    /// The file was still at its path after the journal had made its writes durable.
    pub(crate) was_in_place: bool,
}

impl SyncFile {
    pub(crate) fn new(partition: PartitionId, file: Arc<dyn File>) -> SyncFile {
        SyncFile { partition, file, bytes: 0, copy: None, failed: Arc::default(), was_in_place: false }
    }

    /// The same file, for a sync that the journal cannot replace.
    pub fn without_copy(&self) -> SyncFile {
        SyncFile { copy: None, was_in_place: false, ..self.clone() }
    }

    /// Whether another program has deleted, renamed or replaced the file. Then nothing in it may be acknowledged until a round
    /// has restored it.
    pub fn is_missing(&self) -> bool {
        !self.was_in_place && matches!(self.file.location(), Location::Missing(_))
    }

    pub(crate) fn sync(&self) -> Result<(), Fatal> {
        let mut failed = self.failed.lock();
        let synced = if *failed { Err(io::Error::other("an earlier sync failed")) } else { self.file.sync() };
        *failed = synced.is_err();
        synced.map_err(|e| Fatal::new("sync", format_args!("a segment of partition {}", self.partition), e))
    }
}

/// Whole frames that were written to a segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SegmentWrite {
    pub segment: SegmentHeader,
    pub position: u64,
    pub bytes: Bytes,
}

/// Work that need not be fast. Each job may be repeated after a crash.
pub enum Job {
    /// Creates the folder and the first segment of a log, or of a new generation of it, durably.
    Create {
        partition: PartitionId,
        /// Where the log begins.
        start: LogStart,
        /// The producers before its beginning.
        producers: Vec<ProducerFrame>,
    },
    /// Writes a file with the producers before a log's new beginning, durably, before a record moves the beginning there: the
    /// files that name these producers will be removed.
    Producers {
        partition: PartitionId,
        /// Where the log will begin.
        start: LogStart,
        /// The producers before that.
        producers: EarlierProducers,
    },
    /// Writes and syncs index files. The durable mark that covers them must have been synced.
    Index(IndexJob),
    /// Removes the folder of a generation that no meta record refers to any more.
    RemoveGeneration { partition: PartitionId, generation: u64 },
    /// Creates the next segment, durably, before it is needed.
    Prepare {
        partition: PartitionId,
        /// The log's generation.
        generation: u64,
        /// The number of the segment in its generation, from 1.
        sequence: u64,
        /// The initial size of the file.
        bytes: u64,
    },
    /// Writes a snapshot of a state machine: a new file, which is synced and renamed; then the folder is synced.
    Snapshot {
        partition: PartitionId,
        /// The last index that the snapshot contains.
        index: Index,
        /// Its term.
        term: Term,
        /// The snapshot, whose content does not matter here.
        data: Bytes,
    },
    /// Replaces a damaged segment with a rebuilt one that is already synced, durably.
    Install {
        partition: PartitionId,
        /// The log's generation.
        generation: u64,
        /// The segment's number.
        sequence: u64,
    },
    /// Removes files that no meta record refers to any more. They may already be gone.
    Remove {
        partition: PartitionId,
        /// The files.
        files: Vec<PathBuf>,
        /// They must not come back after a power cut, because other files will get their names.
        lasting: bool,
    },
    /// Removes a deleted partition's folder, after its tombstone is durable.
    RemoveLog { partition: PartitionId },
    /// Keeps entries that leave a log among the [discarded logs](crate::DiscardedLogs), durably.
    Discard { partition: PartitionId, what: Discard, provenance: Provenance },
    /// Removes discarded logs.
    RemoveDiscarded { partition: PartitionId, directories: Vec<PathBuf> },
}

/// What a [`Job::Discard`] keeps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Discard {
    /// The partition's home, after its tombstone is durable.
    Log,
    /// A generation that no meta record refers to any more.
    Generation(u64),
    /// A part of the current generation.
    Segments {
        generation: u64,
        /// Files that leave the log.
        moved: Vec<PathBuf>,
        /// The number of each segment that is about to be overwritten, and the positions of its frames that are kept.
        copied: Vec<(u64, Range<u64>)>,
    },
}

impl Job {
    /// The partition whose files it works on.
    pub fn partition(&self) -> PartitionId {
        match self {
            Job::Create { partition, .. }
            | Job::Producers { partition, .. }
            | Job::RemoveGeneration { partition, .. }
            | Job::Prepare { partition, .. }
            | Job::Snapshot { partition, .. }
            | Job::Install { partition, .. }
            | Job::Remove { partition, .. }
            | Job::RemoveLog { partition }
            | Job::Discard { partition, .. }
            | Job::RemoveDiscarded { partition, .. } => *partition,
            Job::Index(job) => job.partition,
        }
    }
}

/// Where a log begins: what must be known of the entry before its first one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogStart {
    /// The log's generation, from 1.
    pub generation: u64,
    /// The first index the log can hold (`raft_first`).
    pub first_index: Index,
    /// The term of the entry before it.
    pub prev_term: Term,
    /// The chain value of the entry before it: the checksum of its header, or the value from [`LogStart::genesis`].
    pub chain: u32,
    /// The append time of the entry before it.
    pub append_time: i64,
    /// The offset of the next record.
    pub next_offset: Offset,
    /// The first offset that readers may see.
    pub log_start: Offset,
    /// The newest committed object, if the log is or was tiered.
    pub head: Option<Head>,
}

/// The generation of a log that never had to start again.
pub(crate) const FIRST_GENERATION: u64 = 1;

impl LogStart {
    /// The start of a new partition's log: its chain of checksums begins with the partition's id.
    ///
    /// Its indexes begin at `first_index`, above those that mean "nothing yet" to Raft. So an empty replica always receives a
    /// snapshot first.
    pub fn genesis(partition: PartitionId, first_index: Index, prev_term: Term) -> LogStart {
        LogStart {
            generation: FIRST_GENERATION,
            first_index,
            prev_term,
            chain: crc32fast::hash(&partition.to_bytes()),
            append_time: 0,
            next_offset: Offset(0),
            log_start: Offset(0),
            head: None,
        }
    }
}

/// The result of [`Disk::commit`](super::Disk::commit): the round's releases and meta changes are durable.
pub struct Committed {
    pub number: u64,
    /// Segments whose writes are durable in the journal. The caller must check that they are not [missing](SyncFile::is_missing).
    pub journaled: Vec<SyncFile>,
    /// Segments whose writes are **not** durable. The caller must sync them, and then check the same.
    pub declined: Vec<SyncFile>,
}

impl Committed {
    /// Looks up the paths of the journaled segments now, so that [`SyncFile::is_missing`] need not.
    pub fn check_paths(&mut self) {
        for sync in &mut self.journaled {
            sync.was_in_place = !sync.is_missing();
        }
    }
}

/// The result of a round with its jobs. There is none if the round failed: then the process stops.
pub struct RoundDone {
    /// The round's number.
    pub number: u64,
    /// The results of the jobs, in order.
    pub jobs: Vec<JobDone>,
}

/// The result of a job.
#[derive(Debug)]
pub enum JobDone {
    /// Done, durably.
    Done,
    /// The disk had no room for it, and nothing changed.
    NoSpace,
}
