//! The limits of the gRPC listener, with their reasons. Those of the crates below are re-exported.

use std::time::Duration;

pub use caudal_broker_api::limits::*;

/// The largest gRPC message that the health and reflection services accept.
pub const SMALL_MESSAGE_BYTES_MAX: usize = 64 * 1024;

/// Subscriptions of one fetch stream.
pub const SUBSCRIPTIONS_PER_STREAM_MAX: usize = 10_000;

/// Bytes of batches in one message of a fetch stream: small enough that streams share a connection.
pub const FETCH_STREAM_MESSAGE_BYTES: usize = 1024 * 1024;

/// The longest time without a message on a fetch stream, unless the client asks for another one.
pub const FETCH_HEARTBEAT_MS_DEFAULT: u32 = 5_000;

/// The shortest and the longest such time that a client may ask for.
pub const FETCH_HEARTBEAT_MS: std::ops::RangeInclusive<u32> = 100..=60_000;

/// Answers that may wait in one fetch stream beside its batches; until some are sent, the broker reads no more requests.
pub const FETCH_STREAM_ANSWERS_MAX: usize = 64;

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

/// The stream window for distant clients. It equals Linux's largest default send buffer, so TCP is the limit instead.
pub const LARGE_STREAM_WINDOW_BYTES: u32 = 4 * 1024 * 1024;

/// While this many produce streams of a shard have large windows, new connections get the normal ones.
pub const LARGE_WINDOWS_MAX: usize = 16;

/// How long a new connection with large windows counts as such a stream. Opening one takes a few round trips.
pub const LARGE_WINDOW_RESERVATION: Duration = Duration::from_secs(2);

/// HTTP/2 flow-control window of a connection.
pub const CONNECTION_WINDOW_BYTES: u32 = 16 * 1024 * 1024;

/// Bytes of a large request that are read in one step, after which its turn may be over.
pub const STEP_BYTES: usize = 16 * 1024;

/// The largest HTTP/2 frame accepted. It is far above the default of 16 KiB, which makes transfers three times as fast. Each
/// busy connection has a buffer of this size.
pub const HTTP2_FRAME_BYTES_MAX: u32 = 256 * 1024;

/// The last frame of a message counts as read once the HTTP library has queued it, up to this size. Watching costs one more frame.
pub const UNWATCHED_FRAME_BYTES_MAX: usize = 256 * 1024;

/// The header lists of one request.
pub const HTTP2_HEADERS_BYTES_MAX: u32 = 16 * 1024;

/// The time between two pings of a silent connection, and the longest wait for the answer to one.
pub const HTTP2_PING_MS: u64 = 20_000;

/// Streams of one connection.
pub const STREAMS_PER_CONNECTION_MAX: u32 = 1024;

/// Streams of one connection that are cancelled before the broker has begun to serve them. One more closes the connection. While
/// the broker pauses, the deadlines of all open calls may pass.
pub const EARLY_RESETS_MAX: usize = STREAMS_PER_CONNECTION_MAX as usize;

/// A connection with `Consume` streams yields after reading this fraction of its window, so that they take their
/// acknowledgements. h2 closes a connection whose unread frames, at 256 bytes each, exceed half of its window. An acknowledgement
/// has at least 16 bytes, so one turn uses at most half of that budget.
pub const TURNS_PER_WINDOW: u32 = 64;

/// How often a `Watch` of the health service checks the broker's readiness.
pub const HEALTH_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A compressed message up to this size is decompressed on the shard's thread. Some clients compress every acknowledgement.
pub const INLINE_GZIP_BYTES_MAX: usize = 1024;

/// If such a message grows beyond this size, the reader pool decompresses it instead.
pub const INLINE_INFLATED_BYTES_MAX: usize = 16 * 1024;

/// How long a `Publish` that is written in part waits for a quota, unless its client's deadline ends it before.
pub const PUBLISH_THROTTLED_MS: u64 = 5 * 60 * 1000;

/// The memory of the requests that a `PublishStream` merges into one write, and of those that it reads ahead meanwhile. A request
/// with one small record takes about 1 KiB.
pub const PUBLISH_MERGED_BYTES: usize = 1024 * 1024;

/// How often a `PublishStream` checks whether its broker has withdrawn.
pub const PUBLISH_WITHDRAWAL_CHECK: Duration = Duration::from_secs(1);

/// Messages of one consumer session that are read in a tenth of a second; further ones wait.
pub const SESSION_MESSAGES: u32 = 100;

/// Answers that may wait in one consumer session; until some are sent, the broker reads no more of its messages.
pub const SESSION_ANSWERS_MAX: usize = 64;

/// Commits of one consumer session that wait for an earlier commit.
pub const SESSION_COMMITS_WAITING_MAX: usize = 64;

/// How much larger than its gRPC message a REST request may be: base64 alone adds a third.
pub const JSON_GROWTH: usize = 2;

/// A REST response is handed to its connection in pieces of this size, so that a client that stops reading is noticed.
pub const REST_PIECE_BYTES: usize = 64 * 1024;

/// How long the rest of a rejected REST request is read. Closing the connection earlier would hide the error from the client.
pub const DISCARD_MS: u64 = 2_000;

/// Records that one HTTP request reads.
pub const HTTP_RECORDS_MAX: usize = 1000;

/// Records that an HTTP request reads unless it says otherwise.
pub const HTTP_RECORDS_DEFAULT: usize = 100;

/// After this time, a page of a key's history is sent although it is not full. Proxies often wait for 30 s or 60 s.
pub const HTTP_HISTORY_MS: u64 = 10_000;

/// A response ends with the record that exceeds this size.
pub const HTTP_BODY_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The body of a request that writes records. By default, log shippers send up to 10 MiB.
pub const HTTP_POST_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The memory of its records, each with its own copy of the key and the headers. It equals that of a decompressed batch.
pub const HTTP_EXPANDED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// What each record counts in addition: its position and its framing in a batch, and later its part of the response.
pub const HTTP_RECORD_BYTES: usize = 64;

/// Records of this size are charged, and are copied into batches, in one step.
pub const HTTP_STEP_BYTES: usize = 128 * 1024;

/// A body up to this size is parsed on the shard's thread, unless it is encoded with a schema.
pub const HTTP_INLINE_BYTES_MAX: usize = 32 * 1024;
