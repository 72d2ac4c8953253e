//! The limits of the log, with their reasons. Those of the crates below are re-exported.

pub use caudal_broker_base::limits::*;

/// The largest record batch that a topic may allow (`max.message.bytes`). With its frame header it fits into a gRPC message of
/// `GRPC_MESSAGE_BYTES_MAX`. A batch that is larger than a segment gets a segment of its own.
pub const BATCH_BYTES_CEILING: usize = 16 * 1024 * 1024;

/// The largest size that one compressed batch may inflate to: what readers accept.
pub const INFLATE_BYTES_MAX: usize = caudal_proto::batch::INFLATE_BYTES_MAX;

/// Batches whose sequences are remembered for each producer of a partition, as in Kafka.
pub const PRODUCER_BATCHES_REMEMBERED: usize = 5;

/// A producer that has not written for this long, by append time, is forgotten.
pub const PRODUCER_EXPIRY_MS: i64 = 24 * 60 * 60 * 1000;

/// A producer is not forgotten for its age while fewer than this many others have written since. Append times follow a clock,
/// and setting one forward must not expire producers that still write.
pub const PRODUCERS_KEPT: usize = 10;

/// How far back from the end of the log a shard's thread reads cached bytes by itself; the reader pool reads older ones.
pub const RECENT_TAIL_BYTES: u64 = 8 * 1024 * 1024;

/// For this many ms after its append, a frame counts as cached without a system call. The kernel evicts the oldest pages first.
pub const FRESH_TAIL_MS: u64 = 2000;

/// The unit in which uncached bytes are read from the disk. Cloud volumes count a request of up to this size as one operation,
/// and a sync may have to wait for one.
pub const LOAD_BLOCK_BYTES: u64 = 256 * 1024;

/// How many files of one read are loaded in advance. The read would have to open further ones a second time.
pub const LOAD_FILES_MAX: usize = 3;

/// A read of at least this size counts as sequential: twice its size is loaded ahead of it.
pub const PREFETCH_FROM_BYTES: u64 = 64 * 1024;

/// The most that is loaded ahead of one read.
pub const PREFETCH_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Sealed segments of one log that stay in the broker's file cache after a read, and as many clean files. One replay therefore
/// cannot evict the files of all other logs.
pub const SEALED_MAPS_PER_LOG_MAX: usize = 4;

/// A smaller active segment keeps its page tables and indexes while it is idle: they take about 10 KB.
pub const SWEPT_SEGMENT_BYTES_MIN: u64 = 2 * 1024 * 1024;

/// An active segment that is read all the time is mapped again after this many sweeps, which frees the page tables of older reads.
pub const BUSY_MAP_SWEEPS_MAX: u32 = 6;

/// The first size of a new log's file: its header, and room for the entries of fifty elections. Most logs of a large cluster
/// have no records.
pub const SEGMENT_EMPTY_BYTES: u64 = 8 * 1024;

/// The first size of a segment file that takes records; it grows by doubling.
pub const SEGMENT_FIRST_BYTES: u64 = 64 * 1024;

/// The terms of a log that its meta record lists, at about 5 bytes each. A record is written once a second while its log grows.
pub const STORED_TERMS_MAX: usize = 64;

/// Logs that are created together. The shard opens all of them in one pass, for which its other partitions wait.
pub const LOGS_MADE_AT_ONCE: usize = 32;

/// How much earlier than necessary a journaled segment may grow: at most half its size, and this much.
pub const EARLY_GROWTH_BYTES_MAX: u64 = 1024 * 1024;

/// How far a durable mark may lag, in ms: within it a damaged frame looks like a torn one.
pub const DURABLE_MARK_LAG_MS: i64 = 1000;

/// After this many zero bytes behind the end of a log, recovery looks for no further frames. A power cut may lose the first of
/// the last writes and keep a later one: a frame of the largest size fits between.
pub const TORN_GAP_BYTES: u64 = 2 * BATCH_BYTES_CEILING as u64;

/// Space that a log does not use for records, for entries that are needed on a full disk too. Half of it is for new log starts
/// and voters, the rest for a hundred elections.
pub const LOG_SPARE_BYTES: u64 = 16 * 1024;

/// After this many ms a log that was refused space asks for it again.
pub const PREPARE_RETRY_MS: i64 = 1000;

/// Space that a data folder reserves in advance, for what must be written before files can be removed from a full disk. The
/// state of about two thousand idempotent producers of a partition fits.
pub const RESERVE_BYTES: u64 = 1024 * 1024;

/// Zeros that a log writes at once after its last frame, while it syncs little and often. One sync has to wait for them.
pub const ZEROS_AHEAD_BYTES: usize = 256 * 1024;

/// A sync of at most this many bytes is small. For larger ones, writing each block twice costs more than it saves.
pub const SMALL_SYNC_BYTES: u64 = 72 * 1024;

/// Syncs of a log that follow each other within this many ms are frequent. Rounds of many logs take longer, and write no zeros.
pub const FREQUENT_SYNC_MS: u64 = 5;

