//! All limits and defaults of the client, with their reasons.

use std::ops::RangeInclusive;
use std::time::Duration;

use caudal_proto::batch::Codec;

use crate::error::{Error, ErrorKind};
use crate::group::GroupConfig;

/// The default address of a broker.
pub const BROKERS_DEFAULT: &str = "127.0.0.1:7171";
/// How long one connection attempt may take.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// For how long the result of a name lookup stands in for a slow or failed one. An older address may belong to another cluster.
pub(crate) const LOOKUP_AGE_MAX: Duration = Duration::from_secs(30);
/// How long one request may take, including retries.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// After this time without a response, a read by key resumes at another broker. An idle one gets a response every five seconds.
pub(crate) const READ_SILENCE_MAX: Duration = Duration::from_secs(15);
/// How long a record may remain unacknowledged, including retries; like Kafka's `delivery.timeout.ms`.
pub const DELIVERY_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a batch waits for more records: less than a network round trip, but enough to fill batches.
pub const LINGER: Duration = Duration::from_millis(1);
/// The largest batch before compression, in bytes. A topic's `max.message.bytes` lowers it. With its request, it stays below 1 MiB,
/// which is nginx's default limit.
pub const BATCH_BYTES: usize = 1020 * 1024;
/// The smallest value of `batch_bytes`.
pub const BATCH_BYTES_MIN: usize = 1024;
/// The largest value of `batch_bytes`, which is the broker's upper limit for `max.message.bytes`.
pub const BATCH_BYTES_MAX: usize = 16 * 1024 * 1024;
/// How many bytes of unacknowledged records a producer holds. Above this, `send` waits.
pub const PRODUCER_BUFFER_BYTES: usize = 64 * 1024 * 1024;
/// After this many bytes `send_all` gives up the producer's lock, so that other senders and the task get it.
pub(crate) const BYTES_PER_LOCK: usize = 16 * 1024;

/// How long a producer relies on having seen that a queue forwards a topic.
pub(crate) const FORWARDED_RECHECK: Duration = Duration::from_secs(10);
/// How many batches of one partition may be unanswered: as many as a broker remembers for a producer.
pub const IN_FLIGHT_MAX: usize = 5;
/// How many batches wait in the queue of a produce stream until the transport takes them. The broker's window limits the bytes;
/// this limits the number.
pub const STREAM_QUEUE_BATCHES: usize = 128;
/// How many bytes of fetched batches a consumer holds, for all brokers together.
pub const CONSUMER_BUFFER_BYTES: usize = 32 * 1024 * 1024;
/// The smallest credit of a fetch stream.
pub const CREDIT_BYTES_MIN: usize = 64 * 1024;
/// The largest size of a batch after decompression. Brokers accept no larger ones.
pub const INFLATE_BYTES_MAX: usize = caudal_proto::batch::INFLATE_BYTES_MAX;
/// How long a fetch stream may be idle before the broker sends a heartbeat.
pub const FETCH_HEARTBEAT: Duration = Duration::from_millis(500);
/// A fetch stream that has received nothing for this many heartbeats is considered dead.
pub const FETCH_SILENT_HEARTBEATS: u32 = 3;
/// If a produce stream gets no response for this long, the client looks up the leader on another broker. If the leader has
/// changed, the stream is given up. A machine that is cut off from the network does not reset its connections.
pub const PRODUCE_SILENCE_MAX: Duration = Duration::from_millis(500);
/// How long a broker's advertised address is tried alone. Then a configured address is tried as well.
pub(crate) const ADVERTISED_HEAD_START: Duration = Duration::from_millis(250);
/// After this time, a new connection tries an advertised address again that was unreachable.
pub(crate) const DETOUR_AGE_MAX: Duration = Duration::from_secs(300);

/// The reason of a release or a rejection. Brokers keep no more.
pub(crate) const QUEUE_REASON_BYTES: usize = 512;

