//! The limits of topics, groups, producers and users, with their reasons. Those of the crates below are re-exported.

pub use caudal_broker_log::limits::*;

/// The default of `max.message.bytes`: Kafka's, 1 MiB and a batch header.
pub const BATCH_BYTES_DEFAULT: usize = 1_048_588;

/// Partitions of one topic.
pub const PARTITIONS_PER_TOPIC_MAX: i32 = 10_000;

/// Replicas for each broker of the cluster, over all topics: each costs memory, files and a Raft group.
pub const REPLICAS_PER_BROKER_MAX: u64 = 20_000;

/// The lowest rate limit of a move, in bytes per second. At this rate, a batch of the default maximum size takes four minutes.
pub const MOVE_RATE_MIN: u64 = 4096;

/// The length of a topic's list of throttled replicas: the longest string in the older versions of Kafka's protocol.
pub const THROTTLED_REPLICAS_BYTES_MAX: usize = 32_767;

/// Bytes per second that balancing copies to one broker.
pub const BALANCING_RATE_DEFAULT: u64 = 50 << 20;

/// The valid values of that rate: the lowest is that of `caudal cluster rebalance`.
pub const BALANCING_RATES: std::ops::RangeInclusive<u64> = 16 * MOVE_RATE_MIN..=1 << 40;

/// How long a broker is down before it counts as dead: longer than a reboot.
pub const DEAD_AFTER_MS_DEFAULT: u64 = 15 * 60_000;

/// The valid values of that time: from longer than an election to a year.
pub const DEAD_AFTER_MS: std::ops::RangeInclusive<u64> = 5_000..=365 * 86_400_000;

/// The smallest segment a topic may have: Kafka's.
pub const SEGMENT_BYTES_MIN: u64 = 1024 * 1024;

/// The longest `import.source`: room for a cluster id, a topic id and a topic name.
pub const IMPORT_SOURCE_BYTES_MAX: usize = 512;

/// The longest `schema.subject`: enough for a topic name and a record name.
pub const BOUND_SUBJECT_BYTES_MAX: usize = 512;

/// The largest command of the control partition: it is one Raft entry, and one message to a follower.
pub const COMMAND_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Topics named in one request.
pub const TOPICS_PER_REQUEST_MAX: usize = 10_000;

/// The default of `message.timestamp.after.max.ms`: Kafka 4's.
pub const TIMESTAMP_AHEAD_MS_DEFAULT: i64 = 60 * 60 * 1000;

/// Offsets that a partition skips when it goes on without a majority. Acknowledged records that are lost had offsets among
/// them, and none of these is given again.
pub const RECOVERY_OFFSETS_LEFT_OUT: i64 = 1_000_000;

/// Leader epochs that a partition skips when it continues without some of its data: more than the elections that only the lost
/// replicas may know of.
pub const RECOVERY_TERMS_LEFT_OUT: u64 = 10_000;

/// No skip goes beyond this term. Leader epochs have 31 bits, so 147 million elections remain.
pub const TERM_FLOOR_MAX: u64 = 2_000_000_000;

/// The start of 2020, in ms. The seconds since then reach [`TERM_FLOOR_MAX`] in 2083.
pub const TERM_CLOCK_ORIGIN_MS: i64 = 1_577_836_800_000;

/// The schema ids that are skipped when registrations may have been lost, because clients cache them.
pub const SCHEMA_IDS_SKIPPED: i32 = 100_000;

/// Users of a cluster. Every broker has all of them in memory, and in each snapshot of the catalog.
pub const USERS_MAX: usize = 10_000;

/// Rules of a cluster, for the same reason.
pub const RULES_MAX: usize = 50_000;

/// Rules that one command removes and adds: it is one entry of the control log.
pub const RULES_PER_REQUEST_MAX: usize = 1_000;

/// The name of a user, or that in a rule: as long as a topic's.
pub const ACCESS_NAME_BYTES_MAX: usize = 249;

/// Subjects of one user, of certificates and of tokens each.
pub const SUBJECTS_PER_USER_MAX: usize = 8;

/// OpenID allows half of this, and certificates have less in practice.
pub const SUBJECT_BYTES_MAX: usize = 512;

/// Salts that Kafka's tools bring; librdkafka's have 64 bytes.
pub const SALT_BYTES_MAX: usize = 128;

/// Keys of one user: as many as a Google service account can have.
pub const KEYS_PER_USER_MAX: usize = 10;

/// Keys of all users. Each takes up to 600 bytes in every snapshot of the catalog.
pub const KEYS_MAX: usize = 20_000;

/// The name of a topic's annotation: a prefix, and the name of a label or tag.
pub const ANNOTATION_NAME_BYTES_MAX: usize = 256;

/// What an annotation counts in addition to its name and value, so that the limits also bound the memory of tiny ones.
pub const ANNOTATION_OVERHEAD_BYTES: u64 = 32;

/// The annotations of one topic, which each change copies.
pub const TOPIC_ANNOTATIONS_BYTES_MAX: u64 = 64 * 1024;

/// The annotations of all topics, for a command that carries no limit.
pub const ANNOTATIONS_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// The valid values of `max_annotation_bytes`.
pub const ANNOTATION_BUDGET_BYTES: std::ops::RangeInclusive<u64> = (1 << 20)..=(32 << 20);

/// The annotations of all topics, including the reserve. A backup reads them in one gRPC message.
pub const ANNOTATIONS_BYTES_CEILING: u64 = 48 * 1024 * 1024;

