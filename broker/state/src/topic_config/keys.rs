//! The table of topic configuration keys: those of Kafka 4, `durability`, `memory.sync` and `import.source`.

use caudal_proto::batch::Codec;

use super::{Durability, TopicConfig, ids, key_index, tiering, validation};
use crate::limits::{
    BATCH_BYTES_CEILING, IMPORT_SOURCE_BYTES_MAX, SEGMENT_BYTES_MIN, THROTTLED_REPLICAS_BYTES_MAX,
};

/// A key of a topic's configuration.
pub struct TopicKey {
    /// Its name.
    pub name: &'static str,
    /// The built-in value.
    pub default: &'static str,
    /// What it does here.
    pub doc: &'static str,
    /// Which values it accepts.
    pub accepts: Accepts,
    /// The effect of its value.
    pub effect: Effect,
}

/// The effect of a key's value.
pub enum Effect {
    /// The value has an effect; the function stores the number from [`Accepts::parse`].
    Acts(fn(&mut TopicConfig, i64)),
    /// The same, but a topic without its own value stores none. The built-in value is Kafka's, and never changes.
    ActsWhereSet(fn(&mut TopicConfig, i64)),
    /// Only the default is accepted, because the broker always behaves like that.
    Only {
        /// What the broker does instead of the other values.
        why: &'static str,
    },
    /// The value is stored and shown, but has no effect.
    Stored,
}

/// The values that a key accepts, as in Kafka.
#[derive(Debug)]
pub enum Accepts {
    /// A whole number within these limits.
    Integer(i64, i64),
    /// `true` or `false`.
    Boolean,
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// Some of these words, separated by commas.
    Several(&'static [&'static str]),
    /// A number from 0 to 1.
    Ratio,
    /// Replicas as `partition:broker`, separated by commas, or `*`, or nothing.
    Replicas,
    /// Printable ASCII without spaces, up to this length.
    Identifier(usize),
}

impl Accepts {
    /// Checks a value. Returns it in its stored form, with a number: the whole number, the position of the word (`false` is 0),
    /// one bit for each of several words, a ratio in millionths, the length of an identifier, or 0. The error says which values are valid.
    pub fn parse(&self, value: &str) -> Result<(String, i64), String> {
        match self {
            Accepts::Integer(min, max) => match value.parse::<i64>() {
                Ok(number) if (*min..=*max).contains(&number) => Ok((number.to_string(), number)),
                _ => Err(format!("expected an integer from {min} to {max}")),
            },
            Accepts::Boolean => match value.to_ascii_lowercase().as_str() {
                word @ ("false" | "true") => Ok((word.to_owned(), i64::from(word == "true"))),
                _ => Err("expected true or false".to_owned()),
            },
            Accepts::OneOf(words) => match words.iter().position(|word| *word == value) {
                Some(place) => Ok((value.to_owned(), place as i64)),
                None => Err(format!("expected one of {}", words.join(", "))),
            },
            Accepts::Several(words) => {
                let parts: Vec<&str> = value.split(',').map(str::trim).take(words.len() + 1).collect();
                if parts.len() > words.len() || !parts.iter().all(|part| words.contains(part)) {
                    return Err(format!("expected one or more of {}, separated by commas", words.join(", ")));
                }
                let bits =
                    (0..).zip(*words).filter(|(_, word)| parts.contains(word)).map(|(bit, _)| 1 << bit);
                Ok((parts.join(","), bits.sum()))
            }
            Accepts::Ratio => match value.parse::<f64>() {
                Ok(ratio) if (0.0..=1.0).contains(&ratio) => {
                    // Tools such as Terraform compare the text with what they have declared.
                    let text =
                        if value.len() <= RATIO_BYTES_MAX { value.to_owned() } else { ratio.to_string() };
                    Ok((text, (ratio * 1e6).round() as i64))
                }
                _ => Err("expected a number from 0 to 1".to_owned()),
            },
            Accepts::Identifier(max)
                if value.len() <= *max && value.bytes().all(|byte| byte.is_ascii_graphic()) =>
            {
                Ok((value.to_owned(), value.len() as i64))
            }
            Accepts::Identifier(max) => {
                Err(format!("expected at most {max} printable ASCII characters without spaces"))
            }
            Accepts::Replicas if value.len() > THROTTLED_REPLICAS_BYTES_MAX => {
                Err(format!("expected at most {THROTTLED_REPLICAS_BYTES_MAX} bytes: use * for all replicas"))
            }
            Accepts::Replicas => {
                let number = |text: &str| text.parse::<i32>().is_ok_and(|number| number >= 0);
                let pair = |pair: &str| pair.split_once(':').is_some_and(|(p, b)| number(p) && number(b));
                match value {
                    "" | "*" => Ok((value.to_owned(), 0)),
                    list if list.split(',').all(pair) => Ok((list.to_owned(), 0)),
                    _ => Err("expected partition:broker pairs separated by commas, *, or an empty value"
                        .to_owned()),
                }
            }
        }
    }
}

