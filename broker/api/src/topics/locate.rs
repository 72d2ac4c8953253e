//! Finds the topics, partitions and leaders that a request names, and refuses names that are invalid or unknown.
//!
//! A topic is found only for a caller with the right that its request needs. The others do not learn whether it exists.

use std::sync::Arc;

use bytes::Bytes;
use caudal_proto::name::{NameError, TopicName};
use caudal_proto::v1;

use super::RequestContext;
use crate::ids::{PartitionId, Term, TopicId};
use crate::refusal::{AccessRefusal, GroupRefusal, Refusal};
use crate::rights::{Operation, Right};
use crate::runtime::partition_view::PartitionView;
use crate::runtime::views::Views;
use crate::state::Topic;

/// Characters of a client's text that a message repeats.
const NAME_CHARS_SHOWN: usize = 300;

/// A request field that is missing or not valid.
pub fn invalid(field: &str, why: impl Into<String>) -> Refusal {
    Refusal::InvalidArgument { field: field.to_owned(), why: why.into() }
}

/// A name for a message: a very long one is cut.
pub fn shown(name: &str) -> String {
    name.chars().take(NAME_CHARS_SHOWN).collect()
}

/// Checks the name of a topic that a client may use.
pub fn topic_name(name: &str) -> Result<TopicName, Refusal> {
    TopicName::new(name).map_err(|error| {
        let name = shown(name);
        match error {
            NameError::Reserved => Refusal::InternalTopic { name },
            _ => Refusal::InvalidTopicName { name, why: error.to_string() },
        }
    })
}

/// Finds a topic that a client may use, by name or by id.
pub fn topic(context: &RequestContext, topic: Option<&v1::TopicRef>) -> Result<Arc<Topic>, Refusal> {
    let reference = topic.and_then(|topic| topic.topic.as_ref());
    match reference {
        None => Err(invalid("topic", "a name or an id is needed")),
        Some(v1::topic_ref::Topic::Name(name)) => topic_by_name(context, name),
        Some(v1::topic_ref::Topic::Id(bytes)) => {
            let id = TopicId::from_slice(bytes).ok_or_else(|| {
                invalid("topic.id", format!("an id has 16 bytes, this one has {}", bytes.len()))
            })?;
            topic_by_id(context, id)
        }
    }
}

/// Finds a topic that a client may use by its name.
pub fn topic_by_name(context: &RequestContext, name: &str) -> Result<Arc<Topic>, Refusal> {
    any_topic(context, name).and_then(usable)
}

/// Finds a topic by its name, an internal one too.
pub fn any_topic(context: &RequestContext, name: &str) -> Result<Arc<Topic>, Refusal> {
    context.on_topic(name)?;
    found(|| context.views.topic_by_name(name), || unknown_topic(&context.views, name))
}

/// Finds a topic that a client may use by its id.
pub fn topic_by_id(context: &RequestContext, id: TopicId) -> Result<Arc<Topic>, Refusal> {
    if id == TopicId::CONTROL {
        return Err(Refusal::InternalTopic { name: "__control".to_owned() });
    }
    let unknown = || Refusal::UnknownTopicId { id: id.to_string() };
    let topic = found(|| context.views.topic_by_id(id), || missing(&context.views, unknown()))?;
    context.on_topic(&topic.name).map_err(|mut refusal| {
        if let Refusal::Access(AccessRefusal::NotAllowed { name, .. }) = &mut refusal
            && !context.may(Right::topic(Operation::Describe, &topic.name))
        {
            *name = id.to_string();
        }
        refusal
    })?;
    usable(topic)
}

/// The result of `find`, or the refusal `why`. A starting broker learns its topics at any moment. So `find` runs again after
/// `why` has seen that all topics are known.
pub fn found<T>(find: impl Fn() -> Option<T>, why: impl FnOnce() -> Refusal) -> Result<T, Refusal> {
    find().ok_or_else(why).or_else(|refusal| find().ok_or(refusal))
}

/// Errors: the topic is internal.
fn usable(topic: Arc<Topic>) -> Result<Arc<Topic>, Refusal> {
    match topic.internal {
        true => Err(Refusal::InternalTopic { name: topic.name.to_string() }),
        false => Ok(topic),
    }
}

/// Finds a topic whose replicas and leaders may be moved: the one that holds consumer groups too.
pub fn movable(context: &RequestContext, name: &str) -> Result<Arc<Topic>, Refusal> {
    any_topic(context, name)
        .and_then(|topic| if topic.id == TopicId::GROUPS { Ok(topic) } else { usable(topic) })
}

/// A reference to a topic by its name.
pub fn named(name: &str) -> v1::TopicRef {
    v1::TopicRef { topic: Some(v1::topic_ref::Topic::Name(name.to_owned())) }
}

/// Why there is no topic with this name.
pub fn unknown_topic(views: &Views, name: &str) -> Refusal {
    match topic_name(name) {
        Ok(name) => missing(views, Refusal::UnknownTopic { name: name.as_str().to_owned() }),
        Err(refusal) => refusal,
    }
}

