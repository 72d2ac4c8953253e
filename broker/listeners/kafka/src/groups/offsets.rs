//! `OffsetCommit` and `OffsetFetch`: the committed offsets of a group.
//!
//! Offsets are not compared with the end of the log: clients may commit for an empty topic, and negative offsets.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{GroupRefusal, Refusal};
use caudal_broker_api::groups::{ClassicRequest, CommittedOffset, NewOffset, group_name};
use caudal_broker_api::records::Offset;
use caudal_broker_api::topics::{PartitionId, partition_id};
use caudal_broker_api::transactions::StableOffsets;
use caudal_kafka::messages::{offset_commit, offset_delete, offset_fetch};
use caudal_kafka::{ErrorCode, RequestHeader};
use uuid::Uuid;

use crate::limits::{GROUP_METADATA_BYTES_MAX, GROUP_OFFSETS_PER_REQUEST_MAX};
use crate::{Kafka, codes, topic_lookup};

/// From this version on clients know that an offset may be unstable, and ask for it again.
const UNSTABLE_FROM: i16 = 7;

/// Commits each offset, or says why it cannot.
pub(crate) async fn commit(
    kafka: &Kafka,
    _: &RequestHeader,
    request: offset_commit::Request,
) -> offset_commit::Response {
    use offset_commit::{PartitionResult, Response, TopicResult};
    let (mut offsets, mut topics) = (Vec::new(), Vec::with_capacity(request.topics.len()));
    let mut places: BTreeMap<PartitionId, (usize, usize)> = BTreeMap::new();
    let allowed = kafka.context.on_group(&request.group_id);
    for topic in &request.topics {
        let found =
            allowed.clone().and_then(|_| topic_lookup::topic(&kafka.context, &topic.name, Uuid::nil()));
        let mut results = Vec::with_capacity(topic.partitions.len());
        for asked in &topic.partitions {
            let id = found.clone().and_then(|topic| partition_id(&topic, Some(asked.partition_index)));
            let metadata = asked.committed_metadata.as_deref().unwrap_or_default();
            let error_code = match id {
                Err(refusal) => codes::by_name(codes::group(&refusal)),
                // An invalid offset does not affect the others.
                Ok(_) if metadata.len() > GROUP_METADATA_BYTES_MAX => ErrorCode::OFFSET_METADATA_TOO_LARGE,
                Ok(partition) => {
                    offsets.push(NewOffset {
                        partition,
                        offset: Offset(asked.committed_offset),
                        leader_epoch: asked.committed_leader_epoch,
                        metadata: metadata.into(),
                    });
                    places.insert(partition, (topics.len(), results.len()));
                    ErrorCode::NONE
                }
            };
            results.push(PartitionResult { partition_index: asked.partition_index, error_code });
        }
        topics.push(TopicResult { name: topic.name.clone(), partitions: results, ..TopicResult::default() });
    }
    let mut outdated = None;
    for some in offsets.chunks(GROUP_OFFSETS_PER_REQUEST_MAX) {
        for (id, refusal) in refused(kafka, &request, some).await {
            let Some((topic, partition)) = places.get(&id) else { continue };
            let code = match uncommitted(&refusal) {
                ErrorCode::ILLEGAL_GENERATION | ErrorCode::STALE_MEMBER_EPOCH => match outdated {
                    Some(code) => code,
                    None => *outdated.insert(outdated_by(kafka, &request.group_id, &request.member_id).await),
                },
                code => code,
            };
            topics[*topic].partitions[*partition].error_code = code;
        }
    }
    Response { topics, ..Response::default() }
}

/// A client that is no member may not commit to a group with members: it gets the code for unknown members.
fn uncommitted(refusal: &Refusal) -> ErrorCode {
    match codes::group(refusal) {
        ErrorCode::NON_EMPTY_GROUP => ErrorCode::UNKNOWN_MEMBER_ID,
        code => code,
    }
}

