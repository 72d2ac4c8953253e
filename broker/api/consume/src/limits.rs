//! The limits of `Consume` streams, with their reasons.

use std::ops::RangeInclusive;

/// How long a stream waits for its first message.
pub(super) const OPEN_WAIT_MS: u64 = 30_000;

/// The largest adaptive window. If a handler suddenly turns slow, a rebalance waits for this many records.
pub const ADAPTIVE_WINDOW_MAX: usize = 500;

/// An adaptive window holds the records that its client handles in this time.
pub(super) const WINDOW_MICROS: u64 = 1_000_000;

/// The largest fixed window. The broker keeps an entry for each unacknowledged record.
pub const FIXED_WINDOW_MAX: usize = 100_000;

/// Bounds the memory of a client that reads ahead.
pub const UNACKNOWLEDGED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// How long a client may hold records without acknowledging any, unless it sets `ack_timeout_ms`.
pub(super) const ACK_TIMEOUT_MS_DEFAULT: u32 = 300_000;

pub(super) const ACK_TIMEOUT_MS: RangeInclusive<u32> = 1_000..=3_600_000;

/// The message size that gRPC libraries accept by default.
pub(super) const MESSAGE_BYTES_DEFAULT: usize = 4 * 1024 * 1024;

/// The least `max_record_bytes`: a skipped range with the longest topic name must fit.
pub(super) const MESSAGE_BYTES_MIN: usize = 1024;

/// A response with more than one record. The shard's thread copies it in one step.
pub const CONSUME_RESPONSE_BYTES: usize = 256 * 1024;

/// The most that is fetched or decoded at once, apart from a larger batch or record.
pub(super) const READ_BYTES_MAX: usize = 1024 * 1024;

/// A read takes this much for each record of the window, so that a slow client holds little, and changes partitions often.
pub(super) const READ_BYTES_PER_RECORD: usize = 2 * 1024;

/// The smallest read. It is also the size of reads and responses while memory is short.
pub(super) const SMALL_BYTES: usize = 16 * 1024;

/// While memory is short, a group that holds this much reads no more.
pub(super) const SCARCE_GROUP_BYTES: usize = 4 * SMALL_BYTES;

/// While memory is short, records wait this long for a client that takes nothing. Other groups may be waiting for their memory.
pub(super) const SCARCE_WAIT_MICROS: u64 = 100_000;

/// Groups that hold little may together take this multiple of the broker's or the user's budget.
pub(super) const OVERDRAFT_FACTOR: usize = 2;

/// Once that is used up too, a client that reads nothing for this many ticks is disconnected.
pub(super) const EXHAUSTED_TICKS_MAX: u32 = 2;

/// The least budget of a group: a batch of the default maximum size, its records, and their responses.
pub(super) const GROUP_BYTES_MIN: usize = 4 * 1024 * 1024;

/// The time between two commits, permission checks and empty responses.
pub(super) const TICK_MICROS: u64 = 1_000_000;

/// The session timeout of the member. If this broker freezes or its machine fails, its partitions wait that long.
pub(super) const SESSION_MS: u32 = 10_000;

/// Records are sent for this long after a heartbeat was sent. The rest of the session is for those that are on their way.
pub(super) const LEASE_MICROS: u64 = 9_000_000;

/// How often a stream that may not send checks whether its group has a coordinator again.
pub(super) const LEASE_CHECK_MICROS: u64 = 100_000;

/// A stream ends after this long without a heartbeat, so that its client tries another broker.
pub(super) const SILENCE_MICROS_MAX: u64 = 20_000_000;

/// The least time between two heartbeats without a change: a coordinator that is shutting down does not hold them.
pub(super) const HEARTBEAT_PAUSE_MICROS: u64 = 1_000_000;

/// The pause after a heartbeat, a commit or a lookup has failed.
pub(super) const RETRY_MICROS: u64 = 200_000;

/// How long a lookup of start offsets waits for a partition without a leader. Those of other partitions wait with it.
pub(super) const START_WAIT_MS: u64 = 2_000;

/// How long a stream that has to end waits for acknowledgements. An adaptive window takes a third of that.
pub const CONSUME_DRAIN_MS: u64 = 3_000;

/// How long the last commit may take. It outlasts an election.
pub(super) const LAST_COMMIT_MS: u64 = 10_000;

/// After that, the member's session expires instead.
pub(super) const LEAVE_MS: u64 = 2_000;

/// A stream that was opened on a withdrawn broker lasts this long. Its client may have no other broker.
pub(super) const WITHDRAWN_STREAM_MICROS: u64 = 30_000_000;

/// The first long poll after records. Only its end reports the offsets of transaction markers. The next ones double.
pub(super) const POLL_MS: u32 = 1_000;

/// The first pause before a read that has failed is repeated. The next ones double.
pub(super) const READ_PAUSE_MS: u32 = 50;

/// How often those two double.
pub(super) const DOUBLINGS_MAX: u32 = 4;

/// How long a read may take in addition to its long poll: longer than a leader waits for a repair.
pub(super) const READ_PATIENCE_MS: u64 = caudal_broker_api::limits::REPAIR_WAIT_MS + 2_000;
