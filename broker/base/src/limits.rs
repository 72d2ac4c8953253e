//! The limits that the lowest layers need, with their reasons. A limit belongs to the lowest crate that uses it.

/// The time between two ticks of a shard. Missed ticks are not made up for.
pub const TICK_MS: u64 = 100;

/// Producers remembered for each partition; the one that wrote longest ago is forgotten first.
pub const PRODUCERS_PER_PARTITION_MAX: usize = 100_000;

/// Ticks without a leader before a replica stands for election: from this to twice this, at random.
pub const ELECTION_TICKS: usize = 10;

/// A coordinator that had no tick for this long commits an entry before it answers a heartbeat: another one may have taken
/// over.
pub const STOOD_STILL_MS: u64 = ELECTION_TICKS as u64 * TICK_MS;

/// Clocks that differ by at most this count as equal. NTP is exact to milliseconds, and an uncorrected clock drifts by a second
/// or two a day. Nothing that depends on the time is hurt by this much.
pub const CLOCK_ALIKE_MS: u64 = 10_000;

/// A broker whose clock differs by more gives up its leaderships, and is reported.
pub const CLOCK_APART_MS: u64 = 60_000;

/// After this long the broker follows a change of the time that no other clock confirms: most wrong clocks are corrected by
/// then.
pub const CLOCK_FOLLOWED_MS: u64 = 5 * 60 * 1000;

/// How long another broker's clock reading counts. It sends one ten times a second.
pub const CLOCK_HEARD_MS: u64 = 5_000;

/// How long a broker's clock must agree with the others again before the broker gets leaderships.
pub const CLOCK_CALM_MS: u64 = 30_000;

/// Health warns about a shared budget from this usage on. Reserves must begin above it, so that the warning comes first.
pub const BUDGET_WARNING_PERCENT: u64 = 80;
