//! The limits of threads, sockets and disks, with their reasons. Those of the crates below are re-exported.

pub use caudal_broker_config::limits::*;
pub use caudal_broker_shard::limits::*;

/// File descriptors that connections may not use: logs and everything else need them.
pub const FILES_RESERVED: u64 = 512;

/// Of those, the file cache may always use this many. It also borrows the descriptors of replicas that the broker does not have.
pub const FILES_CACHED_MIN: u64 = 128;

/// Evicted files that may wait to be closed outside the shards. As many again are being closed.
pub const FILES_CLOSING_MAX: usize = 16;

/// The time between two sweeps for idle segments. One that was not read between two of them gives back its memory.
pub const FILE_SWEEP_MS: u64 = 10_000;

/// How long a sweep keeps the maps that it has replaced, until the responses that refer to them have been sent.
pub const REPLACED_MAP_MS: u64 = 1000;

/// Memory maps that a broker must be allowed for each replica: for its active segment, which has two during a sweep, and for the
/// file cache, unsent responses and the allocator.
pub const MAPS_PER_REPLICA: u64 = 5;

/// How many ticks a shard still replicates during a shutdown: for the handover of leaderships, and then for writes in flight.
pub const SHUTDOWN_REPLICATION_TICKS: u64 = HAND_OVER_TICKS + 2 * SECOND_TICKS;

/// Inputs that one pass of a shard handles: this bounds the time between two looks at the clock.
pub const INPUTS_PER_PASS_MAX: usize = 1024;

/// Partitions that one pass of a shard serves. The shard sends nothing during a pass, and other brokers must hear from it.
pub const TURNS_PER_PASS_MAX: usize = 512;

/// Replicas that one pass adds or removes. A large topic brings thousands at once. More than the job thread creates at once
/// would only wait there.
pub const ASSIGNMENTS_PER_PASS_MAX: usize = LOGS_MADE_AT_ONCE;

/// A broker has a replay thread for each core, but at least this many: one of them may be waiting for the disk.
pub const REPLAY_THREADS_MIN: usize = 2;

/// And at most this many, because each takes four of the reserved file descriptors.
pub const REPLAY_THREADS_MAX: usize = 16;

/// How much the `nice` value of replays, uploads, downloads and the cleaner is raised. Beside a busy shard they get a quarter of a core,
/// which lets them catch up.
pub const BACKGROUND_NICE: i32 = 5;

/// After a shard has sent this much to one client, it serves the others first.
pub const SEND_STEP_BYTES: usize = 256 * 1024;

/// A client whose socket stays full for this long is slow: its next batches may leave the page cache before they are sent.
pub const SLOW_CLIENT_MS: u64 = 100;

/// Reads that may wait for the reader pool, of all shards; further readers wait to enqueue theirs.
pub const READS_WAITING_MAX: usize = 1024;

/// Response bytes that one connection has not read yet; above this the broker makes no further responses for it.
pub const RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The same for all connections of one client, on all shards.
pub const RESPONSE_BYTES_PER_CLIENT_MAX: usize = 4 * RESPONSE_BYTES_MAX;

/// Shards share a count of each client's memory, and update it in steps of this size: smaller changes cost no shared write.
pub const CLIENT_STEP_BYTES: usize = 256 * 1024;

/// A new connection that has not begun its protocol within this time is closed.
pub const HANDSHAKE_MS: u64 = 10_000;

/// Connections for each shard and listener, which all of them pool. Further ones wait in the kernel's queue.
pub const CONNECTIONS_PER_SHARD_MAX: usize = 16 * 1024;

/// Connections that each listener has outside that pool, so that an operator can reach a full broker. They use reserved descriptors.
pub const CONNECTIONS_RESERVED_PER_LISTENER: usize = 16;

/// One read of an HTTP/1 connection. hyper doubles its buffer whenever a read fills it, and keeps it while the connection is idle,
/// so this is just below a power of two. hyper's own limit would also apply to the request's head.
pub const HTTP1_READ_BYTES_MAX: u64 = 16 * 1024 - 1;

/// What a socket may always buffer in each direction. It is the initial size of a receive buffer on Linux.
pub const SOCKET_BUFFER_BYTES_MIN: usize = 128 * 1024;

