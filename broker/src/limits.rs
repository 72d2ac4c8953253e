//! Every bound of the broker, with its reason.

mod access;
mod clients;
mod clocks;
mod groups;
mod paced;
#[cfg(test)]
mod page_tests;
mod peers;
mod polling;
mod removals;
mod repairs;
mod room;
mod self_checks;
mod tls;

pub use access::*;
pub use clients::*;
pub use clocks::*;
pub use groups::*;
pub use paced::*;
pub use peers::*;
pub use polling::*;
pub use removals::*;
pub use repairs::*;
pub use room::*;
pub use self_checks::*;
pub use tls::*;

/// The largest record batch that a topic may allow (`max.message.bytes`). With its frame header it fits into a gRPC message of
/// [`GRPC_MESSAGE_BYTES_MAX`], and into an eighth of the smallest segment that such a topic may have.
pub const BATCH_BYTES_CEILING: usize = 16 * 1024 * 1024;

/// The default of `max.message.bytes`: Kafka's, 1 MiB and a batch header.
pub const BATCH_BYTES_DEFAULT: usize = 1_048_588;

/// The largest gRPC message that the broker accepts or sends.
pub const GRPC_MESSAGE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The largest gRPC message that the health and reflection services accept.
pub const SMALL_MESSAGE_BYTES_MAX: usize = 64 * 1024;

/// Partitions of one topic.
pub const PARTITIONS_PER_TOPIC_MAX: i32 = 10_000;

/// Replicas for each broker of the cluster, over all topics: each costs memory, files and a Raft group.
pub const REPLICAS_PER_BROKER_MAX: u64 = 20_000;

/// The smallest segment a topic may have: Kafka's.
pub const SEGMENT_BYTES_MIN: u64 = 1024 * 1024;

/// The largest command of the control partition: it is one Raft entry, and one message to a follower.
pub const COMMAND_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Topics named in one request.
pub const TOPICS_PER_REQUEST_MAX: usize = 10_000;

/// Partitions that the answer to such a request describes; a topic that is named twice counts twice.
pub const PARTITIONS_TOLD_MAX: usize = 200_000;

/// Memory that the description of one partition takes, about.
pub const PARTITION_TOLD_BYTES: usize = 200;

/// An answer that describes more partitions waits until its client has read enough of its other answers.
pub const PARTITIONS_TOLD_UNCOUNTED: usize = 2_000;

/// Partitions named in one produce or fetch request.
pub const ITEMS_PER_REQUEST_MAX: usize = 10_000;

/// Bytes of one produce call that are under way together. The records of all others wait for the sync that carries them.
pub const PRODUCE_CALL_BYTES_AT_ONCE: u64 = 4 * 1024 * 1024;

/// Subscriptions of one fetch stream.
pub const SUBSCRIPTIONS_PER_STREAM_MAX: usize = 10_000;

/// Plain records in one item of a unary produce: the shard's thread encodes them.
pub const PLAIN_RECORDS_MAX: usize = 100_000;

/// Uncompressed batches up to this size are made into plain records by the shard's thread, once for each fetch.
pub const PLAIN_AT_ONCE_BYTES: usize = 4 * 1024;

/// The largest size that one compressed batch may inflate to: what readers accept.
pub const INFLATE_BYTES_MAX: usize = caudal_proto::batch::INFLATE_BYTES_MAX;

/// The default of `message.timestamp.after.max.ms`: Kafka 4's.
pub const TIMESTAMP_AHEAD_MS_DEFAULT: i64 = 60 * 60 * 1000;

/// Batch bytes that one produce stream may have sent and that the broker has not answered yet.
pub const PRODUCE_WINDOW_BYTES: u64 = BATCH_BYTES_CEILING as u64 + PRODUCE_GRANT_BYTES;

/// The same for all producers on one shard's connections, whatever protocol they speak, since these batches lie in memory. When
/// a few producers use it up, each of the others may still send its equal share.
pub const STREAMED_BYTES_MAX: u64 = 32 * 1024 * 1024;

/// A produce stream grants bytes in steps of this size. Steps are large enough to cost nothing, and small enough that a batch
/// of [`BATCH_BYTES_CEILING`] always fits once the stream's earlier ones are answered.
pub const PRODUCE_GRANT_BYTES: u64 = 2 * 1024 * 1024;

