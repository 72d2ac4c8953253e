//! The limits of serving queues, with their reasons. Those of their state are re-exported.

use std::time::Duration;

pub(crate) use caudal_broker_queues::limits::*;

/// How long a call is repeated through elections.
pub(crate) const PATIENCE: Duration = Duration::from_secs(10);

/// How long a call to a coordinator may take, including its retries and its wait for records.
pub(super) const COORDINATOR_WAIT: Duration = Duration::from_secs(30);

/// How long a list or a description waits for another broker, before it leaves that broker's part out.
pub(super) const DESCRIBE_WAIT: Duration = Duration::from_secs(2);

/// How long one read of records may take.
pub(super) const READ_WAIT: Duration = Duration::from_secs(5);

/// No further read of a lease's records begins after this many ms: they may lie in a thousand large batches.
pub(super) const READING_MS_MAX: u64 = 500;

/// After a failed read, a partition is left out for this many ms, so that the others are served meanwhile.
pub(super) const UNREADABLE_MS: u32 = 200;

/// Bytes of one read from one partition.
pub(super) const CHUNK_BYTES: usize = 1024 * 1024;

/// One read covers two leased records if at most about this many bytes lie between them. That costs less than a second read.
pub(super) const READ_GAP_BYTES: u64 = 64 * 1024;

/// A skipped record is looked for among this many offsets, because the last ones may be transaction markers.
pub(super) const EXAMPLE_OFFSETS: i64 = 8;

/// Bytes of that read.
pub(super) const EXAMPLE_BYTES: usize = 64 * 1024;

/// Header names of that record which a finding lists.
pub(super) const EXAMPLE_HEADERS_MAX: usize = 30;

/// Bytes of one read from all partitions.
pub(super) const READ_BYTES: usize = 4 * CHUNK_BYTES;

/// Uncompressed batches up to this size are indexed on the shard's thread.
pub(super) const INDEX_AT_ONCE_BYTES: usize = 64 * 1024;

/// The memory of a broker's indexed batches.
pub(super) const CACHE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// How long indexed batches are used, in ms. For that long, a record can be delivered after it was deleted.
pub(super) const CACHE_MS: u64 = 1_000;

/// How many fetches of other queues a read waits for, one after another, if they do not bring its records.
pub(super) const SHARED_ATTEMPTS: usize = 4;

/// Offsets that are this close may be in one batch: a publish request has at most as many messages.
pub(super) const NEARBY_OFFSETS: i64 = 1_000;

/// A queue whose filter skips all new records replicates its progress at most this often, in ms.
pub(super) const SKIPPED_MS: u64 = 2_000;

/// Definitions that a broker remembers; others take one more request to their coordinator.
pub(super) const DEFINITIONS_MAX: usize = 4_096;

/// Records that one entry admits, which keeps it short to apply.
pub(super) const ADMIT_RECORDS_MAX: usize = 10_000;

/// Records that one scan looks at, if its filter skips most.
pub(super) const SCAN_RECORDS_MAX: usize = 50_000;

/// A queue reads its topics for this many ms after the last request for a lease; longer than such a request waits.
pub(super) const FEEDING_MS: u64 = 10_000;

/// How often a coordinator looks for dead records.
pub(crate) const DEAD_LETTER_INTERVAL: Duration = Duration::from_millis(500);

/// The pause before dead letters that could not be written are tried again.
pub(crate) const DEAD_LETTER_RETRY: Duration = Duration::from_secs(2);

/// A receiver's reason for a release or a rejection. The rest is cut off.
pub(super) const REASON_BYTES_MAX: usize = 512;

/// The memory of a broker's reasons. Beyond it, the oldest are forgotten.
pub(super) const REASONS_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Records that get a reason from one request: its spans may name any number of offsets.
pub(super) const REASONS_PER_REQUEST_MAX: usize = 2000;

/// How often a record may become a dead letter. It ends a loop through several queues.
pub(crate) const DEAD_LETTER_HOPS_MAX: u32 = 8;

/// Dead letters whose queues a broker remembers, at about 30 bytes each. Beyond it, their counts are upper bounds or unknown.
pub(super) const LETTER_INDEX_MAX: usize = 200_000;

/// How long they are remembered after their queues were last listed or described, in ms.
pub(super) const LETTER_INDEX_KEPT_MS: u64 = 600_000;

/// No further read of them begins after this many ms of one request. The next request continues there.
pub(super) const LETTER_INDEX_READING_MS: u64 = 500;

/// A record counts as early if its delivery time is more than this many ms away. Times have about that resolution.
pub(super) const EARLY_MARGIN_MS: i64 = 1_000;

/// How long early records are reported after the last one, in ms.
pub(super) const EARLY_KEPT_MS: u64 = 24 * 3_600_000;

/// Records of parked keys that are tracked for one queue, at 16 bytes each. Beyond it, all later records count as unfinished.
pub(super) const BACKLOG_RECORDS_MAX: usize = 100_000;

/// The same for all queues of a broker, which get equal shares.
pub(super) const BACKLOG_RECORDS_SHARED: usize = 4_000_000;

/// How long those records are remembered after the queue was last listed or described, in ms.
pub(super) const BACKLOG_KEPT_MS: u64 = 60_000;