/// The code for a member that commits with an old epoch, or for a partition that it does not have any more. Each protocol has
/// its own code, which clients of the other one do not know.
async fn outdated_by(kafka: &Kafka, group: &str, member: &str) -> ErrorCode {
    let Ok(group) = group_name(group) else { return ErrorCode::ILLEGAL_GENERATION };
    let look = ClassicRequest::Look { group: group.clone(), member: member.into() };
    match kafka.context.classic_request(&group, look).await {
        Err(Refusal::Group(GroupRefusal::Inconsistent { .. })) => ErrorCode::STALE_MEMBER_EPOCH,
        _ => ErrorCode::ILLEGAL_GENERATION,
    }
}

/// The partitions whose offsets are refused, and why.
async fn refused(
    kafka: &Kafka,
    request: &offset_commit::Request,
    offsets: &[NewOffset],
) -> Vec<(PartitionId, Refusal)> {
    let commit = async {
        let (group, generation) = (group_name(&request.group_id)?, request.generation_id_or_member_epoch);
        let instance = request.group_instance_id.as_deref().map(Arc::from);
        if generation < 0 {
            // The client reads on its own, or is an administrator. Its ids matter only if the group has members.
            let has_ids = !request.member_id.is_empty() || instance.is_some();
            match kafka.context.store_offsets(&group, None, None, offsets.to_vec()).await {
                Err(Refusal::Group(GroupRefusal::NotEmpty { .. })) if has_ids => {}
                result => return result,
            }
        }
        let member = Some((Arc::from(&*request.member_id), generation));
        kafka.context.store_offsets(&group, member, instance, offsets.to_vec()).await
    };
    match commit.await {
        Ok(refused) => refused.into_iter().map(|(id, refusal)| (id, refusal.into())).collect(),
        Err(refusal) => offsets.iter().map(|new| (new.partition, refusal.clone())).collect(),
    }
}

/// Returns the offsets that groups have committed, for the named partitions or for all.
pub(crate) async fn fetch(
    kafka: &Kafka,
    header: &RequestHeader,
    request: offset_fetch::Request,
) -> offset_fetch::Response {
    use offset_fetch::{GroupResult, Response};
    if header.version < 8 {
        let asked = request.topics.as_deref();
        return match committed(kafka, &request.group_id, asked, request.require_stable).await {
            Ok(topics) => Response { topics, ..Response::default() },
            Err(refusal) => {
                let (error_code, topics) = unread(&refusal, asked, header.version);
                Response { error_code, topics, ..Response::default() }
            }
        };
    }
    // Each group once, even if it is named several times: it may have thousands of offsets.
    let asked: BTreeMap<_, _> =
        request.groups.into_iter().map(|group| (group.group_id, group.topics)).collect();
    let mut groups = Vec::with_capacity(asked.len());
    for (group_id, topics) in asked {
        groups.push(match committed(kafka, &group_id, topics.as_deref(), request.require_stable).await {
            Ok(topics) => GroupResult { group_id, topics, ..GroupResult::default() },
            Err(refusal) => {
                let (error_code, topics) = unread(&refusal, topics.as_deref(), header.version);
                GroupResult { group_id, topics, error_code }
            }
        });
    }
    Response { groups, ..Response::default() }
}

/// The errors of a group whose offsets cannot be read: one for the group, and one for each named partition. Some clients only
/// look at the latter, and would start from the beginning if they were missing.
fn unread(
    refusal: &Refusal,
    asked: Option<&[offset_fetch::Topic]>,
    version: i16,
) -> (ErrorCode, Vec<offset_fetch::TopicResult>) {
    let whole = match codes::group(refusal) {
        // Some clients give up at the first code; all look for the coordinator again at the second one.
        ErrorCode::COORDINATOR_NOT_AVAILABLE => ErrorCode::NOT_COORDINATOR,
        code => code,
    };
    // For a group's code librdkafka looks for the coordinator; only for this partition code it sends the request again.
    let is_retried = version >= UNSTABLE_FROM && whole == ErrorCode::NOT_COORDINATOR;
    let error_code = if is_retried { ErrorCode::UNSTABLE_OFFSET_COMMIT } else { whole };
    (whole, asked.into_iter().flatten().map(|topic| with_error(topic, error_code)).collect())
}

