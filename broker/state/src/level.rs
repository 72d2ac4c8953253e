//! Command levels: what brokers of different releases may write for each other. `docs/internals/code-map.md` says how to add to them.

/// The first level, which every broker supports.
pub const FIRST_LEVEL: u32 = 1;

/// From this level on, the catalog has users and rules, and a pattern can be bound to a user.
pub const ACCESS_LEVEL: u32 = 2;

/// From this level on, a broker that lost its replica of the control partition gets a new one.
pub(super) const CONTROL_REPLACED_LEVEL: u32 = 2;

/// From this level on, partitions can be added on the condition that the topic has the number that the client knows.
pub const GROWTH_CHECKED_LEVEL: u32 = 2;

/// From this level on, clients can choose the brokers of new partitions.
pub const PLACEMENT_CHOSEN_LEVEL: u32 = 2;

/// From this level on, topics can have batches compressed by the broker, stamped by their leader, and refused for their age.
pub(super) const BATCHES_CHANGED_LEVEL: u32 = 2;

/// From this level on, memory topics can have paced syncs.
pub(super) const PACED_SYNCS_LEVEL: u32 = 2;

/// From this level on, a group can have members of both of Kafka's protocols.
pub(super) const BOTH_PROTOCOLS_LEVEL: u32 = 2;

/// From this level on, topics can be compacted.
pub const COMPACTION_LEVEL: u32 = 3;

/// From this level on, there are transactions.
pub const TRANSACTIONS_LEVEL: u32 = 3;

/// From this level on, topics can be in import mode, and groups can have imported offsets.
pub(super) const IMPORT_LEVEL: u32 = 3;

/// From this level on, a move can have its own rate limit.
pub const MOVE_RATE_LEVEL: u32 = 3;

/// From this level on, there are queues.
pub const QUEUES_LEVEL: u32 = 3;

/// From this level on, topics can have annotations.
pub const ANNOTATIONS_LEVEL: u32 = 3;

/// From this level on, users can have keys.
pub const USER_KEYS_LEVEL: u32 = 3;

/// From this level on, groups and annotations can take more than their original, fixed sizes.
pub(super) const BUDGETS_LEVEL: u32 = 4;

/// From this level on, the sequence numbers of a new Kinesis stream identify that stream.
pub const KINESIS_EPOCHS_LEVEL: u32 = 4;

/// From this level on, placements have epochs and pins, moves can be retargeted, and new brokers replace their predecessors.
pub const BALANCER_LEVEL: u32 = 4;

/// From this level on, there is a schema registry.
pub const SCHEMAS_LEVEL: u32 = 4;

/// From this level on, a new cluster starts at the newest level that all its founders support.
pub(super) const FOUNDING_LEVEL: u32 = 4;

/// From this level on, topics can validate records against schemas.
pub(super) const VALIDATION_LEVEL: u32 = 4;

/// From this level on, `max.message.bytes` may exceed an eighth of `segment.bytes`.
pub const LARGE_BATCHES_LEVEL: u32 = 4;

/// From this level on, topics can be tiered.
pub(super) const TIERING_LEVEL: u32 = 4;

/// From this level on, the age of open transactions and the limits for transactional ids are replicated.
pub const TRANSACTION_LIMITS_LEVEL: u32 = 4;

/// From this level on, untried records get a share of the deliveries, and idle queues give up space.
pub const FAIR_QUEUES_LEVEL: u32 = 4;

/// The newest level that this release supports, for commands, rounds and snapshots. Each is written with the lowest level that
/// supports all of it. A higher level than this stops the partition.
pub const LEVEL: u32 = 4;

#[cfg(test)]
pub(super) mod fields;
