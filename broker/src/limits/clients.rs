//! Bounds of connections, and of what clients have in memory with them.

/// Response bytes that one connection has not read yet; above this the broker makes no further responses for it.
pub const RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The same for all connections of one client, on all shards.
pub const RESPONSE_BYTES_PER_CLIENT_MAX: usize = 4 * RESPONSE_BYTES_MAX;

/// Bytes of incompletely received gRPC messages of one shard: they lie in memory.
pub const INCOMPLETE_BYTES_MAX: usize = 512 * 1024 * 1024;

/// The same for one client (one address), on all shards and listeners. The largest Kafka request has 100 MiB, and others may
/// arrive beside it.
pub const INCOMPLETE_BYTES_PER_CLIENT_MAX: usize = 160 * 1024 * 1024;

/// Above this, a client's requests to the Kafka listener are read one at a time, so that the largest one still fits.
pub const INCOMPLETE_BYTES_TOGETHER: usize = 60 * 1024 * 1024;

/// A reserve for messages of which at most [`SHORT_MESSAGE_BYTES`] have arrived. Other clients at the same address may have
/// used up the rest, and heartbeats of group members must get through.
pub const INCOMPLETE_BYTES_FOR_SHORT: usize = 16 * 1024 * 1024;

/// See [`INCOMPLETE_BYTES_FOR_SHORT`].
pub const SHORT_MESSAGE_BYTES: usize = 64 * 1024;

/// Shards share a count of each client's memory, and update it in steps of this size: smaller changes cost no shared write.
pub const CLIENT_STEP_BYTES: usize = 256 * 1024;

/// Requests and streams that one shard serves at a time.
pub const REQUESTS_PER_SHARD_MAX: usize = 32 * 1024;

/// The same for one client: an idle stream takes some 30 KB.
pub const REQUESTS_PER_CLIENT_MAX: usize = REQUESTS_PER_SHARD_MAX / 4;

/// How long a shard works on long requests before it serves others, in µs.
pub const TURN_MICROS: u64 = 200;

/// How often it then looks at its sockets and runs what is ready: a short request passes about as many tasks.
pub const REST_ROUNDS: usize = 12;

/// A busy shard ends that rest after this many µs, so that long requests go on.
pub const REST_MICROS: u64 = 3 * TURN_MICROS;

/// Bytes of a large request that are read in one step, after which its turn may be over.
pub const STEP_BYTES: usize = 16 * 1024;

/// The same for partitions that are read or described.
pub const STEP_ITEMS: usize = 64;

/// The largest HTTP/2 frame accepted. It is far above the default of 16 KiB, which makes transfers three times as fast. Each
/// busy connection has a buffer of this size.
pub const HTTP2_FRAME_BYTES_MAX: u32 = 256 * 1024;

/// The header lists of one request.
pub const HTTP2_HEADERS_BYTES_MAX: u32 = 16 * 1024;

/// The time between two pings of a silent connection, and the longest wait for the answer to one.
pub const HTTP2_PING_MS: u64 = 20_000;

/// The default of `stall_timeout_ms`. A connection whose client reads nothing for this long is closed: unread responses pin
/// segments.
pub const STALLED_CONNECTION_MS: u64 = 30_000;

/// The valid values of `stall_timeout_ms`.
pub const STALL_TIMEOUT_MS: std::ops::RangeInclusive<u64> = 1_000..=3_600_000;

/// A new connection that has not begun its protocol within this time is closed.
pub const HANDSHAKE_MS: u64 = 10_000;

/// Connections of one shard. Further ones wait in the kernel's queue.
pub const CONNECTIONS_PER_SHARD_MAX: usize = 16 * 1024;

/// Streams of one connection.
pub const STREAMS_PER_CONNECTION_MAX: u32 = 1024;

/// Connections to the HTTP listener. The oldest is closed for the next one: a scrape takes milliseconds.
pub const HTTP_CONNECTIONS_MAX: usize = 64;

/// The head of one HTTP request, in bytes.
pub const HTTP_HEAD_BYTES_MAX: usize = 8 * 1024;

/// Header lines of one HTTP request.
pub const HTTP_HEADERS_MAX: usize = 64;

/// How long the head of an HTTP request may take to come.
pub const HTTP_HEAD_MS: u64 = 5_000;

/// How long an HTTP connection may last: one request, and its answer.
pub const HTTP_CONNECTION_MS: u64 = 30_000;

/// Metrics pages that may be in memory at a time, while they are made or sent: one has about 100 bytes for each series.
pub const HTTP_PAGES_MAX: usize = 4;

/// How long a metrics page waits for a shard or the disk thread; after that it leaves their figures out.
pub const HTTP_WAIT_MS: u64 = 2_000;
