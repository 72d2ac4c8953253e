//! A topic's configuration: Kafka's keys with Kafka's meaning, and `durability`.
//!
//! Values are given as text, and checked against the table in [`keys`]. For each key the table says whether it has an effect,
//! is only stored, or accepts one value only because the others are not supported. A topic stores the text and source of each
//! value ([`Values`]); [`TopicConfig`] is what the rest of the broker uses.

use std::collections::BTreeMap;

use caudal_broker_base::nearest::nearest;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::compaction::CompactionConfig;
use caudal_proto::batch::Codec;
use caudal_proto::partitioner::Partitioner;

use super::topic_defaults::TopicDefaults;
use crate::limits::{BATCH_BYTES_CEILING, BATCH_BYTES_DEFAULT, TIMESTAMP_AHEAD_MS_DEFAULT};

pub(super) mod ids;
pub(super) mod key_index;
mod keys;
#[cfg(test)]
mod tests;
pub(super) mod tiering;
pub(super) mod validation;

pub use keys::{Accepts, Effect, IMPORT_SOURCE, KEYS, TopicKey};
pub(super) use keys::{CLEANUP_POLICY, FOLLOWER_THROTTLED, LEADER_THROTTLED, MEMORY_SYNC};
pub use tiering::Tiering;
use validation::Validation;

/// A topic's configuration as the broker uses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicConfig {
    /// Age in ms, by append time, after which records may be deleted; `None` keeps them for ever.
    pub retention_ms: Option<i64>,
    /// Whether that is the built-in value, which neither the topic nor the brokers' `[topic]` section has chosen.
    pub has_built_in_retention: bool,
    /// Size of a partition above which its oldest segments may be deleted; `None` for no limit.
    pub retention_bytes: Option<u64>,
    /// Size at which a segment is sealed.
    pub segment_bytes: u64,
    /// Age in ms at which a segment is sealed.
    pub segment_ms: i64,
    /// The largest accepted record batch, in bytes.
    pub max_message_bytes: usize,
    /// When `acks=all` is answered.
    pub durability: Durability,
    /// `memory.sync=paced`; see [`TopicConfig::is_paced`].
    pub paced: bool,
    /// The codec in which batches are stored; `None` leaves the producer's.
    pub compression: Option<Codec>,
    /// Whether records get the leader's append time instead of their producer's timestamp.
    pub append_time: bool,
    /// How many ms a producer's timestamp may be ahead of the time,
    pub timestamp_after_ms: i64,
    /// and how many behind it.
    pub timestamp_before_ms: i64,
    /// Whether `cleanup.policy` contains `delete`: retention and trims need it.
    pub deletes: bool,
    /// Whether it contains `compact`.
    pub compacts: bool,
    pub compaction: CompactionConfig,
    pub tiering: Tiering,
    /// Whether `import.source` is set: only imports change the log.
    pub importing: bool,
    pub validation: Validation,
    /// `key.index`.
    pub has_key_index: bool,
    /// `key.partitioner`.
    pub partitioner: Partitioner,
    /// `dedup.window.ms`; see [`TopicConfig::id_window_ms`].
    pub dedup_window_ms: i64,
    /// No record with an id was appended earlier; `None` until the topic receives one.
    pub ids_since_ms: Option<i64>,
}

impl Default for TopicConfig {
    /// The built-in defaults; a test compares them with the table.
    fn default() -> TopicConfig {
        TopicConfig {
            retention_ms: Some(7 * 24 * 60 * 60 * 1000),
            has_built_in_retention: true,
            retention_bytes: None,
            segment_bytes: 128 * 1024 * 1024,
            segment_ms: 7 * 24 * 60 * 60 * 1000,
            max_message_bytes: BATCH_BYTES_DEFAULT,
            durability: Durability::Synced,
            paced: false,
            compression: None,
            append_time: false,
            timestamp_after_ms: TIMESTAMP_AHEAD_MS_DEFAULT,
            timestamp_before_ms: i64::MAX,
            deletes: true,
            compacts: false,
            compaction: CompactionConfig::default(),
            tiering: Tiering::default(),
            importing: false,
            validation: Validation::default(),
            has_key_index: false,
            partitioner: Partitioner::default(),
            dedup_window_ms: ids::WINDOW_MS_DEFAULT,
            ids_since_ms: None,
        }
    }
}

/// When a batch with `acks=all` is answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Durability {
    /// When a majority has synced it.
    #[default]
    Synced,
    /// When a majority has written it: it survives the death of processes, but not a power failure.
    Memory,
}

