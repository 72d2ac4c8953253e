//! The limits of threads, sockets and disks, with their reasons. Those of the crates below are re-exported.

pub use caudal_broker_node::limits::*;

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

/// Inputs that one pass of a shard handles: this bounds the time between two looks at the clock.
pub const INPUTS_PER_PASS_MAX: usize = 1024;

/// Partitions that one pass of a shard serves. The shard sends nothing during a pass, and other brokers must hear from it.
pub const TURNS_PER_PASS_MAX: usize = 512;

/// Replicas that one pass adds or removes. A large topic brings thousands at once. More than the job thread creates at once
/// would only wait there.
pub const ASSIGNMENTS_PER_PASS_MAX: usize = LOGS_MADE_AT_ONCE;

/// The valid values of `memory_bytes`. The least holds the largest batch in each of its forms, from arrival to decompression.
pub const MEMORY_BYTES: std::ops::RangeInclusive<u64> = (256 << 20)..=(1 << 42);

/// By default a broker takes this fraction of the memory that it finds. The rest is for the page cache and for socket buffers.
pub const MEMORY_DEFAULT_PART: u64 = 2;

/// By default a broker has at most one shard for this much memory. With less, the smallest budgets of its shards would exceed it.
pub const MEMORY_BYTES_PER_SHARD: u64 = 32 * 1024 * 1024;

/// The memory that is allowed for one connection without requests.
pub const CONNECTION_BYTES: usize = 16 * 1024;

/// With less memory than this, HTTP/2 windows are smaller in proportion.
pub const FULL_WINDOWS_MEMORY_BYTES: u64 = 1024 * 1024 * 1024;

/// The threads of a pool grow with the shards up to this number.
pub const POOL_THREADS_MAX: usize = 64;

/// The least number of threads in the reader pool.
pub const READER_THREADS: usize = 4;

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

/// Frames that no durable index file describes, which a start after a crash must scan. It is half of the documented limit: the rest
/// is for the journal, and for what is written while index files are.
pub const UNINDEXED_BYTES_MAX: u64 = 512 * 1024 * 1024;

/// Each log may have this much in addition. Writing an index file costs more than scanning it.
pub const UNINDEXED_BYTES_PER_LOG: u64 = 64 * 1024;

/// Logs of a broker that write their index files at a time. Jobs that create segments may have to wait for all of them.
pub const INDEX_JOBS_MAX: usize = 64;

/// The segments of partitions that hold a state machine: their logs are snapshotted and cut.
pub const STATE_SEGMENT_BYTES: u64 = 1024 * 1024;

/// The largest configuration file.
pub const CONFIG_FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The name of a webhook endpoint, which is part of a URL, a metric and each record.
pub const WEBHOOK_NAME_BYTES_MAX: usize = 64;

/// The highest value of `shards`.
pub const SHARDS_MAX: u32 = 1024;

/// Response bytes that one connection has not read yet; above this the broker makes no further responses for it.
pub const RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The same for all connections of one client, on all shards.
pub const RESPONSE_BYTES_PER_CLIENT_MAX: usize = 4 * RESPONSE_BYTES_MAX;

/// Shards share a count of each client's memory, and update it in steps of this size: smaller changes cost no shared write.
pub const CLIENT_STEP_BYTES: usize = 256 * 1024;

/// A new connection that has not begun its protocol within this time is closed.
pub const HANDSHAKE_MS: u64 = 10_000;

/// Connections of one shard. Further ones wait in the kernel's queue.
pub const CONNECTIONS_PER_SHARD_MAX: usize = 16 * 1024;

/// How often a broker looks at its clock.
pub const CLOCK_LOOK_MS: u64 = 100;

/// How often a broker checks whether to log something about its clock.
pub const CLOCK_TOLD_MS: u64 = 1_000;

