//! The `GROUP` configuration resource: the settings of a queue.

use std::collections::{BTreeMap, BTreeSet};

use bytestring::ByteString;
use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api::errors::{Failed, shown};
use caudal_broker_api_queues::defaults;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::describe_configs::{Config, Resource, ResourceResult, Synonym};
use caudal_kafka::messages::{alter_configs, incremental_alter_configs};
use caudal_proto::v1::{self, Reason};

use super::ShareError;
use super::error::split;
use crate::Kafka;

/// Kafka's numbers of sources, types and operations.
const DEFAULT_CONFIG: i8 = 5;
const GROUP_CONFIG: i8 = 8;
const STRING: i8 = 2;
const INT: i8 = 3;
const SET: i8 = 0;
const DELETE: i8 = 1;

/// Whether the name belongs to a consumer group or cannot belong to a queue. Such a group has no settings.
fn cannot_be_queue(failed: &Failed) -> bool {
    matches!(failed.error().reason(), Reason::InconsistentGroup | Reason::InvalidGroupId | Reason::OldBroker)
}

fn is_missing(failed: &Failed) -> bool {
    failed.error().reason() == Reason::UnknownQueue
}

pub(crate) async fn describe(kafka: &Kafka, resource: &Resource, with_synonyms: bool) -> ResourceResult {
    let (queue, error_code, error_message) = split(settings(kafka, &resource.resource_name).await);
    let mut values = BTreeMap::new();
    values.extend(queue.defaults.into_iter().map(|(key, value)| (key, (value, DEFAULT_CONFIG))));
    values.extend(queue.settings.into_iter().map(|(key, value)| (key, (value, GROUP_CONFIG))));
    if let Some(keys) = resource.configuration_keys.as_ref().filter(|keys| !keys.is_empty()) {
        values.retain(|name, _| keys.iter().any(|key| **key == **name));
    }
    let config = |(name, (value, source)): (String, (String, i8))| {
        let config_type = if name.ends_with(".ms") || name.ends_with(".limit") { INT } else { STRING };
        let (name, value) = (ByteString::from(name), Some(ByteString::from(value)));
        let synonym = with_synonyms.then(|| Synonym { name: name.clone(), value: value.clone(), source });
        Config {
            name,
            value,
            config_source: source,
            config_type,
            synonyms: Vec::from_iter(synonym),
            ..Config::default()
        }
    };
    ResourceResult {
        error_code,
        error_message,
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        configs: values.into_iter().map(config).collect(),
    }
}

async fn settings(kafka: &Kafka, group: &str) -> Result<v1::Queue, ShareError> {
    kafka.context.check(Right::group(Operation::DescribeConfigs, group))?;
    match kafka.queues().queue(group).await {
        Err(failed) if is_missing(&failed) => {
            Ok(v1::Queue { defaults: defaults(true).into_iter().collect(), ..Default::default() })
        }
        Err(failed) if cannot_be_queue(&failed) => Ok(v1::Queue::default()),
        result => Ok(result?),
    }
}

/// The names of all queues that the caller may see.
pub(crate) async fn list(kafka: &Kafka) -> Vec<String> {
    let response =
        kafka.queues().list_queues(v1::ListQueuesRequest { with_lag: false }).await.unwrap_or_default();
    response.queues.into_iter().filter_map(|description| Some(description.queue?.name)).collect()
}

/// Sets the named keys, and resets all others.
pub(crate) async fn replace(
    kafka: &Kafka,
    resource: &alter_configs::Resource,
    validate_only: bool,
) -> Result<(), ShareError> {
    let change =
        |name, config_operation, value| incremental_alter_configs::Config { name, config_operation, value };
    let mut others = defaults(true);
    let mut changes = Vec::new();
    for config in &resource.configs {
        others.remove(&*config.name);
        changes.push(change(config.name.clone(), SET, config.value.clone()));
    }
    changes.extend(others.into_keys().map(|key| change(key.into(), DELETE, None)));
    alter(kafka, &resource.resource_name, &changes, validate_only).await
}

/// Setting a value for an unused name creates a share group without topics.
pub(crate) async fn alter(
    kafka: &Kafka,
    group: &str,
    changes: &[incremental_alter_configs::Config],
    validate_only: bool,
) -> Result<(), ShareError> {
    kafka.context.end_step().await;
    kafka.context.check(Right::group(Operation::AlterConfigs, group))?;
    let request = v1::AlterQueueRequest { queue: group.to_owned(), validate_only, ..alteration(changes)? };
    let queues = kafka.queues();
    match queues.alter_queue(request.clone()).await {
        Err(failed) if request.set.is_empty() && (is_missing(&failed) || cannot_be_queue(&failed)) => {
            return Ok(());
        }
        Err(failed) if is_missing(&failed) => {}
        result => return Ok(result.map(drop)?),
    }
    let (queue, settings) = (group.to_owned(), request.set.clone());
    let create =
        v1::CreateQueueRequest { queue, settings, share_group: true, validate_only, ..Default::default() };
    match queues.create_queue(create).await {
        // A member has joined in the meantime.
        Err(failed) if failed.error().reason() == Reason::QueueExists => queues.alter_queue(request).await?,
        result => result?,
    };
    Ok(())
}

fn alteration(changes: &[incremental_alter_configs::Config]) -> Result<v1::AlterQueueRequest, ShareError> {
    let (known, mut seen, mut request) = (defaults(true), BTreeSet::new(), v1::AlterQueueRequest::default());
    for change in changes {
        let key = &*change.name;
        let reject = |code, why: &str| Err(ShareError::new(code, format!("{:?} {why}", shown(key))));
        match (change.config_operation, &change.value) {
            _ if !seen.insert(key) => return reject(ErrorCode::INVALID_REQUEST, "is listed twice"),
            // An unknown setting is not set.
            (DELETE, _) => request.reset.extend(known.contains_key(key).then(|| key.to_owned())),
            _ if key.starts_with("consumer.") => {
                return reject(
                    ErrorCode::INVALID_REQUEST,
                    "is not supported: only share groups have settings",
                );
            }
            (SET, Some(value)) => _ = request.set.insert(key.to_owned(), value.to_string()),
            (SET, None) => return reject(ErrorCode::INVALID_REQUEST, "has no value"),
            _ => return reject(ErrorCode::INVALID_CONFIG, "can only be set or deleted"),
        }
    }
    Ok(request)
}
