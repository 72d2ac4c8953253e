//! `CreateTopics` and `DeleteTopics`: the leader of the control partition decides, whichever broker gets the request.

use caudal_broker_api::access::{Needs, Operation, Right};
use caudal_broker_api::errors::{Refusal, shown};
use caudal_broker_api::topics::TopicId;
use caudal_kafka::messages::{create_topics, delete_topics};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::v1;

use super::{Kafka, codes};
use crate::admin::configs;
use crate::{duplicates, topic_lookup};

/// From this version on the response has the settings of each new topic.
const CONFIGS_FROM: i16 = 5;

/// Why a topic is neither created nor deleted.
type Rejection = (ErrorCode, String);

fn malformed(message: &str) -> Rejection {
    (ErrorCode::INVALID_REQUEST, message.to_owned())
}

/// Creates topics; −1 stands for the broker's default.
pub(super) async fn create(
    kafka: &Kafka,
    header: &RequestHeader,
    request: create_topics::Request,
) -> create_topics::Response {
    use create_topics::{Response, TopicResult};
    let rejected = |name: &str, (error_code, message): Rejection| TopicResult {
        name: name.into(),
        error_code,
        error_message: Some(message.into()),
        ..TopicResult::default()
    };
    let (mut results, mut topics) = (Vec::new(), Vec::new());
    for (topic, is_duplicate) in duplicates::mark(request.topics, |topic| topic.name.clone()) {
        match if is_duplicate { Err(malformed(duplicates::MESSAGE)) } else { new_topic(kafka, &topic) } {
            Ok(new) => topics.push(new),
            Err(rejection) => results.push(rejected(&topic.name, rejection)),
        }
    }
    let message = v1::CreateTopicsRequest {
        topics: topics.clone(),
        validate_only: request.validate_only,
        ..v1::CreateTopicsRequest::default()
    };
    match kafka.context.create_topics(message).await {
        Ok(response) => {
            for (topic, result) in topics.into_iter().zip(response.results) {
                let code = if topic.placements.is_empty() { codes::of_control } else { codes::of_placement };
                results.push(match result.error {
                    Some(error) => rejected(&topic.name, (code(error.reason()), error.message)),
                    None => created(kafka, topic, &result, header.version),
                });
                kafka.context.end_step().await;
            }
        }
        Err(failed) => {
            let error = failed.error();
            let code = codes::of_control(error.reason());
            results.extend(topics.iter().map(|topic| rejected(&topic.name, (code, error.message.clone()))));
        }
    }
    Response { topics: results, ..Response::default() }
}

/// As in Kafka, the numbers and settings are only for a caller that may describe the topic's configuration.
fn created(
    kafka: &Kafka,
    topic: v1::NewTopic,
    result: &v1::CreateTopicResult,
    version: i16,
) -> create_topics::TopicResult {
    let id = TopicId::from_slice(&result.topic_id);
    let mut response = create_topics::TopicResult {
        name: topic.name.as_str().into(),
        topic_id: id.map(|id| id.0).unwrap_or_default(),
        // Clients fail if this is null.
        configs: Some(Vec::new()),
        ..Default::default()
    };
    if version < CONFIGS_FROM {
        return response;
    }
    if !kafka.context.may(Right::topic(Operation::DescribeConfigs, &topic.name)) {
        response.topic_config_error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
        return response;
    }
    let context = kafka.context.needing(Needs::Topic(Operation::DescribeConfigs));
    let values = match id.and_then(|id| context.topic_by_id(id).ok()) {
        Some(stored) => stored.values.clone(),
        // It was only validated, or this broker has not applied its creation yet.
        None => context.new_topic_values(topic).unwrap_or_default(),
    };
    response.num_partitions = result.partitions;
    response.replication_factor = i16::try_from(result.replicas).unwrap_or(i16::MAX);
    response.configs = Some(configs::of_new_topic(&values));
    response
}

