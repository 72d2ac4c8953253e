//! `ListGroups`, `DescribeGroups`, `DeleteGroups`: groups for administration tools.
//!
//! Groups of the newer protocol are described as classic ones too, because older tools know no others.

use std::collections::{BTreeMap, BTreeSet};

use bytestring::ByteString;
use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, reason};
use caudal_broker_api::groups::{
    CONSUMER, GroupKind, GroupState, GroupSummary, MemberDescription, group_name,
};
use caudal_broker_api::topics::PartitionId;
use caudal_kafka::messages::consumer_protocol::{self, Assignment, Subscription, Topic};
use caudal_kafka::messages::{delete_groups, describe_groups, list_groups};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::v1::Reason;

use super::consumer;
use crate::share::{self, ShareError};
use crate::{Kafka, allowed, codes};

/// From this version on a missing group is an error; before that it is a group in the state `Dead`.
const MISSING_IS_AN_ERROR_FROM: i16 = 6;

/// Lists the groups that this broker coordinates.
pub(crate) async fn list(
    kafka: &Kafka,
    _: &RequestHeader,
    request: list_groups::Request,
) -> list_groups::Response {
    let is_wanted = |filter: &[ByteString], value: &str| {
        filter.is_empty() || filter.iter().any(|wanted| wanted.eq_ignore_ascii_case(value))
    };
    let (groups, error) = kafka.context.local_groups().await;
    let share_groups = share::admin::list(kafka).await;
    let groups = groups.iter().map(listed).chain(share_groups).filter(|group| {
        is_wanted(&request.states_filter, &group.group_state)
            && is_wanted(&request.types_filter, &group.group_type)
    });
    let error_code = error.as_ref().map_or(ErrorCode::NONE, codes::group);
    list_groups::Response { error_code, groups: groups.collect(), ..Default::default() }
}

fn listed(group: &GroupSummary) -> list_groups::Group {
    list_groups::Group {
        group_id: group.group.as_str().into(),
        protocol_type: protocol_type(group).into(),
        group_state: match group.kind {
            GroupKind::Consumer => consumer::state(group.state).into(),
            GroupKind::Classic | GroupKind::Offsets => state(group).into(),
        },
        group_type: match group.kind {
            GroupKind::Consumer => CONSUMER.into(),
            GroupKind::Classic | GroupKind::Offsets => "classic".into(),
        },
    }
}

fn protocol_type(group: &GroupSummary) -> &str {
    match group.kind {
        GroupKind::Consumer => CONSUMER,
        GroupKind::Classic => &group.protocol_type,
        GroupKind::Offsets => "",
    }
}

fn state(group: &GroupSummary) -> &'static str {
    match group.state {
        GroupState::Empty => "Empty",
        GroupState::Rebalancing if group.awaits_assignment => "CompletingRebalance",
        GroupState::Rebalancing => "PreparingRebalance",
        GroupState::Stable => "Stable",
    }
}

/// Describes each group with its members once, even if it is named several times.
pub(crate) async fn describe(
    kafka: &Kafka,
    header: &RequestHeader,
    request: describe_groups::Request,
) -> describe_groups::Response {
    let mut groups = Vec::new();
    for group_id in BTreeSet::from_iter(request.groups) {
        groups.push(match described(kafka, &group_id).await {
            Ok(group) => describe_groups::Group {
                authorized_operations: allowed::on_group(
                    kafka,
                    &group_id,
                    request.include_authorized_operations,
                ),
                ..group
            },
            Err(refusal)
                if codes::is_no_consumer_group(&refusal) && header.version < MISSING_IS_AN_ERROR_FROM =>
            {
                describe_groups::Group { group_id, group_state: "Dead".into(), ..Default::default() }
            }
            Err(refusal) => describe_groups::Group {
                error_code: codes::described_group(&refusal),
                error_message: Some(refusal.to_string().into()),
                group_id,
                ..Default::default()
            },
        });
    }
    describe_groups::Response { groups, ..Default::default() }
}

