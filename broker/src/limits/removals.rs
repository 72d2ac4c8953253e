//! Bounds of retention, and of how removed files give back their disk space.

/// Ticks between two retention checks of every log; a new segment or configuration is checked at once.
pub const RETENTION_TICKS: u64 = 100;

/// Logs that a shard removes in one round: the writes of all shards wait for a round.
pub const LOGS_REMOVED_AT_ONCE: usize = 32;

/// Bytes that are cut off a removed file at a time: a sync may have to wait for one such step.
pub const REMOVAL_STEP_BYTES: u64 = 8 * 1024 * 1024;

/// After this many ms a removed file that readers still use is tried again.
pub const REMOVAL_IN_USE_MS: u64 = 1000;

/// After this many ms a failed removal is tried, and logged, again.
pub const REMOVAL_RETRY_MS: u64 = 60_000;