/// A socket's buffer is measured after this many bytes, so that small requests need no additional system call.
pub const SOCKET_SAMPLE_BYTES: usize = 64 * 1024;

/// A client is distant from this round-trip time on, at which a window of 1 MiB allows 500 MB/s.
pub const DISTANT_ROUND_TRIP: std::time::Duration = std::time::Duration::from_millis(2);

/// The receive buffer that is enough for a client that is not distant.
pub const NEARBY_BUFFER_BYTES: usize = 1024 * 1024;

/// How often a broker looks at its clock.
pub const CLOCK_LOOK_MS: u64 = 100;

/// How often a broker checks whether to log something about its clock.
pub const CLOCK_TOLD_MS: u64 = 1_000;

/// How soon a waiting read notices that the rate of its move has changed. At a low rate, it could wait for hours.
pub const MOVE_RATE_CHECK_MS: u64 = 500;

/// The highest override of it, which amounts to no limit.
pub const MOVE_BYTES_PER_SECOND_MAX: u64 = 1 << 40;

/// One frame from a peer. The largest message is a snapshot with [`PRODUCERS_PER_PARTITION_MAX`] producers and
/// [`PRODUCER_BATCHES_REMEMBERED`] batches of each; one with [`PEER_MESSAGE_BYTES_MAX`] of entries and a batch of
/// [`BATCH_BYTES_CEILING`] fits three times.
pub const PEER_FRAME_BYTES_MAX: usize = 64 * 1024 * 1024;

/// One frame of bulk traffic, which includes the snapshots of coordinators.
pub const PEER_BULK_FRAME_BYTES_MAX: usize = 256 * 1024 * 1024;

/// One frame of votes, heartbeats, answers and statuses.
pub const PEER_CONTROL_FRAME_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Messages of one envelope, and as many heartbeats, and as many statuses: each takes some hundred bytes when decoded.
pub const PEER_ENVELOPE_MESSAGES_MAX: usize = 32 * 1024;

/// Entries of one envelope.
pub const PEER_ENVELOPE_ENTRIES_MAX: usize = 256 * 1024;

/// Producers' batches in one envelope: those of one snapshot.
pub const PEER_ENVELOPE_PRODUCERS_MAX: usize = PRODUCERS_PER_PARTITION_MAX * PRODUCER_BATCHES_REMEMBERED;

/// Bytes of one envelope that encode lists of replicas: one byte of them becomes eight in memory.
pub const PEER_ENVELOPE_LIST_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Envelopes of one shard and class that wait for one peer's connection.
pub const PEER_QUEUE_ENVELOPES: usize = 1024;

/// Bytes of votes, heartbeats, answers and statuses that one shard may queue for one peer's connection.
pub const PEER_CONTROL_QUEUE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The longest time without a message on a control connection.
pub const PEER_PULSE_MS: u64 = 100;

/// After this long without a false alarm it is halved again.
pub const PEER_CALM_MS: u64 = 60_000;

/// The time between two looks for silent brokers.
pub const PEER_CHECK_MS: u64 = 50;

/// A second process with the same identity is refused if the first one sent something within this time.
pub const PEER_TWIN_MS: u64 = 1_000;

/// The first and the longest pause before the next attempt to connect to a broker.
pub const PEER_BACKOFF_MS: std::ops::RangeInclusive<u64> = 50..=1_000;

/// How long connecting to a broker may take.
pub const PEER_CONNECT_MS: u64 = 1_000;

/// How long a starting broker waits for name lookups. The C library asks its second name server after 5 s.
pub const PEER_FIRST_LOOKUP_MS: u64 = 6_000;

/// How long a hello and its answer may take.
pub const PEER_HELLO_MS: u64 = 2_000;

/// The largest hello, and the largest answer to one.
pub const PEER_HELLO_BYTES_MAX: usize = 4 * 1024;

/// Connections to the peer listener that have not said hello. The oldest is closed for the next one: a broker says
/// hello at once.
pub const PEER_HANDSHAKES_MAX: usize = 256;

/// Connections that a broker opens to another one at a time. Otherwise, when a broker starts, the thousands of handshakes of a
/// large cluster would displace each other.
pub const PEER_DIALS_AT_ONCE: usize = PEER_HANDSHAKES_MAX / 32;

