//! The topic defaults of a broker: the `[topic]` section of its configuration.

use std::collections::BTreeMap;

use caudal_broker_base::refusal::Refusal;

use super::topic_config::key_index;
use super::topic_config::validation::Validation;
use super::topic_config::{
    ConfigSource, ConfigValue, Effect, MEMORY_SYNC, TopicConfig, Values, check_later, key,
};

/// Values from the broker's configuration for topics that set none. Those that equal the built-in ones are not stored.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TopicDefaults {
    values: BTreeMap<String, String>,
    /// Whether tiered topics use the default store, which only this broker can read.
    pub(crate) has_private_store: bool,
}

impl TopicDefaults {
    /// Checks every key and value, alone and together. Errors: as for a topic's own configuration.
    pub fn new(set: &BTreeMap<String, String>) -> Result<TopicDefaults, Refusal> {
        let mut defaults = TopicDefaults::default();
        for (name, value) in set {
            let value = check_later(name, value)?;
            // It would also apply to dead letter topics and to the broker's own.
            if Validation::is_enabled_by(name, &value) {
                let why = "turn on schema validation for each topic, not as a default".to_owned();
                return Err(Refusal::InvalidConfigValue { key: name.clone(), value, why });
            }
            if super::topic_config::ids::is_maintained_setting(name) {
                let why = "the broker sets it on each topic that needs it".to_owned();
                return Err(Refusal::InvalidConfigValue { key: name.clone(), value, why });
            }
            if name == key_index::INDEX.name && value == "true" {
                let why = "turn on the key index for each topic, not as a default".to_owned();
                return Err(Refusal::InvalidConfigValue { key: name.clone(), value, why });
            }
            // New memory topics do not get the built-in `memory.sync` unless it is asked for.
            if value != key(name)?.default || name == MEMORY_SYNC {
                defaults.values.insert(name.clone(), value);
            }
        }
        let with_source = |(name, value): (&String, &String)| {
            (name.clone(), ConfigValue { value: value.clone(), source: ConfigSource::Broker })
        };
        TopicConfig::from_values(&defaults.values.iter().map(with_source).collect::<Values>())?;
        Ok(defaults)
    }

    /// The value for a topic that sets none; `None` for a key without an effect that the broker does not set.
    pub fn resolve(&self, name: &str) -> Option<ConfigValue> {
        if let Some(value) = self.values.get(name) {
            return Some(ConfigValue { value: value.clone(), source: ConfigSource::Broker });
        }
        let key = key(name).ok()?;
        let acts = matches!(key.effect, Effect::Acts(_));
        acts.then(|| ConfigValue { value: key.default.to_owned(), source: ConfigSource::Default })
    }

    /// Notes whether the broker lacks a `remote.url`.
    pub fn with_private_store(self, has_private_store: bool) -> TopicDefaults {
        TopicDefaults { has_private_store, ..self }
    }

    /// The values that the broker sets, by key.
    pub fn values(&self) -> &BTreeMap<String, String> {
        &self.values
    }
}
