//! Lets static members of classic groups restart without a rebalance: if they subscribe to the same topics as before, they keep
//! their partitions.
//!
//! The coordinator compares the members' metadata as bytes. But consumers send other bytes after a restart, because the
//! metadata also has their partitions and their generation. So the broker joins for them with the metadata from before.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use bytestring::ByteString;
use caudal_broker_api::groups::{CONSUMER, ClassicPhase, ClassicRequest, ClassicView, Joining};
use caudal_kafka::messages::consumer_protocol::{self, Subscription};
use caudal_proto::name::GroupName;

use super::joiner::Joiner;
use crate::Kafka;

/// A protocol, and a member's metadata for it.
type Said = (Arc<str>, Bytes);

/// A member's metadata for each protocol.
type Protocols = Vec<Said>;

/// Joins with the earlier metadata for a member that restarts, if it subscribes to the same topics and its group is stable.
pub(super) async fn resumed(kafka: &Kafka, joiner: &mut Joiner) -> Option<ClassicView> {
    let joining = &joiner.joining;
    let instance = joining.instance.as_ref().filter(|_| *joining.protocol_type == *CONSUMER)?;
    let before = holder(kafka, &joining.group, instance).await.filter(|before| *before != joining.member)?;
    let look = ClassicRequest::Look { group: joining.group.clone(), member: before };
    let before = kafka.context.classic_request(&joining.group, look).await.ok().filter(is_stable)?;
    if !is_same(&before.protocols, &joining.protocols) {
        return None;
    }
    let mut again =
        Joiner { joining: Joining { protocols: before.protocols, ..joining.clone() }, may_enter: true };
    let view = again.join(kafka).await.ok()?;
    joiner.may_enter = false;
    // If the group rebalances by now, the member joins once more with its own metadata. With the old one the leader would
    // believe that it still has its partitions, and wait for it to release them.
    Some(view).filter(is_stable)
}

fn is_stable(view: &ClassicView) -> bool {
    view.phase == ClassicPhase::Stable
}

/// The member that has an instance id.
async fn holder(kafka: &Kafka, group: &GroupName, instance: &Arc<str>) -> Option<Arc<str>> {
    let members = kafka.context.member_ids(group).await.ok()?;
    members.into_iter().find(|(_, known)| known.as_ref() == Some(instance)).map(|(member, _)| member)
}

/// Whether both subscribe to the same topics, with the same protocols.
fn is_same(before: &Protocols, now: &Protocols) -> bool {
    let topics = |said: &Bytes| -> Option<BTreeSet<ByteString>> {
        let read = consumer_protocol::read::<Subscription>(said.clone()).ok()?;
        Some(read.topics.into_iter().collect())
    };
    let is_same = |((name, before), (other, now)): (&Said, &Said)| {
        name == other
            && (before == now
                || topics(before).is_some_and(|topics_before| Some(topics_before) == topics(now)))
    };
    before.len() == now.len() && before.iter().zip(now).all(is_same)
}

#[cfg(test)]
mod tests {
    use caudal_kafka::messages::consumer_protocol::Topic;

    use super::*;

    #[test]
    fn who_wants_the_same_topics_is_the_same_whatever_it_had() {
        let says = |name: &str, topics: &[&str], generation_id| {
            let owned = Topic { topic: "a".into(), partitions: vec![generation_id] };
            let said = Subscription {
                topics: topics.iter().map(|topic| (*topic).into()).collect(),
                owned_partitions: if generation_id < 0 { Vec::new() } else { vec![owned] },
                generation_id,
                ..Subscription::default()
            };
            vec![(Arc::from(name), consumer_protocol::write(&said))]
        };
        let before = says("range", &["a", "b"], 7);
        assert!(is_same(&before, &says("range", &["b", "a"], -1)));
        assert!(!is_same(&before, &says("range", &["a"], -1)));
        assert!(!is_same(&before, &says("sticky", &["a", "b"], -1)));
        let other = |said| vec![(Arc::from("range"), Bytes::from_static(said))];
        assert!(!is_same(&other(b"x"), &other(b"y")), "what cannot be read is compared as it is");
        assert!(is_same(&other(b"x"), &other(b"x")));
    }
}
