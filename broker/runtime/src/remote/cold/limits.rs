//! The limits of cold reads, each with its reason.

use std::time::Duration;

/// Requests to the store at a time. At 1 MiB and 30 ms each, they would fill 8 Gbit/s.
pub(super) const THREADS_MAX: usize = 32;

/// Reading ahead stops while this many downloads run or wait.
pub(super) const THREADS_AHEAD_MAX: usize = 24;

/// An idle thread exits after this time.
pub(super) const THREAD_IDLE: Duration = Duration::from_secs(10);

/// Downloads of one topic that wait for a thread. Further ones fail retriably.
pub(super) const WAITING_PER_TOPIC_MAX: usize = 4_096;

/// After this time the readers of a download get a retriable error, while it continues. Brokers wait 3 s for each other.
pub(super) const PATIENCE_MS: u64 = 2_500;

/// How long a failure is returned before the request is repeated.
pub(super) const FAILURE_KEPT_MS: u64 = 1_000;

/// The same for a missing or damaged object, which may cost a listing.
pub(super) const DEFECT_KEPT_MS: u64 = 3_000;

/// The shortest time between two log lines about failures.
pub(super) const LOG_INTERVAL_MS: u64 = 10_000;

/// A read must be able to pass 4 MiB of aborted batches within the cache.
pub(super) const CACHE_BYTES_MIN: usize = 8 * 1024 * 1024;

/// Headers get this fraction of the cache, so that records cannot evict the way to them.
pub(super) const HEADERS_SHARE: usize = 8;

/// The same for the results of lookups.
pub(super) const LOOKUPS_SHARE: usize = 64;

/// What an entry of the cache costs besides its contents.
pub(super) const ENTRY_BYTES: usize = 512;

/// A read up to this size is copied. Its slices would keep a much larger chunk in memory after its eviction.
pub(super) const COPIED_BYTES_MAX: usize = 256 * 1024;

/// Chunks that one read visits, on a shard's thread.
pub(super) const STEPS_PER_READ_MAX: usize = 64;

/// Chunks of about 1 MiB that are downloaded ahead of one reader.
pub(super) const AHEAD_CHUNKS_MAX: usize = 16;

/// All readers together get one chunk ahead for this much cache, so that chunks are read before they are evicted.
pub(super) const CACHE_BYTES_PER_AHEAD_CHUNK: usize = 3 * 1024 * 1024;

/// A reader that pauses for this long no longer counts.
pub(super) const CURSOR_KEPT_MS: u64 = 5_000;

/// How long a report of consumer lag waits for headers, before it estimates from the links at hand.
pub(super) const AGE_WAIT: Duration = Duration::from_millis(300);

/// Heads that are remembered, at about 200 bytes each. Forgetting one costs a request.
pub(super) const ROOTS_MAX: usize = 16_384;
