//! `DescribeConfigs`, `AlterConfigs`, `IncrementalAlterConfigs`: the configuration of topics, and what brokers report of
//! theirs.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytestring::ByteString;
use caudal_broker_api::access::{self, Right};
use caudal_broker_api::errors::{Refusal, check_count, invalid, shown};
use caudal_broker_api::topics::{
    Accepts, ConfigSource, ConfigValue, IMPORT_SOURCE, TOPIC_KEYS, Topic, TopicKey, TopicValues, Validation,
    is_key_setting, is_maintained_setting, topic_ref,
};
use caudal_kafka::messages::describe_configs::{
    Config, Request, Resource, ResourceResult, Response, Synonym,
};
use caudal_kafka::messages::{
    alter_configs, create_topics, incremental_alter_configs, list_config_resources,
};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::v1;
use uuid::Uuid;

use super::{broker_configs, move_throttles};
use crate::limits::TOPICS_PER_REQUEST_MAX;
use crate::{Kafka, codes, share, topic_lookup};

/// The kinds of resources that have a configuration here.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;
/// Kinds that have no configuration here.
const SUBSCRIPTION_TO_METRICS: i8 = 16;

/// One value of a configuration.
pub(super) struct Entry {
    pub(super) name: &'static str,
    pub(super) value: ByteString,
    pub(super) source: ConfigSource,
    /// The built-in value, if the entry has another one.
    pub(super) default: Option<&'static str>,
    pub(super) read_only: bool,
    /// Kafka's number of its type.
    pub(super) of_type: i8,
    pub(super) doc: &'static str,
}

impl Entry {
    /// A key of a topic's configuration; without `value` it has its built-in one.
    pub(super) fn of_key(key: &'static TopicKey, value: Option<ConfigValue>) -> Entry {
        let built_in = || (ByteString::from_static(key.default), ConfigSource::Default);
        let (value, source) = value.map_or_else(built_in, |set| (set.value.into(), set.source));
        // Terraform and Strimzi would try for ever to remove a topic's own value that they have not declared.
        let source = if is_maintained_setting(key.name) { ConfigSource::Default } else { source };
        Entry {
            name: key.name,
            value,
            source,
            default: (source != ConfigSource::Default).then_some(key.default),
            read_only: is_unknown_to_kafka(key.name),
            of_type: type_of(&key.accepts),
            doc: key.doc,
        }
    }

    /// A value that a broker reports about itself.
    pub(super) fn of_broker(name: &'static str, value: ByteString, source: ConfigSource) -> Entry {
        let of_type = match &*value {
            "true" | "false" => 1,
            number if number.parse::<i32>().is_ok() => 3,
            _ => 2,
        };
        Entry { name, value, source, default: None, read_only: true, of_type, doc: "" }
    }

    fn told(self, with_synonyms: bool, with_documentation: bool) -> Config {
        let synonym = |value: ByteString, source: ConfigSource| Synonym {
            name: ByteString::from_static(self.name),
            value: Some(value),
            source: number(source),
        };
        let mut synonyms = Vec::new();
        if with_synonyms {
            synonyms.push(synonym(self.value.clone(), self.source));
            let default = self.default.map(ByteString::from_static);
            synonyms.extend(default.map(|default| synonym(default, ConfigSource::Default)));
        }
        Config {
            name: ByteString::from_static(self.name),
            value: Some(self.value),
            read_only: self.read_only,
            config_source: number(self.source),
            synonyms,
            config_type: self.of_type,
            documentation: with_documentation.then(|| ByteString::from_static(self.doc)),
            ..Config::default()
        }
    }
}

/// Whether Apache Kafka lacks this topic setting. It is then reported as read-only, although requests can change it: MirrorMaker copies
/// all other settings, and Kafka rejects a topic that has an unknown one (ADR 95).
fn is_unknown_to_kafka(name: &str) -> bool {
    matches!(name, "durability" | "memory.sync" | IMPORT_SOURCE)
        || is_key_setting(name)
        || Validation::has_setting(name)
}

/// Kafka's number of a source.
fn number(source: ConfigSource) -> i8 {
    match source {
        ConfigSource::Topic => 1,
        ConfigSource::Broker => 4,
        ConfigSource::Default => 5,
    }
}