/// After this many small and frequent syncs in a row a log expects more of them.
pub const SMALL_SYNCS_IN_A_ROW: u32 = 32;

/// A segment with more new bytes in a round is synced directly. Writing them twice would cost more than the sync.
pub const JOURNAL_WRITE_BYTES_MAX: usize = SMALL_SYNC_BYTES as usize;

/// Writes up to this size are journaled beyond the round's budget: a direct sync, with its metadata, would write as much.
pub const JOURNAL_TINY_WRITE_BYTES: u64 = 8 * 1024;

/// The most that one round journals, whatever its budget. A replay corrects flipped bits in blocks of up to twice this size.
pub const JOURNAL_BLOCK_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// The journal writes no zeros ahead of a block of this size. They would save few operations, and take bandwidth that is scarce then.
pub const JOURNAL_LARGE_BLOCK_BYTES: u64 = 64 * 1024;

/// The largest size of each of the journal's two files. Larger ones mean fewer checkpoints, and a longer replay.
pub const JOURNAL_FILE_BYTES: u64 = 32 * 1024 * 1024;

/// A checkpoint begins when the journal's current file is this old, so that deleted records do not linger in it.
pub const JOURNAL_AGE_MS: u64 = 60_000;

/// It also begins when nothing has been journaled for this long: an empty journal cannot be damaged.
pub const JOURNAL_IDLE_MS: u64 = 5000;

/// How often an idle disk thread looks after the journal and the meta log.
pub const JOURNAL_LOOK_MS: u64 = 1000;

/// The same while the journal has records, so that its mark is synced in time.
pub const JOURNAL_LIVE_LOOK_MS: u64 = 250;

/// How long the journal's mark may stay unsynced. After a power cut, the loss of newer blocks is not detected.
pub const JOURNAL_MARK_MS: u64 = 1000;

/// A mark that has been unsynced for this long is synced in parallel with the next block, so that no round waits for it.
pub const JOURNAL_MARK_SHARED_MS: u64 = 750;

/// A checkpoint spreads its syncs over at most this many steps.
pub const CHECKPOINT_STEPS_MAX: usize = 500;

/// The pause between two steps of a checkpoint.
pub const CHECKPOINT_PAUSE_MS: u64 = 10;

/// The size of a block of a clean file, unless it holds one larger batch. Damage costs whole blocks, and a read verifies them.
pub const CLEAN_BLOCK_BYTES: usize = 64 * 1024;

/// A clean file is synced after this many bytes, so that no sync of a producer's batch waits for more.
pub const CLEAN_SYNC_BYTES: u64 = 1024 * 1024;

/// How many times of past cleanings a replica remembers. Tombstones stay up to about a sixth longer than `delete.retention.ms`.
pub const CLEAN_CHECKPOINTS_MAX: usize = 16;

/// Younger records are never cleaned, so that a consumer which keeps up receives every record.
pub const CLEAN_AGE_MS_MIN: i64 = 2000;

/// Records with expired ids are cleaned about this often per id window, because the keys of the whole window are read each time.
pub const ID_CLEANINGS_PER_WINDOW: i64 = 8;

/// How long records with expired ids may wait for that cleaning after `max.compaction.lag.ms`.
pub const ID_OVERDUE_MS_MAX: i64 = 60 * 60 * 1000;

/// They may always wait this long, so that a short window does not give each batch a file of its own.
pub const ID_GRACE_MS_MIN: i64 = 1000;

/// How many transactions that span several segments a log remembers the markers of, so that no read loads all their indexes again.
pub const LONG_TRANSACTIONS_REMEMBERED: usize = 1024;

/// Producer ids from this one on belong to transactional producers, and no others do.
pub const TRANSACTIONAL_PRODUCER_IDS: i64 = 1 << 62;

/// How far after a loss a log is searched for transactions that began in it. An operator's request waits for these reads.
pub const LOSS_SEARCH_BYTES: u64 = 256 * 1024 * 1024;

/// Sparse ranges that are kept in memory for one segment, or returned by one search. Beyond it, neighbours are merged.
pub const SPARSE_RANGES_MAX: usize = 32;

/// Index files of sealed segments that one job syncs. Later jobs wait for it.
pub const INDEX_SYNCS_PER_JOB_MAX: usize = 4;

/// An index file without sparse ranges is rebuilt if two of its entries are this many offsets apart. A recovery skips more, and
/// hardly any batch has as many records.
pub const UNINDEXED_GAP_OFFSETS: i64 = 500_000;

/// A read ends after it has passed this many bytes of aborted batches and markers.
pub const READ_OMITTED_BYTES_MAX: usize = 4 * 1024 * 1024;

/// How many ranges of at least that size a log remembers.
pub const OMITTED_RANGES_REMEMBERED: usize = 64;

/// The ends of reads that an open segment remembers. A consumer that is further behind the others starts at the sparse index.
pub const BOOKMARKS_PER_SEGMENT_MAX: usize = 8;

/// The smallest unit that a disk writes or loses.
pub(crate) const SECTOR_BYTES: usize = 512;
