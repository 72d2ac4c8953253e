//! Turns the request for a queue with delays into those for its parts, and checks them before anything is created.

use std::collections::HashMap;

use caudal_broker_api::errors::{Failed, invalid};
use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::Definition;
use caudal_broker_queues::settings::keys;
use caudal_proto::delay::{FORWARD_TO, RUNGS, WAITING_CONFIG, annotation, waiting_topic};
use caudal_proto::queue::ALLOW_COMPACTED;
use caudal_proto::timer::{
    DELAYS_ANNOTATION, TIMER_ANNOTATION, due_topic, queue_filter, timer_filter, timer_name, user_filter,
};
use caudal_proto::v1;
use caudal_proto::v1::queue_position::To;

use super::{checked_filter, inputs};
use crate::QueueContext;
use crate::forward::is_standby;
use crate::limits::{DELAYS_ATTEMPTS, DELAYS_BACKOFF_MAX_MS, DELAYS_BACKOFF_MIN_MS};
use crate::topic_needs::check_topics;

/// The parts of a queue with delays that have yet to be created.
pub(crate) struct Plan {
    /// `None` if an interrupted request has created it.
    pub queue: Option<v1::CreateQueueRequest>,
    /// The same.
    pub timer: Option<v1::CreateQueueRequest>,
    pub topics: Vec<v1::NewTopic>,
    /// The topics that producers write to.
    pub inputs: Vec<String>,
    /// The queue as it will be.
    pub preview: v1::Queue,
}

impl QueueContext {
    pub(crate) async fn plan_delays(&self, request: v1::CreateQueueRequest) -> Result<Plan, Failed> {
        let name = request.queue.clone();
        let timer_name = timer_name(&name);
        self.on_queue(Operation::AlterConfigs, &name)?;
        self.on_queue(Operation::AlterConfigs, &timer_name)?;
        if request.owner.is_empty() {
            // The timer receives records with the permissions of its owner.
            self.on_queue(Operation::Read, &timer_name)?;
        }
        let request = queue_request(request)?;
        let planned = self.plan_queue(&request)?;

        let exists = |queue: &str| Refusal::from(GroupRefusal::QueueExists { queue: queue.to_owned() });
        let has_timer = self.find_queue(&timer_name).await?.is_some();
        let existing = self.find_queue(&name).await?;
        let is_new = existing.is_none();
        let definition = match existing {
            None if has_timer => return Err(exists(&timer_name).into()),
            None => planned,
            // An interrupted creation is completed.
            Some(queue) if queue.has_delays() && !has_timer && !is_standby(&queue) => queue,
            Some(queue) => {
                let inputs = self.unmarked_inputs(&name, &queue);
                if inputs.is_empty() {
                    return Err(exists(&name).into());
                }

                self.check_may_mark(&inputs)?;
                let preview = self.shown_queue(&name, &queue);
                return Ok(Plan { queue: None, timer: None, topics: Vec::new(), inputs, preview });
            }
        };

        let timer = timer_request(&request, &definition);
        self.plan_queue(&timer)?;
        let inputs = inputs(&name, &definition);
        self.check_may_mark(&inputs)?;
        let existing: Vec<_> =
            inputs.iter().filter_map(|input| self.api.views().topic_by_name(input)).collect();
        check_topics(&name, &definition, &existing, !is_new)?;

        let mut topics = self.needed_topics(&name, &inputs, &definition.rules.dead_letter_topic);
        topics.retain(|topic| self.api.topic_id(&topic.name).is_none());
        let mut preview = self.shown_queue(&name, &definition);
        for topic in preview.topics.iter_mut().filter(|_| is_new) {
            topic.deleted = false;
        }
        Ok(Plan { queue: is_new.then_some(request), timer: Some(timer), topics, inputs, preview })
    }

    /// The inputs that reject a delivery time, because the last step of the creation was interrupted.
    pub(super) fn unmarked_inputs(&self, name: &str, definition: &Definition) -> Vec<String> {
        if !definition.has_delays() || is_standby(definition) {
            return Vec::new();
        }

        let mark = annotation(&timer_name(name));
        let due = due_topic(name);
        let mut topics = self.live_topics(definition);
        topics.retain(|topic| *topic.name != due && !topic.annotations.contains_key(&mark));
        topics.iter().map(|topic| topic.name.to_string()).collect()
    }

    pub(super) fn check_may_mark(&self, inputs: &[String]) -> Result<(), Refusal> {
        for input in inputs {
            self.api.check(Right::topic(Operation::AlterConfigs, input))?;
        }
        Ok(())
    }

