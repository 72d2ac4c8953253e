//! `ConsumerGroupHeartbeat` and `ConsumerGroupDescribe`: groups whose coordinator assigns the partitions. Caudal's own clients
//! are members of the same groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytestring::ByteString;
use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{GroupRefusal, Refusal, check_count, invalid, reason};
use caudal_broker_api::groups::{
    Beat, GroupKind, GroupState, MemberDescription, Subscription, SubscriptionField, assignor, group_name,
    unquoted_pattern,
};
use caudal_broker_api::topics::{PartitionId, TopicId};
use caudal_kafka::messages::consumer_group_describe;
use caudal_kafka::messages::consumer_group_heartbeat::{Assignment, Request, Response, Topic};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::name::TopicName;
use caudal_proto::v1::Reason;
use uuid::Uuid;

use super::members::client_name;
use crate::limits::{GROUP_PARTITIONS_MAX, GROUP_REBALANCE_MS, TOPICS_PER_REQUEST_MAX};
use crate::{Kafka, allowed, codes};

/// The epochs with which a member leaves for good, and with which a static member leaves for a while.
const LEAVES: i32 = -1;
const LEAVES_AND_RETURNS: i32 = -2;

/// Kafka's numbers of the protocol that a member uses.
const CLASSIC_MEMBER: i8 = 0;
const CONSUMER_MEMBER: i8 = 1;

/// Handles a member's heartbeat, and returns its assignment.
pub(crate) async fn heartbeat(kafka: &Kafka, header: &RequestHeader, request: Request) -> Response {
    let joins = request.member_epoch == 0;
    match heard(kafka, header, request).await {
        Ok(response) => response,
        Err(Refusal::Group(GroupRefusal::FencedInstance { group, instance })) if joins => {
            let why = format!(
                "a running member of group {group:?} has the instance id {instance:?}: stop it or wait until its session expires, or use another group.instance.id"
            );
            let error_code = ErrorCode::UNRELEASED_INSTANCE_ID;
            Response { error_code, error_message: Some(why.into()), ..Response::default() }
        }
        Err(refusal) => Response {
            error_code: codes::not_allowed(&refusal).unwrap_or_else(|| code(reason(&refusal))),
            error_message: Some(refusal.to_string().into()),
            ..Response::default()
        },
    }
}

async fn heard(kafka: &Kafka, header: &RequestHeader, request: Request) -> Result<Response, Refusal> {
    kafka.context.on_group(&request.group_id)?;
    let text = |text: &Option<ByteString>| text.as_deref().filter(|text| !text.is_empty()).map(Arc::from);
    let (group, epoch) = (group_name(&request.group_id)?, request.member_epoch);
    let member: Arc<str> = match request.member_id.is_empty() && epoch == 0 {
        // In the first version the broker chooses the member's id.
        true => Uuid::new_v4().to_string().into(),
        false => (&*request.member_id).into(),
    };
    if matches!(epoch, LEAVES | LEAVES_AND_RETURNS) {
        let returns = epoch == LEAVES_AND_RETURNS;
        kafka.context.leave_group_as(&group, member, text(&request.instance_id), returns).await?;
        let member_id = Some(request.member_id);
        return Ok(Response { member_id, member_epoch: epoch, ..Response::default() });
    }
    if epoch < 0 {
        return Err(invalid("member_epoch", format!("{epoch} must be at least {LEAVES_AND_RETURNS}")));
    }
    // A member that sends its full state wants its full assignment.
    let says_all = epoch == 0 || request.subscribed_topic_names.is_some();
    let said = request.topic_partitions.as_deref().map(owned).transpose()?;
    let owned = said.clone().or_else(|| kafka.holdings.most(&group, &member, epoch));
    let beat = Beat {
        group: group.clone(),
        member,
        epoch,
        instance: text(&request.instance_id),
        rack: text(&request.rack_id),
        client: client_name(header).into(),
        host: kafka.context.address().to_string().into(),
        subscription: subscription(&request)?,
        assignor: assignor(request.server_assignor.as_deref().unwrap_or_default())?,
        owned,
        // In every heartbeat, so that a changed setting also applies to running members.
        session_timeout_ms: Some(kafka.settings.consumer_session_timeout_ms),
        rebalance_timeout_ms: u32::try_from(request.rebalance_timeout_ms)
            .ok()
            .map(|ms| ms.clamp(*GROUP_REBALANCE_MS.start(), *GROUP_REBALANCE_MS.end())),
        polled_ms_ago: None,
    };
    let view = kafka.context.kafka_heartbeat(beat, unchanged(&request)).await?;
    let next = kafka.holdings.next_assignment(&group, epoch, said, &view, |id| kafka.context.is_deleted(id));
    // Withheld partitions follow at the same epoch.
    let sends_assignment = says_all || view.epoch != epoch || next.has_changed;
    Ok(Response {
        member_id: Some((&*view.member).into()),
        member_epoch: view.epoch,
        heartbeat_interval_ms: i32::try_from(view.heartbeat_ms).unwrap_or(i32::MAX),
        assignment: sends_assignment.then(|| assignment(next.partitions)),
        ..Response::default()
    })
}

