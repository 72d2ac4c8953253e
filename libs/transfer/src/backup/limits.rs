//! The limits of backup and restore, each with its reason.

use std::time::Duration;

/// A data file ends with the read that takes it to this size. A kill loses at most the unfinished files, and a file is still in
/// the page cache when a restore reads it for the second time.
pub(super) const FILE_BYTES: u64 = 64 * 1024 * 1024;

/// The same in a bucket, where a file is held in memory while it is written or read. Two full fetches exceed it.
pub(super) const BUCKET_FILE_BYTES: u64 = 6 * 1024 * 1024;

/// The files that are tried as the first of a copy. A writer that loses its lock adds at most one stray file to a copy.
pub(super) const FIRST_FILES_MAX: usize = 16;

/// Bounds the search for a run's files. Each stray file at most doubles the steps, and a prune deletes stray files.
pub(super) const SEARCH_STEPS_PER_FILE: usize = 4_096;

/// One fetch, or one read of a data file, unless a single batch is larger.
pub(super) const CHUNK_BYTES: u32 = 4 * 1024 * 1024;

/// Partitions that are backed up or verified at a time. Each holds two chunks, or one batch of at most 16 MiB.
pub(super) const READ_PARTITIONS: usize = 8;

/// Partitions that are restored at a time. Most of them wait for a commit.
pub(super) const RESTORE_PARTITIONS: usize = 32;

/// The same from a bucket, where each holds a file in memory.
pub(super) const BUCKET_RESTORE_PARTITIONS: usize = 10;

/// The chunks that a restore holds. Preparing and encoding them can triple this.
pub(super) const RESTORE_BYTES: u32 = 24 * 1024 * 1024;

/// The largest batch in a data file: more than the 16 MiB that a broker stores, and what a restore can hold.
pub(super) const BATCH_BYTES_MAX: usize = RESTORE_BYTES as usize;

/// Topics, group offsets or ACLs in one request; the lowest of the broker's limits.
pub(super) const ITEMS_PER_REQUEST: usize = 1_000;

/// Groups or queues that are read or restored at a time. The description of one can have 20,000 partitions.
pub(super) const CONSUMERS: usize = 16;

/// Recovered partitions whose gaps are searched at a time. Each search may read one batch.
pub(super) const GAP_SEARCHES: usize = 8;

/// Records after the end of a restore to a point in time that are searched for earlier timestamps, for a warning.
pub(super) const LOOKAHEAD_RECORDS: u32 = 10_000;

/// Concurrent producers interleave their timestamps by this much, which needs no warning.
pub(super) const DISORDER_MS: i64 = 1_000;

/// Delayed records of one queue whose copies a restore to a point in time compares. Each takes 40 bytes in a map.
pub(super) const DELAYED_RECORDS_MAX: usize = 1_500_000;

/// The finished spans that a broker accepts in the position of a queue.
pub(super) const FINISHED_SPANS_MAX: usize = 10_000;

/// Earlier runs that a restore searches for topics which its own run has left out. Each costs a read of its manifest.
pub(super) const OMITTED_RUNS: usize = 100;

/// The pause before a request is repeated.
pub(super) const POLL: Duration = Duration::from_millis(20);

/// Consecutive fetches that may return nothing although records exist: about a minute, for repairs and quotas.
pub(super) const EMPTY_FETCHES_MAX: u32 = 3_000;

/// How often one run copies a partition again because compaction removed tombstones faster than they were read.
pub(super) const RECOPIES_MAX: u32 = 5;

/// The problems that a verification reports before it stops.
pub(super) const PROBLEMS_MAX: usize = 100;
