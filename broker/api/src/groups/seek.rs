//! `SeekGroup`: moves the offsets of a group without members. First it plans an offset for each partition, by what the log
//! holds; then it commits all of them, or none.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{Offset, PartitionId, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_broker_state::{GroupReply, GroupRequest, NewOffset};
use caudal_proto::name::GroupName;
use caudal_proto::v1::list_offsets_item::At;
use caudal_proto::v1::seek_group_request::To;
use caudal_proto::{methods, v1};

use super::{coordinator, requests};
use crate::RequestContext;
use crate::access::Needs;
use crate::errors::{Failed, check_count, invalid, mismatched_reply};
use crate::limits::GROUP_OFFSETS_PER_REQUEST_MAX;
use crate::records::{PartitionHandle, cluster_offsets};
use crate::topics::messages;

/// Committed offsets, by partition.
type Committed = BTreeMap<PartitionId, i64>;

impl RequestContext {
    /// Plans the offsets, and commits them unless the request only validates.
    ///
    /// # Errors
    /// The group has members, the request has no target, or a partition does not exist or has no leader that answers.
    pub async fn seek_group(&self, asked: v1::SeekGroupRequest) -> Result<v1::SeekGroupResponse, Failed> {
        let group = coordinator::group(&asked.group_id)?;
        let home = coordinator::home(&self.views, &group)?;
        if let Some(response) = self.forward(home, methods::SEEK_GROUP, &asked).await? {
            return Ok(response);
        }

        let to = asked.to.as_ref().ok_or_else(|| invalid("to", "a value is required"))?;
        let before = committed(self, &group).await?;
        let other = match to {
            To::Group(other) => Some(of_other(self, other).await?),
            To::Plan(plan) => Some(of_plan(self, plan)?),
            _ => None,
        };
        let chosen = choose(self, &asked, &before, other.as_ref())?;
        let places = chosen.iter().map(|id| Ok((*id, place(to)?))).collect::<Result<Vec<_>, Refusal>>()?;
        let mut partitions = Vec::with_capacity(places.len());
        let local = places.iter().filter_map(|(id, _)| self.views.partition(*id)).map(PartitionHandle);
        self.wait_for_acknowledged(local.collect::<Vec<_>>()).await;
        for ((id, _), found) in places.iter().zip(cluster_offsets::find(self, &places).await) {
            let (topic_id, topic) = messages::topic(&self.views, id.topic);
            let found = found
                .map_err(|error| Failed::Partition(Box::new(error), format!("{topic}:{}", id.partition)))?;
            let wanted =
                wanted(to, before.get(id).copied(), other.as_ref().and_then(|other| other.get(id)), &found);
            let after = wanted.clamp(found.log_start, found.high_watermark.max(found.log_start));
            let before = before.get(id).copied();
            partitions.push(v1::SoughtPartition { topic_id, topic, partition: id.partition, before, after });
        }
        commit(self, group, &chosen, &partitions, asked.validate_only).await?;
        Ok(v1::SeekGroupResponse { partitions })
    }
}

async fn committed(context: &RequestContext, group: &GroupName) -> Result<Committed, Refusal> {
    let offsets = context.committed_offsets(group, Vec::new()).await?;
    Ok(offsets.into_iter().filter(|(_, one)| one.is_position()).map(|(id, one)| (id, one.offset.0)).collect())
}

/// The committed offsets of another group, from its coordinator.
async fn of_other(context: &RequestContext, other: &str) -> Result<Committed, Failed> {
    let context = &context.needing(Needs::Group(Operation::Describe, Operation::Read));
    context.on_group(other)?;
    let name = coordinator::group(other)?;
    let home = coordinator::home(&context.views, &name)?;
    let asked = v1::FetchOffsetsRequest { group_id: other.to_owned(), topics: Vec::new() };
    let told = match context.as_broker().forward(home, methods::FETCH_OFFSETS, &asked).await? {
        Some(response) => response,
        None => context.fetch_offsets(&asked).await?,
    };
    let known = told.offsets.iter().filter(|one| one.offset >= 0).filter_map(|one| {
        let topic = TopicId::from_slice(&one.topic_id).filter(|id| context.shows_topic_id(*id))?;
        Some((PartitionId { topic, partition: one.partition }, one.offset))
    });
    Ok(known.collect())
}

/// The offsets of an earlier dry run. Its partitions are checked like those that a request names.
fn of_plan(context: &RequestContext, plan: &v1::SeekGroupResponse) -> Result<Committed, Refusal> {
    check_count("plan", plan.partitions.len(), GROUP_OFFSETS_PER_REQUEST_MAX)?;

    let mut offsets = Committed::new();
    for one in &plan.partitions {
        let named = v1::TopicPartitions {
            topic_id: one.topic_id.clone(),
            topic: one.topic.clone(),
            partitions: vec![one.partition],
        };
        offsets.extend(requests::partitions(context, &[named])?.into_iter().map(|id| (id, one.after)));
    }
    Ok(offsets)
}

