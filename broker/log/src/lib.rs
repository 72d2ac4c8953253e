//! One partition's log on the disk. Everything here blocks; nothing here knows Raft or a network protocol.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod aside;
mod bookmarks;
mod clean;
pub mod compaction;
mod contents;
mod damage;
mod decisions;
mod deleted;
mod discarded;
mod disk;
mod earlier_producers;
mod entry;
mod fatal;
mod folder;
mod footer;
mod frame;
mod gather;
mod head;
mod idle;
mod index;
mod index_job;
mod inflated;
pub mod journal;
pub mod limits;
mod losses;
mod mend;
pub mod meta;
mod meta_change;
mod omitted;
mod outcomes;
mod packed_indexes;
mod pages;
pub mod paths;
mod peek;
mod producers;
mod reader;
mod recovery;
mod remains;
mod repair;
pub mod retention;
mod rewind;
#[cfg(test)]
mod rig;
mod round;
mod scan;
mod scrub;
pub mod segment;
mod shared;
pub mod snapshot;
mod sparse_ranges;
mod terms;
mod tiering;
mod time_index;
mod writer;
mod written_ends;

pub use aside::{is_aside, set_aside};
pub use caudal_broker_fs::{DiskFs, File, FileCache, FileCacheLimit, Fs, Location, Map, OpenMode};
pub use clean::{
    CleanError, CleanFileContents, CleanPlan, CleanProgress, CleanStatus, CleanWriter, Fingerprint, Held,
    PieceFacts, StoredBatch, Summary, inspect_clean_file, pack_batches, unpack_batches,
};
pub use damage::{Hole, OffsetRange};
pub use decisions::Decision;
pub use discarded::{DiscardedFile, DiscardedLoan, DiscardedLogs, DiscardedRecords, Provenance, Survivors};
pub use disk::{Disk, JobRunner, Left, RemovalError, Removals, sync_files};
pub use earlier_producers::EarlierProducers;
pub use entry::{Entry, EntryEnd, Kind};
pub use fatal::{Fatal, is_no_space};
pub use folder::{Folder, FolderError, Home, Identity, LockFile, raise_format};
pub use frame::{BATCH_HEADER_BYTES, FRAME_HEADER_BYTES, FrameError, FrameHeader, Tip};
pub use gather::Gather;
pub use head::{Epoch, Head, Link, ObjectId};
pub use index::{INDEX_STEP_BYTES, IndexEntry, SparseIndex};
pub use index_job::IndexJob;
pub use inflated::InflatedBatches;
pub use losses::{Acceptance, Losses};
pub use meta::MetaLog;
pub use meta_change::{Inherited, Jumped, MARK_UNKNOWN, MetaChange, MetaField, PartitionMeta, Voters};
pub use peek::{Peeked, peek};
pub use producers::{OpenTransaction, ProducerFrame};
pub use reader::{
    Dates, Exported, Fate, Loader, ReadBatches, ReadError, ReadLimit, Reader, Revision, Scanned, TermEnd,
    Uncached, UncachedBlock, UncommittedTail, Visibility,
};
pub use recovery::{OpenError, Recovered};
pub use repair::{Built, Loan, Progress, Rebuild, Stretch};
pub use round::{Committed, Discard, Job, JobDone, LogStart, Round, RoundDone, SegmentWrite, SyncFile};
pub use scrub::{Pace, Scrubbed};
pub use segment::{SegmentFacts, SegmentHeader};
pub use snapshot::{SnapshotError, read_snapshot};
pub use tiering::{ObjectDefect, RemoteEvidence, TierProgress, TierStatus, UploadStatus};
pub use time_index::{TimeEntry, TimeIndex};
pub use writer::{IndexingStep, Log, LogConfig, NoSpace, RoomFor, Truncation, chain_of};
pub use written_ends::{MemoryFolder, WrittenEnds};
