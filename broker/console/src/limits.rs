//! The limits of the console, each with its reason.

use std::time::Duration;

/// The largest body of a form: a record of 1 MiB, which is the default limit of a topic, triples if every byte is escaped.
pub const FORM_BYTES_MAX: usize = 4 << 20;

/// Parameters of one request. No form has more than twenty.
pub(crate) const PARAMETERS_MAX: usize = 100;

/// Rows on one page of a list.
pub(crate) const ROWS_PER_PAGE: usize = 100;

/// Records on one page, and in one response of the live tail.
pub(crate) const RECORDS_PER_PAGE: usize = 50;
pub(crate) const RECORDS_PER_POLL: usize = 100;

/// The bytes of a key, of a value or of all headers that a list of records shows, and that a record's own page shows.
pub(crate) const PREVIEW_BYTES: usize = 4 << 10;
pub(crate) const DETAIL_BYTES: usize = 256 << 10;

/// A match is highlighted only within these bytes of a value, because that search is outside the scan's time limit.
pub(crate) const HIGHLIGHT_BYTES: usize = 16 << 10;

/// What a download has in memory: the file of a page, or one part of the file of all results. Escapes can make it six times as
/// large as the records.
pub(crate) const DOWNLOAD_BYTES_MAX: usize = 64 << 20;

/// The records that the address of a download may list: as many as a live tail keeps.
pub(crate) const DOWNLOAD_PLACES_MAX: usize = 500;

/// One step of a download reads this many bytes or records, and then lets other scans take their turn.
pub(crate) const EXPORT_BYTES: usize = 4 << 20;
pub(crate) const EXPORT_RECORDS: usize = 10_000;

/// The same step in the download of a page, whose records may be far apart.
pub(crate) const EXPORT_SPARSE_BYTES: usize = 16 << 10;

/// How long a download waits for a leader that returns no records: a quota of 10 KB/s allows one fetch of 1 MiB in this time.
pub(crate) const EXPORT_QUOTA_WAIT_MS: u64 = 120_000;

/// JSON is not indented further than this. Otherwise its formatted size would grow with the square of its depth.
pub(crate) const JSON_INDENT_MAX: usize = 24;

/// The steps of a comparison of two schemas, each of which may take 4 bytes. They suffice for about 1,400 changed lines.
pub(crate) const COMPARISON_STEPS_MAX: usize = 1 << 20;

/// Partitions that are read together. The URL of the next page has an offset for each.
pub(crate) const PARTITIONS_PER_SCAN: i32 = 1000;

/// A scan stops after this many bytes or this time, and the page offers to continue.
pub(crate) const SCAN_BYTES: usize = 64 << 20;
pub(crate) const SCAN_MS: u64 = 2000;

/// A retry of dead letters stops after this time, and the page offers to continue. Its last write and its dry run must also fit
/// into the time of a request.
pub(crate) const REDRIVE_MS: u64 = 8000;

/// The requests that a confirmed trim has in flight. Each partition may need its own.
pub(crate) const PARTITIONS_AT_ONCE: usize = 256;

/// The time for one poll of the live tail, which must keep up with one poll per second.
pub(crate) const POLL_MS: u64 = 400;

/// Searches that run at the same time, and likewise other scans. Each may hold [`SCAN_BYTES`] and use one thread.
pub(crate) const SCANS_AT_ONCE: usize = 2;

/// How long a scan waits for its turn.
pub(crate) const SCAN_WAIT: Duration = Duration::from_secs(10);

/// The bytes that one fetch requests from all partitions, and normally from each.
pub(crate) const FETCH_BYTES: u32 = 8 << 20;
pub(crate) const PARTITION_FETCH_BYTES: u32 = 1 << 20;

/// Decoded records of one fetch from one partition. A decoded record may take twenty times its stored size.
pub(crate) const DECODED_RECORDS_MAX: usize = if cfg!(test) { 20 } else { 65_536 };

/// The length of a search text.
pub(crate) const SEARCH_BYTES_MAX: usize = 1000;

/// A longer key has no link to its history, because its escaped form must fit into a URL along with a cursor.
pub(crate) const LINKED_KEY_BYTES_MAX: usize = 1000;

/// After a search by key that takes this long, the page of a topic without a key index recommends one.
pub(crate) const SLOW_HISTORY_MS: u64 = 250;

/// The compiled size of a regular expression. In the worst case, the time for each byte searched grows with it.
pub(crate) const REGEX_BYTES_MAX: usize = 64 << 10;

/// How long a read and a write are retried, for example during an election.
pub(crate) const READ_PATIENCE: Duration = Duration::from_secs(5);
pub(crate) const WRITE_PATIENCE: Duration = Duration::from_secs(10);

/// How long a group's page waits for its explanation. For a new group that takes two seconds, and the script loads it later.
pub(crate) const EXPLANATION_WAIT: Duration = Duration::from_millis(120);

/// How long the overview waits for the balancer's status: longer than the controller does, but not for a lost quorum.
pub(crate) const BALANCER_WAIT: Duration = Duration::from_secs(4);

/// The JSON of one decoded key or value, and of all on a page. A few bytes of Avro can expand to any size.
pub(crate) const DECODED_BYTES_MAX: usize = 1 << 20;
pub(crate) const DECODED_PAGE_BYTES: usize = 16 << 20;

/// The parsed schemas that a scan holds for keys, and for values.
pub(crate) const SCHEMAS_PER_SCAN: usize = 32;

/// The newest versions that a value without an id may have, as in the broker's validation.
pub(crate) const BOUND_VERSIONS: usize = 20;

/// The lookups that may fail for keys, and for values. Each costs a request to the registry's leader.
pub(crate) const FAILED_LOOKUPS_MAX: usize = 16;

/// How long a scan waits for the registry before it shows bytes instead.
pub(crate) const SCHEMA_WAIT: Duration = Duration::from_secs(3);
