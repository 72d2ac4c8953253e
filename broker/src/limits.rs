//! The limits of the server, with their reasons. Those of all other crates are re-exported.

#[cfg(test)]
mod page_tests;

pub use caudal_broker_grpc::limits::*;
pub use caudal_broker_http::limits::*;
pub use caudal_broker_kafka::limits::*;

/// How long a shutdown waits first for `Consume` streams: for their acknowledgements, and then for their commits.
pub const DRAIN_MS: u64 = caudal_broker_api_consume::limits::CONSUME_DRAIN_MS + 2_000;

/// How long it then waits for other brokers to take over its leaderships. Raft gives up a transfer after one second.
pub const HANDOVER_MS: u64 = 2_000;

pub const HANDOVER_CHECK_MS: u64 = 10;

/// The time for other brokers to learn of the new leaders, and to get the responses to the writes that they had relayed.
pub const HANDOVER_NEWS_MS: u64 = 100;

/// How long it then waits for running writes: longer than an election, while all steps together stay below the 30 s after which
/// systemd and Kubernetes kill the process.
pub const FINISH_WRITES_MS: u64 = 5_000;

/// How long an orderly stop waits for the clients' streams to end.
pub const STOP_GRACE_MS: u64 = 2_000;

/// From this many replicas on a shard, its idle partitions rest. With fewer, heartbeats cost little, and are the sooner sign of
/// a leader that fails while its broker lives.
pub const RESTING_FROM_REPLICAS: usize = 500;

/// Entries after which a state machine is snapshotted and its log cut.
pub const SNAPSHOT_ENTRIES: u64 = 10_000;

/// How often the file with the provider's keys is read, and how soon a failed fetch is repeated.
pub const OIDC_RELOAD_MS: u64 = 10_000;

/// The default of `oidc.refresh`: a key that the provider has withdrawn stays valid for this long.
pub const OIDC_REFRESH_MS: u64 = 5 * 60 * 1000;

/// The time for one fetch of the provider's keys, from the name lookup to the last byte.
pub const OIDC_FETCH_MS: u64 = 5_000;

/// The least time between two fetches that tokens with unknown keys cause: anybody can send such a token.
pub const OIDC_FETCH_PAUSE_MS: u64 = 5_000;

/// A fetched key set: enough for the most keys that are allowed, each with a certificate.
pub const OIDC_KEYS_BYTES_MAX: usize = 1024 * 1024;

/// Partitions that hold consumer groups. A group's name decides its partition, for the life of the cluster.
pub const GROUP_PARTITIONS: i32 = 16;

/// Time between two searches for members that moved to a seed's address.
pub const MOVED_LOOKED_FOR_MS: u64 = 1_000;

/// Time between two rounds of questions to the seeds.
pub const SEEDS_ASKED_AGAIN_MS: u64 = 250;

/// How often a starting broker asks again when another broker reports a live process with its identity. With the pauses this
/// takes longer than a process that has ended may count as alive.
pub const TWIN_ASKED_TIMES: u32 = 8;

/// Rounds of questions after which the broker logs again what it waits for, even if that is the same.
pub const SEEDS_TOLD_AGAIN: u32 = 40;

/// File descriptors that even the smallest broker needs beside those of its logs: for listeners, threads and a few clients.
pub const FILES_BESIDE_LOGS_MIN: u64 = 48;

/// The table of descriptors has room for this many new logs and connections from the start. Each takes 8 bytes.
pub const FILES_EXPECTED_BESIDE_LOGS: u64 = 16_000;

/// File descriptors for a thread that opens a log: three segments, a direct read, an index file, and a share of the file cache.
pub const FILES_PER_RECOVERY_THREAD: u64 = 8;

/// How often a broker reports how many logs it has recovered.
pub const RECOVERY_PROGRESS_MS: u64 = 2_000;

/// How long a broker that looks for its cluster lets clients wait before it reports that.
pub const WAITS_QUIETLY_MS: u64 = 5_000;

/// How often a broker checks whether an unknown one, which may reveal a wrong data directory, has connected to it.
pub const STRANGER_CHECK_MS: u64 = 250;

/// For how long after its start a blank broker without seeds exits when another cluster connects. Later that is only a warning,
/// so that a stray broker cannot stop one that is in use.
pub const SEEDLESS_EXITS_MS: u64 = 60_000;

/// For how long after its start such a broker creates no topic automatically. Members connect about once a second.
pub const SEEDLESS_UNCONFIRMED_MS: u64 = 2_500;

/// For how long after the last connection from an unknown broker health reports it.
pub const STRANGER_WARNING_MS: u64 = 10_000;

/// How many of those checks in a row must find a member that the controller does not know. One that has just joined may connect
/// before the catalog shows it.
pub const OUTDATED_CHECKS: u32 = 4;

/// How often a starting broker checks whether its cluster has reached the floor of format levels.
pub const FLOOR_CHECK_MS: u64 = 100;