    fn needed_topics(&self, name: &str, inputs: &[String], dead_letter_topic: &str) -> Vec<v1::NewTopic> {
        let topic =
            |name: &str, configs| v1::NewTopic { name: name.to_owned(), configs, ..Default::default() };
        let mut topics: Vec<_> = inputs.iter().map(|input| topic(input, HashMap::new())).collect();

        let mut configs: HashMap<String, String> =
            WAITING_CONFIG.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let waiting = topic(&waiting_topic(&timer_name(name)), configs.clone());
        topics.push(v1::NewTopic { partitions: Some(RUNGS), ..waiting });

        // The other two take any record that has waited. Dead letters must not expire.
        configs.remove("segment.ms");
        topics.push(topic(dead_letter_topic, configs.clone()));

        // A finished job is kept as long as any other. Unfinished ones are held, whatever this limit is.
        let existing = inputs.iter().filter_map(|input| self.api.views().topic_by_name(input));
        match existing.map(|input| input.config.retention_ms.unwrap_or(i64::MAX)).max() {
            None => drop(configs.remove("retention.ms")),
            Some(i64::MAX) => {}
            Some(ms) => drop(configs.insert("retention.ms".to_owned(), ms.to_string())),
        }
        topics.push(topic(&due_topic(name), configs));
        topics
    }
}

/// The request for the queue that workers read.
fn queue_request(mut request: v1::CreateQueueRequest) -> Result<v1::CreateQueueRequest, Refusal> {
    let due = due_topic(&request.queue);
    let waiting = waiting_topic(&timer_name(&request.queue));
    let start = request.start.as_ref().and_then(|start| start.to.as_ref());
    let conflicts = [
        (request.topics.is_empty(), "topics", "a queue needs at least one topic"),
        (
            request.topics.contains(&due) || request.topics.contains(&waiting),
            "topics",
            "name only the topics that producers write to",
        ),
        (request.share_group, "share_group", "share consumers can read a queue with delays without it"),
        (
            request.settings.contains_key(FORWARD_TO),
            "delays",
            "a forwarding queue already delays its records",
        ),
        (
            matches!(start, Some(To::Offsets(_))),
            "start",
            "a queue with delays cannot start at offsets: seek it afterwards",
        ),
    ];
    if let Some((_, field, why)) = conflicts.into_iter().find(|(applies, ..)| *applies) {
        return Err(invalid(field, why));
    }

    let settings = &mut request.settings;
    let filter = queue_filter(checked_filter(settings.get(keys::FILTER).map_or("", String::as_str))?);
    settings.insert(keys::FILTER.to_owned(), filter);
    settings.entry(keys::DEAD_LETTER_TOPIC.to_owned()).or_insert_with(|| format!("{}.dead", request.queue));
    settings.entry(keys::ATTEMPTS.to_owned()).or_insert_with(|| DELAYS_ATTEMPTS.to_string());
    if !settings.contains_key(keys::BACKOFF_MIN_MS) && !settings.contains_key(keys::BACKOFF_MAX_MS) {
        settings.insert(keys::BACKOFF_MIN_MS.to_owned(), DELAYS_BACKOFF_MIN_MS.to_string());
        settings.insert(keys::BACKOFF_MAX_MS.to_owned(), DELAYS_BACKOFF_MAX_MS.to_string());
    }

    request.topics.push(due);
    request.annotations.insert(DELAYS_ANNOTATION.to_owned(), "true".to_owned());
    Ok(request)
}

fn timer_request(request: &v1::CreateQueueRequest, queue: &Definition) -> v1::CreateQueueRequest {
    let name = timer_name(&request.queue);
    let mut topics = inputs(&request.queue, queue);
    topics.push(waiting_topic(&name));

    let mut settings = HashMap::from([
        (FORWARD_TO.to_owned(), due_topic(&request.queue)),
        (keys::FILTER.to_owned(), timer_filter(user_filter(&queue.rules.filter))),
        (keys::DEAD_LETTER_TOPIC.to_owned(), queue.rules.dead_letter_topic.clone()),
    ]);
    if let Some(start) = queue.settings.get(keys::START) {
        settings.insert(keys::START.to_owned(), start.clone());
    }
    let mut annotations = HashMap::from([(TIMER_ANNOTATION.to_owned(), "true".to_owned())]);
    annotations.extend(
        queue.annotations.get(ALLOW_COMPACTED).map(|value| (ALLOW_COMPACTED.to_owned(), value.clone())),
    );
    v1::CreateQueueRequest {
        queue: name,
        topics,
        settings,
        annotations,
        start: request.start.clone(),
        owner: request.owner.clone(),
        ..Default::default()
    }
}