/// The partitions that the request is about.
fn choose(
    context: &RequestContext,
    asked: &v1::SeekGroupRequest,
    before: &Committed,
    other: Option<&Committed>,
) -> Result<Vec<PartitionId>, Refusal> {
    let named = requests::partitions(context, &asked.topics)?;
    let mut chosen: Vec<PartitionId> = match asked.topics.is_empty() {
        true => other.unwrap_or(before).keys().copied().collect(),
        false => named.into_iter().filter(|id| other.is_none_or(|other| other.contains_key(id))).collect(),
    };
    chosen.sort_unstable();
    chosen.dedup();
    if chosen.is_empty() {
        let why = match &asked.to {
            Some(To::Group(other)) => format!("group {other:?} has no committed offsets for these topics"),
            _ => "the group has no committed offsets: specify the topics".to_owned(),
        };
        return Err(invalid("topics", why));
    }
    check_count("topics", chosen.len(), GROUP_OFFSETS_PER_REQUEST_MAX)?;
    let shifted = matches!(asked.to, Some(To::Shift(_)));
    match chosen.iter().find(|id| shifted && !before.contains_key(id)) {
        Some(id) => {
            let why = format!("the group has no committed offset for {id} to shift from");
            Err(invalid("shift", why))
        }
        None => Ok(chosen),
    }
}

/// What to ask each partition's leader; every answer has the ends of the log too.
fn place(to: &To) -> Result<At, Refusal> {
    match to {
        To::TimestampMs(timestamp) => Ok(At::TimestampMs(*timestamp)),
        To::Anchor(anchor)
            if !matches!(
                v1::SeekAnchor::try_from(*anchor),
                Ok(v1::SeekAnchor::Start | v1::SeekAnchor::End)
            ) =>
        {
            Err(invalid("anchor", "expected SEEK_ANCHOR_START or SEEK_ANCHOR_END"))
        }
        _ => Ok(At::Anchor(v1::OffsetAnchor::End.into())),
    }
}

/// The target offset, before it is moved into the range of the log.
fn wanted(to: &To, before: Option<i64>, other: Option<&i64>, found: &v1::ListOffsetsResult) -> i64 {
    match to {
        To::Anchor(anchor) if *anchor == i32::from(v1::SeekAnchor::Start) => found.log_start,
        To::Offset(offset) => *offset,
        To::Shift(records) => before.unwrap_or(0).saturating_add(*records),
        To::Group(_) | To::Plan(_) => other.copied().unwrap_or(found.high_watermark),
        To::TimestampMs(_) if found.offset >= 0 => found.offset,
        // No record is that new: everything counts as handled.
        To::Anchor(_) | To::TimestampMs(_) => found.high_watermark,
    }
}

async fn commit(
    context: &RequestContext,
    group: GroupName,
    chosen: &[PartitionId],
    partitions: &[v1::SoughtPartition],
    validate_only: bool,
) -> Result<(), Refusal> {
    let offsets = chosen.iter().zip(partitions).map(|(id, sought)| NewOffset {
        partition: *id,
        offset: Offset(sought.after),
        leader_epoch: -1,
        metadata: "".into(),
    });
    let request = GroupRequest::Seek { group: group.clone(), offsets: offsets.collect(), validate_only };
    match context.coordinate(&group, request).await? {
        GroupReply::Committed(refused) => match refused.into_iter().next() {
            Some((_, refusal)) => Err(refusal.into()),
            None => Ok(()),
        },
        _ => Err(mismatched_reply()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(to: To, before: Option<i64>) -> i64 {
        let found =
            v1::ListOffsetsResult { offset: -1, log_start: 10, high_watermark: 90, ..Default::default() };
        wanted(&to, before, Some(&33), &found)
    }

    #[test]
    fn each_way_to_say_where_is_understood() {
        assert_eq!(at(To::Anchor(v1::SeekAnchor::Start.into()), None), 10);
        assert_eq!(at(To::Anchor(v1::SeekAnchor::End.into()), None), 90);
        assert_eq!(at(To::Offset(i64::MIN), None), i64::MIN);
        assert_eq!(at(To::Shift(-7), Some(50)), 43);
        assert_eq!(at(To::Shift(i64::MAX), Some(50)), i64::MAX);
        assert_eq!(at(To::Group("other".to_owned()), Some(50)), 33);
        assert_eq!(at(To::TimestampMs(5), Some(50)), 90, "nothing is so young");
    }
}
