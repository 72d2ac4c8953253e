//! Kafka's broker settings that clients notice, and their counterparts in Caudal.

use Matters::{Always, IfHigher, IfLower};
use Remedy::{Duration, Other, Setting, TopicDefault};

/// The largest values that a broker accepts for the settings below.
const RETENTION_MS_MAX: i64 = 36_500 * 86_400_000;
const SESSION_MS_MAX: i64 = 1_800_000;
const REBALANCE_DELAY_MS_MAX: i64 = 30_000;

pub(super) struct Rule {
    /// Kafka's name.
    pub(super) name: &'static str,
    pub(super) matters: Matters,
    /// A default of Kafka that differs from Caudal's, but on which clients do not rely.
    pub(super) harmless: Option<&'static str>,
    /// What clients would notice.
    pub(super) effect: &'static str,
    pub(super) remedy: Remedy,
}

/// When Caudal's value matters, compared with the source's. A more generous limit stops no client.
#[derive(Clone, Copy)]
pub(super) enum Matters {
    Always,
    IfLower,
    IfHigher,
}

#[derive(Clone, Copy)]
pub(super) enum Remedy {
    /// A broker setting that takes Kafka's value.
    Setting(&'static str),
    /// A topic setting whose default, in the broker's `[topic]` section, takes Kafka's value.
    TopicDefault(&'static str),
    /// A broker setting that takes a duration. Kafka's value counts units of `unit_ms`.
    Duration { key: &'static str, unit_ms: i64, max_ms: i64 },
    /// Caudal has no such broker setting: the advice.
    Other(&'static str),
}

/// In the order in which the differences are reported.
pub(super) const RULES: &[Rule] = &[
    Rule {
        name: "offsets.retention.minutes",
        matters: IfLower,
        harmless: None,
        effect: "an unused group loses its offsets sooner, and its consumers then skip or repeat records",
        remedy: Duration { key: "offset_retention", unit_ms: 60_000, max_ms: RETENTION_MS_MAX },
    },
    Rule {
        name: "log.retention.ms",
        matters: Always,
        harmless: None,
        effect: "new topics keep their records for a different time",
        remedy: TopicDefault("retention.ms"),
    },
    Rule {
        name: "log.retention.bytes",
        matters: Always,
        harmless: None,
        effect: "new topics keep a different amount of data",
        remedy: TopicDefault("retention.bytes"),
    },
    Rule {
        name: "log.roll.ms",
        matters: IfHigher,
        harmless: None,
        effect: "retention and compaction remove the records of new topics later",
        remedy: TopicDefault("segment.ms"),
    },
    Rule {
        name: "log.cleanup.policy",
        matters: Always,
        harmless: None,
        effect: "new topics delete different records",
        remedy: TopicDefault("cleanup.policy"),
    },
    Rule {
        name: "log.cleaner.delete.retention.ms",
        matters: IfLower,
        harmless: None,
        effect: "slow consumers of new compacted topics can miss tombstones",
        remedy: TopicDefault("delete.retention.ms"),
    },
    Rule {
        name: "log.cleaner.min.compaction.lag.ms",
        matters: IfLower,
        harmless: None,
        effect: "new compacted topics remove superseded records sooner",
        remedy: TopicDefault("min.compaction.lag.ms"),
    },
    Rule {
        name: "log.cleaner.max.compaction.lag.ms",
        matters: IfHigher,
        harmless: None,
        effect: "new compacted topics keep superseded records longer",
        remedy: TopicDefault("max.compaction.lag.ms"),
    },
    Rule {
        name: "num.partitions",
        matters: Always,
        harmless: None,
        effect: "topics that are created without a partition count distribute their keys differently",
        remedy: Setting("kafka.partitions"),
    },
    Rule {
        name: "auto.create.topics.enable",
        matters: Always,
        harmless: None,
        effect: "only one of them creates a missing topic when a client uses it",
        remedy: Setting("kafka.auto_create_topics"),
    },
    Rule {
        name: "message.max.bytes",
        matters: IfLower,
        harmless: None,
        effect: "new topics reject batches that the source accepts",
        remedy: TopicDefault("max.message.bytes"),
    },
    Rule {
        name: "compression.type",
        matters: Always,
        harmless: None,
        effect: "consumers of new topics receive a different compression",
        remedy: TopicDefault("compression.type"),
    },
    Rule {
        name: "log.message.timestamp.type",
        matters: Always,
        harmless: None,
        effect: "the timestamps in new topics have a different meaning",
        remedy: TopicDefault("message.timestamp.type"),
    },
    Rule {
        name: "log.message.timestamp.after.max.ms",
        matters: IfLower,
        harmless: None,
        effect: "new topics reject future timestamps that the source accepts",
        remedy: TopicDefault("message.timestamp.after.max.ms"),
    },
    Rule {
        name: "log.message.timestamp.before.max.ms",
        matters: IfLower,
        harmless: None,
        effect: "new topics reject old timestamps that the source accepts",
        remedy: TopicDefault("message.timestamp.before.max.ms"),
    },
    Rule {
        name: "group.consumer.session.timeout.ms",
        matters: Always,
        harmless: None,
        effect: "a silent consumer with group.protocol=consumer is removed after a different time",
        remedy: Duration { key: "kafka.consumer_session_timeout_ms", unit_ms: 1, max_ms: SESSION_MS_MAX },
    },
    Rule {
        name: "group.initial.rebalance.delay.ms",
        matters: IfLower,
        harmless: Some("3000"),
        effect: "a group whose members start slowly rebalances more often",
        remedy: Duration {
            key: "kafka.initial_rebalance_delay_ms",
            unit_ms: 1,
            max_ms: REBALANCE_DELAY_MS_MAX,
        },
    },
    Rule {
        name: "group.min.session.timeout.ms",
        matters: IfHigher,
        harmless: None,
        effect: "consumers with a shorter session timeout cannot join",
        remedy: Other("raise their session.timeout.ms"),
    },
    Rule {
        name: "group.max.session.timeout.ms",
        matters: IfLower,
        harmless: None,
        effect: "consumers with a longer session timeout cannot join",
        remedy: Other("lower their session.timeout.ms"),
    },
    Rule {
        name: "group.max.size",
        matters: IfLower,
        harmless: Some("2147483647"),
        effect: "further members of a larger group cannot join",
        remedy: Other("split such groups"),
    },
    Rule {
        name: "offset.metadata.max.bytes",
        matters: IfLower,
        harmless: None,
        effect: "offset commits with more metadata are rejected",
        remedy: Other("shorten that metadata"),
    },
    Rule {
        name: "group.share.delivery.count.limit",
        matters: Always,
        harmless: None,
        effect: "share groups drop a record after a different number of attempts",
        remedy: Other("set share.delivery.count.limit on each share group"),
    },
    Rule {
        name: "group.share.record.lock.duration.ms",
        matters: Always,
        harmless: None,
        effect: "share groups deliver a record again after a different time",
        remedy: Other("set share.record.lock.duration.ms on each share group"),
    },
    Rule {
        name: "transactional.id.expiration.ms",
        matters: IfLower,
        harmless: None,
        effect: "an idle transactional producer loses its id sooner",
        remedy: Duration { key: "transactional_id_retention", unit_ms: 1, max_ms: RETENTION_MS_MAX },
    },
    Rule {
        name: "transaction.max.timeout.ms",
        matters: IfLower,
        harmless: None,
        effect: "producers with a longer transaction timeout cannot start",
        remedy: Other("lower their transaction.timeout.ms"),
    },
    Rule {
        name: "producer.id.expiration.ms",
        matters: IfLower,
        harmless: None,
        effect: "a later retry of an idempotent producer can be written twice",
        remedy: Other("keep the producers' delivery.timeout.ms below that"),
    },
    Rule {
        name: "socket.request.max.bytes",
        matters: IfLower,
        harmless: None,
        effect: "larger requests are rejected",
        remedy: Other("lower the producers' max.request.size"),
    },
    Rule {
        name: "connections.max.idle.ms",
        matters: IfLower,
        harmless: None,
        effect: "idle connections are closed sooner",
        remedy: Other("check that your clients reconnect"),
    },
    Rule {
        name: "delete.topic.enable",
        matters: Always,
        harmless: None,
        effect: "clients can delete topics",
        remedy: Other("deny delete on topics with an ACL"),
    },
    Rule {
        name: "unclean.leader.election.enable",
        matters: Always,
        harmless: None,
        effect: "a partition that loses a majority of its replicas stays unavailable",
        remedy: Other("use `caudal cluster recover` in that case"),
    },
];
