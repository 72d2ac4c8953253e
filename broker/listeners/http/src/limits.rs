//! The limits of the HTTP listener, with their reasons. Those of the crates below are re-exported.

pub use caudal_broker_api::limits::*;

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