fn with_error(topic: &offset_fetch::Topic, error_code: ErrorCode) -> offset_fetch::TopicResult {
    let refused = |partition: &i32| offset_fetch::PartitionResult { error_code, ..told(*partition, None) };
    offset_fetch::TopicResult {
        name: topic.name.clone(),
        partitions: topic.partition_indexes.iter().map(refused).collect(),
        ..offset_fetch::TopicResult::default()
    }
}

async fn committed(
    kafka: &Kafka,
    group: &str,
    topics: Option<&[offset_fetch::Topic]>,
    require_stable: bool,
) -> Result<Vec<offset_fetch::TopicResult>, Refusal> {
    let group = group_name(group)?;
    // Asks for all offsets, because a named topic may not exist any more.
    let found = match require_stable {
        true => kafka.context.stable_offsets(&group, Vec::new()).await,
        false => {
            let offsets = kafka.context.committed_offsets(&group, Vec::new()).await;
            offsets.map(|offsets| StableOffsets { offsets, pending: Vec::new() })
        }
    };
    let (offsets, pending): (BTreeMap<_, _>, BTreeSet<_>) = match found {
        Ok(found) => (found.offsets.into_iter().collect(), found.pending.into_iter().collect()),
        Err(refusal) if codes::is_no_consumer_group(&refusal) => Default::default(),
        Err(refusal) => return Err(refusal),
    };
    let is_behind = LazyCell::new(|| is_behind(&kafka.context, offsets.keys().chain(&pending)));
    let result = |id: &PartitionId| match pending.contains(id) {
        true => offset_fetch::PartitionResult {
            error_code: ErrorCode::UNSTABLE_OFFSET_COMMIT,
            ..told(id.partition, None)
        },
        false => told(id.partition, offsets.get(id)),
    };
    let Some(topics) = topics else {
        return Ok(all(kafka, offsets.keys().chain(&pending).collect(), result));
    };
    // Each partition once, even if it is named several times: its metadata can be a thousand times as large as its number.
    let mut named_before = BTreeSet::new();
    let one = |topic: &offset_fetch::Topic| {
        let known = match topic_lookup::topic(&kafka.context, &topic.name, Uuid::nil()) {
            Err(refusal) if codes::not_allowed(&refusal).is_some() => {
                return Ok(with_error(topic, codes::data(&refusal)));
            }
            Err(refusal @ (Refusal::Access(_) | Refusal::LeaderNotReady)) => return Err(refusal),
            // The topic may be too new for this broker. A client that gets no offset would start from the beginning.
            Err(_) if *is_behind => return Err(Refusal::LeaderNotReady),
            known => known.ok(),
        };
        let found = |partition: &i32| {
            let id = known.as_ref().map(|topic| PartitionId { topic: topic.id, partition: *partition });
            id.as_ref().map_or_else(|| told(*partition, None), result)
        };
        let is_new = |partition: &&i32| {
            known.as_ref().is_none_or(|topic| named_before.insert((topic.id, **partition)))
        };
        let partitions = topic.partition_indexes.iter().filter(is_new).map(found).collect();
        let name = topic.name.clone();
        Ok(offset_fetch::TopicResult { name, partitions, ..offset_fetch::TopicResult::default() })
    };
    topics.iter().map(one).collect()
}

/// Whether there are offsets of a topic that this broker does not know yet.
fn is_behind<'a>(context: &RequestContext, partitions: impl IntoIterator<Item = &'a PartitionId>) -> bool {
    let mut topics = partitions.into_iter().map(|id| id.topic);
    topics.any(|id| context.topic_name(id).is_none() && !context.is_deleted(id))
}

fn all(
    kafka: &Kafka,
    partitions: BTreeSet<&PartitionId>,
    result: impl Fn(&PartitionId) -> offset_fetch::PartitionResult,
) -> Vec<offset_fetch::TopicResult> {
    let mut topics: Vec<offset_fetch::TopicResult> = Vec::new();
    for id in partitions {
        let Some(topic) = kafka.context.topic_name(id.topic) else { continue };
        if topics.last().is_none_or(|last| *last.name != *topic) {
            let name = (&*topic).into();
            topics.push(offset_fetch::TopicResult { name, ..offset_fetch::TopicResult::default() });
        }
        if let Some(last) = topics.last_mut() {
            last.partitions.push(result(id));
        }
    }
    topics
}