/// Kafka's number of a type.
fn type_of(accepts: &Accepts) -> i8 {
    match accepts {
        Accepts::Boolean => 1,
        Accepts::OneOf(_) | Accepts::Identifier(_) => 2,
        Accepts::Integer(_, max) if *max <= i64::from(i32::MAX) => 3,
        Accepts::Integer(..) => 5,
        Accepts::Ratio => 6,
        Accepts::Several(_) | Accepts::Replicas => 7,
    }
}

fn only_topics() -> Refusal {
    let why = "only the settings of topics and share groups, and the brokers' replication throttles, can be altered";
    invalid("resource_type", why)
}

/// Describes the configuration of each resource once, even if it is named several times.
pub(crate) async fn describe(kafka: &Kafka, _: &RequestHeader, request: Request) -> Response {
    let mut asked = request.resources;
    let mut named_before = BTreeSet::new();
    asked.retain(|of| named_before.insert((of.resource_type, of.resource_name.clone())));
    let too_many = check_count("resources", asked.len(), TOPICS_PER_REQUEST_MAX).err();
    let find = |of: &Resource| match (&too_many, of.resource_type) {
        (Some(refusal), _) => Err(refusal.clone()),
        (None, TOPIC) => topic_lookup::topic(&kafka.context, &of.resource_name, Uuid::nil()),
        (None, kind) => Err(invalid("resource_type", format!("resource type {kind} has no settings"))),
    };
    let found: Vec<_> = asked.iter().map(find).collect();
    let named = |at: usize| topic_ref(&asked[at].resource_name);
    let doubt = kafka.context.confirm_missing(&found, named).await.err();
    let mut results = Vec::with_capacity(asked.len());
    for (of, topic) in asked.iter().zip(found) {
        if of.resource_type == GROUP && too_many.is_none() {
            results.push(share::configs::describe(kafka, of, request.include_synonyms).await);
            kafka.context.end_step().await;
            continue;
        }
        let entries = match (topic, of.resource_type, &doubt) {
            (Ok(topic), ..) => Ok(of_topic(&topic.values)),
            (Err(_), BROKER, _) if too_many.is_none() => of_broker(kafka, &of.resource_name),
            (Err(_), SUBSCRIPTION_TO_METRICS, _) if too_many.is_none() => {
                let resource = (of.resource_type, &*of.resource_name);
                check_permission(kafka, resource, access::Operation::DescribeConfigs).map(|()| Vec::new())
            }
            (Err(Refusal::UnknownTopic { .. }), _, Some(doubt)) => Err(doubt.clone()),
            (Err(refusal), ..) => Err(refusal),
        };
        let is_wanted = |name: &str| {
            let keys = of.configuration_keys.as_ref();
            keys.is_none_or(|keys| keys.is_empty() || keys.iter().any(|key| **key == *name))
        };
        let told = |entry: Entry| entry.told(request.include_synonyms, request.include_documentation);
        let (error_code, error_message, configs) = match entries {
            Ok(entries) => {
                let mut configs: Vec<Config> =
                    entries.into_iter().filter(|it| is_wanted(it.name)).map(told).collect();
                if of.resource_type == BROKER {
                    let rates = move_throttles::describe(kafka, &of.resource_name, request.include_synonyms);
                    configs.extend(rates.into_iter().filter(|it| is_wanted(&it.name)));
                }
                (ErrorCode::NONE, None, configs)
            }
            Err(refusal) => (codes::data(&refusal), Some(refusal.to_string().into()), Vec::new()),
        };
        let (resource_type, resource_name) = (of.resource_type, of.resource_name.clone());
        results.push(ResourceResult { error_code, error_message, resource_type, resource_name, configs });
        kafka.context.end_step().await;
    }
    Response { results, ..Response::default() }
}

/// Without `import.source`: Kafka's tools copy the settings that they see to other topics, or remove those that they do not know.
fn of_topic(values: &TopicValues) -> Vec<Entry> {
    let shown = TOPIC_KEYS.iter().filter(|key| key.name != IMPORT_SOURCE);
    let is_optional = |name| Validation::has_setting(name) || is_maintained_setting(name);
    let shown = shown.filter(|key| !is_optional(key.name) || values.contains_key(key.name));
    shown.map(|key| Entry::of_key(key, values.get(key.name).cloned())).collect()
}