/// The source of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigSource {
    /// The built-in default.
    Default,
    /// The `[topic]` section of the broker's configuration, when the value was resolved.
    Broker,
    /// Set on the topic.
    Topic,
}

/// One value of a topic's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigValue {
    /// The value, in the table's spelling.
    pub value: String,
    /// Its source.
    pub source: ConfigSource,
}

/// The values of a topic, by key: every key that has an effect, and others that were set. Nothing is looked up later, so that a
/// new default never changes an existing topic.
pub type Values = BTreeMap<String, ConfigValue>;

/// The table's entry for a key. Errors: [`Refusal::UnknownConfig`] with a similar key, if there is one.
pub(super) fn key(name: &str) -> Result<&'static TopicKey, Refusal> {
    KEYS.iter().find(|key| key.name == name).ok_or_else(|| {
        let near =
            || nearest(name, KEYS.iter().map(|key| key.name)).map(|near| format!("; did you mean {near:?}?"));
        let removed = removed_by_kafka(name).map(|advice| format!("; Kafka 4 has removed it too: {advice}"));
        let hint = removed.or_else(near).unwrap_or_else(|| "; see docs/reference/settings.md".to_owned());
        Refusal::UnknownConfig { key: cut(name), hint }
    })
}

/// What to do instead of setting a topic setting of Kafka 3 that Kafka 4 has removed.
pub fn removed_by_kafka(name: &str) -> Option<&'static str> {
    match name {
        "message.format.version" | "message.downconversion.enable" => {
            Some("omit it, because records are always stored and served in format v2")
        }
        "message.timestamp.difference.max.ms" => {
            Some("use message.timestamp.before.max.ms and message.timestamp.after.max.ms instead")
        }
        _ => None,
    }
}

/// Checks one key and its value. Returns the value in the table's spelling. Errors: [`Refusal::UnknownConfig`],
/// [`Refusal::InvalidConfigValue`], [`Refusal::UnsupportedConfig`].
pub fn check(name: &str, value: &str) -> Result<String, Refusal> {
    let key = key(name)?;
    let wrong = |why| invalid(name, value, format!("{why}{}", advice(name, value)));
    let (text, _) = key.accepts.parse(value.trim()).map_err(wrong)?;
    if let Effect::Only { why } = key.effect
        && text != key.default
    {
        return Err(Refusal::UnsupportedConfig { key: name.to_owned(), value: text, why: why.to_owned() });
    }
    Ok(text)
}

/// As [`check`], for a value that does not come with the creation of its topic.
pub(super) fn check_later(name: &str, value: &str) -> Result<String, Refusal> {
    if name == IMPORT_SOURCE {
        return Err(invalid(
            name,
            value,
            "it can be set only on a new topic, and then only be removed".to_owned(),
        ));
    }
    check(name, value)
}

/// The values of a new topic: its own, then the broker's defaults, then the built-in ones. All keys are checked, alone and
/// together.
pub fn resolve(set: &BTreeMap<String, String>, defaults: &TopicDefaults) -> Result<Values, Refusal> {
    let mut values = Values::new();
    for (name, value) in set {
        let value = check(name, value)?;
        values.insert(name.clone(), ConfigValue { value, source: ConfigSource::Topic });
    }
    for name in KEYS.iter().map(|key| key.name) {
        if !values.contains_key(name)
            && let Some(value) = defaults.resolve(name)
        {
            values.insert(name.to_owned(), value);
        }
    }
    tiering::exempt_compacted(&mut values);
    key_index::adjust_defaults(&mut values);
    if TopicConfig::from_values(&values)?.durability == Durability::Memory {
        // It is not the built-in value, which memory topics of the first release keep.
        let paced = ConfigValue { value: keys::PACED.to_owned(), source: ConfigSource::Default };
        values.entry(MEMORY_SYNC.to_owned()).or_insert(paced);
    }
    Ok(values)
}

impl TopicConfig {
    /// The configuration for these values; an absent key has its built-in default. Errors: as for [`check`], and values that
    /// contradict each other.
    pub fn from_values(values: &Values) -> Result<TopicConfig, Refusal> {
        let mut config = TopicConfig::default();
        for (name, ConfigValue { value, .. }) in values {
            let key = key(name)?;
            let (_, number) = key.accepts.parse(value).map_err(|why| invalid(name, value, why))?;
            if let Effect::Acts(set) | Effect::ActsWhereSet(set) = key.effect {
                set(&mut config, number);
            }
        }
        let retention = values.get("retention.ms");
        config.has_built_in_retention = retention.is_none_or(|it| it.source == ConfigSource::Default);
        tiering::check(&config)?;
        key_index::check(&config)?;
        if config.compacts {
            config.check_lags()?;
        }
        config.validation.check()?;
        Ok(config)
    }

