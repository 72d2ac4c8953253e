//! Removes the annotation that tells producers that a queue forwards a topic.
//!
//! The client that sets up the queue adds it, with its own permissions. The broker removes it, because any protocol can delete a
//! queue, and producers would otherwise keep scheduling records that are never delivered.

use caudal_broker_api::errors::Failed;
use caudal_broker_queues::Definition;
use caudal_proto::{delay, v1};

use crate::QueueContext;

impl QueueContext {
    /// Removes a queue's mark from the selected topics of its definition.
    pub(super) async fn unmark_inputs(
        &self,
        queue: &str,
        definition: &Definition,
        is_selected: &(dyn Fn(&String) -> bool + Sync),
    ) -> Result<(), Failed> {
        let mark = delay::annotation(queue);
        for topic in self.live_topics(definition) {
            let name = topic.name.to_string();
            if topic.annotations.contains_key(&mark) && is_selected(&name) {
                let set = [(mark.clone(), String::new())].into();
                self.api
                    .as_broker()
                    .annotate_topic(v1::AnnotateTopicRequest { name, set, ..Default::default() })
                    .await?;
            }
        }
        Ok(())
    }
}
