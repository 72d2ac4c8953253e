//! Topics that this broker does not know: perhaps they do not exist, or it is cut off from the majority that created them.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::Topic;
use caudal_proto::v1::{GetMetadataRequest, Reason, TopicMetadata, TopicRef};
use tokio::time::timeout;

use crate::RequestContext;
use crate::cluster::forward;
use crate::limits::MEMBERS_TOLD_MS;

impl RequestContext {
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