/// Batches that one produce stream may have in flight; until some are answered, the broker reads no more of them.
pub const PRODUCE_IN_FLIGHT_MAX: usize = 4096;

/// A smaller batch is copied out of the receive buffer: a slice of it would keep the whole buffer in memory.
pub const COPY_BELOW_BYTES: usize = 4 * 1024;

/// Batch bytes of one partition that are proposed but not committed.
pub const PARTITION_UNCOMMITTED_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// Batch bytes of one shard that are proposed but not committed, over all its partitions.
pub const SHARD_UNCOMMITTED_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Bytes of batches in one fetch response.
pub const FETCH_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Bytes of batches in one message of a fetch stream: small enough that streams share a connection.
pub const FETCH_STREAM_MESSAGE_BYTES: usize = 1024 * 1024;

/// After a read of this size, the next one of the same partition is begun before the client asks. So a fetch begins 64 at most.
pub const READ_AHEAD_FROM_BYTES: usize = FETCH_BYTES_MAX / 64;

/// How long the result of such a read waits for its fetch.
pub const READ_AHEAD_KEPT_MS: u64 = 1_000;

/// The longest wait of a unary fetch.
pub const FETCH_WAIT_MS_MAX: u32 = 60_000;

/// The longest time without a message on a fetch stream, unless the client asks for another one.
pub const FETCH_HEARTBEAT_MS_DEFAULT: u32 = 5_000;

/// The shortest and the longest such time that a client may ask for.
pub const FETCH_HEARTBEAT_MS: std::ops::RangeInclusive<u32> = 100..=60_000;

/// Answers that may wait in one fetch stream beside its batches; until some are sent, the broker reads no more requests.
pub const FETCH_STREAM_ANSWERS_MAX: usize = 64;

/// How long the creation of a topic waits for the leaders of its partitions.
pub const CREATE_WAIT_MS: u64 = 5_000;

/// How long a change of topics waits for the cluster to use the command level that it needs.
pub const LEVEL_WAIT_MS: u64 = 1_000;

/// Memory that one decoded gRPC message may take, its own bytes included.
pub const REQUEST_BYTES_MAX: usize = 96 * 1024 * 1024;

/// Fields of one gRPC message and of the messages within it: each costs time. [`PLAIN_RECORDS_MAX`] records with a key, a
/// value, a time and two headers each have fewer.
pub const REQUEST_FIELDS_MAX: usize = 11 * PLAIN_RECORDS_MAX;

/// The same for one message of a stream, which the shard's thread decodes. One that commits 10,000 offsets has fewer.
pub const STREAM_MESSAGE_FIELDS_MAX: usize = 200_000;

/// From this many fields on, a message is decoded by the reader pool: on the shard's thread it would delay others by
/// milliseconds.
pub const LONG_FROM_FIELDS: usize = 16 * 1024;

/// The same for the memory that the decoded message takes.
pub const LONG_FROM_BYTES: usize = 4 * 1024 * 1024;

/// One string in a request: a name, a pattern, a configuration value. Most have far lower limits of their own, whose refusals
/// say more.
pub const TEXT_BYTES_MAX: usize = 1024 * 1024;

/// Smaller gRPC messages are decoded without estimating first what memory they take.
pub const WEIGHED_FROM_BYTES: usize = 16 * 1024;

/// HTTP/2 flow-control window of a stream: what a client may send before the broker reads it. It lies in memory for each
/// producer that has to wait. A stream carries this much in a round trip at most.
pub const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;

/// HTTP/2 flow-control window of a connection.
pub const CONNECTION_WINDOW_BYTES: u32 = 16 * 1024 * 1024;

/// How long an orderly stop waits for the clients' streams to end.
pub const STOP_GRACE_MS: u64 = 2_000;

/// File descriptors that connections may not use: logs and everything else need them.
pub const FILES_RESERVED: u64 = 512;

/// Memory maps that a replica has when its log has rolled and its newest segments are read.
pub const MAPS_PER_REPLICA: u64 = 5;

/// The time between two ticks of a shard. Missed ticks are not made up for.
pub const TICK_MS: u64 = 100;

/// Inputs that one pass of a shard handles: this bounds the time between two looks at the clock.
pub const INPUTS_PER_PASS_MAX: usize = 1024;

