//! The thresholds of repair and balancing, with their reasons.

/// The pause between two passes.
pub const PASS_MS: u64 = 1_000;

/// The same while there is nothing to do, and neither the catalog nor a broker has changed.
pub const IDLE_PASS_MS: u64 = 5_000;

/// How often a broker reports its disk space and the sizes of its replicas.
pub const USAGE_REPORT_MS: u64 = 5_000;

/// The remaining time of moves is estimated from at least two such reports.
pub const ESTIMATE_SPAN_MS_MIN: u64 = 2 * USAGE_REPORT_MS;

/// Older progress does not count, so that the estimate follows a change of the rate.
pub const ESTIMATE_SPAN_MS_MAX: u64 = 60_000;

/// Partitions that one slice of work visits. The controller's shard serves no requests meanwhile.
pub const SLICE_PARTITIONS: usize = 2_000;

/// What it costs to choose a broker for a replica, in such visits.
pub const CHOICE_COST: usize = 10;

/// How long a state must last before the controller acts on it: longer than the restart of a broker.
pub const STABLE_MS: u64 = 60_000;

/// How long a replaced broker is up before it counts as returned. A killed one can seem up for 2.4 s.
pub const RETURNED_MS: u64 = 5_000;

/// How long a partition is left alone after it has moved for balance.
pub const COOLDOWN_MS: u64 = 3_600_000;

/// If more than one broker in this many is down, the cause is more likely the network or a rack, and they will return.
pub const OUTAGE_DIVISOR: usize = 5;

/// A receiving broker has this many slots. A move takes at least one, and at most half of them.
pub const SLOTS: u64 = 64;

/// The slots of a move whose size is not known.
pub const UNKNOWN_SIZE_SLOTS: u64 = 8;

/// A move gets enough slots to copy in this time, which is about what its change of voters takes.
pub const COPY_SECONDS: u64 = 2;

/// What a leader sends at once, whatever the rate of the move.
pub const BURST_BYTES: u64 = 2 << 20;

/// A new replica that grows this much faster than its partition is catching up. A smaller difference may be noise.
pub const GAIN_PERCENT: u64 = 5;

/// A disk above this percentage is relieved,
pub const DISK_HIGH_PERCENT: u64 = 80;

/// down to this one.
pub const DISK_RELIEVED_PERCENT: u64 = 75;

/// Balancing fills a disk up to this percentage, so that it does not undo a relief.
pub const DISK_FILL_PERCENT: u64 = 70;

/// A repair leaves this percentage of a disk free, or [`DISK_RESERVE_BYTES`] if that is less.
pub const DISK_RESERVE_PERCENT: u64 = 5;
pub const DISK_RESERVE_BYTES: u64 = 10 << 30;

/// A smaller partition counts as this size: it costs memory and files, and may grow.
pub const WEIGHT_MIN: u64 = 1 << 20;

/// Automatic balancing begins when two loads differ by this fraction of the mean,
pub const TRIGGER: f64 = 0.2;

/// and the partitions that could move amount to this fraction. Small partitions cannot make up for a huge one.
pub const WORTHWHILE: f64 = 0.05;

/// Two brokers are balanced if their loads differ by at most this fraction of the mean.
pub const TOLERANCE: f64 = 0.1;

/// Brokers of one rack share no partition, so leaders pass between them through a third broker: each step gets half.
pub const LEADER_TOLERANCE: f64 = TOLERANCE / 2.0;
