//! The limits of settings, budgets and thread pools, with their reasons. Those of the crates below are re-exported.

pub use caudal_broker_node::limits::*;

/// The valid values of `memory_bytes`. The least holds the largest batch in each of its forms, from arrival to decompression.
pub const MEMORY_BYTES: std::ops::RangeInclusive<u64> = (256 << 20)..=(1 << 42);

/// By default a broker takes this fraction of the memory that it finds. The rest is for the page cache and for socket buffers.
pub const MEMORY_DEFAULT_PART: u64 = 2;

/// By default a broker has at most one shard for this much memory. With less, the smallest budgets of its shards would exceed it.
pub const MEMORY_BYTES_PER_SHARD: u64 = 32 * 1024 * 1024;

/// The broker accepts one connection for each this many bytes of `memory_bytes`. An idle connection needs less.
pub const CONNECTION_BYTES: u64 = 48 * 1024;

/// Large socket buffers may hold this part of `memory_bytes`. They are kernel memory, which comes out of the page cache.
pub const SOCKET_MEMORY_PART: u64 = 4;

/// With less memory than this, HTTP/2 windows are smaller in proportion.
pub const FULL_WINDOWS_MEMORY_BYTES: u64 = 1024 * 1024 * 1024;

/// The threads of a pool grow with the shards up to this number.
pub const POOL_THREADS_MAX: usize = 64;

/// The least number of threads in the reader pool.
pub const READER_THREADS: usize = 4;

/// The largest configuration file.
pub const CONFIG_FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The name of a webhook endpoint, which is part of a URL, a metric and each record.
pub const WEBHOOK_NAME_BYTES_MAX: usize = 64;

/// The highest value of `shards`.
pub const SHARDS_MAX: u32 = 1024;

/// Messages of [`CATCH_UP_BYTES`] that may be in memory at a time, over all shards.
pub const CATCH_UP_READS_AT_ONCE: usize = 16;

/// The lowest value of `cluster.move_bytes_per_second`.
pub const MOVE_BYTES_PER_SECOND_MIN: u64 = 1024 * 1024;

/// An envelope of this size is closed, and the next message begins another one.
pub const PEER_ENVELOPE_BYTES: usize = 4 * 1024 * 1024;

/// The least size of a queue for a peer, and of a shard's backlog, on a broker with little memory: one full envelope.
pub const PEER_BUFFER_BYTES_MIN: usize = PEER_ENVELOPE_BYTES;

/// Bytes of entries, and as many of snapshots, that one shard may queue for one peer's connection.
pub const PEER_QUEUE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Bytes of entries and snapshots from peers that one shard has not taken yet. Above this, their connections are not read.
pub const PEER_BACKLOG_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Bytes of votes, heartbeats, answers and statuses that one shard has not taken yet. More are dropped instead of left unread,
/// because heartbeats come on the same connections.
pub const PEER_CONTROL_BACKLOG_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The largest `poll_us`. Waking a thread takes far less, so a longer wait gains nothing.
pub const POLL_MICROS_MAX: u64 = 10_000;

/// The lowest value of `scrub.bytes_per_second`: a frame of the largest size must not take long.
pub const SCRUB_BYTES_PER_SECOND_MIN: u64 = 1024 * 1024;

/// The default of `stall_timeout_ms`. A connection whose client reads nothing for this long is closed: unread responses pin
/// segments.
pub const STALLED_CONNECTION_MS: u64 = 30_000;

/// The valid values of `offset_retention`: up to a hundred years, so that no date overflows.
pub const OFFSET_RETENTION_MS: std::ops::RangeInclusive<i64> = 1_000..=36_500 * 86_400_000;

/// The valid values of `stall_timeout_ms`.
pub const STALL_TIMEOUT_MS: std::ops::RangeInclusive<u64> = 1_000..=3_600_000;

/// `remote.cache_bytes`: at least the read-ahead of one consumer.
pub(crate) const REMOTE_CACHE_BYTES: std::ops::RangeInclusive<u64> = (32 << 20)..=(1 << 40);

/// `remote.upload_interval`. An upload to a bucket takes about as long as the minimum.
pub(crate) const UPLOAD_INTERVAL_MS: std::ops::RangeInclusive<u128> = 100..=86_400_000;

/// With several cleaners, each may have a key map of at least this size. It holds 5.5 million keys.
pub const KEY_MAP_BYTES_MIN: usize = 96 * 1024 * 1024;

/// A broker has one cleaner for this many shards, so that compaction leaves most cores to clients.
pub const SHARDS_PER_CLEANER: usize = 4;

/// More cleaners than this would only wait for the disk.
pub const CLEANERS_MAX: usize = 8;

/// The lowest `compaction.bytes_per_second`.
pub const CLEANER_BYTES_PER_SECOND_MIN: u64 = 1024 * 1024;

/// How many jobs of tiered partitions run at once on a broker with few shards and enough memory. Each holds at most one object in memory.
pub const UPLOAD_WORKERS: usize = 4;