/// Partitions that one pass of a shard serves. The shard sends nothing during a pass, and other brokers must hear from it.
pub const TURNS_PER_PASS_MAX: usize = 512;

/// Replicas that one pass adds or removes. A large topic brings thousands at once. More than the disk makes in a round would
/// only wait there.
pub const ASSIGNMENTS_PER_PASS_MAX: usize = LOGS_MADE_AT_ONCE;

/// Inputs in a shard's mailbox; when it is full, senders wait.
pub const SHARD_INBOX_MAX: usize = 16 * 1024;

/// Bytes proposed to Raft in one step of one partition.
pub const PROPOSE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Batches whose sequences are remembered for each producer of a partition, as in Kafka.
pub const PRODUCER_BATCHES_REMEMBERED: usize = 5;

/// Producers remembered for each partition; the one that wrote longest ago is forgotten first.
pub const PRODUCERS_PER_PARTITION_MAX: usize = 100_000;

/// A producer that has not written for this long, by append time, is forgotten.
pub const PRODUCER_EXPIRY_MS: i64 = 24 * 60 * 60 * 1000;

/// A producer is not forgotten for its age while fewer than this many others have written since. Append times follow a clock,
/// and setting one forward must not expire producers that still write.
pub const PRODUCERS_KEPT: usize = 10;

/// How far back from the end of the log a shard's thread reads memory maps by itself; the reader pool reads older bytes.
pub const RECENT_TAIL_BYTES: u64 = 8 * 1024 * 1024;

/// Threads of the reader pool.
pub const READER_THREADS: usize = 4;

/// Threads of the reader pool that may inflate at a time: the others stay free for reads.
pub const INFLATING_AT_ONCE: usize = READER_THREADS / 2;

/// How long one request may look up timestamps on a thread of the reader pool: each may inflate a batch. Clients wait for five
/// seconds, and then ask again for what is left.
pub const TIMES_MS_MAX: u64 = 2_000;

/// Reads that may wait for the reader pool, of all shards; further readers wait to enqueue theirs.
pub const READS_WAITING_MAX: usize = 1024;

/// Ticks between two heartbeats of a partition's leader: half the shortest election timeout. Other brokers notice a dead leader
/// sooner, because its broker is silent. A single lost heartbeat can start an election only at a replica that drew the shortest
/// timeout.
pub const HEARTBEAT_TICKS: usize = 5;

/// Ticks between two heartbeats of a partition that rests.
pub const REST_TICKS: u32 = 40;

/// From this many replicas on a shard, its idle partitions rest. With fewer, heartbeats cost little, and are the sooner sign of
/// a leader that fails while its broker lives.
pub const RESTING_FROM_REPLICAS: usize = 500;

/// Ticks without a leader before a replica stands for election: from this to twice this, at random.
pub const ELECTION_TICKS: usize = 10;

/// After this many ticks the first replica of a new partition repeats its pre-vote request: the other replicas may not have had
/// their logs before, and would not have answered.
pub const FIRST_VOTES_TICKS: u64 = 5;

/// Entries after which a state machine is snapshotted and its log cut.
pub const SNAPSHOT_ENTRIES: u64 = 10_000;

/// Bytes of commands after which that happens too, however few entries they are.
pub const SNAPSHOT_LOG_BYTES: u64 = 16 * 1024 * 1024;

/// Ticks that a new coordinator adds to each member's session: for this long the old one may still have answered heartbeats.
pub const FAILOVER_GRACE_TICKS: u64 = 3 * ELECTION_TICKS as u64;

/// A coordinator that had no tick for this long commits an entry before it answers a heartbeat: another one may have taken
/// over.
pub const STOOD_STILL_MS: u64 = ELECTION_TICKS as u64 * TICK_MS;

/// Ticks after which a coordinator proposes again to expire a member, when the first proposal had no effect.
pub const EXPIRY_RETRY_TICKS: u64 = 10;

/// Requests that wait for a change of one group member.
pub const WATCHES_PER_MEMBER_MAX: usize = 4;

/// A partition that panicked is opened again once. If it panics again within this time, it stays closed.
pub const REOPEN_INTERVAL_MS: u64 = 60_000;

/// Above this many uncommitted bytes of a partition, `acks=leader` and `durability=memory` are answered only when the disk has
/// caught up. So unsynced data never grows further, and no producer is refused for it.
pub const EARLY_ANSWER_BYTES_MAX: u64 = PARTITION_UNCOMMITTED_BYTES_MAX / 2;

