//! The limits of queues, with their reasons. Replicas must agree on those that a command checks: changing one needs a format level.
//!
//! The budgets in bytes add up to 15.5 MiB of a snapshot (29 MiB from format level 4), which fits into one frame together with groups and transactions.

use std::ops::RangeInclusive;

/// Queues of one coordinator partition: its leader looks at each with every tick.
pub const QUEUES_MAX: usize = 1_000;

/// Partitions of a queue when a topic is added: each scan names those that need records.
pub const PARTITIONS_MAX: usize = 10_000;

/// The names and values of a queue's annotations.
pub const ANNOTATION_BYTES_MAX: usize = 32 * 1024;

/// The definitions and positions of one coordinator partition's queues.
pub const FIXED_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// The same with the partitions that were added to topics later. Beyond it, no queue begins to read another partition.
pub const GROWN_BYTES_MAX: u64 = FIXED_BYTES_MAX + 512 * 1024;

/// From format level 4, an existing queue can still grow by [`SMALL_GROWTH_BYTES`] at a time up to this size.
pub const ALTERED_BYTES_MAX: u64 = FIXED_BYTES_MAX + 256 * 1024;

/// Enough for a few settings, or for the progress of a redrive.
pub const SMALL_GROWTH_BYTES: u64 = 1024;

/// Open records of one queue. Beyond it, the queue stops reading its topics.
pub const OPEN_RECORDS_MAX: u32 = 100_000;

/// The most that an open record, a lease or a parked key takes in a snapshot.
pub const ITEM_BYTES: u64 = 32;

/// When a coordinator partition has this many bytes of those, a queue admits only up to [`OPEN_RECORDS_RESERVED`].
pub const OPEN_BYTES_SHARED: u64 = 5 * 1024 * 1024;

/// Open records that a queue may have although others have used up the shared budget.
pub const OPEN_RECORDS_RESERVED: u64 = 100;

/// No lease begins above this. Admission alone cannot reach it, so expiring leases always make space.
pub const OPEN_BYTES_MAX: u64 = 9 * 1024 * 1024;

/// Replaces [`OPEN_BYTES_SHARED`] from format level 4: a queue admits up to this many records while its coordinator partition
/// uses fewer than this many bytes. So queues with many failing records leave space for the others.
pub const OPEN_TIERS: [(u64, u64); 3] = [(u64::MAX, 10 << 20), (10_000, 14 << 20), (1_000, 18 << 20)];

/// Replaces [`OPEN_BYTES_MAX`] likewise, by the size of a queue's own leases. A queue without a lease always gets one.
pub const LEASE_TIERS: [(u64, u64); 3] = [(u64::MAX, 18 << 20), (64 << 10, 22 << 20), (0, u64::MAX)];

/// Above this many bytes of open records, idle queues give up what they have read ahead.
pub const EVICTION_BYTES: u64 = 4 * 1024 * 1024;

/// A queue is idle after this many ms without a command. It is also the interval between evictions, which visit every queue.
pub const IDLE_MS: u64 = 2_000;

/// Open records of one key, so that a blocked key does not fill the queue.
pub const KEY_RECORDS_MAX: u32 = 200;

/// Parked keys of one queue: each admission visits them.
pub const PARKED_KEYS_MAX: u64 = 10_000;

/// Spans of records that leases have lost, remembered by one queue.
pub const LOST_SPANS_MAX: u32 = 10_000;

/// The same for one coordinator partition.
pub const LOST_SPANS_SHARED: u64 = 35_000;

/// Spans of finished records that a description returns, and that a seek takes.
pub const FINISHED_SPANS_MAX: usize = 10_000;

/// Records of one lease.
pub const LEASE_RECORDS_MAX: u32 = 1_000;

/// Bytes of one lease, unless it has only one record.
pub const LEASE_BYTES_MAX: u32 = 1024 * 1024;

/// The duration of a lease, and of one extension.
pub const LEASE_MS: RangeInclusive<u32> = 1_000..=3_600_000;

/// A lease with all its extensions, and the longest delay.
pub const HOLD_MS_MAX: u32 = 12 * 3_600_000;

/// The queue clock advances in steps of this size. Each deadline is one step later, so that none is early.
pub const CLOCK_STEP_MS: u64 = 100;

/// The longest fixed delay of a forwarding queue. A longer one probably has the wrong unit.
pub const FORWARD_DELAY_MS_MAX: i64 = 366 * 24 * 3_600_000;

/// The highest limit of delivery attempts, as in Pub/Sub.
pub const ATTEMPTS_MAX: u32 = 100;

/// A filter, as in Pub/Sub. It also bounds the depth of the parser's recursion.
pub const FILTER_BYTES_MAX: usize = 256;

/// While a last attempt is isolated, a lease keeps further ones from its client for this long. A job that hangs must not stop
/// the client.
pub const ISOLATION_MS: u64 = 30_000;

/// The name of a receiver.
pub const RECEIVER_BYTES_MAX: usize = 128;

/// Settlements in one request.
pub const SETTLEMENTS_MAX: usize = 10_000;

/// Records that the settlements of one request may visit. Only overlapping spans reach it; the rest of them are stale.
pub const SETTLE_VISITS_MAX: usize = 2 * OPEN_RECORDS_MAX as usize;

/// Records that a queue keeps ready, divided among its partitions: enough for several leases during one scan.
pub const READ_AHEAD_RECORDS: u64 = 8_000;

/// The same in bytes.
pub const READ_AHEAD_BYTES: u64 = 8 * 1024 * 1024;

/// A queue reads ahead into at most one in this many of the free places, so that little is lost if its receivers stop.
pub const READ_AHEAD_DIVISOR: u64 = 16;
