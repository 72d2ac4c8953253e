//! The limits of replication and coordination, with their reasons. Those of the crates below are re-exported.

pub use caudal_broker_state::limits::*;

/// Batch bytes of one partition that are proposed but not committed.
pub const PARTITION_UNCOMMITTED_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// Batch bytes of one shard that are proposed but not committed, over all its partitions, if the broker has enough memory.
pub const SHARD_UNCOMMITTED_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// The same with the least memory. A lower limit would slow down ordinary load.
pub const SHARD_UNCOMMITTED_BYTES_MIN: u64 = 16 * 1024 * 1024;

/// Partitions with at most [`QUIET_PARTITION_BYTES`] may exceed the shard's budget by this fraction of it, because a few that
/// cannot commit fill it.
pub const SHARD_UNCOMMITTED_RESERVE_PART: u64 = 8;

/// How long a batch may wait for these budgets. It is below the request timeout of Kafka's clients, 30 s, so that they learn that
/// the batch was not written.
pub const BATCH_WAIT_TICKS: u64 = 20 * SECOND_TICKS;

/// The same while its partition commits nothing for lack of other replicas. Paced syncs alone take a third of this.
pub const QUORUM_WAIT_TICKS: u64 = 3 * SECOND_TICKS;

/// Enough for a batch of the default maximum size.
pub const QUIET_PARTITION_BYTES: u64 = 2 * 1024 * 1024;

/// Ticks between two heartbeats of a partition's leader: half the shortest election timeout. Other brokers notice a dead leader
/// sooner, because its broker is silent. A single lost heartbeat can start an election only at a replica that drew the shortest
/// timeout.
pub const HEARTBEAT_TICKS: usize = 5;

/// Ticks between two heartbeats of a partition that rests.
pub const REST_TICKS: u32 = 40;

/// After this many ticks the first replica of a new partition repeats its pre-vote request: the other replicas may not have had
/// their logs before, and would not have answered.
pub const FIRST_VOTES_TICKS: u64 = 5;

/// Bytes of commands after which that happens too, however few entries they are.
pub const SNAPSHOT_LOG_BYTES: u64 = 16 * 1024 * 1024;

/// Ticks that a new coordinator adds to each member's session: for this long the old one may still have answered heartbeats.
pub const FAILOVER_GRACE_TICKS: u64 = 3 * ELECTION_TICKS as u64;

/// Ticks after which a coordinator proposes again to expire a member, when the first proposal had no effect.
pub const EXPIRY_RETRY_TICKS: u64 = 10;

/// Requests that wait for a change of one group member.
pub const WATCHES_PER_MEMBER_MAX: usize = 4;

/// A partition that panicked is opened again once. If it panics again within this time, it stays closed.
pub const REOPEN_INTERVAL_MS: u64 = 60_000;

/// Ticks in a second.
pub const SECOND_TICKS: u64 = 10;

/// How long a rejection raises the warning of its budget: longer than the usual interval of health checks.
pub const BUDGET_REJECTION_TICKS: u64 = 600 * SECOND_TICKS;

/// For this long after its start, a broker announces its address with every tick, because it is not ready before that.
pub const EAGER_ANNOUNCEMENT_TICKS: u64 = 5 * SECOND_TICKS;

/// The most bytes of applied entries that a leader keeps in memory for each partition, while a follower lacks them.
pub const RECENT_ENTRIES_BYTES: usize = 2 * 1024 * 1024;

/// Election events that are kept until they are logged.
pub const ELECTION_NEWS_MAX: usize = 64 * 1024;

/// Ticks by which a replica's election timeout advances in one tick of its shard, while its leader's broker does not answer.
pub const FAST_TICKS: usize = 4;

/// Ticks without a majority after which a leader tells another voter to stand for election, and after as many the next one.
pub const CUT_OFF_TICKS: u64 = 4;

/// Ticks that a leader leads before it hands over to the preferred leader.
pub const BALANCE_TICKS: u64 = 300;

/// Ticks after which a leader tells all brokers its partitions' status again, even if nothing changed.
pub const STATUS_TICKS: u64 = 50;

/// How many ticks an orderly stop waits for other replicas to take over leadership.
pub const HAND_OVER_TICKS: u64 = 30;

/// How many ticks a transfer waits for the leader's last entries to be committed, which a stalled disk can prevent. The other
/// half of the election timeout is left for the election.
pub const HAND_OVER_COMMIT_TICKS: usize = ELECTION_TICKS / 2;

/// Voters of the control partition; every other broker has a replica that does not vote.
pub const CONTROL_VOTERS: usize = 3;