/// Connections from one broker of the cluster. Each of its shards opens one for each of four classes and one for forwarded
/// requests, and each can overlap with its replacement.
pub const PEER_CONNECTIONS_PER_BROKER_MAX: usize = 2 * 5 * SHARDS_MAX as usize;

/// Connections for probes: each broker opens one.
pub const PEER_PROBERS_MAX: usize = 2048;

/// Health reports connections to a running broker that are missing for this long. Reconnecting takes a few seconds at most.
pub const PEER_LINKS_MISSING_MS: u64 = 10_000;

/// After this long a broker asks its cluster again about a broker that it does not know.
pub const PEER_LOOK_MS: u64 = 250;

/// Brokers that are known only because other brokers named them: the catalog does not have them yet.
pub const PEERS_INTRODUCED_MAX: usize = 64;

/// Leaders' statuses that a broker keeps for partitions that its catalog does not have yet: the catalog may lag.
pub const STATUSES_EARLY_MAX: u64 = 4096;

/// Connections of brokers that look for their cluster.
pub const PEER_QUESTIONERS_MAX: usize = 64;

/// The largest question, and the largest answer to one.
pub const PEER_QUESTION_BYTES_MAX: usize = 64 * 1024;

/// A connection for questions that asks nothing for this long is closed.
pub const PEER_QUESTION_WAIT_MS: u64 = 10_000;

/// How long the answer to a question may take: the control partition may have to commit first.
pub const PEER_ANSWER_MS: u64 = 10_000;

/// A shard that has lost its core while it polled does not poll for this many times as long. So it loses 1 % of its time at most.
pub const POLL_PAUSE_FACTOR: u64 = 100;

/// The longest such pause: the whole process may have been stopped.
pub const POLL_PAUSE_MICROS_MAX: u64 = 5_000_000;

/// Direct syncs that run at once, each on a thread that starts when it is first needed.
pub const DIRECT_SYNCS_MAX: usize = 64;

/// This many run at once however large they are, so that the disk has work while one of them writes its metadata.
pub const DIRECT_SYNCS_MIN: usize = 2;

/// What a smaller direct sync counts as. It takes two or three of a volume's operations, whose number is limited too.
pub const DIRECT_SYNC_BYTES_MIN: u64 = 32 * 1024;

/// What the direct sync of a tiny write counts as. Those are of new, grown or sealed segments. They come in hundreds, and would use
/// up the volume's operations.
pub const TINY_DIRECT_SYNC_BYTES: u64 = 256 * 1024;

/// The bytes that direct syncs may have at the disk. The minimum is what a volume of 125 MB/s writes in 8 ms.
pub const WRITE_WINDOW_BYTES: std::ops::RangeInclusive<u64> = (1 << 20)..=(16 << 20);

/// A round may journal one part in this many of the write window. With less, a burst on a volume that lacks operations sends so
/// many writes to direct syncs that the rounds stay slow for seconds.
pub const JOURNAL_WINDOW_PART: u64 = 2;

/// For up to this many shards, the disk thread checks that journaled segments are still in place, which leaves them more time.
/// More shards would saturate it, so they check their own.
pub const PATH_CHECK_SHARDS_MAX: usize = 4;

/// A round counts as delayed by other writes if it takes twice as long as the fastest recent one, and this much longer.
pub const ROUND_DELAY_MICROS: u64 = 2_000;

/// The fastest round is remembered for one to two times this long, because a volume's latency can change.
pub const FASTEST_ROUND_MICROS: u64 = 10_000_000;

/// After this long without a journaled write, direct syncs yield to nothing.
pub const WRITE_WINDOW_IDLE_MICROS: u64 = 1_000_000;

/// After a round, the disk thread waits for the shards' next ones for at most one part in this many of its duration.
pub const ROUND_GATHERING_PART: u64 = 4;

/// And at most this long.
pub const ROUND_GATHERING_MICROS_MAX: u64 = 1_000;

/// Bytes that are cut off a removed file at a time: a sync may have to wait for one such step.
pub const REMOVAL_STEP_BYTES: u64 = 4 * caudal_broker_fs::FOLIO_BYTES_MAX;

/// Smaller batches are copied to a socket, many with one system call.
pub const ZERO_COPY_BYTES_MIN: usize = 64 * 1024;

/// After this many ms a removed file that readers still use is tried again.
pub const REMOVAL_IN_USE_MS: u64 = 1000;