/// The field of the subscription that is null while the other one is set.
fn unchanged(request: &Request) -> Option<SubscriptionField> {
    match (&request.subscribed_topic_names, &request.subscribed_topic_regex) {
        (None, Some(_)) => Some(SubscriptionField::Topics),
        (Some(_), None) => Some(SubscriptionField::Pattern),
        _ => None,
    }
}

/// The subscription of a member; `None` if the request has none. An invalid name is ignored, like that of a missing topic.
fn subscription(request: &Request) -> Result<Option<Subscription>, Refusal> {
    let (names, pattern) = (&request.subscribed_topic_names, &request.subscribed_topic_regex);
    if names.is_none() && pattern.is_none() {
        return Ok(None);
    }
    let names = names.as_deref().unwrap_or_default();
    check_count("subscribed_topic_names", names.len(), TOPICS_PER_REQUEST_MAX)?;
    let pattern = unquoted_pattern(pattern.as_deref().unwrap_or_default());
    Ok(Some(Subscription {
        topics: names
            .iter()
            .filter(|name| TopicName::new(name).is_ok())
            .map(|name| Arc::from(&**name))
            .collect(),
        pattern: (!pattern.is_empty()).then(|| Arc::from(&*pattern)),
        reader: None,
    }))
}

fn owned(topics: &[Topic]) -> Result<Vec<PartitionId>, Refusal> {
    let count = topics.iter().map(|topic| topic.partitions.len()).sum();
    check_count("topic_partitions", count, GROUP_PARTITIONS_MAX)?;
    let of_topic = |topic: &Topic| {
        let id = TopicId(topic.topic_id);
        topic
            .partitions
            .iter()
            .map(move |partition| PartitionId { topic: id, partition: *partition })
            .collect()
    };
    Ok(topics.iter().flat_map(|topic| -> Vec<PartitionId> { of_topic(topic) }).collect())
}

fn assignment(partitions: BTreeSet<PartitionId>) -> Assignment {
    let topics = by_topic(partitions.into_iter());
    let topic = |(id, partitions): (TopicId, Vec<i32>)| Topic { topic_id: id.0, partitions };
    Assignment { topic_partitions: topics.into_iter().map(topic).collect() }
}

pub(super) fn by_topic(partitions: impl Iterator<Item = PartitionId>) -> BTreeMap<TopicId, Vec<i32>> {
    let mut topics: BTreeMap<TopicId, Vec<i32>> = BTreeMap::new();
    for id in partitions {
        topics.entry(id.topic).or_default().push(id.partition);
    }
    topics
}