/// Voters of the control partition of a cluster that began with five brokers.
pub const CONTROL_VOTERS_OF_FIVE: usize = 5;

/// Ticks without a completed sync, while writes wait for one, after which a disk counts as stalled: the longest election
/// timeout. A leader with such a disk is no better than a silent one.
pub const DISK_STALL_TICKS: u64 = 2 * ELECTION_TICKS as u64;

/// Ticks after a stall before a broker may get leaderships again.
pub const DISK_CALM_TICKS: u64 = 300;

/// Ticks after which a broker asks the controller again whether its catalog is current.
pub const CONFIRMATION_REPEAT_TICKS: u64 = 5;

/// Ticks for which a replica's report that it has no leader counts. The replica repeats it every second.
pub const REPORT_TICKS: u64 = 50;

/// Replicas without a leader that a shard reports in a second; if there are more, they take turns.
pub const REPORTS_PER_SECOND_MAX: usize = 1000;

/// Entries of one such partition that are proposed but not applied: commands that arrive meanwhile gather for the next entry.
pub const GROUP_ROUNDS_AT_ONCE: usize = 2;

/// Bytes of commands above which such an entry takes no more, about.
pub const GROUP_ROUND_BYTES: usize = 1024 * 1024;

/// Bytes of commands that gather for the next entries.
pub const GROUP_GATHERED_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Further bytes for requests of at most [`GROUP_SMALL_REQUEST_BYTES`], so that large ones do not block joins and commits.
pub const GROUP_GATHERED_RESERVE_BYTES: usize = 2 * 1024 * 1024;

/// Enough for a commit of a hundred offsets.
pub const GROUP_SMALL_REQUEST_BYTES: usize = 16 * 1024;

/// Offsets beyond the commit that a leader may show and acknowledge. A later leader skips as many if they may be lost. So all
/// brokers of all releases must have the same number.
pub const EARLY_OFFSETS_MAX: i64 = 1_000_000;

/// Bytes after which a replica syncs before its second is over. Producers go on during that sync.
pub const PACED_BYTES_MAX: u64 = PARTITION_UNCOMMITTED_BYTES_MAX / 4;

/// The same in records.
pub const PACED_RECORDS_MAX: u64 = EARLY_OFFSETS_MAX as u64 / 2;

/// Bytes of entries in one message to a peer.
pub const PEER_MESSAGE_BYTES_MAX: u64 = 1024 * 1024;

/// Unanswered append messages of one partition to one peer.
pub const PEER_MESSAGES_IN_FLIGHT: usize = 64;

/// The same for a follower that catches up from the disk, whose messages have about 2 MiB. Half of them fill TCP's largest default
/// send buffer while the follower syncs the others.
pub const CATCH_UP_MESSAGES_IN_FLIGHT: usize = 4;

/// Seconds for which entries may block a partition, because most voters have no space for them or its leader cannot read them.
/// Then the leader asks another replica to take over.
pub const STUCK_SECONDS: u64 = 3;

/// Batches of unknown producers whose retry a partition waits for. Beyond that, some producers must retry more than once.
pub const AWAITED_RETRIES_MAX: usize = 1024;

/// Ticks after which a join or a request for a marker is repeated.
pub const TRANSACTION_REPEAT_TICKS: u64 = 3;

/// Ticks for which a request waits for the markers of the previous transaction, before its client is told to try again.
pub const TRANSACTION_HOLD_TICKS: u64 = 10;

/// How many idle producers a shard forgets in one second, so that its other work does not wait long.
pub const PRODUCERS_EXPIRED_AT_ONCE: usize = 20_000;

/// How often the age of an open transaction is replicated during its timeout. A restart prolongs it by at most one step.
pub const TRANSACTION_AGE_STEPS: u64 = 40;

/// The length of such a step. Most transactions end before the first.
pub const TRANSACTION_AGE_TICKS: std::ops::RangeInclusive<u64> = 10..=100;

/// Ticks for which a participant waits for the coordinator of a transaction. That is longer than an election takes.
pub const TRANSACTION_JOIN_TICKS: u64 = 50;

/// Batches of one producer that wait until their partition has joined the transaction.
pub const TRANSACTION_BATCHES_HELD_MAX: usize = 256;

/// Requests that wait for the markers of one transaction: every partition of the next one may repeat its join.
pub const TRANSACTION_REQUESTS_HELD_MAX: usize = 4 * TRANSACTION_PARTICIPANTS_MAX;

