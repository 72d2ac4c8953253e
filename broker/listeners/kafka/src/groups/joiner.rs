//! Member ids of classic groups, and which joins may begin a membership.
//!
//! A new member first receives an id, and then joins with it. Such ids are not stored: each contains the time at which it was
//! issued, and can begin a membership for one session timeout. So the id of an expired member is unknown, as in Kafka.

use std::sync::Arc;

use caudal_broker_api::errors::{GroupRefusal, Refusal};
use caudal_broker_api::groups::{ClassicRequest, ClassicView, Joining};
use caudal_proto::name::TopicName;
use uuid::Uuid;
use uuid::fmt::Hyphenated;

use super::mixed_protocol;
use crate::Kafka;

/// The sender of one `JoinGroup` request, for which the listener may join several times.
pub(super) struct Joiner {
    pub(super) joining: Joining,
    /// Whether the next join may begin a membership, and so replace the holder of the instance id. Only the first one may.
    pub(super) may_enter: bool,
}

impl Joiner {
    /// Joins the group, whatever its protocol is.
    pub(super) async fn join(&mut self, kafka: &Kafka) -> Result<ClassicView, Refusal> {
        let view = match self.attempt(kafka).await {
            // The group may have changed its protocol at this moment.
            Err(Refusal::Group(GroupRefusal::Inconsistent { .. })) => self.attempt(kafka).await,
            view => view,
        }?;
        self.may_enter = false;
        Ok(view)
    }

    async fn attempt(&self, kafka: &Kafka) -> Result<ClassicView, Refusal> {
        let (context, joining) = (&kafka.context, &self.joining);
        let mut reads = mixed_protocol::reads(kafka, joining);
        if let Some(reads) = &mut reads {
            // The join has no code for a forbidden or invalid topic: the client gets it when it asks for the metadata.
            reads
                .subscription
                .topics
                .retain(|topic| TopicName::new(topic).is_ok() && context.shows_topic(topic));
        }
        let request = ClassicRequest::Join { joining: joining.clone(), reads };
        match self.may_enter {
            true => context.classic_request(&joining.group, request).await,
            false => context.member_request(&joining.group, joining.instance.clone(), request).await,
        }
    }
}

pub(super) fn new_id(client: &str, now_ms: i64) -> Arc<str> {
    let (random, _) = Uuid::new_v4().as_u64_pair();
    format!("{client}-{}", Uuid::from_u64_pair(random, now_ms.cast_unsigned())).into()
}

/// Whether an id was issued less than a session ago. If the clock of the broker that issued it differs by more, the client gets
/// `UNKNOWN_MEMBER_ID` and asks for another id.
pub(super) fn is_recent(id: &str, now_ms: i64, session_ms: u32) -> bool {
    let suffix = id.len().checked_sub(Hyphenated::LENGTH).and_then(|start| id.get(start..));
    let issued_ms = suffix.and_then(|suffix| Uuid::try_parse(suffix).ok()).map(|id| id.as_u64_pair().1);
    issued_ms.is_some_and(|issued_ms| issued_ms.cast_signed().abs_diff(now_ms) < u64::from(session_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_recent_for_one_session() {
        let id = new_id("é", 50_000);
        let recent = [40_000, 40_001, 59_999, 60_000].map(|now_ms| is_recent(&id, now_ms, 10_000));
        assert_eq!(recent, [false, true, true, false]);
        for other in
            ["", "nobody", &"€".repeat(13), &format!("{}x", "é".repeat(20)), &Uuid::new_v4().to_string()]
        {
            assert!(!is_recent(other, 50_000, 10_000), "{other}");
        }
    }
}