/// How long a list reads logs to find them, in ms; well below [`DESCRIBE_WAIT`]. The next request continues there.
pub(super) const BACKLOG_LIST_MS: u64 = 500;

/// The same for a description.
pub(super) const BACKLOG_DESCRIBE_MS: u64 = 2_000;

/// The same for a position that is copied; well below [`COORDINATOR_WAIT`].
pub(super) const BACKLOG_POSITION_MS: u64 = 8_000;

/// Blocked queues that one broker names in its health warnings.
pub(super) const WARNINGS_MAX: usize = 1_000;

/// Queues that one scan looks up because release 0.3.0 may have redriven records for them. Further records are delivered.
pub(super) const REDRIVE_LOOKUPS_MAX: usize = 16;

/// How often a broker looks for forwarders to start, and a blocked forwarder checks whether it can continue.
pub(crate) const FORWARD_INTERVAL: Duration = Duration::from_millis(500);

/// The holds of rungs end at multiples of this many ms. A record can be that much later.
pub(crate) const FORWARD_TICK_MS: u64 = 100;

/// How long a forwarder waits for records, and for a write; half of its default lease.
pub(crate) const FORWARD_WAIT: Duration = Duration::from_secs(5);

/// A new forwarder leaves its predecessor this many ms to settle what it has leased; a write and its settlement take less.
pub(crate) const FORWARD_TAKEOVER_MS: u32 = 2_000;

/// A forwarder holds as many records and bytes as this many full leases, which bounds its memory and the repeats after a crash.
pub(crate) const FORWARD_LEASES_MAX: u32 = 4;

/// Concurrent writes of one forwarder; more than a stalled partition gathers in [`FORWARD_WAIT`].
pub(crate) const FORWARD_WRITES_MAX: usize = 512;

/// From this many ms, lateness is a problem. A failover and the expiry of its leases take less.
pub(super) const FORWARD_LATE_MS: i64 = 30_000;

/// How long a forwarder's error is reported, in ms; longer than a write and its backoff.
pub(crate) const FORWARD_ERROR_MS: u64 = 20_000;

/// How often a forwarder looks for records that were written to its rungs while the clock was ahead.
pub(crate) const FORWARD_CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Only stamps that are this many ms ahead count then. The clocks of healthy brokers can differ by as much.
pub(crate) const FORWARD_CLOCK_MARGIN_MS: i64 = 10_000;

/// Rungs keep their finished records for at least this many ms, for backups and standbys that are behind.
pub(crate) const TRIM_INTERVAL_MS: i64 = 6 * 3_600_000;

/// How often a forwarder checks whether that interval is over.
pub(crate) const TRIM_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The retries of a new queue with delays: the backoff doubles from 10 s to an hour, so that 15 attempts span over six hours.
pub const DELAYS_ATTEMPTS: u32 = 15;
pub const DELAYS_BACKOFF_MIN_MS: u32 = 10_000;
pub const DELAYS_BACKOFF_MAX_MS: u32 = 3_600_000;

/// How long a share consumer's subscription counts after its heartbeat, in ms; several of its intervals.
pub(super) const SUBSCRIPTION_MS: u64 = 20_000;

/// Jobs in one list of waiting jobs, by default and at most.
pub(super) const WAITING_JOBS_DEFAULT: usize = 100;
pub(super) const WAITING_JOBS_MAX: usize = 1_000;

/// The bytes of a key and of a value in that list, and the most that one of its jobs takes.
pub(super) const WAITING_PREVIEW_BYTES: usize = 256;
pub(super) const WAITING_JOB_BYTES: usize = 1024;

/// The search for these jobs stops after this many bytes of records, or this many ms.
pub(super) const WAITING_SCAN_BYTES: u64 = 64 * 1024 * 1024;
pub(super) const WAITING_SCAN_MS: u64 = 5_000;

/// To count ready jobs, one list or description reads this many bytes of unread records, or for this many ms. Beyond that, it
/// reports a range.
pub(super) const READY_SCAN_BYTES: u64 = 8 * 1024 * 1024;
pub(super) const READY_SCAN_MS: u64 = 1_000;

/// A search through partitions first reads this many of them together, and waits this long for them.
pub(super) const READ_AHEAD_PARTITIONS: usize = 1_024;
pub(super) const READ_AHEAD_WAIT: Duration = Duration::from_millis(400);

/// How often a broker asks whether queues need the expired records of its partitions.
pub(crate) const RELEASE_INTERVAL: Duration = Duration::from_secs(2);

/// The held records of a topic on one broker up to which the topic accepts writes although the disk is nearly full. A few old
/// jobs are not the cause of that.
pub(crate) const HELD_BYTES_TOLERATED: u64 = 16 * 1024 * 1024;

/// How often a coordinator looks for recreated topics, if the catalog has changed.
pub(crate) const FOLLOW_INTERVAL: Duration = Duration::from_millis(500);

/// The longest time for which a record is postponed at once. The queue clock stands still during an outage, so the record's
/// delivery time is compared with the wall clock again after this.
pub(crate) const POSTPONE_MS_MAX: i64 = 10 * 60_000;