/// Bytes of entries that are read at a time for a follower that is far behind. They travel in one message, with the batch that
/// crosses the limit. It is larger than [`PEER_MESSAGE_BYTES_MAX`], because the follower syncs each message. It is not much
/// larger, because other partitions wait while the follower's shard writes it.
pub const CATCH_UP_BYTES: usize = 2 * 1024 * 1024;

/// Messages of [`CATCH_UP_BYTES`] that may be in memory at a time, over all shards.
pub const CATCH_UP_READS_AT_ONCE: usize = 16;

/// A move with a rate limit spreads each second's bytes over this many reads, so that it causes no bursts.
pub const MOVE_READS_PER_SECOND: u64 = 20;

/// How soon a waiting read notices that the rate of its move has changed. At a low rate, it could wait for hours.
pub const MOVE_RATE_CHECK_MS: u64 = 500;

/// After this long without a read for a new replica, a partition's writes count as backlog, to which the move's rate applies.
pub const WRITE_CREDIT_MS: u64 = 10_000;

/// The lowest value of `cluster.move_bytes_per_second`.
pub const MOVE_BYTES_PER_SECOND_MIN: u64 = 1024 * 1024;

/// The highest override of it, which amounts to no limit.
pub const MOVE_BYTES_PER_SECOND_MAX: u64 = 1 << 40;

/// One frame from a peer. The largest message is a snapshot with [`PRODUCERS_PER_PARTITION_MAX`] producers and
/// [`PRODUCER_BATCHES_REMEMBERED`] batches of each; one with [`PEER_MESSAGE_BYTES_MAX`] of entries and a batch of
/// [`BATCH_BYTES_CEILING`] fits three times.
pub const PEER_FRAME_BYTES_MAX: usize = 64 * 1024 * 1024;

/// One frame of bulk traffic, which includes the snapshots of coordinators. Below format level 4 they fit into
/// [`PEER_FRAME_BYTES_MAX`], which is all that older releases accept.
pub const PEER_BULK_FRAME_BYTES_MAX: usize = 256 * 1024 * 1024;

/// One frame of votes, heartbeats, answers and statuses.
pub const PEER_CONTROL_FRAME_BYTES_MAX: usize = 8 * 1024 * 1024;

/// An envelope of this size is closed, and the next message begins another one.
pub const PEER_ENVELOPE_BYTES: usize = 4 * 1024 * 1024;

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

/// The least size of a queue for a peer, and of a shard's backlog, on a broker with little memory: one full envelope.
pub const PEER_BUFFER_BYTES_MIN: usize = PEER_ENVELOPE_BYTES;

/// Bytes of entries, and as many of snapshots, that one shard may queue for one peer's connection.
pub const PEER_QUEUE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Bytes of votes, heartbeats, answers and statuses that one shard may queue for one peer's connection.
pub const PEER_CONTROL_QUEUE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Bytes of entries and snapshots from peers that one shard has not taken yet. Above this, their connections are not read.
pub const PEER_BACKLOG_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Bytes of votes, heartbeats, answers and statuses that one shard has not taken yet. More are dropped instead of left unread,
/// because heartbeats come on the same connections.
pub const PEER_CONTROL_BACKLOG_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The longest time without a message on a control connection.
pub const PEER_PULSE_MS: u64 = 100;

/// A broker that sent nothing for this long counts as down.
pub const PEER_SILENCE_MS: u64 = 300;

/// The longest such time, for a broker that was only slow: it doubles with each false alarm. By then the partitions' own
/// election timeouts have passed.
pub const PEER_SILENCE_MS_MAX: u64 = 8 * PEER_SILENCE_MS;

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

/// How long a hello and its answer may take.
pub const PEER_HELLO_MS: u64 = 2_000;

/// The largest hello, and the largest answer to one.
pub const PEER_HELLO_BYTES_MAX: usize = 4 * 1024;

/// A connection between brokers whose bytes are not acknowledged, or not read, for this long is closed.
pub const PEER_UNACKED_MS: u32 = 5_000;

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

/// The largest `poll_us`. Waking a thread takes far less, so a longer wait gains nothing.
pub const POLL_MICROS_MAX: u64 = 10_000;