/// A state annotation up to this size may be created in the reserve: the first shard history of a stream fits.
pub const ANNOTATION_FIRST_STATE_BYTES: usize = 256;

/// Groups of one coordinator partition.
pub const GROUPS_MAX: usize = 50_000;

/// Bytes of one coordinator partition's groups, until a command raises its capacity.
pub const GROUPS_BYTES_MAX: u64 = 32 * 1024 * 1024;

/// The valid values of `max_group_bytes`. With the reserve, transactions and queues, a snapshot fits into `PEER_BULK_FRAME_BYTES_MAX`.
pub const GROUP_BUDGET_BYTES: std::ops::RangeInclusive<u64> = (1 << 20)..=(128 << 20);

/// Offset metadata up to this size may use the reserve. Kafka Streams stores a timestamp there.
pub const GROUP_SMALL_METADATA_BYTES: usize = 128;

/// Members of one group: each change computes a new assignment.
pub const GROUP_MEMBERS_MAX: usize = 5_000;

/// Partitions that the members of one group subscribe to. Above it, new topics that match a pattern are ignored.
pub const GROUP_PARTITIONS_MAX: usize = 20_000;

/// Each string that describes a member: its id, instance id, rack, client and host, in bytes.
pub const GROUP_TEXT_BYTES_MAX: usize = 512;

/// The names in one subscription, in bytes together.
pub const GROUP_SUBSCRIPTION_BYTES_MAX: usize = 256 * 1024;

/// A subscription's pattern, in bytes.
pub const GROUP_PATTERN_BYTES_MAX: usize = 4 * 1024;

/// Different patterns of one group: each is matched against all topics when these change.
pub const GROUP_PATTERNS_MAX: usize = 64;

/// The size of a subscription's pattern when it is compiled.
pub const GROUP_PATTERN_COMPILED_BYTES_MAX: usize = 1024 * 1024;

/// Metadata of one committed offset, as in Kafka.
pub const GROUP_METADATA_BYTES_MAX: usize = 4 * 1024;

/// Offsets in one commit or seek.
pub const GROUP_OFFSETS_PER_REQUEST_MAX: usize = 10_000;

/// The session timeouts that a member of a group may ask for.
pub const GROUP_SESSION_MS: std::ops::RangeInclusive<u32> = 1_000..=1_800_000;

/// The rebalance timeouts that it may ask for: how long it may take to release partitions.
pub const GROUP_REBALANCE_MS: std::ops::RangeInclusive<u32> = 1_000..=3_600_000;

/// The longest heartbeat interval that a coordinator asks of a member.
pub const GROUP_HEARTBEAT_MS_MAX: u32 = 3_000;

/// The share of a budget, in percent, above which unused groups make space for new ones. Health warns earlier.
pub const GROUP_EVICTION_PERCENT: u64 = 90;

/// How long a group must have been unused for that: a week, after which Kafka expires it in any case.
pub const GROUP_IDLE_MS: i64 = 7 * 24 * 60 * 60 * 1000;

/// How often a coordinator looks for groups whose offsets have expired.
pub const GROUP_IDLE_CHECK_MS: i64 = 60 * 1000;

/// The metadata that a member of a classic group sends for its protocols, and its assignment, in bytes each.
pub const GROUP_CLASSIC_BYTES_MAX: usize = 256 * 1024;

/// Protocols that one member of a classic group may support: a new member's are compared with those of all others.
pub const GROUP_PROTOCOLS_MAX: usize = 16;

/// The longest transactional id, in bytes. Kafka Streams and Connect build theirs from several names.
pub const TRANSACTIONAL_ID_BYTES_MAX: usize = 1024;

/// The longest timeout of a transaction. Flink asks for one hour.
pub const TRANSACTION_TIMEOUT_MS_MAX: u32 = 24 * 60 * 60 * 1000;

/// Partitions in one transaction.
pub const TRANSACTION_PARTICIPANTS_MAX: usize = 10_000;

/// The size of one coordinator partition's transactional ids in its snapshot: the default, and fixed below format level 4.
pub const TRANSACTIONS_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// The values of `max_transactional_id_bytes`. The ids share a snapshot with groups and queues.
pub const TRANSACTIONAL_ID_BUDGET_BYTES: std::ops::RangeInclusive<u64> = (1 << 20)..=(30 << 20);

/// A transactional id without an unfinished transaction may be forgotten after this many ms, as in Kafka.
pub const TRANSACTIONAL_ID_IDLE_MS: i64 = 7 * 24 * 60 * 60 * 1000;

/// The default of `max_producer_ids`.
pub const PRODUCERS_PER_BROKER_DEFAULT: usize = 2_000_000;

/// Each partition may keep this many producers, whatever the others need and whatever the clock shows.
pub const PRODUCERS_RESERVED: usize = 100;

/// A participant remembers a marker for at least this many ms, to recognize late messages about its transaction.
pub const MARKER_REMEMBERED_MS: i64 = 15 * 60 * 1000;

/// The offsets that a tiered partition skips after a recovery. Without a surviving log nothing says how many records followed the
/// last upload, and a million may be seconds of traffic.
pub const TIERED_RECOVERY_GAP: i64 = 1 << 32;

/// Ticks after which a coordinator checks that the changes which it proposed for a new catalog have been applied. A commit
/// normally takes much less, so few are proposed twice.
pub const GROUP_RESCAN_TICKS: u32 = 10;