pub(super) const MAX_MESSAGE_BYTES: &str = "max.message.bytes";
pub(super) const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
pub(crate) const MEMORY_SYNC: &str = "memory.sync";
pub(crate) const CLEANUP_POLICY: &str = "cleanup.policy";
pub(crate) const LEADER_THROTTLED: &str = "leader.replication.throttled.replicas";
pub(crate) const FOLLOWER_THROTTLED: &str = "follower.replication.throttled.replicas";
pub const IMPORT_SOURCE: &str = "import.source";
pub(super) const MIN_COMPACTION_LAG: &str = "min.compaction.lag.ms";
pub(super) const MAX_COMPACTION_LAG: &str = "max.compaction.lag.ms";
pub(super) const PACED: &str = "paced";
/// The longest ratio that is stored as it was written.
const RATIO_BYTES_MAX: usize = 32;
const IMMEDIATE: &str = "immediate";
const COMPRESSION_TYPE: &str = "compression.type";
const TIMESTAMP_TYPE: &str = "message.timestamp.type";
const TIMESTAMP_AFTER: &str = "message.timestamp.after.max.ms";
const TIMESTAMP_BEFORE: &str = "message.timestamp.before.max.ms";

/// How much a batch may exceed an eighth of its segment, so that a batch of 1 MiB and its header fits a segment of 8 MiB.
pub(super) const EIGHTH_SLACK_BYTES: u64 = 1024;

/// The size of a batch header: with a lower limit nothing could be written.
const MESSAGE_BYTES_MIN: i64 = 61;

const ANY_LENGTH: Accepts = Accepts::Integer(0, i64::MAX);
const NONE_OR_LENGTH: Accepts = Accepts::Integer(-1, i64::MAX);

const fn acts(
    name: &'static str,
    default: &'static str,
    accepts: Accepts,
    set: fn(&mut TopicConfig, i64),
    doc: &'static str,
) -> TopicKey {
    TopicKey { name, default, doc, accepts, effect: Effect::Acts(set) }
}

pub(super) const fn acts_where_set(
    name: &'static str,
    default: &'static str,
    accepts: Accepts,
    set: fn(&mut TopicConfig, i64),
    doc: &'static str,
) -> TopicKey {
    TopicKey { name, default, doc, accepts, effect: Effect::ActsWhereSet(set) }
}

const fn only(name: &'static str, default: &'static str, accepts: Accepts, why: &'static str) -> TopicKey {
    TopicKey { name, default, doc: why, accepts, effect: Effect::Only { why } }
}

const fn stored(name: &'static str, default: &'static str, accepts: Accepts, doc: &'static str) -> TopicKey {
    TopicKey { name, default, doc, accepts, effect: Effect::Stored }
}