/// Open transactions in one partition.
pub const OPEN_TRANSACTIONS_MAX: usize = 10_000;

/// The highest end of an imported log. Half of all offsets remain for producers, so that no sum overflows.
pub const IMPORTED_OFFSET_MAX: i64 = 1 << 62;

/// How far the queue clock in the log may be behind while a record has a deadline. A failover adds this much to the deadlines.
pub const QUEUE_CLOCK_MS: u64 = 5_000;

/// How long a coordinator keeps a request for a lease. Its broker then repeats it, which shows that it still exists.
pub const QUEUE_WAIT_MS_MAX: u32 = 5_000;

/// Ticks after which an idle queue looks for new partitions and new leaders.
pub const QUEUE_DEMAND_TICKS: u64 = 20;

/// The size at which an upload begins, and at which its object ends. It bounds the memory of an upload.
pub const UPLOAD_BYTES: u64 = 32 << 20;

/// The first pause after a failed job of a tiered partition. It doubles with each failure, up to [`TIER_RETRY_MS_MAX`].
pub const TIER_RETRY_MS: u64 = 500;

/// Short, because the disk fills while uploads pause.
pub const TIER_RETRY_MS_MAX: u64 = 8_000;

/// The least time between two searches for a partition's expired objects, as for local retention.
pub const REMOTE_RETENTION_MS: u64 = 10_000;

/// Upload intervals from an election or a failure until a sweep. By then, late requests have usually arrived.
pub const FIRST_SWEEP_INTERVALS: u64 = 2;

/// Upload intervals between two sweeps, each of which lists the whole partition: a day by default.
pub const SWEEP_INTERVALS: u64 = 288;

/// For how long a check of objects allows deleting their local copies.
pub const REMOTE_CHECK_VALID_MS: u64 = 60_000;

/// The least time between two checks of an object that stays unreadable, however short the upload interval is.
pub const DEFECT_RECHECK_MS_MIN: u64 = 2_000;

/// How many of a partition's unreadable objects health names. `caudal remote verify` names all.
pub const DEFECTS_SHOWN: usize = 3;

/// The smallest segment that is sealed for `local.retention.bytes` or a nearly full disk: sealing costs several syncs.
pub const EVICTED_SEGMENT_BYTES_MIN: u64 = 1 << 20;

/// What a leader keeps beyond local retention for a follower, besides the segment that the follower is copying. It is ten
/// seconds of writes at 100 MiB/s, which is longer than a follower takes to start a new log.
pub const EVICTION_HOLD_BYTES_MAX: u64 = 1 << 30;

/// For how long it keeps them for a silent follower. A replica does not respond while it starts a new log.
pub const EVICTION_HOLD_SILENCE_MS: u64 = 10_000;

/// A sole replica with at most this many uncommitted bytes writes once per round. Larger writes overlap with the running sync.
pub const DEFERRED_WRITE_BYTES_MAX: u64 = 64 * 1024;

/// A smaller batch is copied out of the receive buffer: a slice of it would keep the whole buffer in memory.
pub const COPY_BELOW_BYTES: usize = 4 * 1024;

/// The largest block for such copies.
pub const SMALL_BATCHES_BLOCK_BYTES: usize = 16 * 1024;

/// Bytes of entries that are read at a time for a follower that is far behind. They travel in one message, with the batch that
/// crosses the limit. It is larger than [`PEER_MESSAGE_BYTES_MAX`], because the follower syncs each message. It is not much
/// larger, because other partitions wait while the follower's shard writes it.
pub const CATCH_UP_BYTES: usize = 2 * 1024 * 1024;

/// A broker that sent nothing for this long counts as down.
pub const PEER_SILENCE_MS: u64 = 300;

/// The longest such time, for a broker that was only slow: it doubles with each false alarm. By then the partitions' own
/// election timeouts have passed.
pub const PEER_SILENCE_MS_MAX: u64 = 8 * PEER_SILENCE_MS;

/// A connection between brokers whose bytes are not acknowledged, or not read, for this long is closed.
pub const PEER_UNACKED_MS: u32 = 5_000;

/// For how long health names the groups that have lost their offsets to make space: a day.
pub(crate) const EVICTIONS_REPORTED_TICKS: u64 = 24 * 3_600 * SECOND_TICKS;

/// How many of them it names for each coordinator. The log has all.
pub(crate) const EVICTIONS_NAMED_MAX: usize = 10;

/// A leader forgets the hashes of committed batches beyond this many. A lookup that has not covered those is repeated.
pub const RECENT_WRITES_MAX: usize = 4096;