/// Any broker can serve metadata from memory. One that does not respond for this long is skipped. The next round
/// over all brokers waits twice as long.
pub const METADATA_PATIENCE: Duration = Duration::from_millis(500);
/// How often a group's consumer commits the offsets of handled records. After a crash, others handle again what was not
/// committed.
pub const AUTO_COMMIT: Duration = Duration::from_secs(2);
/// After this time without a heartbeat, a member of a group is removed.
pub const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
/// The shortest and the longest session timeout that brokers accept.
pub const SESSION_TIMEOUT_RANGE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(1800));
/// How long an application may take to release a partition.
pub const REBALANCE_TIMEOUT: Duration = Duration::from_secs(300);
/// The shortest and the longest rebalance timeout that brokers accept.
pub const REBALANCE_TIMEOUT_RANGE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(3600));
/// If a coordinator does not respond for this long, the client checks with other brokers whether the group has a new one.
pub const COORDINATOR_SILENCE_MAX: Duration = Duration::from_millis(800);
/// The largest number of offsets in one commit. The rest is sent with the next one.
pub const COMMIT_OFFSETS_MAX: usize = 1000;
/// How long a closing consumer tries to commit its offsets and to leave the group.
pub const GOODBYE_PATIENCE: Duration = Duration::from_secs(5);

/// Roughly the memory of a record that waits for a concurrent handler, without its key, value and headers.
pub(crate) const RECORD_OVERHEAD_BYTES: usize = 256;
/// How many messages wait in a session's queue until the transport takes them.
pub const SESSION_QUEUE_MESSAGES: usize = 16;
/// The wait before the first retry. It doubles up to [`BACKOFF_MAX`].
pub const BACKOFF_MIN: Duration = Duration::from_millis(20);
/// The longest wait before a retry.
pub const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// This many refusals in a row take some seconds. Then the log says why records are waiting.
pub(crate) const REFUSALS_TOLD: u32 = 8;

/// The pause before an error is repeated, and before a denied request is tried again. An application that logs errors and
/// continues writes one line in this time.
pub(crate) const ERROR_PAUSE: Duration = Duration::from_secs(1);
/// How often a consumer checks its partitions for its status: as often as an idle stream has heartbeats.
pub(crate) const CONSUMER_CHECK: Duration = FETCH_HEARTBEAT;
/// Brokers do not confirm a fetch subscription. One that they have not rejected within this time counts as accepted.
pub(crate) const FETCH_REJECTION_TIME: Duration = Duration::from_secs(1);
/// How long a member waits before it warns of a missing topic. Another service may be about to create it.
pub(crate) const SUBSCRIPTION_GRACE: Duration = Duration::from_secs(2);

/// The pause between a consumer's warnings that remote storage is unavailable.
pub(crate) const REMOTE_WARNING_PAUSE: Duration = Duration::from_secs(30);
/// Older metadata is requested again, so that new partitions are found.
pub const METADATA_AGE_MAX: Duration = Duration::from_secs(300);
/// The HTTP/2 window of one stream, in bytes: large enough that a fetch is limited only by its credit.
pub const STREAM_WINDOW_BYTES: u32 = 16 * 1024 * 1024;
/// The HTTP/2 window of one connection in bytes.
pub const CONNECTION_WINDOW_BYTES: u32 = 32 * 1024 * 1024;
/// The largest HTTP/2 frame that is accepted. Large frames cost less per byte.
pub const FRAME_BYTES_MAX: u32 = 1024 * 1024;
/// The largest gRPC message that is accepted or sent; the broker's limit is the same.
pub const GRPC_MESSAGE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// A connection without traffic is tested after this time.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);
/// If the probe gets no response within this time, the connection is closed.
pub const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);
/// How many messages wait in a fetch stream's queue until the transport takes them. Further ones wait in the consumer.
pub const FETCH_QUEUE_MESSAGES: usize = 1024;
/// How many topics one producer may write to. The metadata of each stays in memory as long as the producer exists.
pub const PRODUCER_TOPICS_MAX: usize = 10_000;
/// The largest profile, password, token or certificate file. A bundle of all public authorities has a quarter of this.
pub(crate) const SETTINGS_FILE_BYTES_MAX: u64 = 1024 * 1024;
/// A broker's token is renewed after half of its time, and at the latest after this.
pub(crate) const TOKEN_AGE_MAX: Duration = Duration::from_secs(3600);
/// How long a client with a certificate waits for a refusal of it before it speaks first; see `security/connector.rs`.
pub(crate) const CERTIFICATE_PATIENCE: Duration = Duration::from_millis(200);
/// How long a transaction may be open; like Kafka's `transaction.timeout.ms`.
pub(crate) const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(60);
/// The same for a processor, whose transactions are short. It bounds how long others wait after a crash.
pub(crate) const PROCESSOR_TIMEOUT: Duration = Duration::from_secs(10);
/// A request of a transaction is repeated after this time without a response, and then waits twice as long. Coordinators hold a
/// request for up to a second.
pub(crate) const TRANSACTION_PATIENCE: Duration = Duration::from_secs(2);

