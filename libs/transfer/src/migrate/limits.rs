//! The bounds and intervals of a migration.

use std::time::Duration;

/// The size of one fetch from the source. Each source broker may add one larger batch.
pub(super) const FETCH_BYTES: usize = 8 << 20;

/// How many fetches are being received or imported at once. With [`FETCH_BYTES`], this bounds the memory for records.
pub(super) const FETCHES: usize = 4;

/// The partitions in one fetch, so that the cost of a request does not grow with the size of the cluster.
pub(super) const FETCH_PARTITIONS: usize = 500;

/// How many lookups of offsets are sent to the source at once, each for up to [`FETCH_PARTITIONS`] and on its own connection.
pub(super) const LOOKUPS: usize = 4;

/// How long the source may take to find records that are known to exist, for example in tiered storage.
pub(super) const FETCH_WAIT: Duration = Duration::from_millis(500);

/// How often partitions without new records are polled. A long poll would occupy one of the [`FETCHES`].
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Empty polls before the target's end is advanced past markers and aborted records, which costs a log entry.
pub(super) const IDLE_POLLS: u32 = 20;

/// Consecutive empty responses for records that should exist, before this counts as an error.
pub(super) const EMPTY_FETCHES: u32 = 20;

/// The pause before a partition is tried again after an error.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Consecutive errors after which a copy with a fixed end gives up on a partition. A follower never gives up.
pub(super) const ATTEMPTS: u32 = 15;

/// The offsets at the end of a copy that are compared with the source before the copy continues.
pub(super) const COMPARED_OFFSETS: i64 = 16;

/// How many partitions are compared or sampled at once. Each holds one batch in memory.
pub(super) const COMPARISONS: usize = 4;

/// How many requests about groups, queues or schemas are sent at once. Each request to a registry needs its own connection.
pub(super) const REQUESTS: usize = 16;

/// The offsets in one request to the target. With 4 KiB of metadata each, they still fit a request.
pub(super) const OFFSETS_PER_COMMIT: usize = 500;

/// The pause between two updates of topics, partitions, settings and group offsets.
pub(super) const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// An update that takes longer is reported, because the last progress is out of date.
pub(super) const SLOW_UPDATE: Duration = Duration::from_secs(10);

/// A topic counts as behind if it lacks records that are older than this.
pub(super) const BEHIND_AFTER: Duration = Duration::from_secs(4);

/// How often unchanged group offsets are committed again. This finds commits and deletions in the target, and prevents expiry.
pub(super) const RECOMMIT_INTERVAL: Duration = Duration::from_secs(30);

/// How often users and ACLs are compared. Each export of password hashes is an audit event.
pub(super) const USERS_INTERVAL: Duration = Duration::from_secs(10);

/// The most ACLs that a broker accepts in one request.
pub(super) const ACLS_PER_REQUEST: usize = 1000;

/// The most users that a cluster accepts.
pub(super) const CLUSTER_USERS: usize = 10_000;

/// The most ACLs that a cluster accepts.
pub(super) const CLUSTER_ACLS: usize = 50_000;

/// The age at which a saved status is refreshed, and the topics per update. Each is a write to the control partition.
pub(super) const STATUS_AGE_MS: i64 = 60_000;
pub(super) const STATUS_REFRESHES: usize = 4;

/// The problems and the user names that one topic saves. All its annotations must fit into 64 KiB.
pub(super) const SAVED_PROBLEM_BYTES: usize = 24 << 10;
pub(super) const SAVED_USER_BYTES: usize = 32 << 10;

/// The shortest default quiet period. Timestamps do not reveal a slow producer that shares its topic with a fast one.
pub(super) const QUIET_PERIOD: Duration = Duration::from_secs(5);

/// How long a broker may take to report its settings. Their comparison is only advice, and must not hold up a cutover.
pub(super) const SETTINGS_TIMEOUT: Duration = Duration::from_secs(5);

/// How often a cutover looks at the source while it waits.
pub(super) const QUIET_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How far back a cutover looks for pauses between records: far enough for hourly jobs, and not across a night.
pub(super) const TRAFFIC_WINDOW_MS: i64 = 3 * 60 * 60 * 1000;

/// A pause that ended within this time always counts, because the clocks of producers differ.
pub(super) const RECENT_PAUSE_MS: i64 = 60_000;

/// The offsets that a failover skips by default, because the source may have assigned them to records that were not copied.
pub const FAILOVER_SKIP: u32 = 1_000_000;

/// The responses of one reading of a registry. Caudal stores 64 MiB, but a schema is read once for each of its subjects.
pub(super) const REGISTRY_BYTES_MAX: usize = 256 << 20;

/// The pause after copying schemas is this many times as long as the copy took, to limit the load on a large source.
pub(super) const REGISTRY_PAUSE_FACTOR: i64 = 4;

/// The longest name of a user or resource that a broker accepts in an ACL.
pub(super) const ACL_NAME_BYTES: usize = 249;
