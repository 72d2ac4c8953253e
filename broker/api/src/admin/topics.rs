//! Creates, deletes and changes topics. The leader of the control partition decides, whichever broker gets the request.

use std::collections::{BTreeMap, HashMap};

use caudal_broker_base::ids::{NodeId, PartitionId, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{
    ConfigChange, ConfigSource, ConfigValue, CreatedTopic, DeletedTopic, NewPartitions, NewTopic, Reply,
    Request as ControlRequest, TopicAlteration, TopicValues, is_key_setting, key_setting_needs_upgrade,
    resolve_topic_values,
};
use caudal_proto::{methods, v1};

use super::{key_sample, leaders};
use crate::cluster::control;
use crate::errors::reasons::partition_error;
use crate::errors::{Failed, check_count, mismatched_reply, shown};
use crate::extension::TopicChange;
use crate::remote::decode;
use crate::topics::locate;
use crate::{Boxed, RequestContext, limits};

fn check_topics(count: usize) -> Result<(), Refusal> {
    check_count("topics", count, limits::TOPICS_PER_REQUEST_MAX)
}

impl RequestContext {
    /// The values that a new topic gets, by this broker's defaults.
    ///
    /// # Errors
    /// A setting is unknown or invalid.
    pub fn new_topic_values(&self, topic: v1::NewTopic) -> Result<TopicValues, Refusal> {
        resolve_topic_values(&topic.configs.into_iter().collect(), &self.about.topic_defaults)
    }

    /// Creates topics, and waits until they accept records.
    ///
    /// # Errors
    /// There are too many, no broker decides at the moment, or the leader's answer is lost.
    pub fn create_topics(
        &self,
        request: v1::CreateTopicsRequest,
    ) -> Boxed<'_, Result<v1::CreateTopicsResponse, Failed>> {
        Box::pin(async move {
            check_topics(request.topics.len())?;
            let mut call = methods::CREATE_TOPICS.call(request.clone());
            call.is_repeatable |= request.if_not_exists;
            if let Some(response) = self.forward_call(PartitionId::CONTROL, call).await? {
                let mut response: v1::CreateTopicsResponse = decode(response)?;
                for (result, topic) in response.results.iter_mut().zip(&request.topics) {
                    explain_old_controller(&mut result.error, &topic.configs);
                }
                return Ok(response);
            }
            let topics = request.topics.into_iter().map(|topic| NewTopic {
                id: TopicId(uuid::Uuid::new_v4()),
                name: topic.name,
                partitions: topic.partitions,
                replicas: topic.replicas,
                chosen: chosen(topic.placements),
                configs: topic.configs.into_iter().collect(),
            });
            let (if_not_exists, validate_only) = (request.if_not_exists, request.validate_only);
            let asked = |topics| ControlRequest::CreateTopics { topics, if_not_exists, validate_only };
            let results = |reply| if let Reply::CreateTopics(results) = reply { Some(results) } else { None };
            let created = decide_each(
                self,
                (topics.collect(), |topic: &NewTopic| &topic.name),
                |it| Some((&it.configs, None)),
                asked,
                results,
            )
            .await?;
            if !validate_only {
                let ids = created
                    .iter()
                    .filter_map(|(_, result)| result.as_ref().ok().map(|topic| (topic.id, topic.partitions)));
                leaders::wait(self, &ids.collect::<Vec<_>>()).await;
            }
            let results = created.into_iter().map(|(name, result)| {
                let result = result
                    .and_then(|topic| if validate_only { Ok(topic) } else { with_logs(self, &name, topic) });
                let mut created = created_result(name, result);
                if validate_only && !created.existed {
                    // Creating it would give it another id.
                    created.topic_id.clear();
                }
                created
            });
            Ok(v1::CreateTopicsResponse { results: results.collect() })
        })
    }

    /// Deletes topics.
    ///
    /// # Errors
    /// There are too many, no broker decides at the moment, or the leader's answer is lost.
    pub fn delete_topics(
        &self,
        request: v1::DeleteTopicsRequest,
    ) -> Boxed<'_, Result<v1::DeleteTopicsResponse, Failed>> {
        Box::pin(async move {
            if let Some(response) =
                self.forward(PartitionId::CONTROL, methods::DELETE_TOPICS, &request).await?
            {
                return Ok(response);
            }
            check_topics(request.names.len())?;
            let asked = |names| ControlRequest::DeleteTopics { names, validate_only: request.validate_only };
            let results = |reply| if let Reply::DeleteTopics(results) = reply { Some(results) } else { None };
            let deleted = decide_each(self, (request.names, |name| name), |_| None, asked, results).await?;
            let results = deleted.into_iter().map(|(name, result)| match result {
                Ok(DeletedTopic { id, partitions }) => {
                    v1::DeleteTopicResult { name, topic_id: locate::topic_id(id), partitions, error: None }
                }
                Err(refusal) => {
                    let name = shown(&name);
                    v1::DeleteTopicResult {
                        name,
                        error: Some(partition_error(&refusal)),
                        ..Default::default()
                    }
                }
            });
            Ok(v1::DeleteTopicsResponse { results: results.collect() })
        })
    }

    /// Changes topics' configurations.
    ///
    /// # Errors
    /// There are too many, no broker decides at the moment, or the leader's answer is lost.
    pub fn alter_topics(
        &self,
        request: v1::AlterTopicsRequest,
    ) -> Boxed<'_, Result<v1::AlterTopicsResponse, Failed>> {
        Box::pin(async move {
            check_topics(request.topics.len())?;
            if let Some(mut response) =
                self.forward(PartitionId::CONTROL, methods::ALTER_TOPICS, &request).await?
            {
                for (result, topic) in response.results.iter_mut().zip(&request.topics) {
                    explain_old_controller(&mut result.error, &topic.set);
                }
                return Ok(response);
            }
            let topics = request.topics.into_iter().map(|topic| TopicAlteration {
                name: topic.name,
                set: topic.set.into_iter().collect(),
                unset: topic.unset,
            });
            let asked = |topics| ControlRequest::AlterTopics { topics, validate_only: request.validate_only };
            let results = |reply| if let Reply::AlterTopics(results) = reply { Some(results) } else { None };
            let altered = decide_each(
                self,
                (topics.collect(), |topic: &TopicAlteration| &topic.name),
                |it| Some((&it.set, Some(&it.unset))),
                asked,
                results,
            )
            .await?;
            let results = altered.into_iter().map(|(name, result)| match result {
                Ok(changes) => v1::AlterTopicResult {
                    name,
                    changes: changes.into_iter().map(change).collect(),
                    error: None,
                },
                Err(refusal) => {
                    let name = shown(&name);
                    v1::AlterTopicResult { name, changes: Vec::new(), error: Some(partition_error(&refusal)) }
                }
            });
            Ok(v1::AlterTopicsResponse { results: results.collect() })
        })
    }

    /// Adds partitions to a topic, and waits until they accept records.
    ///
    /// # Errors
    /// There are too many, no broker decides at the moment, or the leader's answer is lost.
    pub fn add_partitions(
        &self,
        request: v1::AddPartitionsRequest,
    ) -> Boxed<'_, Result<v1::AddPartitionsResponse, Failed>> {
        Box::pin(async move {
            if let Some(response) =
                self.forward(PartitionId::CONTROL, methods::ADD_PARTITIONS, &request).await?
            {
                return Ok(response);
            }
            let v1::AddPartitionsRequest { name, count, validate_only, from, placements } = request;
            let chosen = chosen(placements);
            let asked =
                ControlRequest::AddPartitions { name: name.clone(), count, from, chosen, validate_only };
            let Reply::AddPartitions(partitions) =
                control::decide(self, self.on_expected_topic(&name)?, asked).await?
            else {
                return Err(mismatched_reply().into());
            };
            let partitions = partitions?;
            if let Some(topic) = self.views.topic_by_name(&name).filter(|_| !validate_only) {
                leaders::wait(self, &[(topic.id, partitions)]).await;
            }
            Ok(v1::AddPartitionsResponse { partitions })
        })
    }
}

