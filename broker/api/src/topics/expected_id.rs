//! Changes a topic only if it is still the one that the user has seen, and not a new one with the same name.

use caudal_broker_base::ids::TopicId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};

use crate::RequestContext;
use crate::access::Allowed;
use crate::access::headers::TOPIC_ID;
use crate::errors::invalid;

impl RequestContext {
    /// A handle with which deleting, altering, growing or trimming a topic fails unless the topic has this id. The broker that
    /// carries the change out checks it.
    ///
    /// # Errors
    /// The topic has another id already.
    pub fn with_topic_id(&self, name: &str, id: &[u8]) -> Result<RequestContext, Refusal> {
        let id = TopicId::from_slice(id).ok_or_else(|| invalid("topic_id", "an id must be 16 bytes long"))?;
        let mut context = self.clone();
        context.forwarding.topic_id = Some(id.0.to_string().parse().expect("invariant: a UUID is ASCII"));
        // Any other caller is rejected by the change itself, and must not learn whether the topic exists.
        if self.may(Right::topic(Operation::Describe, name)) {
            context.check_topic_id(self.topic_id(name))?;
        }
        Ok(context)
    }

    /// Checks the permission that a change needs on a topic, and the topic's id.
    pub(crate) fn on_expected_topic(&self, name: &str) -> Result<Allowed, Refusal> {
        let allowed = self.on_topic(name)?;
        self.check_topic_id(self.topic_id(name)).map(|()| allowed)
    }

    pub(crate) fn check_topic_id(&self, actual: Option<TopicId>) -> Result<(), Refusal> {
        let Some(expected) = &self.forwarding.topic_id else { return Ok(()) };
        let expected = uuid::Uuid::try_parse_ascii(expected.as_bytes()).map(TopicId);
        match expected.map_err(|_| invalid(TOPIC_ID, "expected a topic id in the form of a UUID"))? {
            expected if Some(expected) == actual => Ok(()),
            expected => Err(Refusal::UnknownTopicId { id: expected.to_string() }),
        }
    }
}