async fn described(kafka: &Kafka, name: &str) -> Result<describe_groups::Group, Refusal> {
    let group = group_name(name)?;
    let mut told = kafka.context.group_description(&group).await?;
    if told.summary.kind != GroupKind::Consumer && told.summary.state != GroupState::Stable {
        // The protocol and the assignments are those of the previous generation.
        told.assignor.clear();
        told.members.iter_mut().for_each(|member| (member.metadata, member.assignment) = Default::default());
    }
    let is_classic = told.summary.kind == GroupKind::Classic;
    let members = told.members.into_iter().map(|member| self::member(&kafka.context, is_classic, member));
    Ok(describe_groups::Group {
        group_id: name.into(),
        group_state: state(&told.summary).into(),
        protocol_type: protocol_type(&told.summary).into(),
        protocol_data: told.assignor.into(),
        members: members.collect(),
        ..Default::default()
    })
}

fn member(context: &RequestContext, is_classic: bool, member: MemberDescription) -> describe_groups::Member {
    let (member_metadata, member_assignment) = match is_classic {
        true => (member.metadata, member.assignment),
        false => {
            let topics = member.subscription.topics.iter().map(|topic| (&**topic).into()).collect();
            let assigned_partitions = topics_of(context, &member.assigned);
            (
                consumer_protocol::write(&Subscription { topics, ..Default::default() }),
                consumer_protocol::write(&Assignment { assigned_partitions, ..Default::default() }),
            )
        }
    };
    describe_groups::Member {
        member_id: (&*member.member).into(),
        group_instance_id: member.instance.map(|instance| (&*instance).into()),
        client_id: (&*member.client).into(),
        client_host: format!("/{}", member.host).into(),
        member_metadata,
        member_assignment,
    }
}

fn topics_of(context: &RequestContext, partitions: &[PartitionId]) -> Vec<Topic> {
    let mut topics: BTreeMap<ByteString, Vec<i32>> = BTreeMap::new();
    for id in partitions {
        if let Some(topic) = context.topic_name(id.topic) {
            topics.entry((&*topic).into()).or_default().push(id.partition);
        }
    }
    topics.into_iter().map(|(topic, partitions)| Topic { topic, partitions }).collect()
}

/// Deletes groups without members, and their offsets. A group that is named several times has one result.
pub(crate) async fn delete(
    kafka: &Kafka,
    _: &RequestHeader,
    request: delete_groups::Request,
) -> delete_groups::Response {
    let mut results = Vec::with_capacity(request.groups_names.len());
    let mut seen = BTreeSet::new();
    for group_id in request.groups_names.into_iter().filter(|name| seen.insert(name.clone())) {
        let error = match kafka.context.delete_group(&group_id, false).await {
            Ok(_) => ShareError::default(),
            Err(refusal) if reason(&refusal) == Reason::InconsistentGroup => {
                share::admin::delete(kafka, &group_id).await.err().unwrap_or_default()
            }
            Err(refusal) => {
                ShareError { code: codes::group(&refusal), message: Some(refusal.to_string().into()) }
            }
        };
        results.push(delete_groups::GroupResult {
            error_code: error.code,
            error_message: error.message,
            group_id,
        });
    }
    delete_groups::Response { results, ..Default::default() }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn what_a_member_of_another_client_reads_is_told_as_consumers_tell_it() {
        let member = MemberDescription {
            member: "m".into(),
            instance: None,
            client: "c".into(),
            host: "10.0.0.7".into(),
            rack: None,
            epoch: 1,
            subscription: caudal_broker_api::groups::Subscription {
                topics: ["t".into()].into(),
                ..Default::default()
            },
            assigned: Vec::new(),
            releasing: Vec::new(),
            silent_ms: 0,
            polled_ms_ago: None,
            metadata: Bytes::new(),
            assignment: Bytes::new(),
            classic: false,
        };
        let told = self::member(&caudal_broker_api::server::detached().unwrap(), false, member);
        let wants: Subscription = consumer_protocol::read(told.member_metadata).unwrap();
        assert_eq!(wants.topics, ["t"]);
        assert_eq!(told.client_host, "/10.0.0.7");
    }
}
