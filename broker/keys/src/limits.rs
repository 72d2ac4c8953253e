//! The sizes of runs, and of the steps in which they are built and searched.

/// How much of the log one step of indexing reads, after decompression.
pub(crate) const STEP_BYTES: usize = 1 << 20;

/// Runs in memory are written to a file once they have this many entries.
pub const FILE_ENTRIES_MIN: u64 = 128 * 1024;

/// Files are not merged beyond this, so that a merge is short, and retention can remove old files.
pub(crate) const FILE_ENTRIES_MAX: u64 = 16_000_000;

/// A run in memory with more entries is not merged with the next one, because searches would wait for that.
pub(crate) const QUICK_MERGE_ENTRIES_MAX: u64 = 32 * 1024;

/// How many blocks of a file a merge reads or writes at a time.
pub(crate) const MERGE_BLOCKS: usize = 32;

/// An index is rebuilt when it covers twice the bytes that its log still has, and this many more.
pub const REBUILD_SLACK_BYTES: u64 = 4 << 20;

/// A search first indexes the newest records itself if there are at most this many.
pub(crate) const CATCH_UP_OFFSETS_MAX: i64 = 64 * 1024;

/// A search leaves batches that are larger after decompression to the caller's scan, which has a memory budget for them.
pub(crate) const SEARCH_INFLATE_BYTES_MAX: usize = 2 << 20;

/// One step of a search ends when it has found records of this size,
pub const SEARCH_FOUND_BYTES: usize = 1 << 20;

/// or has read this much of the log.
pub(crate) const SEARCH_READ_BYTES: usize = 8 << 20;

/// What a search counts for each entry that it follows, even if the record is gone.
pub(crate) const SEARCH_ENTRY_BYTES: usize = 1024;

/// The size of a file's filter. With [`FILTER_HASHES`], about one lookup in 100 reads the file in vain.
pub(crate) const FILTER_BITS_PER_ENTRY: usize = 11;

/// Each costs a cache miss when an entry is added.
pub(crate) const FILTER_HASHES: u32 = 4;
