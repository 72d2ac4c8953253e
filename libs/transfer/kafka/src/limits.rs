//! The bounds of the client, with their reasons.

use std::time::Duration;

/// The time for each of a name lookup, a TCP connection and a TLS handshake.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a broker may send nothing during a request. A large response on a slow link may take longer in total.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(40);

/// The longest wait of a fetch, which must end well before [`SILENCE_MAX`].
pub(crate) const FETCH_WAIT_MAX: Duration = Duration::from_secs(10);

/// The most bytes that one fetch requests from one broker. Kafka's own default limit is 55 MiB.
pub(crate) const FETCH_BYTES_MAX: usize = 64 << 20;

/// A fetch divides its bytes among at most this many partitions of a broker. Each part may end with a partial batch, which is
/// wasted, so parts must not be small.
pub(crate) const FETCH_PARTS_MAX: usize = 8;

/// The largest response: above the largest batch that Kafka accepts by default (100 MiB), and the metadata of a million partitions.
pub(crate) const RESPONSE_BYTES_MAX: usize = 128 << 20;

/// The topics or groups in one request. The configuration of a topic takes about 2 KB.
pub(crate) const NAMES_PER_REQUEST: usize = 200;

/// Small requests that are sent on one connection before their responses are read. They fit into the socket's buffers.
pub(crate) const PIPELINED_REQUESTS: usize = 50;

/// The pauses before a request is repeated. They cover an election; the caller decides about longer outages.
pub(crate) const RETRY_PAUSES: [Duration; 4] = [
    Duration::from_millis(100),
    Duration::from_millis(300),
    Duration::from_millis(900),
    Duration::from_millis(1700),
];

/// The largest properties or PEM file. A bundle of all public CAs has about 250 KB.
pub(crate) const FILE_BYTES_MAX: u64 = 4 << 20;

/// One request to a schema registry, including the connection.
pub(crate) const REGISTRY_TIMEOUT: Duration = Duration::from_secs(15);

/// Its response: a list of all subjects, or a schema of 1 MiB in which every byte is escaped.
pub(crate) const REGISTRY_RESPONSE_BYTES_MAX: usize = 16 << 20;
