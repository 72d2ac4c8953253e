//! Finds the topics, partitions and leaders that a request names, and refuses names that are invalid or unknown.
//!
//! A topic is found only for a caller with the right that its request needs. The others do not learn whether it exists.

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::{PartitionId, Term, TopicId};
use caudal_broker_base::refusal::{AccessRefusal, GroupRefusal, Refusal};
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_runtime::views::Views;
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_broker_state::Topic;
use caudal_proto::name::{NameError, TopicName};
use caudal_proto::v1;

use crate::RequestContext;
use crate::errors::{invalid, shown};

/// Checks the name of a topic that a client may use.
pub(crate) fn topic_name(name: &str) -> Result<TopicName, Refusal> {
    TopicName::new(name).map_err(|error| {
        let name = shown(name);
        match error {
            NameError::Reserved => Refusal::InternalTopic { name },
            _ => Refusal::InvalidTopicName { name, why: error.to_string() },
        }
    })
}

impl RequestContext {
    /// Finds a topic that a client may use, by name or by id.
    pub fn topic(&self, topic: Option<&v1::TopicRef>) -> Result<Arc<Topic>, Refusal> {
        let reference = topic.and_then(|topic| topic.topic.as_ref());
        match reference {
            None => Err(invalid("topic", "a name or an id is required")),
            Some(v1::topic_ref::Topic::Name(name)) => self.topic_by_name(name),
            Some(v1::topic_ref::Topic::Id(bytes)) => {
                let id = TopicId::from_slice(bytes).ok_or_else(|| {
                    invalid("topic.id", format!("an id must be 16 bytes long, not {}", bytes.len()))
                })?;
                self.topic_by_id(id)
            }
        }
    }

    /// Finds a topic that a client may use by its name.
    pub fn topic_by_name(&self, name: &str) -> Result<Arc<Topic>, Refusal> {
        self.any_topic(name).and_then(usable)
    }

    /// Finds a topic by its name, an internal one too.
    pub fn any_topic(&self, name: &str) -> Result<Arc<Topic>, Refusal> {
        self.on_topic(name)?;
        found(|| self.views.topic_by_name(name), || unknown_topic(&self.views, name))
    }

    /// Finds a topic that a client may use by its id.
    pub fn topic_by_id(&self, id: TopicId) -> Result<Arc<Topic>, Refusal> {
        if id == TopicId::CONTROL {
            return Err(Refusal::InternalTopic { name: "__control".to_owned() });
        }
        let unknown = || Refusal::UnknownTopicId { id: id.to_string() };
        let topic = found(|| self.views.topic_by_id(id), || missing(&self.views, unknown()))?;
        self.on_topic(&topic.name).map_err(|refusal| self.without_hidden_name(refusal, id, &topic.name))?;
        usable(topic)
    }

    /// A rejection names a topic by its id if the caller may not describe it.
    pub fn without_hidden_name(&self, mut refusal: Refusal, id: TopicId, topic: &str) -> Refusal {
        if let Refusal::Access(AccessRefusal::NotAllowed { name, .. }) = &mut refusal
            && !self.may(Right::topic(Operation::Describe, topic))
        {
            *name = id.to_string();
        }
        refusal
    }

    /// The topics that the caller may see, by name; internal ones only if asked for.
    pub fn topics(&self, internal: bool) -> Vec<Arc<Topic>> {
        let catalog = self.views.catalog();
        let shown =
            catalog.topics().filter(|topic| (internal || !topic.internal) && self.shows_topic(&topic.name));
        shown.cloned().collect()
    }

    /// The first `limit` of those topics that are not internal, have a prefix, sort after `after`, and that `is_wanted` accepts.
    pub fn topics_page(
        &self,
        prefix: &str,
        after: &str,
        limit: usize,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> Vec<Arc<Topic>> {
        let catalog = self.views.catalog();
        let later = catalog.topics_from(prefix.max(after)).take_while(|topic| topic.name.starts_with(prefix));
        let is_shown = |name: &str| name != after && is_wanted(name) && self.shows_topic(name);
        later.filter(|topic| !topic.internal && is_shown(&topic.name)).take(limit).cloned().collect()
    }

    /// The name for an id that the broker has returned; `None` if the topic is deleted, or this broker does not know it yet.
    pub fn topic_name(&self, id: TopicId) -> Option<Arc<str>> {
        self.views.topic_by_id(id).map(|topic| Arc::clone(&topic.name))
    }

    /// The id for a name, to say which partitions a group member has. Not to be shown to the caller.
    pub fn topic_id(&self, name: &str) -> Option<TopicId> {
        self.views.topic_by_name(name).map(|topic| topic.id)
    }
}

/// The result of `find`, or the refusal `why`. A starting broker learns its topics at any moment. So `find` runs again after
/// `why` has seen that all topics are known.
pub(crate) fn found<T>(find: impl Fn() -> Option<T>, why: impl FnOnce() -> Refusal) -> Result<T, Refusal> {
    find().ok_or_else(why).or_else(|refusal| find().ok_or(refusal))
}

/// Errors: the topic is internal.
fn usable(topic: Arc<Topic>) -> Result<Arc<Topic>, Refusal> {
    match topic.internal {
        true => Err(Refusal::InternalTopic { name: topic.name.to_string() }),
        false => Ok(topic),
    }
}

/// Finds a topic whose replicas and leaders may be moved: those of consumer groups and schemas too.
pub(crate) fn movable(context: &RequestContext, name: &str) -> Result<Arc<Topic>, Refusal> {
    context.any_topic(name).and_then(|topic| if topic.id.is_managed() { Ok(topic) } else { usable(topic) })
}

/// A reference to a topic by its name.
pub fn named(name: &str) -> v1::TopicRef {
    v1::TopicRef { topic: Some(v1::topic_ref::Topic::Name(name.to_owned())) }
}

/// A reference to a topic by its id.
pub fn identified(id: TopicId) -> v1::TopicRef {
    v1::TopicRef { topic: Some(v1::topic_ref::Topic::Id(topic_id(id))) }
}

/// Why there is no topic with this name.
pub(crate) fn unknown_topic(views: &Views, name: &str) -> Refusal {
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
    let partition = partition.ok_or_else(|| invalid("partition", "a partition is required"))?;
    if !(0..topic.partition_count()).contains(&partition) {
        return Err(Refusal::UnknownPartition { topic: topic.name.to_string(), partition });
    }
    Ok(PartitionId { topic: topic.id, partition })
}

/// The view of a partition that exists. Errors: it has not opened here yet.
pub(crate) fn view(views: &Views, id: PartitionId) -> Result<Arc<PartitionView>, Refusal> {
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
pub(crate) fn not_leader(views: &Views, id: PartitionId) -> Refusal {
    let (leader, term) = views.leader(id);
    addressed(views, Refusal::NotLeader { leader, address: None, epoch: epoch(term) })
}

/// Adds the leader's address to a refusal that names a leader.
pub(crate) fn addressed(views: &Views, refusal: Refusal) -> Refusal {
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
pub(crate) fn locate(
    context: &RequestContext,
    topic_ref: Option<&v1::TopicRef>,
    number: Option<i32>,
) -> Result<Arc<PartitionView>, Refusal> {
    let topic = context.topic(topic_ref)?;
    view(&context.views, partition(&topic, number)?)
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
pub(crate) fn check_epoch(sent: Option<i32>, current: Term) -> Result<(), Refusal> {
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
