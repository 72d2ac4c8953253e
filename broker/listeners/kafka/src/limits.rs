//! The limits of the Kafka listener, with their reasons. Those of the crates below are re-exported.

pub use caudal_broker_api::limits::*;

/// The most bytes that a read makes room for, unless a request is known to need more.
pub(super) const READ_BYTES: usize = 64 * 1024;

/// The least. A connection keeps a buffer of this size between requests, and no larger one.
pub(super) const READ_BYTES_MIN: usize = 1024;

/// The most pieces of memory in one write: Linux takes no more.
pub(super) const WRITE_PIECES_MAX: usize = 1024;

/// The most bytes that are reserved before they have arrived.
pub(super) const READ_AHEAD_MAX: usize = 1024 * 1024;

/// A connection that is silent for this long is closed.
pub(super) const IDLE_MS: u64 = 10 * 60 * 1000;

/// How long an isolated broker keeps the connection of a client that needs another broker. A tool can finish its requests.
pub(super) const REDIRECT_MS: u64 = 500;

/// Partitions in the fetch sessions of a shard's connections: each takes some hundred bytes.
pub(super) const SESSION_PARTITIONS_MAX: usize = 200_000;

/// What each of them counts against the broker's memory.
pub(super) const SESSION_PARTITION_BYTES: usize = 256;

/// The longest timeout of a `Produce` request.
pub(super) const PRODUCE_MS_MAX: u64 = 10 * 60 * 1000;

/// The least time that a `Produce` request waits for this broker's own disk: its timeout only bounds the wait for other replicas.
pub(super) const PRODUCE_LOCAL_MS: u64 = 30_000;

/// Rejected batches of one `Produce` request that get a message with their code. Each message can repeat the topic's name.
pub(super) const PRODUCE_MESSAGES_MAX: usize = 100;

/// A larger request is charged for what its elements become, until its response is built.
pub(super) const EXPANDS_FROM_BYTES: usize = 4 * 1024;

/// What an element of a request, such as a partition's number, takes once it is decoded and has its result.
pub(super) const ELEMENT_MEMORY_BYTES: usize = 256;

/// Unwritten batches of idempotent producers that a connection remembers: those in flight, and as many rejected ones.
pub(super) const UNWRITTEN_BATCHES_MAX: usize = 2 * PRODUCE_IN_FLIGHT_MAX;

/// The batches that an idempotent producer sends to one partition without waiting for a response.
pub(super) const IDEMPOTENT_BATCHES_IN_FLIGHT: usize = 5;

/// For how many pairs of a producer and a partition a connection remembers retriable errors, at least: one for each batch in flight.
/// It keeps at most twice as many.
pub(super) const RETRYING_PRODUCERS_KEPT: usize = PRODUCE_IN_FLIGHT_MAX;

/// The longest throttle time for the quota of fetched bytes, so that clients which ignore it do not time out. Fetches return no
/// records until the user is within its quota again.
pub(super) const FETCH_THROTTLE_MS_MAX: u64 = 10_000;

/// How far a user may be above a quota before a new connection no longer gets a request through.
pub(super) const QUOTA_DEBT_MS_MAX: u64 = 30_000;

/// Partitions in one `DescribeTopicPartitions` response: Kafka's default for `max.request.partition.size.limit`.
pub(super) const DESCRIBED_PARTITIONS_MAX: usize = 2000;

/// Characters of a client's name that are kept.
pub(super) const CLIENT_CHARS_MAX: usize = 100;

/// Groups whose start is remembered for `kafka.initial_rebalance_delay_ms`: the members of others join at once.
pub(super) const BEGINNINGS_MAX: usize = 10_000;

/// The heartbeat interval of share consumers: they learn of new topics and partitions within this time.
pub(super) const SHARE_HEARTBEAT_MS: u16 = 3_000;

/// A silent member of a share group is removed after Kafka's default session timeout.
pub(super) const SHARE_MEMBER_TIMEOUT_MS: u64 = 45_000;

/// A member id names the receiver of a queue. Clients use 22 or 36 bytes.
pub(super) const SHARE_MEMBER_ID_BYTES_MAX: usize = 128;

/// The memory of the share members and sessions of one client address: 15,000 members, or 400,000 fetched partitions.
pub(super) const SHARE_BYTES_PER_CLIENT_MAX: usize = 32 * 1024 * 1024;

/// The same for all clients of a broker.
pub(super) const SHARE_BYTES_MAX: usize = 4 * SHARE_BYTES_PER_CLIENT_MAX;

/// Assigned partitions in one `ShareGroupDescribe` response, which grows with members times partitions. Further ones are omitted.
pub(super) const SHARE_DESCRIBED_PARTITIONS_MAX: usize = 2_000_000;

/// How long releasing the records of share sessions may delay a shutdown.
pub(super) const SHARE_RELEASE_AT_SHUTDOWN_MS: u64 = 500;

/// A message before the login; tokens of OpenID providers have a few KiB.
pub const LOGIN_MESSAGE_BYTES_MAX: usize = 64 * 1024;

/// A connection moves to a shard after this many small batches in a row for it. A sticky partitioner switches sooner.
pub(super) const MOVE_AFTER_BATCHES: u32 = 1000;

/// Larger batches are faster if one thread receives them and another one writes them.
pub(super) const MOVE_BATCH_BYTES_MAX: usize = 64 * 1024;

/// Connections that one shard takes from others, so that the many producers of a busy partition do not all share its thread.
pub(super) const MOVED_CONNECTIONS_MAX: usize = 4;

/// How long `Metadata` lists a broker that is down. librdkafka must find a group's new coordinator first.
pub(crate) const DOWN_BROKER_LISTED_MS: u64 = 25_000;

/// How long librdkafka's `FindCoordinator` waits for an election. Later responses on its connection wait too.
pub(crate) const COORDINATOR_WAIT_MS: u64 = 3000;

/// How often it checks meanwhile.
pub(crate) const COORDINATOR_POLL_MS: u64 = 25;

/// How long a leader serves a consumer that has returned from a follower, before it sends it to a follower again.
pub(crate) const READ_REPLICA_INTERVAL_MS: u64 = 60_000;
