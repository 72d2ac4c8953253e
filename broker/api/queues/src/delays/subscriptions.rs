//! Notices share consumers that subscribe to only some topics of a queue with delays or redriven jobs, and so miss jobs.

use std::collections::BTreeMap;

use caudal_broker_queues::Status;
use caudal_proto::queue::redriven_topic;
use caudal_proto::timer::DELAYS_ANNOTATION;
use caudal_proto::v1;
use parking_lot::Mutex;

use crate::QueueContext;
use crate::limits::SUBSCRIPTION_MS;

/// By queue and topic: until when it counts as subscribed. Only topics of existing queues are added.
#[derive(Default)]
pub(crate) struct Subscriptions(Mutex<BTreeMap<String, BTreeMap<String, u64>>>);

impl Subscriptions {
    pub(crate) fn report(&self, status: &mut Status, context: &QueueContext) {
        let redriven = redriven_topic(&status.name);
        if !status.definition.has_delays() && status.definition.topics.iter().all(|it| it.name != redriven) {
            return;
        }
        let now_ms = context.now().mono_ms;
        let mut queues = self.0.lock();
        queues.retain(|_, topics| {
            topics.retain(|_, until_ms| now_ms < *until_ms);
            !topics.is_empty()
        });
        status.subscribed_topics =
            queues.get(&status.name).into_iter().flat_map(BTreeMap::keys).cloned().collect();
    }
}

impl QueueContext {
    /// Notes the heartbeat of a share consumer, on the broker that coordinates its queue.
    pub fn note_share_subscription(&self, queue: &v1::Queue, subscribed: &[String]) {
        let redriven = redriven_topic(&queue.name);
        if !queue.annotations.contains_key(DELAYS_ANNOTATION)
            && queue.topics.iter().all(|it| it.topic != redriven)
        {
            return;
        }
        let until_ms = self.now().mono_ms + SUBSCRIPTION_MS;
        let mut queues = self.memory.subscriptions.0.lock();
        let topics = queues.entry(queue.name.clone()).or_default();
        for topic in queue.topics.iter().filter(|it| subscribed.contains(&it.topic)) {
            topics.insert(topic.topic.clone(), until_ms);
        }
    }
}

pub(crate) fn finding(status: &Status, queue: &v1::Queue) -> Option<v1::QueueFinding> {
    if status.subscribed_topics.is_empty() {
        return None;
    }
    let all: Vec<&str> = queue.topics.iter().filter(|it| !it.deleted).map(|it| it.topic.as_str()).collect();
    let mut missing = all.clone();
    missing.retain(|topic| !status.subscribed_topics.iter().any(|subscribed| subscribed == topic));
    if missing.is_empty() {
        return None;
    }
    let message = format!(
        "No share consumer subscribes to {}, so they miss the jobs there. Subscribe them to all of the queue's topics: {}.",
        missing.join(", "),
        all.join(", ")
    );
    Some(v1::QueueFinding { kind: "not_subscribed".to_owned(), message, is_problem: true })
}
