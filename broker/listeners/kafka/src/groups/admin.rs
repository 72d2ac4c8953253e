//! `ListGroups`, `DescribeGroups`, `DeleteGroups`: groups for administration tools.
//!
//! Groups of the newer protocol are described as classic ones too, because older tools know no others.

use std::collections::{BTreeMap, BTreeSet};

use bytestring::ByteString;
use caudal_kafka::messages::consumer_protocol::{self, Assignment, Subscription, Topic};
use caudal_kafka::messages::{delete_groups, describe_groups, list_groups};
use caudal_kafka::{ErrorCode, RequestHeader};

use super::consumer;
use crate::api::coordinator;
use crate::ids::PartitionId;
use crate::kafka::{Kafka, allowed, codes};
use crate::refusal::{GroupRefusal, Refusal};
use crate::runtime::views::Views;
use crate::state::{CONSUMER, GroupKind, GroupRequest, GroupState, GroupSummary, MemberDescription};

/// From this version on a missing group is an error; before that it is a group in the state `Dead`.
const MISSING_IS_AN_ERROR_FROM: i16 = 6;

/// Lists the groups that this broker coordinates.
pub(in crate::kafka) async fn list(
    kafka: &Kafka,
    _: &RequestHeader,
    request: list_groups::Request,
) -> list_groups::Response {
    let mut response = list_groups::Response::default();
    let is_wanted = |filter: &[ByteString], value: &str| {
        filter.is_empty() || filter.iter().any(|wanted| wanted.eq_ignore_ascii_case(value))
    };
    for home in coordinator::partitions(&kafka.context.views) {
        if kafka.context.views.leader(home).0 != kafka.context.views.node() {
            continue;
        }
        match coordinator::list(&kafka.context, home).await {
            Ok(groups) => {
                response.groups.extend(groups.iter().map(listed).filter(|group| {
                    is_wanted(&request.states_filter, &group.group_state)
                        && is_wanted(&request.types_filter, &group.group_type)
                }));
            }
            // Another broker coordinates these, and lists them.
            Err(Refusal::Group(GroupRefusal::NotCoordinator { .. })) => {}
            Err(refusal) => response.error_code = codes::group(&refusal),
        }
    }
    response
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
        GroupState::Rebalancing => "PreparingRebalance",
        GroupState::Stable => "Stable",
    }
}

/// Describes each group with its members once, even if it is named several times.
pub(in crate::kafka) async fn describe(
    kafka: &Kafka,
    header: &RequestHeader,
    request: describe_groups::Request,
) -> describe_groups::Response {
    let mut groups = Vec::new();
    for group_id in BTreeSet::from_iter(request.groups) {
        // A large group takes milliseconds: lets the shard serve others in between.
        let _turn = kafka.context.describing.take(kafka.context.caller.address).await;
        groups.push(match described(kafka, &group_id).await {
            Ok(group) => describe_groups::Group {
                authorized_operations: allowed::on_group(
                    kafka,
                    &group_id,
                    request.include_authorized_operations,
                ),
                ..group
            },
            Err(Refusal::Group(GroupRefusal::Unknown { .. }))
                if header.version < MISSING_IS_AN_ERROR_FROM =>
            {
                describe_groups::Group { group_id, group_state: "Dead".into(), ..Default::default() }
            }
            Err(refusal) => describe_groups::Group {
                error_code: codes::group(&refusal),
                error_message: Some(refusal.to_string().into()),
                group_id,
                ..Default::default()
            },
        });
    }
    describe_groups::Response { groups, ..Default::default() }
}

async fn described(kafka: &Kafka, name: &str) -> Result<describe_groups::Group, Refusal> {
    let group = coordinator::group(name)?;
    let told = coordinator::describe(&kafka.context, &group).await?;
    let is_classic = told.summary.kind == GroupKind::Classic;
    let members =
        told.members.into_iter().map(|member| self::member(&kafka.context.views, is_classic, member));
    Ok(describe_groups::Group {
        group_id: name.into(),
        group_state: state(&told.summary).into(),
        protocol_type: protocol_type(&told.summary).into(),
        protocol_data: told.assignor.into(),
        members: members.collect(),
        ..Default::default()
    })
}

fn member(views: &Views, is_classic: bool, member: MemberDescription) -> describe_groups::Member {
    let (member_metadata, member_assignment) = match is_classic {
        true => (member.metadata, member.assignment),
        false => {
            let topics = member.subscription.topics.iter().map(|topic| (&**topic).into()).collect();
            let assigned_partitions = topics_of(views, &member.assigned);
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

fn topics_of(views: &Views, partitions: &[PartitionId]) -> Vec<Topic> {
    let mut topics: BTreeMap<ByteString, Vec<i32>> = BTreeMap::new();
    for id in partitions {
        if let Some(topic) = views.topic_by_id(id.topic) {
            topics.entry((&*topic.name).into()).or_default().push(id.partition);
        }
    }
    topics.into_iter().map(|(topic, partitions)| Topic { topic, partitions }).collect()
}

/// Deletes groups without members, and their offsets.
pub(in crate::kafka) async fn delete(
    kafka: &Kafka,
    _: &RequestHeader,
    request: delete_groups::Request,
) -> delete_groups::Response {
    let mut results = Vec::with_capacity(request.groups_names.len());
    for group_id in request.groups_names {
        let deleted = async {
            let group = coordinator::group(&group_id)?;
            let delete = GroupRequest::Delete { group: group.clone(), validate_only: false };
            kafka.context.coordinate(&group, delete).await
        };
        let refused = deleted.await.err();
        results.push(delete_groups::GroupResult {
            error_code: refused.as_ref().map_or(ErrorCode::NONE, codes::group),
            error_message: refused.map(|refusal: Refusal| refusal.to_string().into()),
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
            subscription: crate::state::Subscription { topics: ["t".into()].into(), ..Default::default() },
            assigned: Vec::new(),
            releasing: Vec::new(),
            silent_ms: 0,
            polled_ms_ago: None,
            metadata: Bytes::new(),
            assignment: Bytes::new(),
            classic: false,
        };
        let told = self::member(&Views::new(1), false, member);
        let wants: Subscription = consumer_protocol::read(told.member_metadata).unwrap();
        assert_eq!(wants.topics, ["t"]);
        assert_eq!(told.client_host, "/10.0.0.7");
    }
}