    /// Kafka rejects contradictory lags even without compaction. Stored topics and their copies may have them, so without
    /// compaction this is checked only for a request that [sets one](sets_lag).
    pub(super) fn check_lags(&self) -> Result<(), Refusal> {
        let CompactionConfig { min_lag_ms, max_lag_ms, .. } = self.compaction;
        if min_lag_ms <= max_lag_ms {
            return Ok(());
        }

        let why = format!("it must not exceed {}={max_lag_ms}", keys::MAX_COMPACTION_LAG);
        Err(invalid(keys::MIN_COMPACTION_LAG, &min_lag_ms.to_string(), why))
    }

    /// Whether the time limit of the topic with this name spares the records that queues still need (ADR 100). A queue's own
    /// topics may have a limit that was only copied from its input.
    pub fn yields_to_queues(&self, topic: &str) -> bool {
        self.has_built_in_retention || caudal_proto::queue::has_suffix_of_jobs(topic)
    }

    /// The `max.message.bytes` above which a batch is large for a segment: about an eighth of it.
    pub fn message_bytes_limit(segment_bytes: u64) -> u64 {
        segment_bytes / 8 + keys::EIGHTH_SLACK_BYTES
    }

    /// Whether syncs may wait, and readers see what a majority has written. Never in import mode, because a new
    /// leader of a paced partition may skip offsets.
    pub fn is_paced(&self) -> bool {
        self.paced && self.durability == Durability::Memory && !self.importing
    }

    /// Whether a batch's largest timestamp is allowed, if the time is at most `latest_ms`.
    pub fn takes_newest(&self, timestamp_ms: i64, latest_ms: i64) -> bool {
        self.append_time || timestamp_ms <= latest_ms.saturating_add(self.timestamp_after_ms)
    }
}

/// Whether the settings of a request include a compaction lag.
pub(super) fn sets_lag(set: &BTreeMap<String, String>) -> bool {
    set.contains_key(keys::MIN_COMPACTION_LAG) || set.contains_key(keys::MAX_COMPACTION_LAG)
}

/// Whether the settings of a new topic put it in import mode, so that it is the copy of an existing one.
pub(super) fn is_import(set: &BTreeMap<String, String>) -> bool {
    set.get(IMPORT_SOURCE).is_some_and(|source| !source.trim().is_empty())
}

/// Checks `min.insync.replicas` against the number of replicas: a majority acknowledges, and more can never be required.
pub(super) fn check_against_replicas(values: &Values, replicas: i32) -> Result<(), Refusal> {
    let Some(ConfigValue { value, .. }) = values.get(keys::MIN_INSYNC_REPLICAS) else { return Ok(()) };
    let majority = replicas / 2 + 1;
    if value.parse::<i64>().is_ok_and(|asked| asked <= i64::from(majority)) {
        return Ok(());
    }
    Err(Refusal::UnsupportedConfig {
        key: keys::MIN_INSYNC_REPLICAS.to_owned(),
        value: value.clone(),
        why: format!(
            "writes wait for a majority, which is {majority} with replication factor {replicas}; omit the setting, or use more replicas"
        ),
    })
}

/// What to set instead of a rejected value; empty if the valid values say it all.
fn advice(name: &str, value: &str) -> String {
    let is_above_ceiling = value.trim().parse::<u64>().is_ok_and(|bytes| bytes > BATCH_BYTES_CEILING as u64);
    if name == keys::MAX_MESSAGE_BYTES && is_above_ceiling {
        return format!(
            "; batches are limited to 16 MiB, so declare {name}={BATCH_BYTES_CEILING}, and keep the producers' \
             max.request.size (message.max.bytes in librdkafka) within it"
        );
    }
    with_unit(name, value).to_owned()
}

/// A hint for a client that used a word or a unit where a number of milliseconds or bytes is needed.
fn with_unit(name: &str, value: &str) -> &'static str {
    match name.rsplit('.').next() {
        _ if value.trim().parse::<i64>().is_ok() => "",
        Some("ms") => " (`caudal` also accepts 500ms, 12h, 7d)",
        Some("bytes") => " (`caudal` also accepts 100KB, 8MiB, 10GiB)",
        _ => "",
    }
}

fn invalid(key: &str, value: &str, why: String) -> Refusal {
    Refusal::InvalidConfigValue { key: key.to_owned(), value: cut(value), why }
}

/// The part of a client's text that a message repeats.
fn cut(text: &str) -> String {
    text.chars().take(300).collect()
}