/// The same for an import, whose requests are large and share one connection.
pub(crate) const IMPORT_PATIENCE: Duration = Duration::from_secs(10);

/// How many topics the client changes or looks up in one request, so that it stays well below a broker's limit.
pub(crate) const TOPICS_PER_REQUEST: usize = 1000;

/// How many independent requests of one call are in flight. A broker allows 1,024 streams per connection.
pub(crate) const CONCURRENT_REQUESTS_MAX: usize = 128;

/// A transactional producer sends its batches when they have this many bytes together, so that they fit into one request.
pub(crate) const TRANSACTION_BUFFER_BYTES: usize = 8 * 1024 * 1024;
/// It also sends them when there are this many.
pub(crate) const TRANSACTION_BATCHES_MAX: usize = 1000;
/// The most input records in one transaction of a processor. It bounds the memory, and the work that a failure repeats.
pub(crate) const PROCESSOR_INPUT_RECORDS: usize = 10_000;
/// The same in bytes of keys and values.
pub(crate) const PROCESSOR_INPUT_BYTES: usize = 4 * 1024 * 1024;
/// The same in the time that an async function takes, so that a slow one does not delay its outputs.
pub(crate) const PROCESSOR_INPUT_TIME: Duration = Duration::from_millis(500);

/// The lease durations that brokers accept.
pub(crate) const QUEUE_LEASE_RANGE: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(3600);
/// The longest delay of a release that brokers accept.
pub(crate) const QUEUE_DELAY_MAX: Duration = Duration::from_secs(12 * 3600);
/// The longest name of a queue receiver. Brokers accept 128 bytes, including the suffix that the client adds.
pub(crate) const QUEUE_RECEIVER_NAME_BYTES: usize = 100;
/// The most records in one lease; the broker's limit is the same.
pub(crate) const QUEUE_RECEIVE_RECORDS: usize = 1000;
/// The most settlements in one request; the broker's limit is the same.
pub(crate) const QUEUE_SETTLEMENTS_MAX: usize = 10_000;
/// The duration of a receiver's long poll. Closing the receiver waits for it.
pub(crate) const QUEUE_RECEIVE_WAIT: Duration = Duration::from_secs(1);
/// After this time without a response, a receiver connects again, and then waits twice as long.
pub(crate) const QUEUE_RECEIVE_TIMEOUT: Duration = Duration::from_secs(5);
/// The default limit of prefetched records: two full leases in the buffer, and two in transit.
pub(crate) const QUEUE_PREFETCH_RECORDS: usize = 4 * QUEUE_RECEIVE_RECORDS;
/// Prefetching pauses while the buffered records have this many bytes.
pub(crate) const QUEUE_PREFETCH_BYTES: usize = 4 * 1024 * 1024;
/// How much work a receiver prefetches: enough to hide a round trip and a sync.
pub(crate) const QUEUE_PREFETCH_TIME: Duration = Duration::from_millis(100);
/// Older prefetched records are returned, so that a slow handler does not delay them. It is half of the shortest lease.
pub(crate) const QUEUE_PREFETCH_AGE_MAX: Duration = Duration::from_millis(500);
/// How often a receiver with leases checks which to extend or return.
pub(crate) const QUEUE_MAINTENANCE: Duration = Duration::from_millis(100);
/// How often a receiver checks whether its broker is still the queue's coordinator.
pub(crate) const QUEUE_COORDINATOR_CHECK: Duration = Duration::from_secs(5);
/// How often a receiver without records looks for the cause.
pub(crate) const QUEUE_STALL_CHECK: Duration = Duration::from_secs(15);
/// The size of one fetch while dead letters are listed.
pub(crate) const DEAD_LETTERS_FETCH_BYTES: u32 = 1024 * 1024;