/// A shard that has lost its core while it polled does not poll for this many times as long. So it loses 1 % of its time at most.
pub const POLL_PAUSE_FACTOR: u64 = 100;

/// The longest such pause: the whole process may have been stopped.
pub const POLL_PAUSE_MICROS_MAX: u64 = 5_000_000;

/// Ticks between two retention checks of every log; a new segment or configuration is checked at once.
pub const RETENTION_TICKS: u64 = 100;

/// Jobs that a shard sends to the job thread at a time. Those of other shards wait for them.
pub const JOBS_AT_ONCE: usize = LOGS_MADE_AT_ONCE;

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

/// Ticks without an answer after which another replica is asked for damaged entries.
pub const REPAIR_ANSWER_TICKS: u64 = 30;

/// Ticks for which a repair keeps asking silent replicas, before other segments get their turn.
pub const REPAIR_SILENCE_TICKS: u64 = 300;

/// Ticks after which a repair is tried again that a file prevented, or that new replicas wait for.
pub const REPAIR_RETRY_TICKS: u64 = 100;

/// Ticks after which entries that no replica had are asked for again; that happens at once when another broker comes back.
pub const REPAIR_AGAIN_TICKS: u64 = 6000;

/// The pause between two rounds of the scrub.
pub const SCRUB_REST_MS: u64 = 300_000;

/// How often the scrub stores its position.
pub const SCRUB_KEPT_MS: u64 = 1_000;

/// The lowest value of `scrub.bytes_per_second`: a frame of the largest size must not take long.
pub const SCRUB_BYTES_PER_SECOND_MIN: u64 = 1024 * 1024;

/// Indexes that a control log skips when it goes on without entries that it lost: they may have been used.
pub const CONTROL_ENTRIES_LEFT_OUT: u64 = 1_000_000;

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

/// The largest key map of the cleaner. It holds 5.5 million keys; more take several runs. With a bit for each offset and the
/// buffers for batches, a run stays below 128 MiB.
pub const KEY_MAP_BYTES: usize = 96 * 1024 * 1024;

/// A broker has one cleaner for this many shards, so that compaction leaves most cores to clients.
pub const SHARDS_PER_CLEANER: usize = 4;

/// More cleaners than this would only wait for the disk.
pub const CLEANERS_MAX: usize = 8;

/// The most offsets that one run of the cleaner maps. Their bits take 8 MiB.
pub const KEY_MAP_OFFSETS_MAX: i64 = 64 * 1024 * 1024;

/// How much the cleaner reads between two checks for a pause or a cancellation.
pub const CLEANER_STEP_BYTES: usize = 1024 * 1024;

/// A log that has waited this many ms for the cleaner goes before dirtier ones.
pub const CLEANER_WAIT_MS_MAX: u64 = 10 * 60 * 1000;

/// The lowest `compaction.bytes_per_second`.
pub const CLEANER_BYTES_PER_SECOND_MIN: u64 = 1024 * 1024;

/// The largest clean file. A broker with a compacted topic reserves as much disk space.
pub const CLEAN_FILE_BYTES: u64 = 32 * 1024 * 1024;

/// A clean file spans at most this fraction of `retention.ms`, because retention deletes whole files.
pub const CLEAN_FILES_PER_RETENTION: i64 = 8;

/// How many compacted logs a shard checks each second.
pub const CLEAN_LOOKS_PER_SECOND: usize = 1000;

/// Ticks after which a failed run of the cleaner is repeated.
pub const CLEAN_RETRY_TICKS: u64 = 50;

/// How many jobs of tiered partitions run at once on a broker with few shards and enough memory. Each holds at most one object in memory.
pub const UPLOAD_WORKERS: usize = 4;

/// How many logs of a shard fetch compacted records at a time. Each has a message of about 1 MiB in flight.
pub const CLEAN_FETCHES_AT_ONCE: usize = 8;
