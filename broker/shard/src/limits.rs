//! The limits of a shard's logs, repairs and compactions, with their reasons. Those of the crates below are re-exported.

pub use caudal_broker_node::limits::*;

/// Frames that no durable index file describes, which a start after a crash must scan. It is half of the documented limit: the rest
/// is for the journal, and for what is written while index files are.
pub const UNINDEXED_BYTES_MAX: u64 = 512 * 1024 * 1024;

/// Each log may have this much in addition. Writing an index file costs more than scanning it.
pub const UNINDEXED_BYTES_PER_LOG: u64 = 64 * 1024;

/// Logs of a broker that write their index files at a time. Jobs that create segments may have to wait for all of them.
pub const INDEX_JOBS_MAX: usize = 64;

/// The segments of partitions that hold a state machine: their logs are snapshotted and cut.
pub const STATE_SEGMENT_BYTES: u64 = 1024 * 1024;

/// A move with a rate limit spreads each second's bytes over this many reads, so that it causes no bursts.
pub const MOVE_READS_PER_SECOND: u64 = 20;

/// After this long without a read for a new replica, a partition's writes count as backlog, to which the move's rate applies.
pub const WRITE_CREDIT_MS: u64 = 10_000;

/// Ticks between two retention checks of every log; a new segment or configuration is checked at once.
pub const RETENTION_TICKS: u64 = 100;

/// Jobs that a shard sends to the job thread at a time. Those of other shards wait for them.
pub const JOBS_AT_ONCE: usize = LOGS_MADE_AT_ONCE;

/// Ticks without an answer after which another replica is asked for damaged entries.
pub const REPAIR_ANSWER_TICKS: u64 = 30;

/// Ticks for which a repair keeps asking silent replicas, before other segments get their turn.
pub const REPAIR_SILENCE_TICKS: u64 = 300;

/// Ticks after which a repair is tried again that a file prevented, or that new replicas wait for.
pub const REPAIR_RETRY_TICKS: u64 = 100;

/// Ticks after which entries that no replica had are asked for again; that happens at once when another broker comes back.
pub const REPAIR_AGAIN_TICKS: u64 = 6000;

/// Ticks for which a repair must have failed before its replica may be replaced. An operator may free disk space meanwhile.
pub const REPAIR_FAILURE_TICKS: u64 = 600;

/// Ticks without another failure after which a failed repair is forgotten.
pub const REPAIR_FAILURE_EXPIRY_TICKS: u64 = 3 * REPAIR_RETRY_TICKS;

/// How much a replica verifies for one request of another, which sends about one a second. It always finishes a file.
pub const VERIFICATION_STEP_BYTES: usize = 64 * 1024 * 1024;

/// Ticks after the controller's last order for which a replica stays out of Raft. A recovery's command follows within seconds.
pub const RECOVERY_HOLD_TICKS: u64 = 300;

/// Indexes that a control log skips when it goes on without entries that it lost: they may have been used.
pub const CONTROL_ENTRIES_LEFT_OUT: u64 = 1_000_000;

/// More than one rebuild can set the catalog's counters ahead of the clock: it skips 2³² numbers, and a millisecond has 2¹².
pub const REBUILD_LEAD_MS: i64 = 1 << 21;

/// The most offsets that one run of the cleaner maps. Their bits take 8 MiB.
pub const KEY_MAP_OFFSETS_MAX: i64 = 64 * 1024 * 1024;

/// How much the cleaner reads between two checks for a pause or a cancellation.
pub const CLEANER_STEP_BYTES: usize = 1024 * 1024;

/// A log that has waited this many ms for the cleaner goes before dirtier ones.
pub const CLEANER_WAIT_MS_MAX: u64 = 10 * 60 * 1000;

/// The largest clean file. A broker with a compacted topic reserves as much disk space.
pub const CLEAN_FILE_BYTES: u64 = 32 * 1024 * 1024;

/// A clean file spans at most this fraction of `retention.ms`, because retention deletes whole files.
pub const CLEAN_FILES_PER_RETENTION: i64 = 8;

/// How many compacted logs a shard checks each second.
pub const CLEAN_LOOKS_PER_SECOND: usize = 1000;

/// Ticks after which a failed run of the cleaner is repeated.
pub const CLEAN_RETRY_TICKS: u64 = 50;

/// How many logs of a shard fetch compacted records at a time. Each has a message of about 1 MiB in flight.
pub const CLEAN_FETCHES_AT_ONCE: usize = 8;