/// A controller of an earlier release reports the settings of the key index as unknown, which hides what to do.
fn explain_old_controller(error: &mut Option<v1::PartitionError>, set: &HashMap<String, String>) {
    let unknown = error.as_ref().filter(|error| error.reason() == v1::Reason::UnknownConfig);
    let setting = unknown.and_then(|error| set.get_key_value(error.metadata.get("key")?));
    if let Some((name, value)) = setting.filter(|(name, _)| is_key_setting(name)) {
        *error = Some(partition_error(&key_setting_needs_upgrade(name, value)));
    }
}

/// The result of each topic of a request, by name, in order.
type Results<R> = Vec<(String, Result<R, Refusal>)>;

/// The values that a request sets, and the keys that it resets unless it creates the topic.
type NewSettings<'a> = (&'a BTreeMap<String, String>, Option<&'a Vec<String>>);

/// `None` if the controller will reject the request anyway, or change nothing.
fn topic_change(context: &RequestContext, name: &str, (set, unset): NewSettings<'_>) -> Option<TopicChange> {
    let defaults = &context.about.topic_defaults;
    let before = context.views.topic_by_name(name);
    let after = match (&before, unset) {
        (None, None) => resolve_topic_values(set, defaults).ok()?,
        (Some(topic), Some(unset)) => {
            let mut values = topic.values.clone();
            for key in unset {
                values.remove(key);
                values.extend(defaults.resolve(key).map(|value| (key.clone(), value)));
            }
            for (key, value) in set {
                values.insert(
                    key.clone(),
                    ConfigValue { value: value.trim().to_owned(), source: ConfigSource::Topic },
                );
            }
            values
        }
        _ => return None,
    };
    Some(TopicChange { name: name.to_owned(), before, after })
}

