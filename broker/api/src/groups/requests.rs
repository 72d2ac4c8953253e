//! Parses requests of the group service, and refuses invalid ones before memory is taken for them.

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{NewOffset, Topic};
use caudal_proto::v1;

use crate::RequestContext;
use crate::errors::{check_count, invalid};
use crate::limits::{GROUP_METADATA_BYTES_MAX, GROUP_PARTITIONS_MAX};
use crate::topics::locate;

/// A topic by its id, or by its name where there is no id.
fn topic(context: &RequestContext, id: &bytes::Bytes, name: &str) -> Result<Arc<Topic>, Refusal> {
    let reference = match id.is_empty() {
        true => v1::topic_ref::Topic::Name(name.to_owned()),
        false => v1::topic_ref::Topic::Id(id.clone()),
    };
    context.topic(Some(&v1::TopicRef { topic: Some(reference) }))
}

/// The partitions that a request names; a topic without partitions stands for all of its partitions. Each is returned
/// once, because its metadata in a response can be thousands of times as large as its number.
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
        check_count("topics", found.len(), GROUP_PARTITIONS_MAX)?;
    }
    let mut named_before = BTreeSet::new();
    found.retain(|id| named_before.insert(*id));
    Ok(found)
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
        let why = format!("{bytes} bytes exceed the limit of {GROUP_METADATA_BYTES_MAX} per offset");
        return Err(invalid("metadata", why));
    }
    Ok(NewOffset {
        partition,
        offset: Offset(asked.offset),
        leader_epoch: asked.leader_epoch.unwrap_or(-1),
        metadata: asked.metadata.as_str().into(),
    })
}