/// A topic's settings as `CreateTopics` returns them.
pub(crate) fn of_new_topic(values: &TopicValues) -> Vec<create_topics::ConfigResult> {
    let result = |entry: Entry| create_topics::ConfigResult {
        name: ByteString::from_static(entry.name),
        value: Some(entry.value),
        read_only: entry.read_only,
        config_source: number(entry.source),
        ..Default::default()
    };
    of_topic(values).into_iter().map(result).collect()
}

/// Kafka accepts several spellings of some values; topics store one.
pub(crate) fn canonical(key: &str, value: &str) -> String {
    match key {
        "retention.bytes" if value.trim().parse::<i64>().is_ok_and(i64::is_negative) => "-1".to_owned(),
        "cleanup.policy" => without_repeats(value.split(',').map(str::trim)),
        _ => value.to_owned(),
    }
}

/// A list with the first occurrence of each element, in order.
fn without_repeats<'a>(elements: impl Iterator<Item = &'a str>) -> String {
    let mut seen = BTreeSet::new();
    elements.filter(|element| seen.insert(*element)).collect::<Vec<_>>().join(",")
}

/// Checks the permission for the configuration of something other than a topic.
fn check_permission(
    kafka: &Kafka,
    (kind, name): (i8, &str),
    operation: access::Operation,
) -> Result<(), Refusal> {
    let right = if kind == GROUP { Right::group(operation, name) } else { Right::cluster(operation) };
    kafka.context.check(right).map(drop)
}

/// Errors: it is another broker, which must be asked itself.
fn of_broker(kafka: &Kafka, name: &str) -> Result<Vec<Entry>, Refusal> {
    kafka.context.check(Right::cluster(access::Operation::DescribeConfigs))?;
    match name {
        // The defaults of all brokers: only throttles can be set there.
        "" => Ok(Vec::new()),
        name if name == kafka.context.node().to_string() => Ok(broker_configs::entries(kafka)),
        _ => {
            let why = format!(
                "this is broker {}: each broker describes only its own settings",
                kafka.context.node()
            );
            Err(invalid("resource_name", why))
        }
    }
}

/// Lists topics, brokers and share groups.
pub(crate) async fn list(
    kafka: &Kafka,
    header: &RequestHeader,
    request: list_config_resources::Request,
) -> list_config_resources::Response {
    use list_config_resources::{ConfigResource, Response};
    if let Some(error_code) = super::denied(kafka) {
        return Response { error_code, ..Response::default() };
    }
    // The first version only asks for subscriptions to metrics: there are none.
    let is_wanted = |of_type: i8| {
        header.version > 0 && (request.resource_types.is_empty() || request.resource_types.contains(&of_type))
    };
    let mut config_resources = Vec::new();
    if is_wanted(TOPIC) {
        let topics = kafka.context.topics(false).into_iter();
        let told =
            topics.map(|topic| ConfigResource { resource_name: (&*topic.name).into(), resource_type: TOPIC });
        config_resources.extend(told);
    }
    if is_wanted(BROKER) {
        let brokers = kafka.brokers().into_iter();
        config_resources.extend(brokers.map(|broker| ConfigResource {
            resource_name: broker.node_id.to_string().into(),
            resource_type: BROKER,
        }));
    }
    if is_wanted(GROUP) {
        let groups = share::configs::list(kafka).await.into_iter();
        config_resources
            .extend(groups.map(|name| ConfigResource { resource_name: name.into(), resource_type: GROUP }));
    }
    Response { config_resources, ..Response::default() }
}

/// The change of a topic's configuration, or why it is refused; `None` if nothing changes.
type Wanted = Result<Option<v1::TopicAlteration>, Refusal>;

/// Changes topics, each on its own. The errors are in the order of the topics.
async fn change(
    kafka: &Kafka,
    wanted: Vec<Wanted>,
    validate_only: bool,
) -> Vec<(ErrorCode, Option<ByteString>)> {
    let topics: Vec<_> = wanted.iter().filter_map(|wanted| wanted.clone().ok().flatten()).collect();
    let asked = v1::AlterTopicsRequest { topics, validate_only };
    let answer = kafka.context.alter_topics(asked).await.map_err(|failed| failed.error());
    let mut answered = answer.map(|answer| answer.results.into_iter());
    let mut told = |wanted: Wanted| {
        let error = match (wanted, &mut answered) {
            (Err(refusal), _) => return (codes::data(&refusal), Some(refusal.to_string().into())),
            (Ok(None), _) => None,
            (Ok(Some(_)), Err(error)) => Some(error.clone()),
            (Ok(Some(_)), Ok(answered)) => answered.next().and_then(|result| result.error),
        };
        error.map_or((ErrorCode::NONE, None), |error| {
            (codes::of_control(error.reason()), Some(error.message.into()))
        })
    };
    wanted.into_iter().map(&mut told).collect()
}