/// −1 stands for no committed offset, which is no error.
fn told(partition_index: i32, committed: Option<&CommittedOffset>) -> offset_fetch::PartitionResult {
    offset_fetch::PartitionResult {
        partition_index,
        committed_offset: committed.map_or(-1, |committed| committed.offset.0),
        committed_leader_epoch: committed.map_or(-1, |committed| committed.leader_epoch),
        metadata: Some(committed.map_or("", |committed| &committed.metadata).into()),
        error_code: ErrorCode::NONE,
    }
}

/// Deletes committed offsets of topics that the group's members do not read.
pub(crate) async fn delete(
    kafka: &Kafka,
    _: &RequestHeader,
    request: offset_delete::Request,
) -> offset_delete::Response {
    use offset_delete::{PartitionResult, Response, TopicResult};
    let known = async {
        let group = group_name(&request.group_id)?;
        kafka.context.topics_read_by(&group).await.map(|read| (group, read))
    };
    let (group, read) = match known.await {
        Ok(known) => known,
        Err(refusal) => return Response { error_code: codes::group(&refusal), ..Response::default() },
    };
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let found = topic_lookup::topic(&kafka.context, &topic.name, Uuid::nil());
        let id = |index: i32| found.clone().and_then(|topic| partition_id(&topic, Some(index)));
        let indexes: Vec<i32> = topic.partitions.iter().map(|partition| partition.partition_index).collect();
        let existing: Vec<PartitionId> = indexes.iter().filter_map(|index| id(*index).ok()).collect();
        let deleted = match read.check(&topic.name) {
            Ok(()) if !existing.is_empty() => {
                kafka.context.delete_committed(&group, existing, false).await.map(drop)
            }
            checked => checked,
        };
        let result = |partition_index| {
            let outcome = id(partition_index).and_then(|_| deleted.clone());
            let error_code = match outcome.map_err(|refusal| codes::by_name(codes::group(&refusal))) {
                Ok(()) => ErrorCode::NONE,
                Err(ErrorCode::NON_EMPTY_GROUP) => ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC,
                Err(code) => code,
            };
            PartitionResult { partition_index, error_code }
        };
        let partitions = indexes.into_iter().map(result).collect();
        topics.push(TopicResult { name: topic.name, partitions });
    }
    Response { topics, ..Response::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use caudal_broker_api::topics::TopicId;

    #[test]
    fn where_offsets_are_not_told_each_partition_says_so_and_clients_ask_again() {
        let topic = offset_fetch::Topic { partition_indexes: vec![3], ..Default::default() };
        let told = |refusal: Refusal, version| {
            let (whole, topics) = unread(&refusal, Some(std::slice::from_ref(&topic)), version);
            let partition = &topics[0].partitions[0];
            assert_eq!((partition.partition_index, partition.committed_offset), (3, -1));
            (whole, partition.error_code)
        };
        let elsewhere = ErrorCode::NOT_COORDINATOR;
        for refusal in [Refusal::LeaderNotReady, Refusal::ShuttingDown, Refusal::TimedOut] {
            assert_eq!(told(refusal.clone(), 1), (elsewhere, elsewhere));
            assert_eq!(told(refusal, 7), (elsewhere, ErrorCode::UNSTABLE_OFFSET_COMMIT));
        }
        let unnamed = GroupRefusal::InvalidName { group: String::new(), why: String::new() };
        assert_eq!(told(unnamed.into(), 7), (ErrorCode::INVALID_GROUP_ID, ErrorCode::INVALID_GROUP_ID));
    }

    #[test]
    fn offsets_of_a_topic_that_nobody_here_has_heard_of_say_that_the_broker_is_behind() {
        let id = PartitionId { topic: TopicId(Uuid::from_u128(7)), partition: 0 };
        assert!(is_behind(&caudal_broker_api::server::detached().unwrap(), &[id]));
        assert!(!is_behind(&caudal_broker_api::server::detached().unwrap(), &[]));
    }
}
