//! Topics that this broker does not know: perhaps they do not exist, or it is cut off from the majority that created them.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::Topic;
use caudal_proto::v1::{GetMetadataRequest, Reason, TopicMetadata, TopicRef};
use tokio::time::{sleep, timeout};

use crate::cluster::forward;
use crate::limits::{CATALOG_WAIT_MS, MEMBERS_TOLD_MS, RELAY_PAUSE_MS};
use crate::{Boxed, RequestContext};

impl RequestContext {
    /// Finds a topic, even if it was created a moment ago through another broker.
    ///
    /// # Errors
    /// As [`RequestContext::topic`], but a topic is unknown only if the controller does not know it either.
    pub fn find_topic(&self, topic: TopicRef) -> Boxed<'_, Result<Arc<Topic>, Refusal>> {
        Box::pin(async move {
            let since = self.clock.micros();
            loop {
                let found = self.topic(Some(&topic));
                match self.confirm_missing(std::slice::from_ref(&found), |_| topic.clone()).await {
                    Ok(()) => return found,
                    Err(doubt) if self.clock.micros() - since >= CATALOG_WAIT_MS * 1000 => return Err(doubt),
                    Err(_) => sleep(Duration::from_millis(RELAY_PAUSE_MS)).await,
                }
            }
        })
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
            false => check(self, missing).await.map_or(Ok(()), Err),
        }
    }
}

/// The refusal to answer with instead; `None` if the leader does not know any of the topics either.
async fn check(context: &RequestContext, missing: Vec<TopicRef>) -> Option<Refusal> {
    if context.views.leads_control() {
        let replaced = context.shards.not_led([PartitionId::CONTROL].into()).await;
        return (!replaced.is_empty()).then_some(Refusal::CutOff);
    }
    let Ok(Some(leader)) = context.leader_elsewhere(PartitionId::CONTROL) else {
        return Some(Refusal::CutOff);
    };
    let mut leader = forward::metadata(leader);
    let asked = leader.get_metadata(context.forward_as_broker(GetMetadataRequest { topics: missing }));
    match timeout(Duration::from_millis(MEMBERS_TOLD_MS), asked).await {
        Ok(Ok(told)) if told.get_ref().topics.iter().all(is_unknown) => None,
        // This broker will know it in a moment.
        Ok(Ok(_)) => Some(Refusal::LeaderNotReady),
        Ok(Err(_)) | Err(_) => Some(Refusal::CutOff),
    }
}

fn is_unknown(topic: &TopicMetadata) -> bool {
    let reason = topic.error.as_ref().map(|error| error.reason());
    matches!(reason, Some(Reason::UnknownTopic | Reason::UnknownTopicId))
}
