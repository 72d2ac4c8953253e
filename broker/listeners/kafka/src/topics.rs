//! `CreateTopics` and `DeleteTopics`: the leader of the control partition decides, whichever broker gets the request.

use caudal_broker_api::topics::TopicId;
use caudal_kafka::messages::{create_topics, delete_topics};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::v1;

use super::{Kafka, codes};
use crate::topic_lookup;

/// Creates topics; −1 stands for the broker's default.
pub(super) async fn create(
    kafka: &Kafka,
    _: &RequestHeader,
    request: create_topics::Request,
) -> create_topics::Response {
    use create_topics::{Response, Topic, TopicResult};
    let refused = |topic: &Topic, error_code, why: String| TopicResult {
        name: topic.name.clone(),
        error_code,
        error_message: Some(why.into()),
        ..TopicResult::default()
    };
    let (mut results, mut asked, mut topics) = (Vec::new(), Vec::new(), Vec::new());
    for topic in request.topics {
        match new_topic(kafka, &topic) {
            Ok(new) => {
                topics.push(new);
                asked.push(topic);
            }
            Err((code, why)) => results.push(refused(&topic, code, why.to_owned())),
        }
    }
    let message = v1::CreateTopicsRequest {
        topics,
        validate_only: request.validate_only,
        ..v1::CreateTopicsRequest::default()
    };
    let code = |topic: &Topic, reason| match topic.assignments.is_empty() {
        true => codes::of_control(reason),
        false => codes::of_placement(reason),
    };
    match kafka.context.create_topics(message).await {
        Ok(answer) => {
            results.extend(asked.iter().zip(answer.results).map(|(topic, result)| match result.error {
                Some(error) => refused(topic, code(topic, error.reason()), error.message),
                None => TopicResult {
                    name: topic.name.clone(),
                    topic_id: TopicId::from_slice(&result.topic_id).map(|id| id.0).unwrap_or_default(),
                    num_partitions: result.partitions,
                    replication_factor: i16::try_from(result.replicas).unwrap_or(i16::MAX),
                    // Clients fail if this is null.
                    configs: Some(Vec::new()),
                    ..TopicResult::default()
                },
            }))
        }
        Err(failed) => {
            let error = failed.error();
            let code = codes::of_control(error.reason());
            results.extend(asked.iter().map(|topic| refused(topic, code, error.message.clone())));
        }
    }
    Response { topics: results, ..Response::default() }
}

/// The topic to create, if its partitions are numbered correctly.
fn new_topic(kafka: &Kafka, topic: &create_topics::Topic) -> Result<v1::NewTopic, (ErrorCode, &'static str)> {
    let mut assignments: Vec<_> = topic.assignments.iter().collect();
    assignments.sort_by_key(|partition| partition.partition_index);
    if !assignments.iter().map(|partition| partition.partition_index).eq(0..assignments.len() as i32) {
        let why = "the partitions that are assigned to brokers are numbered from 0, each once";
        return Err((ErrorCode::INVALID_REPLICA_ASSIGNMENT, why));
    }
    let (partitions, replicas) = (topic.num_partitions, i32::from(topic.replication_factor));
    if !assignments.is_empty() && (partitions, replicas) != (-1, -1) {
        let why =
            "name either the brokers of each partition, or how many partitions and replicas there shall be";
        return Err((ErrorCode::INVALID_REQUEST, why));
    }
    let config =
        |config: &create_topics::Config| Some((config.name.to_string(), config.value.as_ref()?.to_string()));
    Ok(v1::NewTopic {
        name: topic.name.to_string(),
        partitions: match partitions {
            -1 if assignments.is_empty() => Some(kafka.settings.new_topics.partitions),
            -1 => None,
            count => Some(count),
        },
        replicas: Some(replicas).filter(|count| *count != -1),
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
    let (mut names, mut results) = (Vec::new(), Vec::new());
    for topic in request.topics.into_iter().chain(by_name) {
        let name = topic.name.as_deref().unwrap_or_default();
        // The leader decides whether a name exists: the topic may be new.
        let id =
            (!topic.topic_id.is_nil()).then(|| topic_lookup::topic(&kafka.context, name, topic.topic_id));
        match id {
            Some(Err(refusal)) => results.push(TopicResult {
                name: topic.name,
                topic_id: topic.topic_id,
                error_code: codes::data(&refusal),
                error_message: Some(refusal.to_string().into()),
            }),
            Some(Ok(known)) => names.push((known.name.to_string(), topic.topic_id)),
            None => names.push((name.to_owned(), topic.topic_id)),
        }
    }
    let message = v1::DeleteTopicsRequest {
        names: names.iter().map(|(name, _)| name.clone()).collect(),
        ..v1::DeleteTopicsRequest::default()
    };
    let answer = kafka.context.delete_topics(message).await.map_err(|failed| failed.error());
    for (at, (name, topic_id)) in names.into_iter().enumerate() {
        let error = match &answer {
            Ok(answer) => answer.results.get(at).and_then(|result| result.error.as_ref()),
            Err(error) => Some(error),
        };
        results.push(TopicResult {
            name: Some(name.into()),
            topic_id,
            error_code: error.map_or(ErrorCode::NONE, |error| codes::of_control(error.reason())),
            error_message: error.map(|error| error.message.as_str().into()),
        });
    }
    Response { responses: results, ..Response::default() }
}