/// After this many ms a failed removal is tried, and logged, again.
pub const REMOVAL_RETRY_MS: u64 = 60_000;

/// The pause of the indexer once all key indexes are current. Searches index the newest records themselves.
pub const INDEXER_REST_MS: u64 = 50;

/// What the indexer reads of downloaded records at a time.
pub const INDEXER_REMOTE_READ_BYTES: usize = 1024 * 1024;

/// How long the indexer leaves a key index alone after an error.
pub const INDEXER_RETRY_MS: u64 = 1_000;

/// How often key indexes write their entries in memory to files, and check whether they are outdated.
pub const INDEXER_CHECKPOINT_MS: u64 = 30_000;

/// The memory for the newest entries of all key indexes. More would not make them faster. Filters get the rest of the share.
pub const KEY_INDEX_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The pause between two rounds of the scrub.
pub const SCRUB_REST_MS: u64 = 300_000;

/// How often the scrub stores its position.
pub const SCRUB_KEPT_MS: u64 = 1_000;

/// After this many ms a write that must be done and found the disk full is tried again.
pub const ROOM_WAIT_MS: u64 = 100;

/// How often a broker looks at the free space of its disk.
pub const DISK_LOOK_MS: u64 = 1_000;

/// Below this a disk counts as full: many batches need more than what is left.
pub const DISK_FULL_BYTES: u64 = 1024 * 1024;

/// A disk is nearly full when less than one part in this many of it is free, or less than [`DISK_SPARE_BYTES`] if that is less.
pub const DISK_SPARE_PART: u64 = 10;

/// The free space that is enough time to react, however large the disk is.
pub const DISK_SPARE_BYTES: u64 = 20 * 1024 * 1024 * 1024;

/// A thread that is at the same step for this many looks counts as stalled. Clients have given up on requests by then.
pub const STALLED_LOOKS: u32 = 10;

/// How often a broker checks that the files which it writes still have names. That takes one system call for each log.
pub const FILES_LOOK_MS: u64 = 5_000;

/// A disk with fewer free inodes is nearly full: a new log takes three.
pub const DISK_SPARE_INODES: u64 = 1_000;

/// How often the files of the cluster key and of own certificates are read and compared. File events can be missed.
pub const TLS_RELOAD_MS: u64 = 1_000;

/// The age at which a broker makes its certificates again.
pub const TLS_RENEW_MS: u64 = 24 * 3600 * 1000;

/// From this long before an own certificate expires, each renewal logs a warning.
pub const TLS_EXPIRY_WARNED_MS: u64 = 14 * TLS_RENEW_MS;

/// Handshakes that one listener of a shard computes before the shard's other tasks run again.
pub const TLS_HANDSHAKES_AT_ONCE: usize = 32;

/// Different reasons of failed TLS handshakes that one listener of a shard logs as warnings.
pub const TLS_FAILURES_LOGGED_MAX: usize = 32;

/// How often a broker tries to replace a connection to another broker that does not use the first cluster key.
pub const TLS_REDIAL_MS: u64 = 5_000;

/// Connections for forwarded requests that no shard has taken from the peer listener yet.
pub const FORWARD_CONNECTIONS_WAITING: usize = 64;

/// How long a broker may be without a majority before it is not ready. Longer than a slow broker can count as down by mistake.
pub const ISOLATION_UNREADY_MS: u64 = 5_000;

/// How long a failed request to remote storage is retried. Its cause must reach clients before their requests time out.
pub(crate) const REMOTE_RETRIES: std::time::Duration = std::time::Duration::from_secs(1);

/// How long a request to remote storage is awaited without progress. Listings of a busy store take seconds.
pub(crate) const REMOTE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);

/// The boot ids of other brokers that are remembered. Only those of recent controllers matter.
pub(crate) const KNOWN_BOOTS_MAX: usize = 1024;

/// The pause between two checks of all tiered partitions for the health report.
pub(crate) const REMOTE_HEALTH_INTERVAL: std::time::Duration = std::time::Duration::from_secs(2);

/// Upload lag is a problem above two upload intervals and this, which covers a slow upload and its retries.
pub(crate) const UPLOAD_LAG_GRACE: std::time::Duration = std::time::Duration::from_secs(60);