/// The moves that raise a replication factor share this many slots. Small partitions move together, because the change of their
/// voters takes longer than the copy.
pub(crate) const REPLICATION_SLOTS: u64 = 64;
/// A move takes one slot for this many bytes of its partition.
pub(crate) const REPLICATION_SLOT_BYTES: u64 = 16 * 1024 * 1024;
/// The most slots of one move. Few large partitions share the bandwidth, so that each is protected early.
pub(crate) const REPLICATION_SLOTS_PER_MOVE: u64 = 16;
/// The rate of such a move. It only keeps the move from pinning its partition; `cluster.move_bytes_per_second` is the real limit.
pub(crate) const REPLICATION_RATE: u64 = 1 << 40;
/// The shortest pause between two polls of these moves.
pub(crate) const REPLICATION_PAUSE: Duration = Duration::from_millis(200);
/// In a large cluster, the pause is this many times the duration of a poll.
pub(crate) const REPLICATION_PAUSE_PER_POLL: u32 = 4;
/// How long errors are retried, and how long a broker may take to learn of a move.
pub(crate) const REPLICATION_PATIENCE: Duration = Duration::from_secs(60);
/// How long a plan waits for a broker that it needs. A busy broker can count as down for a moment.
pub(crate) const REPLICATION_DOWN_GRACE: Duration = Duration::from_secs(5);
/// New replicas leave this percentage of a disk free, as the controller's repairs do.
pub(crate) const REPLICATION_RESERVE_PERCENT: u64 = 5;
/// The upper limit of that reserve.
pub(crate) const REPLICATION_RESERVE_BYTES: u64 = 10 << 30;
/// A smaller partition counts as this size in a broker's load: it costs memory and files, and may grow.
pub(crate) const REPLICATION_WEIGHT_MIN: u64 = 1024 * 1024;
/// The size of one request of a schema import, which the broker appends as one batch.
pub(crate) const SCHEMA_IMPORT_BYTES: usize = 512 * 1024;
/// More schema ids than a registry is likely to assign between an export and its loss.
pub(crate) const SCHEMA_IDS_SKIPPED: i32 = 100_000;

/// How to reach a cluster.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ClientConfig {
    /// The first addresses to try, each as `HOST:PORT`. One that responds is enough.
    pub brokers: Vec<String>,
    /// How long one connection attempt may take.
    pub connect_timeout: Duration,
    /// How long one request may take, including retries.
    pub request_timeout: Duration,
    /// A name for the user agent, to distinguish clients in a broker's log.
    pub client_id: String,
    /// Connects only to `brokers`, which pass calls to the other brokers. Otherwise, that happens only for a broker that is
    /// unreachable at its advertised address.
    pub one_address: bool,
}

impl Default for ClientConfig {
    fn default() -> Self {
        ClientConfig {
            brokers: vec![BROKERS_DEFAULT.to_owned()],
            connect_timeout: CONNECT_TIMEOUT,
            request_timeout: REQUEST_TIMEOUT,
            client_id: concat!("caudal-client/", env!("CARGO_PKG_VERSION")).to_owned(),
            one_address: false,
        }
    }
}

impl ClientConfig {
    /// A configuration with these brokers: `HOST:PORT`, several separated by commas.
    pub fn new(brokers: &str) -> Self {
        let brokers =
            brokers.split(',').map(str::trim).filter(|b| !b.is_empty()).map(str::to_owned).collect();
        ClientConfig { brokers, ..ClientConfig::default() }
    }

    /// Refuses an empty list of brokers.
    pub(crate) fn check(&self) -> Result<(), Error> {
        if self.brokers.is_empty() {
            return Err(invalid("no broker address: specify at least one HOST:PORT"));
        }
        Ok(())
    }
}

/// When a record is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Acks {
    /// When it is synced on a majority; for a topic with `durability=memory`, when it is written on a majority.
    #[default]
    All,
    /// When it is written on the leader. It is lost if the leader is lost.
    Leader,
    /// Never: a record counts as sent when the transport has taken it.
    None,
}

impl Acks {
    /// The value in the message.
    pub(crate) fn wire(self) -> i32 {
        let acks = match self {
            Acks::All => caudal_proto::v1::Acks::All,
            Acks::Leader => caudal_proto::v1::Acks::Leader,
            Acks::None => caudal_proto::v1::Acks::None,
        };
        acks as i32
    }
}

/// How a producer batches, sends and retries records.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ProducerConfig {
    /// When a record is acknowledged.
    pub acks: Acks,
    /// The compression of whole batches. A batch that does not become smaller is sent uncompressed.
    pub codec: Codec,
    /// How long a batch waits for more records; batches that are opened meanwhile are sent with it. Zero sends what is there.
    /// Otherwise, if the producer has [`IN_FLIGHT_MAX`] batches in flight, one that is neither full nor flushed may also wait for
    /// the response to its partition's previous batch.
    pub linger: Duration,
    /// The largest batch before compression, in bytes. A lower `max.message.bytes` of the topic takes precedence.
    pub batch_bytes: usize,
    /// How many bytes of unacknowledged records are held. Above this, `send` waits and `try_send` fails.
    pub buffer_bytes: usize,
    /// Each record is written only once, even after retries. Always off with [`Acks::None`].
    pub idempotent: bool,
    /// How many batches of one partition may be unanswered, 1 to [`IN_FLIGHT_MAX`]. If the producer is not idempotent but waits
    /// for responses, it is 1, because a retry could otherwise be overtaken.
    pub in_flight: usize,
    /// How long a record may remain unacknowledged, including retries.
    pub delivery_timeout: Duration,
}

