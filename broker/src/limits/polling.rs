//! Bounds of a shard's polling.

/// The largest `poll_us`. Waking a thread takes far less, so a longer wait gains nothing.
pub const POLL_MICROS_MAX: u64 = 10_000;

/// A shard that has lost its core while it polled does not poll for this many times as long. So it loses 1 % of its time at most.
pub const POLL_PAUSE_FACTOR: u64 = 100;

/// The longest such pause: the whole process may have been stopped.
pub const POLL_PAUSE_MICROS_MAX: u64 = 5_000_000;
