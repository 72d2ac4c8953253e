//! The limits of an HTTP connection, with their reasons.

use std::time::Duration;

/// How long the body of a rejected request is discarded: most clients read the response only after sending all of it.
pub(crate) const DISCARD_TIME: Duration = Duration::from_secs(1);

/// An idle HTTP/1.1 connection is closed after this time. The SDKs close theirs after a minute.
pub(crate) const IDLE_TIME: Duration = Duration::from_secs(75);

/// The buffers of an HTTP/1.1 connection, and so its headers; also the pieces in which a response is sent.
pub(crate) const BUFFER_BYTES: usize = 128 * 1024;

// HTTP/2, as on the gRPC listener.
pub(crate) const HEADERS_BYTES_MAX: u32 = 16 * 1024;
pub(crate) const STREAMS_PER_CONNECTION_MAX: u32 = 1024;
pub(crate) const EARLY_RESETS_MAX: usize = STREAMS_PER_CONNECTION_MAX as usize;
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 16 * 1024 * 1024;
pub(crate) const FRAME_BYTES_MAX: u32 = 256 * 1024;
pub(crate) const PING_TIME: Duration = Duration::from_secs(20);