/// Every key that a topic may have. Those with an effect come first, in an order for readers.
pub static KEYS: &[TopicKey] = &[
    acts(
        "durability",
        "synced",
        Accepts::OneOf(&["synced", "memory"]),
        |config, place| config.durability = if place == 0 { Durability::Synced } else { Durability::Memory },
        "When a write with acks=all is acknowledged. synced: when a majority of the replicas has synced the \
         batch to disk. memory: when a majority has written it to the page cache, which survives process \
         crashes but not a power failure.",
    ),
    acts_where_set(
        MEMORY_SYNC,
        IMMEDIATE,
        Accepts::OneOf(&[IMMEDIATE, PACED]),
        |config, place| config.paced = place == 1,
        "Applies with durability=memory. immediate: each batch is synced before consumers see it. paced: the \
         log is synced once per second, and consumers do not wait for that. New memory topics use paced.",
    ),
    acts(
        "retention.ms",
        "604800000",
        NONE_OR_LENGTH,
        |config, ms| config.retention_ms = (ms >= 0).then_some(ms),
        "How long records are retained, measured from the time when the broker appended them. -1 means no \
         time limit.",
    ),
    acts(
        "retention.bytes",
        "-1",
        NONE_OR_LENGTH,
        |config, bytes| config.retention_bytes = u64::try_from(bytes).ok(),
        "The size of a partition above which its oldest segments are deleted. -1 means no size limit.",
    ),
    acts(
        "segment.bytes",
        "134217728",
        Accepts::Integer(SEGMENT_BYTES_MIN as i64, i32::MAX as i64),
        |config, bytes| config.segment_bytes = bytes.unsigned_abs(),
        "The size at which a segment is closed and a new one is started. Retention deletes whole segments.",
    ),
    acts(
        "segment.ms",
        "604800000",
        Accepts::Integer(1, i64::MAX),
        |config, ms| config.segment_ms = ms,
        "The age at which a segment is closed even if it is not full.",
    ),
    acts(
        MAX_MESSAGE_BYTES,
        "1048588",
        Accepts::Integer(MESSAGE_BYTES_MIN, BATCH_BYTES_CEILING as i64),
        |config, bytes| config.max_message_bytes = bytes.unsigned_abs() as usize,
        "The maximum size of a record batch, as sent by the producer.",
    ),
    acts_where_set(
        COMPRESSION_TYPE,
        "producer",
        Accepts::OneOf(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]),
        |config, place| config.compression = usize::try_from(place - 1).ok().map(|codec| Codec::ALL[codec]),
        "The compression of stored batches: producer keeps the producer's codec; any other value recompresses \
         them.",
    ),
    acts_where_set(
        TIMESTAMP_TYPE,
        "CreateTime",
        Accepts::OneOf(&["CreateTime", "LogAppendTime"]),
        |config, place| config.append_time = place == 1,
        "The source of record timestamps: CreateTime for the producer's, LogAppendTime for the time when the \
         leader appended the record.",
    ),
    acts_where_set(
        TIMESTAMP_AFTER,
        "3600000",
        ANY_LENGTH,
        |config, ms| config.timestamp_after_ms = ms,
        "How far a producer's timestamp may be ahead of the broker's time.",
    ),
    acts_where_set(
        TIMESTAMP_BEFORE,
        "9223372036854775807",
        ANY_LENGTH,
        |config, ms| config.timestamp_before_ms = ms,
        "How far a producer's timestamp may be behind the broker's time.",
    ),
    acts_where_set(
        CLEANUP_POLICY,
        "delete",
        Accepts::Several(&["delete", "compact"]),
        |config, bits| (config.deletes, config.compacts) = (bits & 1 != 0, bits & 2 != 0),
        "delete: old records are deleted according to retention.ms and retention.bytes. compact: at least the \
         latest record of each key is kept, and every record needs a key. compact,delete: both.",
    ),
    acts_where_set(
        "min.cleanable.dirty.ratio",
        "0.5",
        Accepts::Ratio,
        |config, ppm| config.compaction.dirty_ratio_ppm = ppm.unsigned_abs(),
        "With compaction, a partition is cleaned when closed segments that are not cleaned yet make up this \
         share of its size.",
    ),
    acts_where_set(
        MIN_COMPACTION_LAG,
        "0",
        ANY_LENGTH,
        |config, ms| config.compaction.min_lag_ms = ms,
        "With compaction, the minimum time from the append of a record until it is cleaned.",
    ),
    acts_where_set(
        MAX_COMPACTION_LAG,
        "9223372036854775807",
        Accepts::Integer(1, i64::MAX),
        |config, ms| config.compaction.max_lag_ms = ms,
        "With compaction, the time from the append of a record after which its segment is closed and cleaned, \
         whatever the dirty ratio.",
    ),
    acts_where_set(
        "delete.retention.ms",
        "86400000",
        ANY_LENGTH,
        |config, ms| config.compaction.delete_retention_ms = ms,
        "With compaction, how long a tombstone is kept after every replica has cleaned it. A consumer that reads \
         a whole partition within this time receives every tombstone that it needs.",
    ),
    acts_where_set(
        IMPORT_SOURCE,
        "",
        Accepts::Identifier(IMPORT_SOURCE_BYTES_MAX),
        |config, length| config.importing = length > 0,
        "The source of a migration or restore that is in progress. While it is set, the topic is read-only for clients \
         and retention does not apply. It is set when the topic is created, and cannot be set again once it is removed.",
    ),
    key_index::INDEX,
    key_index::PARTITIONER,
    ids::WINDOW,
    ids::SINCE,
    ids::ROUTES,
    validation::KEY,
    validation::VALUE,
    validation::SUBJECT,
    validation::ENCODING,
    validation::CONFLUENT_KEY,
    validation::KEY_STRATEGY,
    validation::CONFLUENT_VALUE,
    validation::VALUE_STRATEGY,
    only(
        "unclean.leader.election.enable",
        "false",
        Accepts::Boolean,
        "a replica that lacks committed records is never elected automatically; use `caudal cluster recover \
         --accept-loss`",
    ),
    stored(
        MIN_INSYNC_REPLICAS,
        "1",
        Accepts::Integer(1, i32::MAX as i64),
        "Accepted up to a majority of the replicas, but has no effect: acks=all always waits for a majority.",
    ),
    tiering::ENABLE,
    tiering::COPY_DISABLE,
    tiering::DELETE_ON_DISABLE,
    tiering::LOCAL_BYTES,
    tiering::LOCAL_MS,
    // The catalog reads these two lists as text.
    acts_where_set(
        LEADER_THROTTLED,
        "",
        Accepts::Replicas,
        |_, _| {},
        "The replicas that send at most leader.replication.throttled.rate during a reassignment.",
    ),
    acts_where_set(
        FOLLOWER_THROTTLED,
        "",
        Accepts::Replicas,
        |_, _| {},
        "The new replicas that receive at most follower.replication.throttled.rate during a reassignment.",
    ),
    stored(
        "flush.messages",
        "9223372036854775807",
        Accepts::Integer(1, i64::MAX),
        "Accepted, but has no effect. See durability and memory.sync.",
    ),
    stored(
        "flush.ms",
        "9223372036854775807",
        ANY_LENGTH,
        "Accepted, but has no effect. See durability and memory.sync.",
    ),
    stored(
        "file.delete.delay.ms",
        "60000",
        ANY_LENGTH,
        "Accepted, but has no effect: a file is deleted when its last reader has finished.",
    ),
    stored(
        "index.interval.bytes",
        "4096",
        Accepts::Integer(0, i32::MAX as i64),
        "Accepted, but has no effect.",
    ),
    stored(
        "segment.index.bytes",
        "10485760",
        Accepts::Integer(4, i32::MAX as i64),
        "Accepted, but has no effect.",
    ),
    stored("segment.jitter.ms", "0", ANY_LENGTH, "Accepted, but has no effect."),
    stored(
        "preallocate",
        "false",
        Accepts::Boolean,
        "Accepted, but has no effect: segments are always preallocated.",
    ),
    stored(
        "compression.gzip.level",
        "-1",
        Accepts::Integer(-1, 9),
        "Accepted, but has no effect: each codec uses a fixed level.",
    ),
    stored(
        "compression.lz4.level",
        "9",
        Accepts::Integer(1, 17),
        "Accepted, but has no effect: each codec uses a fixed level.",
    ),
    stored(
        "compression.zstd.level",
        "3",
        Accepts::Integer(-131_072, 22),
        "Accepted, but has no effect: each codec uses a fixed level.",
    ),
];
