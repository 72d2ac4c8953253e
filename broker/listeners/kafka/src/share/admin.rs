//! `ShareGroupDescribe`, and the share groups in `ListGroups` and `DeleteGroups`. Every queue appears as a share group.

use std::collections::BTreeSet;

use bytestring::ByteString;
use caudal_kafka::messages::consumer_group_describe::{Assignment, Topic};
use caudal_kafka::messages::list_groups;
use caudal_kafka::messages::share_group_describe::{Group, Member, Request, Response};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::v1;

use super::error::split;
use super::heartbeat::{existing, partitions};
use super::{ShareError, check_coordinator, members, now_ms};
use crate::limits::SHARE_DESCRIBED_PARTITIONS_MAX;
use crate::{Kafka, allowed};

/// The group type and the protocol type.
const SHARE: &str = "share";

/// Describes each group once, even if it is named several times.
pub(crate) async fn describe(kafka: &Kafka, _: &RequestHeader, request: Request) -> Response {
    let (mut groups, mut partitions_left) = (Vec::new(), SHARE_DESCRIBED_PARTITIONS_MAX);
    for group_id in BTreeSet::from_iter(request.group_ids) {
        let (group, error_code, error_message) =
            split(describe_group(kafka, &group_id, &mut partitions_left).await);
        let is_requested = request.include_authorized_operations && error_code == ErrorCode::NONE;
        let authorized_operations = allowed::on_group(kafka, &group_id, is_requested);
        groups.push(Group { error_code, error_message, group_id, authorized_operations, ..group });
        kafka.context.end_step().await;
    }
    Response { groups, ..Response::default() }
}

async fn describe_group(kafka: &Kafka, name: &str, partitions_left: &mut usize) -> Result<Group, ShareError> {
    check_coordinator(kafka, name)?;
    let epoch = i32::try_from(kafka.queues().queue(name).await?.revision).unwrap_or(i32::MAX);
    let mut members = Vec::new();
    for member in kafka.share_groups.members.list(name, now_ms(kafka)) {
        members.push(describe_member(kafka, &member, partitions_left));
        kafka.context.end_step().await;
    }
    Ok(Group {
        group_state: state(members.len()),
        group_epoch: epoch,
        assignment_epoch: epoch,
        assignor_name: "simple".into(),
        members,
        ..Group::default()
    })
}

/// Omits the topics that the caller may not describe.
fn describe_member(kafka: &Kafka, member: &members::Member, partitions_left: &mut usize) -> Member {
    let visible = member.topics.iter().filter(|topic| kafka.context.shows_topic(topic));
    let assigned = existing(&kafka.context, &member.topics).into_iter().map_while(|topic| {
        *partitions_left = partitions_left.checked_sub(topic.partitions.len())?;
        Some(Topic {
            topic_id: topic.id.0,
            topic_name: (&*topic.name).into(),
            partitions: partitions(&topic),
        })
    });
    Member {
        member_id: member.id.as_str().into(),
        rack_id: member.rack.as_deref().map(ByteString::from),
        member_epoch: member.epoch,
        client_id: member.client.as_str().into(),
        client_host: format!("/{}", member.address).into(),
        subscribed_topic_names: visible.map(|topic| topic.as_str().into()).collect(),
        assignment: Assignment { topic_partitions: assigned.collect() },
    }
}

fn state(members: usize) -> ByteString {
    ByteString::from_static(if members == 0 { "Empty" } else { "Stable" })
}

/// The queues that this broker coordinates.
pub(crate) async fn list(kafka: &Kafka) -> Vec<list_groups::Group> {
    let queues =
        kafka.queues().local_queues(false).await.into_iter().filter_map(|description| description.queue);
    let group = |queue: v1::Queue| list_groups::Group {
        group_state: state(kafka.share_groups.members.count(&queue.name, now_ms(kafka))),
        group_id: queue.name.into(),
        protocol_type: SHARE.into(),
        group_type: SHARE.into(),
    };
    queues.map(group).collect()
}

pub(crate) async fn delete(kafka: &Kafka, name: &str) -> Result<(), ShareError> {
    check_empty(kafka, name).await?;
    kafka
        .queues()
        .delete_queue(v1::DeleteQueueRequest { queue: name.to_owned(), validate_only: false })
        .await?;
    Ok(())
}

/// Kafka's tools rely on the broker to protect groups that are in use. Receivers of other protocols are not members, so they
/// count while they hold records.
pub(super) async fn check_empty(kafka: &Kafka, name: &str) -> Result<(), ShareError> {
    check_coordinator(kafka, name)?;
    if kafka.share_groups.members.count(name, now_ms(kafka)) == 0 {
        let request = v1::DescribeQueueRequest { queue: name.to_owned(), with_finished: false };
        match kafka.queues().describe_one_queue(request).await.map_err(ShareError::from) {
            Ok(description) if !description.receivers.is_empty() => {}
            Err(error) if error.code != ErrorCode::GROUP_ID_NOT_FOUND => return Err(error),
            _ => return Ok(()),
        }
    }
    let why = format!("share group {name:?} has active consumers; stop them first");
    Err(ShareError::new(ErrorCode::NON_EMPTY_GROUP, why))
}
