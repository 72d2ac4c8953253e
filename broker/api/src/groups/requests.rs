//! Parses requests of the group service, and refuses invalid ones before memory is taken for them.

use std::sync::Arc;

use caudal_proto::v1;

use crate::api::{RequestContext, locate, subscribing};
use crate::ids::{Offset, PartitionId, TopicId};
use crate::limits::{GROUP_METADATA_BYTES_MAX, GROUP_PARTITIONS_MAX, TOPICS_PER_REQUEST_MAX};
use crate::refusal::Refusal;
use crate::runtime::views::Views;
use crate::state::{NewOffset, Subscription, Topic};

/// A string; `None` if it is empty.
pub(super) fn text(text: &str) -> Option<Arc<str>> {
    (!text.is_empty()).then(|| text.into())
}

/// A member's subscription.
///
/// # Errors
/// It names too many topics.
pub(super) fn subscription(asked: v1::Subscription) -> Result<Subscription, Refusal> {
    locate::check_count("subscription.topics", asked.topics.len(), TOPICS_PER_REQUEST_MAX)?;
    Ok(Subscription {
        topics: asked.topics.into_iter().map(Arc::from).collect(),
        pattern: text(&subscribing::unquoted(&asked.pattern)),
        reader: None,
    })
}

/// A topic by its id, or by its name where there is no id.
fn topic(context: &RequestContext, id: &bytes::Bytes, name: &str) -> Result<Arc<Topic>, Refusal> {
    let reference = match id.is_empty() {
        true => v1::topic_ref::Topic::Name(name.to_owned()),
        false => v1::topic_ref::Topic::Id(id.clone()),
    };
    locate::topic(context, Some(&v1::TopicRef { topic: Some(reference) }))
}

/// The partitions that a request names; a topic without partitions stands for all of its partitions.
///
/// # Errors
/// A partition does not exist, or there are more than a group may have.
pub(super) fn partitions(
    context: &RequestContext,
    topics: &[v1::TopicPartitions],
) -> Result<Vec<PartitionId>, Refusal> {
    let mut found = Vec::new();
    for named in topics {
        let topic = topic(context, &named.topic_id, &named.topic)?;
        match named.partitions.is_empty() {
            true => found.extend(topic.placements().map(|(id, _)| id)),
            false => {
                for number in &named.partitions {
                    found.push(locate::partition(&topic, Some(*number))?);
                }
            }
        }
        locate::check_count("topics", found.len(), GROUP_PARTITIONS_MAX)?;
    }
    Ok(found)
}

/// The partitions that a member reports as its own. Those of deleted topics are kept; unknown topic names are left out.
///
/// # Errors
/// There are more than a group may have.
pub(super) fn owned(views: &Views, topics: &[v1::TopicPartitions]) -> Result<Vec<PartitionId>, Refusal> {
    let mut owned = Vec::new();
    for named in topics {
        let known = || views.topic_by_name(&named.topic).map(|topic| topic.id);
        let Some(topic) = TopicId::from_slice(&named.topic_id).or_else(known) else { continue };
        locate::check_count("owned", owned.len() + named.partitions.len(), GROUP_PARTITIONS_MAX)?;
        owned.extend(named.partitions.iter().map(|partition| PartitionId { topic, partition: *partition }));
    }
    Ok(owned)
}

/// An offset to commit. It is not compared with the end of the log here.
///
/// # Errors
/// The partition does not exist, or the metadata is too long.
pub(super) fn offset(context: &RequestContext, asked: &v1::OffsetToCommit) -> Result<NewOffset, Refusal> {
    let topic = topic(context, &asked.topic_id, &asked.topic)?;
    let partition = locate::partition(&topic, Some(asked.partition))?;
    let bytes = asked.metadata.len();
    if bytes > GROUP_METADATA_BYTES_MAX {
        let why = format!("{bytes} bytes are more than the {GROUP_METADATA_BYTES_MAX} of one offset");
        return Err(locate::invalid("metadata", why));
    }
    Ok(NewOffset {
        partition,
        offset: Offset(asked.offset),
        leader_epoch: asked.leader_epoch.unwrap_or(-1),
        metadata: asked.metadata.as_str().into(),
    })
}
