//! The topic settings of the key index and the partitioner, and the rules that keep each key in one partition.

use caudal_broker_base::refusal::Refusal;
use caudal_proto::partitioner::Partitioner;

use super::keys::{Accepts, TopicKey, acts_where_set};
use super::{ConfigSource, ConfigValue, IMPORT_SOURCE, TopicConfig, Values, ids, invalid, tiering};
use crate::level::KEY_SETTINGS_LEVEL;
use crate::topic::Topic;

/// An indexed topic has no limit in these settings, unless it sets one itself.
const RETENTION: [&str; 2] = ["retention.ms", "retention.bytes"];

pub(crate) const INDEX: TopicKey = acts_where_set(
    "key.index",
    "false",
    Accepts::Boolean,
    |config, on| config.has_key_index = on == 1,
    "Every replica keeps an index of the keys on disk, so that reads by key need no scan. The topic then rejects added \
     partitions, and records that are not in their key's partition.",
);

pub(super) const PARTITIONER: TopicKey = acts_where_set(
    "key.partitioner",
    "murmur2",
    Accepts::OneOf(&Partitioner::NAMES),
    |config, place| config.partitioner = Partitioner::ALL[place as usize],
    "How keys are assigned to partitions: murmur2 is the default of Kafka's Java client, and crc32 that of librdkafka. \
     Caudal's own clients and listeners follow it.",
);

/// Whether this is a setting for keys or ids, which neither Kafka nor format level 4 knows.
pub fn is_key_setting(name: &str) -> bool {
    name == INDEX.name
        || name == PARTITIONER.name
        || name == ids::WINDOW.name
        || ids::is_maintained_setting(name)
}

/// The rejection of one of these settings by a cluster whose format level is too low.
pub fn key_setting_needs_upgrade(name: &str, value: &str) -> Refusal {
    let why = format!(
        "this setting needs format level {KEY_SETTINGS_LEVEL}; upgrade all brokers, and run `caudal cluster upgrade`"
    );
    Refusal::UnsupportedConfig { key: name.to_owned(), value: super::cut(value), why }
}

/// Rejects values that a broker of the level in use might not know.
pub(crate) fn check_level(values: &Values, level_in_use: u32) -> Result<(), Refusal> {
    match values.iter().find(|(name, _)| is_key_setting(name)) {
        Some((name, set)) if level_in_use < KEY_SETTINGS_LEVEL => {
            Err(key_setting_needs_upgrade(name, &set.value))
        }
        _ => Ok(()),
    }
}

fn is_indexed(values: &Values) -> bool {
    values.get(INDEX.name).is_some_and(|index| index.value == "true")
}

/// The default of a setting for a topic with these values, if the index overrides the broker's and the built-in one.
pub(crate) fn default_of(name: &str, values: &Values) -> Option<ConfigValue> {
    let unlimited = || ConfigValue { value: "-1".to_owned(), source: ConfigSource::Default };
    (RETENTION.contains(&name) && is_indexed(values)).then(unlimited)
}

/// Replaces the defaults that do not suit a new topic with an index.
pub(super) fn adjust_defaults(values: &mut Values) {
    if !is_indexed(values) {
        return;
    }
    values.retain(|name, value| name != tiering::ENABLE.name || value.source != ConfigSource::Broker);

    // A copy keeps the retention of its original, which may have got its index later.
    if values.contains_key(IMPORT_SOURCE) {
        return;
    }
    for name in RETENTION {
        if values.get(name).is_none_or(|value| value.source != ConfigSource::Topic) {
            values.extend(default_of(name, values).map(|value| (name.to_owned(), value)));
        }
    }
}

/// Rejects settings that contradict each other.
pub(super) fn check(config: &TopicConfig) -> Result<(), Refusal> {
    if config.has_key_index && config.tiering.enabled {
        let why = "a topic cannot have both a key index and tiered storage (remote.storage.enable), because the index \
                   covers only local records";
        return Err(invalid(INDEX.name, "true", why.to_owned()));
    }
    Ok(())
}

/// Rejects an index for a topic that may have records in the remote store.
pub(crate) fn check_change(topic: &Topic, after: &TopicConfig) -> Result<(), Refusal> {
    if after.has_key_index && topic.was_tiered() {
        let why = "a topic that was tiered cannot have a key index, because the index covers only local records; create \
                   a new topic";
        return Err(invalid(INDEX.name, "true", why.to_owned()));
    }
    Ok(())
}

/// Rejects `added` more partitions for a topic with an index.
pub(crate) fn check_growth(topic: &Topic, added: i64) -> Result<(), Refusal> {
    if !topic.config.has_key_index {
        return Ok(());
    }

    let why = format!(
        "topic {} has a key index, and added partitions would move its keys; copy its records to a new topic with more \
         partitions, or set key.index=false first",
        topic.name
    );
    Err(Refusal::InvalidPartitions { asked: i64::from(topic.partition_count()) + added, why })
}
