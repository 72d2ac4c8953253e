//! The limits of the HTTP listener, with their reasons. Those of the crates below are re-exported.

pub use caudal_broker_api::limits::*;

/// Connections to the HTTP listener, which use reserved file descriptors. One is closed for the next: a scrape takes
/// milliseconds, and a browser reopens its idle connections.
pub const HTTP_CONNECTIONS_MAX: usize = 128;

/// The head of one HTTP request, in bytes. A browser sends the cookies of all applications on the same host.
pub const HTTP_HEAD_BYTES_MAX: usize = 64 * 1024;

/// Header lines of one HTTP request.
pub const HTTP_HEADERS_MAX: usize = 64;

/// How long the head of an HTTP request may take to come, and so how long an idle connection is kept.
pub const HTTP_HEAD_MS: u64 = 5_000;

/// How long a connection may take for one request, or to read its response.
pub const HTTP_STEP_MS: u64 = 30_000;

/// How much of a rejected form is read and discarded before its connection is reset.
pub const HTTP_DISCARDED_BYTES_MAX: u64 = 64 << 20;

/// Metrics pages that may be in memory at a time, while they are made or sent: one has about 100 bytes for each series.
pub const HTTP_PAGES_MAX: usize = 4;

/// Requests to the console whose form or page may be in memory at a time. Others wait.
pub const CONSOLE_REQUESTS_MAX: usize = 32;

/// The time for a request to the console. It is below [`HTTP_STEP_MS`], so that the browser gets an error page.
pub const CONSOLE_REQUEST_MS: u64 = 25_000;

/// A long download is sent in chunks of this size. The client has [`HTTP_STEP_MS`] to read each.
pub const DOWNLOAD_CHUNK_BYTES: usize = 64 * 1024;

/// The login form, which anybody may send. It contains the URL of a page, encoded twice.
pub const LOGIN_FORM_BYTES_MAX: usize = 256 * 1024;

/// How long a session of the console lasts: a working day.
pub const SESSION_MS: u64 = 12 * 60 * 60 * 1000;

/// How long a browser keeps the cookie. It outlasts the session, so that the login form can say that the session has expired.
pub const SESSION_COOKIE_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// Sessions of one user on a broker. A further login ends the oldest, so that a script cannot end the sessions of others.
pub const SESSIONS_PER_USER_MAX: usize = 100;

/// Sessions on a broker; each takes less than 1 KiB.
pub const SESSIONS_MAX: usize = 10_000;