/// Asks the control partition about those topics for which the caller has the right; the others are refused.
async fn decide_each<T, R>(
    context: &RequestContext,
    (mut topics, name): (Vec<T>, fn(&T) -> &String),
    settings: fn(&T) -> Option<NewSettings<'_>>,
    request: impl FnOnce(Vec<T>) -> ControlRequest,
    results: fn(Reply) -> Option<Results<R>>,
) -> Result<Results<R>, Refusal> {
    let changes: Vec<TopicChange> =
        topics.iter().filter_map(|topic| topic_change(context, name(topic), settings(topic)?)).collect();
    let mut conflicts = BTreeMap::new();
    for change in &changes {
        conflicts.extend(
            key_sample::conflict(context, change).await.map(|refusal| (change.name.clone(), refusal)),
        );
    }
    conflicts.extend(context.areas.extension.installed_queues().topic_conflicts(context, changes).await);

    let mut checks = Vec::with_capacity(topics.len());
    topics.retain(|topic| {
        let check = context
            .on_expected_topic(name(topic))
            .and_then(|allowed| {
                settings(topic)
                    .map_or(Ok(()), |(set, _)| context.check_named_subject(name(topic), set))
                    .map(|()| allowed)
            })
            .and_then(|allowed| conflicts.get(name(topic)).cloned().map_or(Ok(allowed), Err));
        checks.push(check.map_err(|refusal| (name(topic).clone(), refusal)));
        checks.last().is_some_and(Result::is_ok)
    });
    let allowed = checks.iter().flatten().next().copied();
    let mut decided = match allowed {
        Some(allowed) => results(control::decide(context, allowed, request(topics)).await?)
            .ok_or_else(mismatched_reply)?
            .into_iter(),
        None => Vec::new().into_iter(),
    };
    let result = |check| match check {
        Ok(_) => decided.next(),
        Err((name, refusal)) => Some((name, Err(refusal))),
    };
    Ok(checks.into_iter().filter_map(result).collect())
}

fn chosen(placements: Vec<v1::Placement>) -> NewPartitions {
    placements.into_iter().map(|placement| placement.to.into_iter().map(NodeId).collect()).collect()
}

/// A created topic. Errors: a disk has no room for its logs.
fn with_logs(context: &RequestContext, name: &str, topic: CreatedTopic) -> Result<CreatedTopic, Refusal> {
    match context.views.without_room(topic.id, topic.partitions) {
        0 => Ok(topic),
        partitions => Err(Refusal::NoRoomForLogs {
            topic: name.to_owned(),
            partitions,
            bytes: partitions * limits::SEGMENT_EMPTY_BYTES,
            nodes: context.views.node().into_iter().collect(),
        }),
    }
}

fn created_result(name: String, result: Result<CreatedTopic, Refusal>) -> v1::CreateTopicResult {
    match result {
        Ok(topic) => v1::CreateTopicResult {
            name,
            topic_id: locate::topic_id(topic.id),
            partitions: topic.partitions,
            replicas: topic.replicas,
            existed: topic.existed,
            error: None,
        },
        Err(refusal) => {
            let name = shown(&name);
            v1::CreateTopicResult { name, error: Some(partition_error(&refusal)), ..Default::default() }
        }
    }
}

fn change(change: ConfigChange) -> v1::ConfigChange {
    v1::ConfigChange { key: change.key, before: change.before, after: change.after }
}
