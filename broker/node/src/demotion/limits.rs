//! The thresholds of demotion, with their reasons. Together with a failover, each cause must take less than 10 s.

/// The time between two steps of the monitor.
pub const STEP_MS: u64 = 250;

/// The pause between two small probes of a link.
pub const PROBE_MS: u64 = 500;

/// The same for large probes.
pub const LARGE_PROBE_MS: u64 = 1_000;

/// More than a jumbo frame.
pub const LARGE_PROBE_BYTES: usize = 9_216;

/// After this time a probe gets a new connection, because TCP's retransmissions become rare.
pub const PROBE_TIMEOUT_MS: u64 = 3_000;

/// A link without any probe for this long is silent.
pub const SILENT_MS: u64 = 3 * PROBE_MS;

/// A link that has carried no large probe for this long drops large packets.
pub const NO_LARGE_PROBE_MS: u64 = LARGE_PROBE_MS + SILENT_MS;

/// Longer than a round trip between continents, or than one retransmission within a region.
pub const SLOW_PROBE_MS: u64 = 350;

/// This many slow probes within [`WINDOW_MS`] make a link slow. A single pause of either broker delays only two.
pub const SLOW_PROBES: usize = 4;

/// Fewer suffice if most links of a broker have them. It is then the common cause, and must be named before a healthy peer is.
pub const SHARED_SLOW_PROBES: usize = 2;

/// So do this many slow large probes in a row. If each takes seconds, no more fit into the window.
pub const SLOW_LARGE_PROBES: usize = 3;

/// For how long slow probes and late ticks count.
pub const WINDOW_MS: u64 = 10_000;

/// For how long a report proves that the brokers which it names are running.
pub const FRESH_REPORT_MS: u64 = 2_500;

/// How long a link's fault must last. By then, all brokers have noticed and reported a crash or a restart.
pub const LASTING_MS: u64 = 2_000;

/// A shard without a tick for this long is blocked.
pub const BLOCKED_MS: u64 = 4_000;

/// A tick is late after this time, because other brokers then consider the shard silent.
pub const LATE_TICK_MS: u64 = 400;

/// A shard that has lost this much of [`WINDOW_MS`] to late ticks is overloaded. Two pauses can explain [`SLOW_PROBES`].
pub const OVERLOADED_MS: u64 = 2 * LATE_TICK_MS;

/// It is starved if it has lost this much.
pub const STARVED_MS: u64 = 3_000;

/// A pause counts up to this length. One long pause, such as the migration of a virtual machine, predicts no other.
pub const PAUSE_MS_MAX: u64 = 1_000;

/// A sync that takes this many ticks explains slow commits on other brokers.
pub const SLOW_SYNC_TICKS: u64 = 7;

/// For how many ticks it does.
pub const SLOW_SYNC_MEMORY_TICKS: u64 = 100;

/// An entry that stays uncommitted for this many ticks is a symptom. Paced syncs alone take a third of that.
pub const SLOW_COMMIT_TICKS: u64 = 30;

/// A withdrawn leader whose entries take this many ticks cannot complete a transfer, and asks for an election.
pub const STEP_ASIDE_TICKS: u64 = 15;

/// How many of Raft's ticks a withdrawn replica lets the others campaign first: 8 s, or 2 s if its leader is down.
pub const DEFERRED_ELECTION_TICKS: usize = 80;

/// How long a broker may lack a revision that another one has, if its link to the controller is broken,
pub const STALE_MS: u64 = 1_000;

/// and otherwise. It applies only what it has synced, and a slow disk alone must not reject clients.
pub const STALE_WITH_CONTROLLER_MS: u64 = 15_000;

/// How long a broker stays demoted after the cause has ended. Each relapse doubles it, up to [`QUIET_MS_MAX`].
pub const QUIET_MS: u64 = 30_000;

/// A broker that has worked for this long also starts from [`QUIET_MS`] again.
pub const QUIET_MS_MAX: u64 = 16 * QUIET_MS;

/// Ticks after which health reports that deletions wait for the controller: longer than an election.
pub const EXPIRY_WAITING_TICKS: u64 = 50;

/// How long there must be no controller before a nearly full disk applies its last settings.
pub const NO_CONTROLLER_MS: u64 = 10_000;
