//! Converts group types between the admin API and the gRPC messages.

use caudal_proto::v1 as wire;

use super::group_state::{
    CommittedOffset, DeletedGroup, GroupDescription, GroupKind, GroupMember, GroupPartition, GroupState,
    GroupSummary, SeekTo, SoughtPartition, TopicPartitions,
};
use crate::error::Error;
use crate::topic_wire::{malformed, topic_id};

/// `None` for an empty text, which means an absent value in a message.
fn present(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

pub(super) fn summary(group: wire::GroupSummary) -> GroupSummary {
    let kind = match group.kind() {
        wire::GroupKind::Consumer => GroupKind::Consumer,
        wire::GroupKind::Classic => GroupKind::Classic,
        wire::GroupKind::Offsets => GroupKind::Offsets,
        wire::GroupKind::Unspecified => GroupKind::Unknown,
    };
    let state = match group.state() {
        wire::GroupState::Empty => GroupState::Empty,
        wire::GroupState::Rebalancing => GroupState::Rebalancing,
        wire::GroupState::Stable => GroupState::Stable,
        wire::GroupState::Unspecified => GroupState::Unknown,
    };
    GroupSummary { name: group.group_id, kind, state, members: group.members, coordinator: group.coordinator }
}

pub(super) fn description(answer: wire::DescribeGroupResponse) -> Result<GroupDescription, Error> {
    let group = answer.group.ok_or_else(|| malformed("the group description has no summary"))?;
    let partitions: Result<Vec<_>, Error> = answer.partitions.into_iter().map(partition).collect();
    Ok(GroupDescription {
        summary: summary(group),
        epoch: answer.group_epoch,
        assignor: answer.assignor,
        members: answer.members.into_iter().map(member).collect(),
        partitions: partitions?,
        omits_topics: answer.omits_topics,
    })
}

fn member(member: wire::MemberDescription) -> GroupMember {
    let subscription = member.subscription.unwrap_or_default();
    GroupMember {
        id: member.member_id,
        instance: present(member.instance_id),
        client_id: member.client_id,
        host: member.client_host,
        rack: present(member.rack_id),
        epoch: member.member_epoch,
        topics: subscription.topics,
        pattern: present(subscription.pattern),
        assigned: member.assigned.into_iter().map(of_topic).collect(),
        releasing: member.releasing.into_iter().map(of_topic).collect(),
        silent_ms: member.silent_ms,
        polled_ms_ago: member.polled_ms_ago,
    }
}

fn of_topic(partitions: wire::TopicPartitions) -> TopicPartitions {
    TopicPartitions { topic: partitions.topic, partitions: partitions.partitions }
}

fn partition(lag: wire::PartitionLag) -> Result<GroupPartition, Error> {
    Ok(GroupPartition {
        topic_id: topic_id(&lag.topic_id)?,
        topic: lag.topic,
        partition: lag.partition,
        member: present(lag.member_id),
        committed: lag.committed_offset,
        committed_ms: lag.committed_ms,
        metadata: lag.metadata,
        log_start: lag.log_start,
        high_watermark: lag.high_watermark,
        lag_records: lag.lag_records,
        lag_ms: lag.lag_ms,
        error: lag.error.map(Error::refused),
    })
}

/// Topics by name, in the form that requests use.
pub(super) fn named(topics: Vec<TopicPartitions>) -> Vec<wire::TopicPartitions> {
    let by_name = |topic: TopicPartitions| wire::TopicPartitions {
        topic_id: Vec::new().into(),
        topic: topic.topic,
        partitions: topic.partitions,
    };
    topics.into_iter().map(by_name).collect()
}

pub(super) fn seek_to(to: SeekTo) -> wire::seek_group_request::To {
    use wire::seek_group_request::To;
    match to {
        SeekTo::Start => To::Anchor(wire::SeekAnchor::Start as i32),
        SeekTo::End => To::Anchor(wire::SeekAnchor::End as i32),
        SeekTo::Offset(offset) => To::Offset(offset),
        SeekTo::TimestampMs(ms) => To::TimestampMs(ms),
        SeekTo::Shift(records) => To::Shift(records),
        SeekTo::Group(name) => To::Group(name),
    }
}

pub(super) fn sought(partition: wire::SoughtPartition) -> SoughtPartition {
    SoughtPartition {
        topic: partition.topic,
        partition: partition.partition,
        before: partition.before,
        after: partition.after,
    }
}

pub(super) fn deleted(group: wire::DeletedGroup) -> (String, Result<DeletedGroup, Error>) {
    let answer = match group.error {
        Some(error) => Err(Error::refused(error)),
        None => Ok(DeletedGroup { name: group.group_id.clone(), offsets: group.offsets }),
    };
    (group.group_id, answer)
}

pub(super) fn committed(offset: wire::CommittedOffset) -> CommittedOffset {
    CommittedOffset {
        topic: offset.topic,
        partition: offset.partition,
        offset: offset.offset,
        committed_ms: offset.committed_ms,
        metadata: offset.metadata,
    }
}