/// Ticks in a second.
pub const SECOND_TICKS: u64 = 10;

/// The segments of partitions that hold a state machine: their logs are snapshotted and cut.
pub const STATE_SEGMENT_BYTES: u64 = 1024 * 1024;

/// Sealed segments of one log that stay open and mapped after a read. With the active segments of [`PARTITIONS_PER_TOPIC_MAX`]
/// logs that stays below Linux's limit of 65,530 maps.
pub const SEALED_MAPS_PER_LOG_MAX: usize = 4;

/// The first size of a new log's file: its header, and room for the entries of fifty elections. Most logs of a large cluster
/// have no records.
pub const SEGMENT_EMPTY_BYTES: u64 = 8 * 1024;

/// The first size of a segment file that takes records; it grows by doubling.
pub const SEGMENT_FIRST_BYTES: u64 = 64 * 1024;

/// Logs that a shard creates in one round. Writes wait for it, and so do the votes of the partitions that were created before:
/// an election takes several rounds, and begins again if they take longer than its timeout.
pub const LOGS_MADE_AT_ONCE: usize = 32;

/// How far a durable mark may lag, in ms: within it a damaged frame looks like a torn one.
pub const DURABLE_MARK_LAG_MS: i64 = 1000;

/// The largest configuration file.
pub const CONFIG_FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The highest value of `shards`.
pub const SHARDS_MAX: u32 = 1024;

/// Bytes of applied entries that a leader keeps in memory for each partition, for followers that are slightly behind.
pub const RECENT_ENTRIES_BYTES: usize = 2 * 1024 * 1024;

/// Election events that are kept until they are logged.
pub const ELECTION_NEWS_MAX: usize = 64 * 1024;

/// Ticks by which a replica's election timeout advances in one tick of its shard, while its leader's broker does not answer.
pub const FAST_TICKS: usize = 4;

/// Ticks without a majority after which a leader tells another voter to stand for election, and after as many the next one.
pub const CUT_OFF_TICKS: u64 = 4;

/// How often a broker checks that it reaches a majority of the cluster.
pub const ISOLATION_CHECK_MS: u64 = 250;

/// How long a broker may be without a majority before it is not ready. Longer than a slow broker can count as down by mistake.
pub const ISOLATION_UNREADY_MS: u64 = 5_000;

/// A replica that is to become a voter counts as caught up when it lacks at most this many entries.
pub const CAUGHT_UP_ENTRIES: u64 = 64;

/// Ticks that a leader leads before it hands over to the preferred leader.
pub const BALANCE_TICKS: u64 = 300;

/// Ticks after which a leader tells all brokers its partitions' status again, even if nothing changed.
pub const STATUS_TICKS: u64 = 50;

/// How many ticks an orderly stop waits for other replicas to take over leadership.
pub const HAND_OVER_TICKS: u64 = 30;

/// Partitions whose replicas move at a time when a broker is being removed.
pub const MOVES_AT_ONCE: usize = 8;

/// Voters of the control partition; every other broker has a replica that does not vote.
pub const CONTROL_VOTERS: usize = 3;

/// Voters of the control partition of a cluster that began with five brokers.
pub const CONTROL_VOTERS_OF_FIVE: usize = 5;

/// Ticks without a completed sync, while writes wait for one, after which a disk counts as stalled: the longest election
/// timeout. A leader with such a disk is no better than a silent one.
pub const DISK_STALL_TICKS: u64 = 2 * ELECTION_TICKS as u64;

/// Ticks after a stall before a broker may get leaderships again.
pub const DISK_CALM_TICKS: u64 = 300;

/// Offsets that a partition skips when it goes on without a majority. Acknowledged records that are lost had offsets among
/// them, and none of these is given again.
pub const RECOVERY_OFFSETS_LEFT_OUT: i64 = 1_000_000;

/// Ticks for which a replica's report that it has no leader counts. The replica repeats it every second.
pub const REPORT_TICKS: u64 = 50;

/// Replicas without a leader that a shard reports in a second; if there are more, they take turns.
pub const REPORTS_PER_SECOND_MAX: usize = 1000;

/// Problems that a broker reports about itself at a time.
pub const PROBLEMS_TOLD_MAX: usize = 1000;
