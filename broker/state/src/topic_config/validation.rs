//! The topic settings of schema validation.

use caudal_broker_base::refusal::Refusal;

use super::{Accepts, Effect, TopicConfig, TopicKey, invalid};
use crate::limits::BOUND_SUBJECT_BYTES_MAX;

/// The setting that names the subject of values without a schema id.
pub const SCHEMA_SUBJECT: &str = "schema.subject";

/// How a topic validates records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Validation {
    pub key: ValidationLevel,
    pub value: ValidationLevel,
    pub key_strategy: SubjectStrategy,
    pub value_strategy: SubjectStrategy,
    /// Values have no schema id: [`SCHEMA_SUBJECT`] is set, or they are plain JSON.
    pub is_bound: bool,
    /// `schema.encoding=json`.
    pub is_json: bool,
}

/// What is checked of a key or a value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ValidationLevel {
    #[default]
    None,
    /// Its schema is registered under the subject.
    Id,
    /// It also conforms to that schema.
    Full,
}

/// How the subject of a key or a value is named.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SubjectStrategy {
    /// `TOPIC-key` or `TOPIC-value`.
    #[default]
    Topic,
    /// The name of the record type.
    Record,
    /// `TOPIC-RECORD`.
    TopicRecord,
}

impl Validation {
    #[inline]
    pub fn is_enabled(&self) -> bool {
        self.key.max(self.value) != ValidationLevel::None
    }

    /// Whether a setting belongs to validation.
    pub fn has_setting(name: &str) -> bool {
        name.starts_with("schema.") || name.starts_with("confluent.")
    }

    /// Whether this value of a setting turns validation on.
    pub fn is_enabled_by(name: &str, value: &str) -> bool {
        let enables = |key: &TopicKey| key.accepts.parse(value.trim()).is_ok_and(|(_, place)| place > 0);
        [KEY, VALUE, CONFLUENT_KEY, CONFLUENT_VALUE].iter().any(|key| key.name == name && enables(key))
    }

    pub(super) fn check(&self) -> Result<(), Refusal> {
        if self.is_bound && self.value == ValidationLevel::Id {
            let why = "with schema.subject or schema.encoding=json, values have no schema id; use full";
            return Err(invalid(VALUE.name, "id", why.to_owned()));
        }
        Ok(())
    }
}

const LEVELS: Accepts = Accepts::OneOf(&["none", "id", "full"]);
const TOPIC_NAME: &str = "io.confluent.kafka.serializers.subject.TopicNameStrategy";
const STRATEGIES: Accepts = Accepts::OneOf(&[
    TOPIC_NAME,
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
    "TopicNameStrategy",
    "RecordNameStrategy",
    "TopicRecordNameStrategy",
]);

/// Of a setting and its alias, the stricter one applies.
fn raise(level: &mut ValidationLevel, place: i64) {
    *level = [ValidationLevel::None, ValidationLevel::Id, ValidationLevel::Full][place as usize].max(*level);
}

fn strategy(place: i64) -> SubjectStrategy {
    [SubjectStrategy::Topic, SubjectStrategy::Record, SubjectStrategy::TopicRecord][place as usize % 3]
}

fn encoding(config: &mut TopicConfig, place: i64) {
    config.validation.is_json = place == 1;
    config.validation.is_bound |= place == 1;
}

pub(super) const KEY: TopicKey = TopicKey {
    name: "schema.validation.key",
    default: "none",
    accepts: LEVELS,
    effect: Effect::ActsWhereSet(|config, place| raise(&mut config.validation.key, place)),
    doc: "Like schema.validation.value, for keys.",
};

pub(super) const VALUE: TopicKey = TopicKey {
    name: "schema.validation.value",
    default: "none",
    accepts: LEVELS,
    effect: Effect::ActsWhereSet(|config, place| raise(&mut config.validation.value, place)),
    doc: "id: each value must have the id of a schema that is registered under the topic's subject. full: it must \
          also conform to that schema. A batch with an invalid record is rejected. Null values are accepted.",
};

pub(super) const SUBJECT: TopicKey = TopicKey {
    name: SCHEMA_SUBJECT,
    default: "",
    accepts: Accepts::Identifier(BOUND_SUBJECT_BYTES_MAX),
    effect: Effect::ActsWhereSet(|config, length| config.validation.is_bound |= length > 0),
    doc: "The subject of values that have no schema id. They are validated if schema.validation.value is full.",
};

pub(super) const ENCODING: TopicKey = TopicKey {
    name: "schema.encoding",
    default: "binary",
    accepts: Accepts::OneOf(&["binary", "json"]),
    effect: Effect::ActsWhereSet(encoding),
    doc: "json: values are plain JSON without a schema id, and their subject is schema.subject or TOPIC-value.",
};

pub(super) const CONFLUENT_KEY: TopicKey = TopicKey {
    name: "confluent.key.schema.validation",
    default: "false",
    accepts: Accepts::Boolean,
    effect: Effect::ActsWhereSet(|config, place| raise(&mut config.validation.key, place)),
    doc: "true: schema.validation.key is at least id.",
};

pub(super) const KEY_STRATEGY: TopicKey = TopicKey {
    name: "confluent.key.subject.name.strategy",
    default: TOPIC_NAME,
    accepts: STRATEGIES,
    effect: Effect::ActsWhereSet(|config, place| config.validation.key_strategy = strategy(place)),
    doc: "The subject under which the schema of a key must be registered.",
};

pub(super) const CONFLUENT_VALUE: TopicKey = TopicKey {
    name: "confluent.value.schema.validation",
    default: "false",
    accepts: Accepts::Boolean,
    effect: Effect::ActsWhereSet(|config, place| raise(&mut config.validation.value, place)),
    doc: "true: schema.validation.value is at least id.",
};

pub(super) const VALUE_STRATEGY: TopicKey = TopicKey {
    name: "confluent.value.subject.name.strategy",
    default: TOPIC_NAME,
    accepts: STRATEGIES,
    effect: Effect::ActsWhereSet(|config, place| config.validation.value_strategy = strategy(place)),
    doc: "The subject under which the schema of a value must be registered.",
};