fn code(reason: Reason) -> ErrorCode {
    match reason {
        Reason::FencedMemberEpoch => ErrorCode::FENCED_MEMBER_EPOCH,
        // The members assign something other than partitions: for this client there is no such group.
        Reason::InconsistentGroup => ErrorCode::GROUP_ID_NOT_FOUND,
        Reason::InvalidPattern => ErrorCode::INVALID_REGULAR_EXPRESSION,
        Reason::UnknownAssignor => ErrorCode::UNSUPPORTED_ASSIGNOR,
        reason => codes::of_group(reason),
    }
}

/// Describes each group with its members once, even if it is named several times.
pub(crate) async fn describe(
    kafka: &Kafka,
    _: &RequestHeader,
    request: consumer_group_describe::Request,
) -> consumer_group_describe::Response {
    use consumer_group_describe::{Group, Response};
    let mut groups = Vec::new();
    for group_id in BTreeSet::from_iter(request.group_ids) {
        groups.push(match described(kafka, &group_id).await {
            Ok(group) => Group {
                authorized_operations: allowed::on_group(
                    kafka,
                    &group_id,
                    request.include_authorized_operations,
                ),
                ..group
            },
            Err((error_code, why)) => {
                Group { error_code, error_message: Some(why.into()), group_id, ..Group::default() }
            }
        });
    }
    Response { groups, ..Response::default() }
}

async fn described(kafka: &Kafka, name: &str) -> Result<consumer_group_describe::Group, (ErrorCode, String)> {
    let refused = |refusal: Refusal| (codes::described_group(&refusal), refusal.to_string());
    let group = group_name(name).map_err(refused)?;
    let told = match kafka.context.group_description(&group).await.map_err(refused)? {
        told if told.summary.kind == GroupKind::Consumer => told,
        // With this code, tools ask again for a classic group.
        _ => {
            return Err((
                ErrorCode::GROUP_ID_NOT_FOUND,
                format!("group {name:?} does not use this protocol"),
            ));
        }
    };
    let context = &kafka.context;
    Ok(consumer_group_describe::Group {
        group_id: name.into(),
        group_state: state(told.summary.state).into(),
        group_epoch: told.epoch,
        assignment_epoch: told.epoch,
        assignor_name: told.assignor.into(),
        members: told.members.into_iter().map(|member| self::member(context, member)).collect(),
        ..Default::default()
    })
}

/// Kafka's name of a state.
pub(super) fn state(state: GroupState) -> &'static str {
    match state {
        GroupState::Empty => "Empty",
        GroupState::Rebalancing => "Reconciling",
        GroupState::Stable => "Stable",
    }
}

fn member(context: &RequestContext, member: MemberDescription) -> consumer_group_describe::Member {
    use consumer_group_describe::{Assignment, Member, Topic};
    let assignment = |partitions: &mut dyn Iterator<Item = PartitionId>| {
        let known = by_topic(partitions).into_iter();
        let topics = known.filter_map(|(id, partitions)| {
            let topic_name = (&*context.topic_name(id)?).into();
            Some(Topic { topic_id: id.0, topic_name, partitions })
        });
        Assignment { topic_partitions: topics.collect() }
    };
    let text = |text: Option<Arc<str>>| text.map(|text| ByteString::from(&*text));
    Member {
        member_id: (&*member.member).into(),
        instance_id: text(member.instance),
        rack_id: text(member.rack),
        member_epoch: member.epoch,
        client_id: (&*member.client).into(),
        client_host: format!("/{}", member.host).into(),
        subscribed_topic_names: member.subscription.topics.iter().map(|topic| (&**topic).into()).collect(),
        subscribed_topic_regex: Some(text(member.subscription.pattern).unwrap_or_default()),
        assignment: assignment(&mut member.assigned.iter().chain(&member.releasing).copied()),
        target_assignment: assignment(&mut member.assigned.iter().copied()),
        member_type: if member.classic { CLASSIC_MEMBER } else { CONSUMER_MEMBER },
    }
}
