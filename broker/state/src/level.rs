//! Format levels: what brokers of different releases may write for each other. `docs/internals/code-map.md` says how to add one.

/// The level of the first release's data.
pub(super) const FIRST_LEVEL: u32 = 1;

/// The oldest level at which this release writes. It only replays what is older, in `catalog/replay.rs` (ADR 99).
pub const FLOOR_LEVEL: u32 = 4;

/// The newest level that this release supports, for commands, rounds and snapshots. A higher one stops the partition.
pub const LEVEL: u32 = 5;

/// The level from which a queue can postpone a record without counting an attempt.
pub const POSTPONING_LEVEL: u32 = 5;

/// The level from which a new topic records that nobody has chosen its replication factor.
pub(crate) const DEFAULT_REPLICAS_LEVEL: u32 = 5;

/// The level from which a creation checks for colliding names again when it is applied.
pub(crate) const COLLISIONS_LEVEL: u32 = 5;

/// The level from which a recovery can give up damaged entries, because the other brokers then keep their logs for it.
pub(crate) const LENDERS_LEVEL: u32 = 5;

/// The level from which a topic can have the settings `key.index` and `key.partitioner`.
pub const KEY_SETTINGS_LEVEL: u32 = 5;

/// The level from which brokers take leases on the schema registry, because every leader of its log then respects them.
pub const SCHEMA_LEASES_LEVEL: u32 = 5;

#[cfg(test)]
pub(super) mod fields;