/// A missing topic does not exist only if this broker knows all topics and follows a leader that tells it about new ones.
fn missing(views: &Views, unknown: Refusal) -> Refusal {
    match views.leader(PartitionId::CONTROL).0 {
        _ if !views.topics_are_known() => Refusal::LeaderNotReady,
        None => Refusal::CutOff,
        Some(_) => unknown,
    }
}

/// The partition of a topic that a request names; a missing number is refused.
pub fn partition(topic: &Topic, partition: Option<i32>) -> Result<PartitionId, Refusal> {
    let partition = partition.ok_or_else(|| invalid("partition", "a partition is needed"))?;
    if !(0..topic.partition_count()).contains(&partition) {
        return Err(Refusal::UnknownPartition { topic: topic.name.to_string(), partition });
    }
    Ok(PartitionId { topic: topic.id, partition })
}

/// The view of a partition that exists. Errors: it has not opened here yet.
pub fn view(views: &Views, id: PartitionId) -> Result<Arc<PartitionView>, Refusal> {
    views.partition(id).ok_or_else(|| {
        let catalog = views.catalog();
        let placement =
            catalog.topic_by_id(id.topic).and_then(|topic| topic.partitions.get(id.partition as usize));
        let lives_here =
            placement.is_none_or(|placement| placement.all().any(|(node, _)| Some(node) == views.node()));
        if lives_here { Refusal::LeaderNotReady } else { not_leader(views, id) }
    })
}

/// The refusal that names the partition's leader to a client.
pub fn not_leader(views: &Views, id: PartitionId) -> Refusal {
    let (leader, term) = views.leader(id);
    addressed(views, Refusal::NotLeader { leader, address: None, epoch: epoch(term) })
}

/// Adds the leader's address to a refusal that names a leader.
pub fn addressed(views: &Views, refusal: Refusal) -> Refusal {
    match refusal {
        Refusal::NotLeader { leader: Some(leader), address: None, epoch } => {
            let address = views.catalog().member(leader).map(|member| member.address.clone());
            let address = address.filter(|address| !address.is_empty());
            Refusal::NotLeader { leader: Some(leader), address, epoch }
        }
        Refusal::Group(GroupRefusal::NotCoordinator { leader: Some(leader), address: None }) => {
            let address = views.catalog().member(leader).map(|member| member.address.clone());
            let address = address.filter(|address| !address.is_empty());
            GroupRefusal::NotCoordinator { leader: Some(leader), address }.into()
        }
        other => other,
    }
}

/// Topic and partition of a request, and the partition's view.
pub fn locate(
    context: &RequestContext,
    topic_ref: Option<&v1::TopicRef>,
    number: Option<i32>,
) -> Result<Arc<PartitionView>, Refusal> {
    let topic = topic(context, topic_ref)?;
    view(&context.views, partition(&topic, number)?)
}

/// Refuses a request with more than `max` items.
pub fn check_count(field: &str, count: usize, max: usize) -> Result<(), Refusal> {
    match count <= max {
        true => Ok(()),
        false => Err(invalid(field, format!("{count} are more than the {max} of one request"))),
    }
}

/// The 16 bytes of a topic's id.
pub fn topic_id(id: TopicId) -> Bytes {
    Bytes::copy_from_slice(id.as_bytes())
}

/// A term as clients see it. Larger terms are refused before they begin.
pub fn epoch(term: Term) -> i32 {
    i32::try_from(term.0).unwrap_or(i32::MAX)
}

/// Refuses a client whose leader epoch is not the partition's.
pub fn check_epoch(sent: Option<i32>, current: Term) -> Result<(), Refusal> {
    let current = epoch(current);
    match sent {
        Some(sent) if sent < current => Err(Refusal::FencedLeaderEpoch { sent, current }),
        Some(sent) if sent > current => Err(Refusal::UnknownLeaderEpoch { sent, current }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_belong_to_the_broker_are_told_from_names_that_cannot_be() {
        assert!(topic_name("a.b_c-9").is_ok());
        assert!(matches!(topic_name("__control"), Err(Refusal::InternalTopic { .. })));
        let long = "x".repeat(250);
        for name in ["", ".", "..", "a/b", "a\0b", "ä", &long] {
            assert!(matches!(topic_name(name), Err(Refusal::InvalidTopicName { .. })), "{name:?}");
        }
    }

    #[test]
    fn a_topic_that_becomes_known_meanwhile_exists() {
        let known = std::cell::Cell::new(None);
        let becomes_known = || {
            known.set(Some(7));
            Refusal::CutOff
        };
        assert_eq!(found(|| known.get(), becomes_known), Ok(7));
        assert_eq!(found(|| None::<u8>, || Refusal::CutOff), Err(Refusal::CutOff));
    }

    #[test]
    fn an_old_epoch_is_fenced_and_a_new_one_unknown() {
        let current = Term(5);
        assert_eq!(check_epoch(None, current), Ok(()));
        assert_eq!(check_epoch(Some(5), current), Ok(()));
        assert_eq!(check_epoch(Some(4), current), Err(Refusal::FencedLeaderEpoch { sent: 4, current: 5 }));
        assert_eq!(check_epoch(Some(6), current), Err(Refusal::UnknownLeaderEpoch { sent: 6, current: 5 }));
    }
}
