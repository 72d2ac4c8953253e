//! Topics that this broker does not know: perhaps they do not exist, or it is cut off from the majority that created them.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::Topic;
use caudal_proto::methods;
use caudal_proto::v1::{GetMetadataRequest, Reason, TopicMetadata, TopicRef};
use tokio::time::timeout;

use crate::limits::{CATALOG_WAIT_MS, CONFIRM_MISSING_MS, RELAY_PAUSE_MS};
use crate::{Boxed, RequestContext};

impl RequestContext {
    /// Finds a topic, even if it was created a moment ago through another broker.
    ///
    /// # Errors
    /// As [`RequestContext::topic`], but a topic is unknown only if the controller does not know it either.
    pub fn find_topic(&self, topic: TopicRef) -> Boxed<'_, Result<Arc<Topic>, Refusal>> {
        Box::pin(async move {
            use Refusal::{CutOff, LeaderNotReady, UnknownTopic, UnknownTopicId};
            match self.topic(Some(&topic)) {
                Err(UnknownTopic { .. } | UnknownTopicId { .. } | LeaderNotReady | CutOff) => {
                    let patience = Duration::from_millis(CATALOG_WAIT_MS);
                    Box::pin(self.wait_for_topics(&[topic], patience)).await.remove(0)
                }
                decided => decided,
            }
        })
    }

    /// As [`RequestContext::find_topic`]. A topic that is still in doubt after `patience` gets a retriable error.
    pub async fn wait_for_topics(
        &self,
        topics: &[TopicRef],
        patience: Duration,
    ) -> Vec<Result<Arc<Topic>, Refusal>> {
        let since = self.clock.micros();
        loop {
            let mut found = self.steps().map(0..topics.len(), |at| self.topic(Some(&topics[at]))).await;
            if let Err(doubt) = self.confirm_missing(&found, |at| topics[at].clone()).await {
                for topic in &mut found {
                    if matches!(topic, Err(Refusal::UnknownTopic { .. } | Refusal::UnknownTopicId { .. })) {
                        *topic = Err(doubt.clone());
                    }
                }
            }
            let is_over =
                !found.iter().any(|it| matches!(it, Err(Refusal::LeaderNotReady | Refusal::CutOff)))
                    || Duration::from_micros(self.clock.micros() - since) >= patience;
            if is_over || timeout(Duration::from_millis(RELAY_PAUSE_MS), self.stopping()).await.is_ok() {
                return found;
            }
        }
    }

    /// Waits briefly until this broker has applied a change, so that the caller's next request sees it.
    pub fn wait_for_catalog<'a>(&'a self, is_applied: &'a (dyn Fn() -> bool + Sync)) -> Boxed<'a, ()> {
        Box::pin(async move {
            let mut changes = self.views.changes();
            let applied = async { while !is_applied() && changes.changed().await.is_ok() {} };
            let _ = timeout(Duration::from_millis(CATALOG_WAIT_MS), applied).await;
        })
    }

    /// Confirms that topics do not exist: their absence is only reported if the control partition's leader does not know them
    /// either. `asked` returns the topic at a position of `found`.
    ///
    /// # Errors
    /// A topic may exist. The whole request is refused, so that clients ask another broker.
    pub async fn confirm_missing(
        &self,
        found: &[Result<Arc<Topic>, Refusal>],
        asked: impl Fn(usize) -> TopicRef,
    ) -> Result<(), Refusal> {
        let mut missing = Vec::new();
        for (at, found) in found.iter().enumerate() {
            match found {
                Err(Refusal::CutOff) => return Err(Refusal::CutOff),
                Err(Refusal::UnknownTopic { .. } | Refusal::UnknownTopicId { .. }) => missing.push(asked(at)),
                _ => {}
            }
        }
        match missing.is_empty() {
            true => Ok(()),
            // Boxed, or every request would carry the memory of a call to another broker.
            false => Box::pin(check(self, missing)).await.map_or(Ok(()), Err),
        }
    }
}

/// The refusal to answer with instead; `None` if the leader does not know any of the topics either.
async fn check(context: &RequestContext, missing: Vec<TopicRef>) -> Option<Refusal> {
    let broker = RequestContext { forwarding: context.forwarding.clone(), ..context.as_broker() };
    let (led, request) = (context.views.leads_control(), GetMetadataRequest { topics: missing });
    let forwarding = broker.forward(PartitionId::CONTROL, methods::GET_METADATA, &request);
    match timeout(Duration::from_millis(CONFIRM_MISSING_MS), forwarding).await {
        Ok(Ok(Some(response))) if response.topics.iter().all(is_unknown) => None,
        Ok(Ok(None)) if led || request.topics.iter().all(|topic| broker.topic(Some(topic)).is_err()) => {
            let replaced = context.shards.not_led([PartitionId::CONTROL].into()).await;
            (!replaced.is_empty()).then_some(Refusal::CutOff)
        }
        // This broker knows it by now, or will in a moment.
        Ok(Ok(_)) => Some(Refusal::LeaderNotReady),
        Ok(Err(_)) | Err(_) => Some(Refusal::CutOff),
    }
}

fn is_unknown(topic: &TopicMetadata) -> bool {
    let reason = topic.error.as_ref().map(|error| error.reason());
    matches!(reason, Some(Reason::UnknownTopic | Reason::UnknownTopicId))
}
