//! Keeps schema validation off dead letter topics, because a rejected dead letter is retried forever.
//!
//! Topics and queues are stored in different partitions, so a concurrent change or an unavailable coordinator can defeat these
//! checks. The queue then keeps its dead records and reports `dead_letters_blocked`.

use std::collections::BTreeMap;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_state::Validation;
use caudal_proto::v1;

use super::keys::DEAD_LETTER_TOPIC;
use crate::QueueContext;

pub(super) const CONFLICT: &str =
    "a dead letter topic must accept every record, so it cannot use schema validation";

impl QueueContext {
    /// The errors of the dead letter topics whose new settings would turn validation on.
    pub(crate) async fn dead_letter_conflicts(
        &self,
        changes: Vec<(&String, &BTreeMap<String, String>)>,
    ) -> BTreeMap<String, Refusal> {
        let (mut validating, mut conflicts) = (BTreeMap::new(), BTreeMap::new());
        for (topic, settings) in changes {
            if let Some(setting) = settings.iter().find(|(key, value)| Validation::is_enabled_by(key, value))
            {
                validating.insert(topic, setting);
            }
        }
        if validating.is_empty() {
            return conflicts;
        }
        let listed =
            self.for_queues().list_queues(v1::ListQueuesRequest::default()).await.unwrap_or_default();
        for queue in listed.queues.into_iter().filter_map(|description| description.queue) {
            let Some(topic) = queue.settings.get(DEAD_LETTER_TOPIC) else { continue };
            let Some(&(key, value)) = validating.get(topic) else { continue };
            let is_visible = self.api.may(Right::group(Operation::Describe, &queue.name));
            let queue = if is_visible { format!("queue {}", queue.name) } else { "a queue".to_owned() };
            let why = format!("{queue} writes its dead letters here; {CONFLICT}");
            conflicts.insert(
                topic.clone(),
                Refusal::InvalidConfigValue { key: key.clone(), value: value.trim().to_owned(), why },
            );
        }
        conflicts
    }
}