/// The topic to create, if its partitions are numbered correctly.
fn new_topic(kafka: &Kafka, topic: &create_topics::Topic) -> Result<v1::NewTopic, Rejection> {
    let mut assignments: Vec<_> = topic.assignments.iter().collect();
    assignments.sort_by_key(|partition| partition.partition_index);
    if !assignments.iter().map(|partition| partition.partition_index).eq(0..assignments.len() as i32) {
        let why = "the partitions of a replica assignment must be numbered consecutively from 0";
        return Err((ErrorCode::INVALID_REPLICA_ASSIGNMENT, why.to_owned()));
    }
    let (partitions, replicas) = (topic.num_partitions, i32::from(topic.replication_factor));
    if !assignments.is_empty() && (partitions, replicas) != (-1, -1) {
        return Err(malformed(
            "give either assignments, or the number of partitions and the replication factor",
        ));
    }
    let config = |config: &create_topics::Config| {
        Some((config.name.to_string(), configs::canonical(&config.name, config.value.as_ref()?)))
    };
    Ok(v1::NewTopic {
        name: topic.name.to_string(),
        partitions: match partitions {
            -1 if assignments.is_empty() => Some(kafka.settings.new_topics.partitions),
            -1 => None,
            count => Some(count),
        },
        replicas: match replicas {
            -1 => None,
            // Topics have an odd number of replicas, and many tools ask for 2 by default.
            2 | 4 if kafka.context.brokers_for_replicas() > replicas => Some(replicas + 1),
            count => Some(count),
        },
        configs: topic.configs.iter().filter_map(config).collect(),
        placements: assignments.iter().map(|of| v1::Placement { to: of.broker_ids.clone() }).collect(),
    })
}

/// Deletes topics, by name or by id.
pub(super) async fn delete(
    kafka: &Kafka,
    _: &RequestHeader,
    request: delete_topics::Request,
) -> delete_topics::Response {
    use delete_topics::{Response, Topic, TopicResult};
    let by_name = request.topic_names.into_iter().map(|name| Topic { name: Some(name), ..Topic::default() });
    let topics = request.topics.into_iter().chain(by_name);
    let (mut names, mut results) = (Vec::new(), Vec::new());
    for (topic, is_duplicate) in duplicates::mark(topics, |topic| (topic.name.clone(), topic.topic_id)) {
        match if is_duplicate { Err(malformed(duplicates::MESSAGE)) } else { name_to_delete(kafka, &topic) } {
            Ok(name) => names.push((name, topic.topic_id)),
            Err((error_code, message)) => results.push(TopicResult {
                name: topic.name,
                topic_id: topic.topic_id,
                error_code,
                error_message: Some(message.into()),
            }),
        }
    }
    let message = v1::DeleteTopicsRequest {
        names: names.iter().map(|(name, _)| name.clone()).collect(),
        ..v1::DeleteTopicsRequest::default()
    };
    let response = kafka.context.delete_topics(message).await.map_err(|failed| failed.error());
    for (at, (name, topic_id)) in names.into_iter().enumerate() {
        let result = response.as_ref().ok().and_then(|response| response.results.get(at));
        let error = response.as_ref().err().or(result.and_then(|result| result.error.as_ref()));
        let deleted = result.and_then(|result| TopicId::from_slice(&result.topic_id));
        results.push(TopicResult {
            name: Some(name.into()),
            topic_id: deleted.map_or(topic_id, |id| id.0),
            error_code: error.map_or(ErrorCode::NONE, |error| codes::of_control(error.reason())),
            error_message: error.map(|error| error.message.as_str().into()),
        });
    }
    Response { responses: results, ..Response::default() }
}

fn name_to_delete(kafka: &Kafka, topic: &delete_topics::Topic) -> Result<String, Rejection> {
    let (context, name) = (&kafka.context, topic.name.as_deref());
    let may = |operation, name| context.may(Right::topic(operation, name));
    let found = match (name, topic.topic_id.is_nil()) {
        (None, true) => return Err(malformed("give the name or the id of the topic")),
        // Some clients send an empty name with an id.
        (None | Some(""), false) => {
            topic_lookup::topic(context, "", topic.topic_id).map(|known| known.name.to_string())
        }
        (Some(_), false) => return Err(malformed("give the name or the id of the topic, but not both")),
        // A caller that may describe a topic learns that it is missing, even without the permission to delete it.
        (Some(name), true)
            if may(Operation::Describe, name)
                && !may(Operation::Delete, name)
                && context.topic_id(name).is_none() =>
        {
            Err(Refusal::UnknownTopic { name: shown(name) })
        }
        // The controller decides whether a name exists: the topic may be new.
        (Some(name), true) => Ok(name.to_owned()),
    };
    found.map_err(|refusal| (codes::data(&refusal), refusal.to_string()))
}
