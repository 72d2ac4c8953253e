//! Writes the coordinator's answers as gRPC messages.

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_runtime::views::Views;
use caudal_broker_state::{
    CommittedOffset, GroupKind, GroupState, GroupSummary, MemberDescription, Subscription,
};
use caudal_proto::v1;

use crate::errors::reasons::partition_error;
use crate::topics::messages::{partitions, topic};

/// Committed offsets, without the negative ones.
pub(super) fn committed(
    views: &Views,
    offsets: &[(PartitionId, CommittedOffset)],
) -> Vec<v1::CommittedOffset> {
    let told = offsets.iter().filter(|(_, committed)| committed.is_position()).map(|(id, committed)| {
        let (topic_id, topic) = topic(views, id.topic);
        v1::CommittedOffset {
            topic_id,
            topic,
            partition: id.partition,
            offset: committed.offset.0,
            leader_epoch: Some(committed.leader_epoch).filter(|epoch| *epoch >= 0),
            metadata: committed.metadata.to_string(),
            committed_ms: committed.committed_ms,
        }
    });
    told.collect()
}

/// The error of an offset that was refused.
pub(super) fn refused(views: &Views, id: PartitionId, refusal: GroupRefusal) -> v1::OffsetError {
    let (topic_id, topic) = topic(views, id.topic);
    let error = Some(partition_error(&Refusal::Group(refusal)));
    v1::OffsetError { topic_id, topic, partition: id.partition, error }
}

/// A group's summary; `coordinator` is this broker.
pub(super) fn summary(group: &GroupSummary, coordinator: i32) -> v1::GroupSummary {
    let kind = match group.kind {
        GroupKind::Consumer => v1::GroupKind::Consumer,
        GroupKind::Classic => v1::GroupKind::Classic,
        GroupKind::Offsets => v1::GroupKind::Offsets,
    };
    let state = match group.state {
        GroupState::Empty => v1::GroupState::Empty,
        GroupState::Rebalancing => v1::GroupState::Rebalancing,
        GroupState::Stable => v1::GroupState::Stable,
    };
    v1::GroupSummary {
        group_id: group.group.to_string(),
        kind: kind.into(),
        state: state.into(),
        members: u32::try_from(group.members).unwrap_or(u32::MAX),
        coordinator,
    }
}

/// One member of a group.
pub(super) fn member(views: &Views, member: &MemberDescription) -> v1::MemberDescription {
    let text = |text: &Option<std::sync::Arc<str>>| text.as_deref().unwrap_or_default().to_owned();
    v1::MemberDescription {
        member_id: member.member.to_string(),
        instance_id: text(&member.instance),
        client_id: member.client.to_string(),
        client_host: member.host.to_string(),
        rack_id: text(&member.rack),
        member_epoch: member.epoch,
        subscription: Some(subscription(&member.subscription)),
        assigned: partitions(views, &member.assigned),
        releasing: partitions(views, &member.releasing),
        silent_ms: member.silent_ms,
        polled_ms_ago: member.polled_ms_ago,
    }
}

fn subscription(subscription: &Subscription) -> v1::Subscription {
    v1::Subscription {
        topics: subscription.topics.iter().map(ToString::to_string).collect(),
        pattern: subscription.pattern.as_deref().unwrap_or_default().to_owned(),
    }
}
