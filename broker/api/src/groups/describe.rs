//! `DescribeGroup`: the members, their partitions, and the lag of each partition.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::views::Views;
use caudal_broker_state::{CommittedOffset, GroupDescription};
use caudal_proto::name::GroupName;
use caudal_proto::v1::list_offsets_item::At;
use caudal_proto::{methods, v1};

use super::lag::{Lag, next_offset};
use super::{coordinator, responses};
use crate::RequestContext;
use crate::errors::Failed;
use crate::records::cluster_offsets::{self, FoundOffset};
use crate::topics::messages;

impl RequestContext {
    /// The members of a group, their partitions, and the lag of each partition.
    ///
    /// # Errors
    /// No group has this name, or it has no coordinator at the moment.
    pub async fn describe_group(
        &self,
        request: v1::DescribeGroupRequest,
    ) -> Result<v1::DescribeGroupResponse, Failed> {
        let group = coordinator::group(&request.group_id)?;
        let home = coordinator::home(&self.views, &group)?;
        if let Some(response) = self.forward(home, methods::DESCRIBE_GROUP, &request).await? {
            return Ok(response);
        }
        Ok(describe(self, &group).await?)
    }
}

/// Describes a group that this broker coordinates.
///
/// # Errors
/// No group has this name, or another broker coordinates it.
pub(super) async fn describe(
    context: &RequestContext,
    group: &GroupName,
) -> Result<v1::DescribeGroupResponse, Refusal> {
    let _turn = context.describing.take(context.caller.address).await;
    let (group, omits_topics) = coordinator::describe_shown(context, group).await?;
    let read = counted_in_lag(&context.views, &group);
    let places: Vec<_> = read.iter().map(|(id, committed)| (*id, oldest(*committed))).collect();
    let found = cluster_offsets::find(context, &places).await;
    let held = holders(&group);
    let now_ms = context.clock.now().wall_ms;
    let partitions = read.iter().zip(found).map(|((id, committed), found)| {
        let (topic_id, topic) = messages::topic(&context.views, id.topic);
        let told = v1::PartitionLag {
            topic_id,
            topic,
            partition: id.partition,
            member_id: held.get(id).map_or(String::new(), ToString::to_string),
            committed_offset: committed.map(|committed| committed.offset.0),
            committed_ms: committed.map(|committed| committed.committed_ms),
            metadata: committed.map_or(String::new(), |committed| committed.metadata.to_string()),
            ..v1::PartitionLag::default()
        };
        let is_gap_expected = found.as_ref().is_ok_and(|found| found.offset == found.high_watermark)
            || context.views.topic_by_id(id.topic).is_some_and(|topic| topic.config.compacts);
        with_lag(v1::PartitionLag { is_gap_expected, ..told }, found, now_ms)
    });
    let partitions =
        partitions.filter(|it| !is_untouched(group.members.len(), it.committed_offset, it.lag_records));
    Ok(v1::DescribeGroupResponse {
        partitions: partitions.collect(),
        omits_topics,
        group: Some(responses::summary(&group.summary, context.node())),
        group_epoch: group.epoch,
        members: group.members.iter().map(|member| responses::member(&context.views, member)).collect(),
        assignor: group.assignor,
    })
}

fn with_lag(told: v1::PartitionLag, found: FoundOffset, now_ms: i64) -> v1::PartitionLag {
    match found {
        Ok(found) => {
            let lag = Lag::of(told.committed_offset, &found, now_ms);
            v1::PartitionLag {
                log_start: found.log_start,
                high_watermark: found.high_watermark,
                lag_records: Some(lag.records),
                lag_ms: Some(lag.ms),
                next_offset: Some(next_offset(told.committed_offset, &found)),
                ..told
            }
        }
        Err(error) => v1::PartitionLag { error: Some(error), ..told },
    }
}

/// Every partition that the group reads or has committed, with its committed offset.
pub(super) fn read_by(group: &GroupDescription) -> BTreeMap<PartitionId, Option<&CommittedOffset>> {
    let of_members = group.members.iter().flat_map(|member| member.assigned.iter().chain(&member.releasing));
    let mut all: BTreeMap<PartitionId, Option<&CommittedOffset>> =
        of_members.chain(&group.unassigned).map(|id| (*id, None)).collect();
    all.extend(group.offsets.iter().map(|(id, committed)| (*id, Some(committed))));
    all
}

/// As [`read_by`]. A group without members has no assignment, but its next member gets all partitions of its topics, also those
/// that were added after the last commit.
pub(crate) fn counted_in_lag<'a>(
    views: &Views,
    group: &'a GroupDescription,
) -> BTreeMap<PartitionId, Option<&'a CommittedOffset>> {
    let mut all = read_by(group);
    if group.members.is_empty() {
        let topics: BTreeSet<_> = all.keys().map(|id| id.topic).collect();
        for topic in topics.into_iter().filter_map(|id| views.topic_by_id(id)) {
            for (id, _) in topic.placements() {
                all.entry(id).or_default();
            }
        }
    }
    all
}

/// Whether one of these partitions has no member, no commit and no records. It is not reported.
pub(crate) fn is_untouched(members: usize, committed: Option<i64>, lag_records: Option<i64>) -> bool {
    members == 0 && committed.is_none() && lag_records == Some(0)
}

/// The oldest record that is not committed; the first record if nothing is.
pub(crate) fn oldest(committed: Option<&CommittedOffset>) -> At {
    At::Offset(committed.map_or(0, |committed| committed.offset.0))
}

/// The member that has each partition, even if it is releasing it.
fn holders(group: &GroupDescription) -> BTreeMap<PartitionId, &Arc<str>> {
    let has = |member: &caudal_broker_state::MemberDescription| {
        member.assigned.iter().chain(&member.releasing).copied().collect::<Vec<_>>()
    };
    group.members.iter().flat_map(|one| has(one).into_iter().map(|id| (id, &one.member))).collect()
}