impl Default for ProducerConfig {
    fn default() -> Self {
        ProducerConfig {
            acks: Acks::All,
            codec: Codec::None,
            linger: LINGER,
            batch_bytes: BATCH_BYTES,
            buffer_bytes: PRODUCER_BUFFER_BYTES,
            idempotent: true,
            in_flight: IN_FLIGHT_MAX,
            delivery_timeout: DELIVERY_TIMEOUT,
        }
    }
}

impl ProducerConfig {
    /// Refuses values outside their ranges.
    pub(crate) fn check(&self) -> Result<(), Error> {
        if !(BATCH_BYTES_MIN..=BATCH_BYTES_MAX).contains(&self.batch_bytes) {
            return Err(invalid(format!(
                "batch_bytes={} must be between {BATCH_BYTES_MIN} and {BATCH_BYTES_MAX}",
                self.batch_bytes
            )));
        }
        if self.buffer_bytes < self.batch_bytes {
            return Err(invalid(format!(
                "buffer_bytes={} is less than batch_bytes={}: it must hold at least one batch",
                self.buffer_bytes, self.batch_bytes
            )));
        }
        if !(1..=IN_FLIGHT_MAX).contains(&self.in_flight) {
            return Err(invalid(format!(
                "in_flight={} must be between 1 and {IN_FLIGHT_MAX}",
                self.in_flight
            )));
        }
        if self.delivery_timeout <= self.linger {
            return Err(invalid(format!(
                "delivery_timeout={:?} must be longer than linger={:?}",
                self.delivery_timeout, self.linger
            )));
        }
        Ok(())
    }

    /// Whether batches carry a producer id and sequence numbers.
    pub(crate) fn with_sequences(&self) -> bool {
        self.idempotent && self.acks != Acks::None
    }

    /// How many batches of one partition may be unanswered.
    pub(crate) fn in_flight_per_partition(&self) -> usize {
        if self.with_sequences() || self.acks == Acks::None { self.in_flight } else { 1 }
    }
}

/// What a consumer does if its offset is not in the log (it was trimmed away, or is beyond the end).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum OutOfRange {
    /// Returns an error. The partition then stops until a seek.
    #[default]
    Fail,
    /// Continues at the first record of the log.
    Start,
    /// Continues at the end of the log.
    End,
}

/// How a consumer fetches and buffers. [`ConsumerBuilder`](crate::ConsumerBuilder) has settings that are not in here.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ConsumerConfig {
    /// How many bytes of fetched batches are held until the application takes them. A broker may exceed this by one batch.
    pub buffer_bytes: usize,
    /// The largest size of a batch after decompression. A larger one is an error.
    pub inflate_bytes_max: usize,
    /// What to do if the requested offset is not in the log.
    pub out_of_range: OutOfRange,
    /// How long a stream may be idle before the broker sends a heartbeat with the ends of the partitions.
    pub heartbeat: Duration,
    /// The group to which the consumer belongs, if any.
    pub group: Option<GroupConfig>,
}

impl Default for ConsumerConfig {
    fn default() -> Self {
        ConsumerConfig {
            buffer_bytes: CONSUMER_BUFFER_BYTES,
            inflate_bytes_max: INFLATE_BYTES_MAX,
            out_of_range: OutOfRange::Fail,
            heartbeat: FETCH_HEARTBEAT,
            group: None,
        }
    }
}

impl ConsumerConfig {
    /// Refuses values outside their ranges.
    pub(crate) fn check(&self) -> Result<(), Error> {
        if self.buffer_bytes < CREDIT_BYTES_MIN {
            return Err(invalid(format!(
                "buffer_bytes={} must be at least {CREDIT_BYTES_MIN}",
                self.buffer_bytes
            )));
        }
        if self.inflate_bytes_max == 0 {
            return Err(invalid("inflate_bytes_max=0 would reject every compressed batch"));
        }
        if self.heartbeat.is_zero() || self.heartbeat.as_millis() > u128::from(u32::MAX) {
            return Err(invalid(format!("heartbeat={:?} must be between 1ms and 49d", self.heartbeat)));
        }
        self.group.as_ref().map_or(Ok(()), GroupConfig::check)
    }
}

pub(crate) fn invalid(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Invalid, message)
}
