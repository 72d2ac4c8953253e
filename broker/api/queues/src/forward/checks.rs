//! What a forwarding queue needs: checked when it is configured, and again whenever it forwards records.

use std::sync::Arc;

use caudal_broker_api::access::Needs;
use caudal_broker_api::errors::invalid;
use caudal_broker_api::topics::topic_ref;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::Definition;
use caudal_broker_state::{Durability, Topic, TopicConfig};
use caudal_proto::delay::{FORWARD_TO, RUNGS, waiting_topic};

use super::RECEIVER;
use crate::QueueContext;
use crate::limits::PATIENCE;

/// The annotation of a standby's copy of a queue, until the failover.
const STANDBY: &str = "caudal.migrate.source";

/// Where a queue's records go, and with whose permissions.
pub(crate) struct Route {
    pub queue: String,
    pub owner: QueueContext,
    pub waiting: Arc<Topic>,
    pub target: Arc<Topic>,
    pub delay_ms: Option<i64>,
}

pub(crate) fn is_standby(definition: &Definition) -> bool {
    definition.annotations.contains_key(STANDBY)
}

/// Another receiver would get records before they are due. This prevents a mistake, and is no permission check: whoever may
/// receive from a queue may also seek past its records.
pub(crate) fn check_receiver(definition: &Definition, receiver: &str) -> Result<(), Refusal> {
    match (definition.forward_to(), receiver == RECEIVER) {
        (Some(target), false) => Err(invalid(
            "queue",
            format!(
                "this queue forwards its records to topic {target:?}: read that topic with another queue or a group"
            ),
        )),
        (None, true) => Err(invalid("receiver", "this name is reserved")),
        _ => Ok(()),
    }
}

/// What a topic lacks to keep waiting records safely.
pub(crate) fn waiting_topic_flaw(config: &TopicConfig) -> Option<&'static str> {
    let requirements = [
        (config.retention_ms.is_none(), "retention.ms=-1"),
        (config.retention_bytes.is_none(), "retention.bytes=-1"),
        (!config.compacts, "cleanup.policy=delete"),
        (config.durability == Durability::Synced, "durability=synced"),
        (!config.validation.is_enabled(), "no schema validation"),
        (!config.has_key_index, "key.index=false"),
    ];
    requirements.into_iter().find(|(is_met, _)| !is_met).map(|(_, requirement)| requirement)
}

impl QueueContext {
    /// Checks a change of the target, which was `before`. Its caller becomes the owner, who also trims the waiting topic.
    pub(crate) async fn check_new_target(
        &self,
        name: &str,
        definition: &Definition,
        before: Option<&str>,
    ) -> Result<(), Refusal> {
        let target = definition.forward_to();
        if definition.revision != 0 && target.is_some() != before.is_some() {
            let why = "this setting cannot be added to a queue or removed from it: create another queue";
            return Err(definition.invalid(FORWARD_TO, why));
        }
        let Some(target) = target.filter(|_| target != before) else { return Ok(()) };
        let writer = self.api.needing(Needs::Topic(Operation::Write));
        writer.wait_for_topics(&[topic_ref(target)], PATIENCE).await.remove(0)?;
        self.api.check(Right::topic(Operation::Delete, &waiting_topic(name))).map(drop)
    }

    /// Checks any change of a queue, which has `added` these topics.
    pub(crate) fn check_forwarding(
        &self,
        name: &str,
        definition: &Definition,
        added: &[Arc<Topic>],
    ) -> Result<(), Refusal> {
        let Some(target) = definition.forward_to() else { return Ok(()) };
        let waiting = waiting_topic(name);
        self.api.check(Right::topic(Operation::Write, target))?;
        self.api.check(Right::topic(Operation::Write, &waiting))?;
        let reject = |why: String| Err(definition.invalid(FORWARD_TO, why));
        if definition.waiting_topic(name).is_none() {
            return reject(format!(
                "the queue must also read topic {waiting:?}, in which its records wait: `caudal queue create --forward-to` \
                 sets that up"
            ));
        }
        let Some(topic) = added.iter().find(|topic| *topic.name == *waiting) else { return Ok(()) };
        if topic.partition_count() < RUNGS {
            return reject(format!("topic {waiting:?} must have {RUNGS} partitions"));
        }
        Ok(())
    }

    /// Whether this caller can write and trim what a queue's forwarder must. It is true for other queues.
    pub(crate) fn may_forward(&self, name: &str, definition: &Definition) -> bool {
        let Some(target) = definition.forward_to() else { return true };
        let waiting = waiting_topic(name);
        self.api.may(Right::topic(Operation::Write, target))
            && self.api.may(Right::topic(Operation::Write, &waiting))
            && self.api.may(Right::topic(Operation::Delete, &waiting))
    }

    /// The error tells users why nothing can be forwarded. It names no input topic, which they might not be allowed to see.
    pub(crate) fn forward_route(&self, name: &str, definition: &Definition) -> Result<Route, String> {
        let blocked = |why: &str| format!("The queue cannot forward records, because {why}.");
        if is_standby(definition) {
            return Err(blocked("it is a standby's copy"));
        }
        if let Some(problem) = self.owner_problem(name, definition) {
            return Err(problem);
        }
        let owner =
            self.for_queues().as_owner(definition).map_err(|refusal| blocked(&refusal.to_string()))?;
        let Some(waiting) =
            definition.waiting_topic(name).and_then(|id| self.api.views().topic_by_id(id.into()))
        else {
            return Err(blocked(
                "its waiting topic was deleted. Restore a backup, or create the queue again",
            ));
        };
        let Some(target) = definition.forward_to().and_then(|target| self.api.views().topic_by_name(target))
        else {
            return Err(blocked("its target topic does not exist. Create the topic, or change forward.to"));
        };
        if target.config.importing || self.live_topics(definition).iter().any(|topic| topic.config.importing)
        {
            return Err(blocked(
                "its target or one of its topics is in import mode. Finish the restore or migration",
            ));
        }
        let delay_ms = definition.forward_delay_ms().map_err(|refusal| blocked(&refusal.to_string()))?;
        Ok(Route { queue: name.to_owned(), owner, waiting, target, delay_ms })
    }
}