/// The topic that a resource stands for.
///
/// # Errors
/// It is no topic, or a key is named twice.
fn changeable<'a>(
    kafka: &Kafka,
    (resource_type, name): (i8, &str),
    mut keys: impl Iterator<Item = &'a ByteString>,
) -> Result<Arc<Topic>, Refusal> {
    if resource_type != TOPIC {
        return Err(only_topics());
    }
    let mut known = BTreeSet::new();
    if let Some(twice) = keys.find(|key| !known.insert(&***key)) {
        return Err(invalid("configs", format!("{:?} is listed twice", shown(twice))));
    }
    topic_lookup::topic(&kafka.context, name, Uuid::nil())
}

fn no_value(key: &str) -> Refusal {
    invalid("configs", format!("{:?} has no value", shown(key)))
}

/// Changes a broker's throttles. A change without a value removes its setting.
async fn alter_broker(
    kafka: &Kafka,
    name: &str,
    changes: Result<Vec<(&str, Option<&str>)>, Refusal>,
    validate_only: bool,
) -> (ErrorCode, Option<ByteString>) {
    let allowed = check_permission(kafka, (BROKER, name), access::Operation::AlterConfigs);
    match allowed.and(changes).and_then(|changes| move_throttles::parse(name, &changes)) {
        Ok(Some(request)) if !validate_only => move_throttles::alter(kafka, request).await,
        Ok(_) => (ErrorCode::NONE, None),
        Err(refusal) => (codes::data(&refusal), Some(refusal.to_string().into())),
    }
}

fn broker_change(config: &incremental_alter_configs::Config) -> Result<(&str, Option<&str>), Refusal> {
    match (Operation::of(config.config_operation)?, config.value.as_deref()) {
        (Operation::Delete, _) => Ok((&*config.name, None)),
        (Operation::Set, None) => Err(no_value(&config.name)),
        (Operation::Set, value) => Ok((&*config.name, value)),
        _ => Err(invalid("config_operation", "a broker has no lists that can be altered")),
    }
}

/// Sets the named keys, and resets the other writable ones of the topic. A tool that writes back what it may write thus keeps
/// the settings that are reported as read-only (ADR 95).
pub(crate) async fn alter(
    kafka: &Kafka,
    _: &RequestHeader,
    request: alter_configs::Request,
) -> alter_configs::Response {
    let wanted = |of: &alter_configs::Resource| -> Wanted {
        let keys = of.configs.iter().map(|config| &config.name);
        let topic = changeable(kafka, (of.resource_type, &of.resource_name), keys)?;
        let mut alteration = v1::TopicAlteration { name: topic.name.to_string(), ..Default::default() };
        for config in &of.configs {
            let value = config.value.as_ref().ok_or_else(|| no_value(&config.name))?;
            alteration.set.insert(config.name.to_string(), canonical(&config.name, value));
        }
        let set_before = topic.values.iter().filter(|(_, value)| value.source == ConfigSource::Topic);
        let left_out = set_before.map(|(key, _)| key).filter(|key| !alteration.set.contains_key(*key));
        alteration.unset = left_out.filter(|key| !is_unknown_to_kafka(key)).cloned().collect();
        Ok(Some(alteration))
    };
    let mut told = change(kafka, request.resources.iter().map(wanted).collect(), request.validate_only).await;
    for (of, result) in request.resources.iter().zip(&mut told) {
        if of.resource_type == GROUP {
            let error =
                share::configs::replace(kafka, of, request.validate_only).await.err().unwrap_or_default();
            *result = (error.code, error.message);
        } else if of.resource_type == BROKER {
            let mut changes = move_throttles::RATES.map(|name| (name, None)).to_vec();
            changes.extend(of.configs.iter().map(|config| (&*config.name, config.value.as_deref())));
            *result = alter_broker(kafka, &of.resource_name, Ok(changes), request.validate_only).await;
        }
    }
    let results = request.resources.into_iter().zip(told);
    let responses = results.map(|(of, (error_code, error_message))| alter_configs::ResourceResult {
        error_code,
        error_message,
        resource_type: of.resource_type,
        resource_name: of.resource_name,
    });
    alter_configs::Response { responses: responses.collect(), ..Default::default() }
}

