//! Bounds of the search for damage, and of repairs.

use super::BATCH_BYTES_CEILING;

/// Ticks without an answer after which another replica is asked for damaged entries.
pub const REPAIR_ANSWER_TICKS: u64 = 30;

/// Ticks after which a repair is tried again that a file prevented, or that new replicas wait for.
pub const REPAIR_RETRY_TICKS: u64 = 100;

/// Ticks after which entries that no replica had are asked for again; that happens at once when another broker comes back.
pub const REPAIR_AGAIN_TICKS: u64 = 6000;

/// How long a request for records waits for their repair; then it is answered without them, and the client asks again.
pub const REPAIR_WAIT_MS: u64 = 10_000;

/// Partitions whose lost replicas are replaced at a time. Each is one failure from standing still, so more than when a broker is
/// removed. `cluster.move_bytes_per_second` limits their traffic together.
pub const REPLACEMENTS_AT_ONCE: usize = 64;

/// The pause between two rounds of the scrub.
pub const SCRUB_REST_MS: u64 = 300_000;

/// How often the scrub stores its position.
pub const SCRUB_KEPT_MS: u64 = 1_000;

/// The lowest value of `scrub.bytes_per_second`: a frame of the largest size must not take long.
pub const SCRUB_BYTES_PER_SECOND_MIN: u64 = 1024 * 1024;

/// Indexes that a control log skips when it goes on without entries that it lost: they may have been used.
pub const CONTROL_ENTRIES_LEFT_OUT: u64 = 1_000_000;

/// After this many zero bytes behind the end of a log, recovery looks for no further frames. A power cut may lose the first of
/// the last writes and keep a later one: a frame of the largest size fits between.
pub const TORN_GAP_BYTES: u64 = 2 * BATCH_BYTES_CEILING as u64;