/// Changes single keys, or single elements of lists.
pub(crate) async fn alter_some(
    kafka: &Kafka,
    _: &RequestHeader,
    request: incremental_alter_configs::Request,
) -> incremental_alter_configs::Response {
    let wanted = |of: &incremental_alter_configs::Resource| -> Wanted {
        let takes_back = |config: &incremental_alter_configs::Config| {
            matches!(Operation::of(config.config_operation), Ok(Operation::Delete))
        };
        if ![TOPIC, BROKER].contains(&of.resource_type) && of.configs.iter().all(takes_back) {
            // Removing what was never set succeeds.
            let resource = (of.resource_type, &*of.resource_name);
            return check_permission(kafka, resource, access::Operation::AlterConfigs).map(|()| None);
        }
        let keys = of.configs.iter().map(|config| &config.name);
        let topic = changeable(kafka, (of.resource_type, &of.resource_name), keys)?;
        let mut alteration = v1::TopicAlteration { name: topic.name.to_string(), ..Default::default() };
        for config in &of.configs {
            let (name, value) = (&config.name, config.value.as_deref());
            let operation = Operation::of(config.config_operation)?;
            let value = match (operation, value) {
                (Operation::Delete, _) => {
                    // An unknown setting is not set. MirrorMaker removes all that the source topic does not set.
                    let known = TOPIC_KEYS.iter().find(|key| key.name == &**name);
                    alteration.unset.extend(known.map(|key| key.name.to_owned()));
                    continue;
                }
                (_, None) => return Err(no_value(name)),
                (Operation::Set, Some(value)) => canonical(name, value),
                (Operation::Append | Operation::Subtract, Some(value)) => {
                    edited(&topic, name, operation, value)?
                }
            };
            alteration.set.insert(name.to_string(), value);
        }
        Ok(Some(alteration))
    };
    let mut told = change(kafka, request.resources.iter().map(wanted).collect(), request.validate_only).await;
    for (of, result) in request.resources.iter().zip(&mut told) {
        if of.resource_type == GROUP {
            let error = share::configs::alter(kafka, &of.resource_name, &of.configs, request.validate_only)
                .await
                .err()
                .unwrap_or_default();
            *result = (error.code, error.message);
        } else if of.resource_type == BROKER {
            let changes = of.configs.iter().map(broker_change).collect();
            *result = alter_broker(kafka, &of.resource_name, changes, request.validate_only).await;
        }
    }
    let results = request.resources.into_iter().zip(told);
    let responses =
        results.map(|(of, (error_code, error_message))| incremental_alter_configs::ResourceResult {
            error_code,
            error_message,
            resource_type: of.resource_type,
            resource_name: of.resource_name,
        });
    incremental_alter_configs::Response { responses: responses.collect(), ..Default::default() }
}

/// What an incremental change does with a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    Set,
    Delete,
    Append,
    Subtract,
}

impl Operation {
    fn of(number: i8) -> Result<Operation, Refusal> {
        match number {
            0 => Ok(Operation::Set),
            1 => Ok(Operation::Delete),
            2 => Ok(Operation::Append),
            3 => Ok(Operation::Subtract),
            _ => Err(invalid("config_operation", format!("unknown operation {number}"))),
        }
    }
}

/// A list with elements added or removed.
fn edited(topic: &Topic, name: &str, operation: Operation, elements: &str) -> Result<String, Refusal> {
    let key = TOPIC_KEYS.iter().find(|key| key.name == name);
    let Some(key) = key.filter(|key| matches!(key.accepts, Accepts::Several(_) | Accepts::Replicas)) else {
        let why = "only a list can be appended to or subtracted from; set the value instead".to_owned();
        return Err(Refusal::InvalidConfigValue { key: shown(name), value: shown(elements), why });
    };
    let before = topic.values.get(name).map_or(key.default, |value| &value.value);
    Ok(match operation {
        Operation::Subtract => {
            let removed: BTreeSet<&str> = split(elements).collect();
            without_repeats(split(before).filter(|element| !removed.contains(element)))
        }
        _ => without_repeats(split(before).chain(split(elements))),
    })
}

fn split(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|element| !element.is_empty())
}
