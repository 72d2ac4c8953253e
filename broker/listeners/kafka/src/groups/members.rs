//! `JoinGroup`, `SyncGroup`, `Heartbeat`, `LeaveGroup`: membership in classic groups.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::errors::{GroupRefusal, Refusal};
use caudal_broker_api::groups::{Assignment, ClassicPhase, ClassicRequest, ClassicView, Joining, group_name};
use caudal_kafka::messages::{heartbeat, join_group, leave_group, sync_group};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::name::GroupName;
use tokio::time::timeout;

use super::joiner::{self, Joiner};
use super::restarts;
use crate::groups::{initial_delay, mixed_protocol};
use crate::limits::{CLIENT_CHARS_MAX, GROUP_SESSION_MS};
use crate::{Kafka, codes};

/// From this version on a client joins twice: the first time it only gets an id, so that a retry adds no second member.
const MEMBER_ID_REQUIRED_FROM: i16 = 4;

/// From this version on a returning leader can be told that the group keeps its assignment.
const SKIPS_ASSIGNMENT_FROM: i16 = 9;

/// Joins the next generation, and waits until it begins.
pub(crate) async fn join(
    kafka: &Kafka,
    header: &RequestHeader,
    request: join_group::Request,
) -> join_group::Response {
    let refused = |error_code, member_id: &str| join_group::Response {
        error_code,
        member_id: member_id.into(),
        ..join_group::Response::default()
    };
    if let Err(refusal) = kafka.context.on_group(&request.group_id) {
        return refused(codes::group(&refusal), &request.member_id);
    }
    let session_ms = u32::try_from(request.session_timeout_ms).unwrap_or(0);
    if !GROUP_SESSION_MS.contains(&session_ms) {
        return refused(ErrorCode::INVALID_SESSION_TIMEOUT, &request.member_id);
    }
    if request.protocol_type.is_empty() || request.protocols.is_empty() {
        return refused(ErrorCode::INCONSISTENT_GROUP_PROTOCOL, &request.member_id);
    }
    let (client, now_ms) = (client_name(header), kafka.context.clock().now().wall_ms);
    let is_new = request.member_id.is_empty();
    let member: Arc<str> = match is_new {
        true => joiner::new_id(&client, now_ms),
        false => (&*request.member_id).into(),
    };
    if is_new && request.group_instance_id.is_none() && header.version >= MEMBER_ID_REQUIRED_FROM {
        return refused(ErrorCode::MEMBER_ID_REQUIRED, &member);
    }
    let group = match group_name(&request.group_id) {
        Ok(group) => group,
        Err(refusal) => return refused(codes::group(&refusal), &member),
    };
    // Copied, because slices would keep the whole request in memory for as long as the group lives.
    let protocol = |protocol: &join_group::Protocol| {
        (Arc::from(&*protocol.name), Bytes::copy_from_slice(&protocol.metadata))
    };
    let joining = Joining {
        group,
        member: Arc::clone(&member),
        instance: request.group_instance_id.as_deref().map(Arc::from),
        client: client.into(),
        host: kafka.context.address().to_string().into(),
        session_timeout_ms: session_ms,
        // Version 0 has no such field.
        rebalance_timeout_ms: u32::try_from(request.rebalance_timeout_ms).unwrap_or(session_ms),
        protocol_type: (&*request.protocol_type).into(),
        protocols: request.protocols.iter().map(protocol).collect(),
    };
    let may_enter = is_new || (joining.instance.is_none() && joiner::is_recent(&member, now_ms, session_ms));
    let mut joiner = Joiner { joining, may_enter };
    if is_new && let Some(view) = restarts::resumed(kafka, &mut joiner).await {
        return told(view, header.version);
    }
    initial_delay::wait(kafka, &mut joiner).await;
    match joined(kafka, &mut joiner).await {
        Ok(view) => told(view, header.version),
        // It has partitions that its generation did not give it: it must join again without them.
        Err(Refusal::Group(GroupRefusal::FencedEpoch { .. })) => refused(ErrorCode::UNKNOWN_MEMBER_ID, ""),
        Err(refusal) => refused(codes::group(&refusal), &member),
    }
}

/// What of a client's own name is kept.
pub(crate) fn client_name(header: &RequestHeader) -> String {
    header.client_id.as_deref().unwrap_or_default().chars().take(CLIENT_CHARS_MAX).collect()
}

/// Waits until the generation that a member joins has begun.
async fn joined(kafka: &Kafka, joiner: &mut Joiner) -> Result<ClassicView, Refusal> {
    loop {
        // Joining again changes nothing, and counts as a heartbeat.
        let view = joiner.join(kafka).await?;
        let joining = &joiner.joining;
        if view.partitions.is_some() {
            // The coordinator assigns the partitions, so no protocol was agreed on: the answer has the member's own.
            let preferred = joining.protocols.first().map(|(name, _)| Arc::clone(name));
            return Ok(ClassicView { protocol: preferred.unwrap_or_default(), ..view });
        }
        if view.protocols.is_empty() {
            // This request changed the group back to the classic protocol: the member must join that group.
            continue;
        }
        if view.phase != ClassicPhase::Joining {
            return Ok(view);
        }
        news(kafka, &joining.group, &view, joining.session_timeout_ms).await?;
    }
}

fn told(view: ClassicView, version: i16) -> join_group::Response {
    let leads = view.leader.as_ref() == Some(&view.member);
    // The generation has its assignments already. A client too old to be told that must not think that it leads.
    let skips = leads && view.phase == ClassicPhase::Stable;
    let is_leader = leads && (!skips || version >= SKIPS_ASSIGNMENT_FROM);
    let leader = view.leader.filter(|_| is_leader || !leads);
    let member = |(id, instance, metadata): (Arc<str>, Option<Arc<str>>, Bytes)| join_group::Member {
        member_id: (&*id).into(),
        group_instance_id: instance.map(|instance| (&*instance).into()),
        metadata,
    };
    join_group::Response {
        generation_id: view.generation,
        protocol_type: Some((&*view.protocol_type).into()),
        protocol_name: Some((&*view.protocol).into()),
        leader: leader.as_deref().unwrap_or_default().into(),
        skip_assignment: skips,
        member_id: (&*view.member).into(),
        members: if is_leader { view.members.into_iter().map(member).collect() } else { Vec::new() },
        ..join_group::Response::default()
    }
}

/// Takes the leader's assignments, and waits for the member's own.
pub(crate) async fn sync(
    kafka: &Kafka,
    _: &RequestHeader,
    request: sync_group::Request,
) -> sync_group::Response {
    match assigned(kafka, request).await {
        Ok(view) => sync_group::Response {
            protocol_type: Some((&*view.protocol_type).into()),
            protocol_name: Some((&*view.protocol).into()),
            assignment: view.assignment,
            ..sync_group::Response::default()
        },
        Err(refusal) => {
            sync_group::Response { error_code: codes::group(&refusal), ..sync_group::Response::default() }
        }
    }
}

async fn assigned(kafka: &Kafka, request: sync_group::Request) -> Result<ClassicView, Refusal> {
    let group = group_name(&request.group_id)?;
    let member: Arc<str> = (&*request.member_id).into();
    let (generation, mut synced) = (request.generation_id, false);
    let protocol: Option<Arc<str>> = request.protocol_name.as_deref().map(Arc::from);
    let instance: Option<Arc<str>> = request.group_instance_id.as_deref().map(Arc::from);
    let copy = |given: sync_group::Assignment| {
        (Arc::from(&*given.member_id), Bytes::copy_from_slice(&given.assignment))
    };
    let mut assignments: Vec<Assignment> = request.assignments.into_iter().map(copy).collect();
    if !assignments.is_empty() || protocol.is_some() || request.protocol_type.is_some() {
        let beat = ClassicRequest::Beat { group: group.clone(), member: Arc::clone(&member), generation };
        let view = kafka.context.member_request(&group, instance.clone(), beat).await?;
        check_protocol(&group, &view, request.protocol_type.as_deref(), protocol.as_deref())?;
        // Members that the leader leaves out have no partitions from now on.
        let given: BTreeSet<_> = assignments.iter().map(|(id, _)| Arc::clone(id)).collect();
        let left_out = view.members.into_iter().filter(|(id, ..)| !given.contains(id));
        let nothing: Vec<Assignment> = left_out.map(|(id, ..)| (id, Bytes::new())).collect();
        assignments.extend(nothing);
    }
    loop {
        let (group, member, assignments) =
            (group.clone(), Arc::clone(&member), std::mem::take(&mut assignments));
        let sync = ClassicRequest::Sync { group: group.clone(), member, generation, assignments };
        let view = match kafka.context.member_request(&group, instance.clone(), sync).await {
            // While it waited, the next generation has begun.
            Err(Refusal::Group(GroupRefusal::FencedEpoch { .. })) if synced => {
                return Err(GroupRefusal::Rebalancing { group: group.to_string() }.into());
            }
            view => view?,
        };
        if let Some(partitions) = &view.partitions {
            if view.generation != generation {
                return Err(GroupRefusal::Rebalancing { group: group.to_string() }.into());
            }
            let assignment = mixed_protocol::assignment(&kafka.context, partitions)?;
            kafka.generations.told(&group, &view.member, generation);
            return Ok(ClassicView { assignment, protocol: protocol.unwrap_or_default(), ..view });
        }
        match view.phase {
            ClassicPhase::Stable => return Ok(view),
            ClassicPhase::Joining => {
                return Err(GroupRefusal::Rebalancing { group: group.to_string() }.into());
            }
            ClassicPhase::Assigning => news(kafka, &group, &view, *GROUP_SESSION_MS.start()).await?,
        }
        synced = true;
    }
}

/// Errors: the member names another protocol type or protocol than its generation has.
fn check_protocol(
    group: &GroupName,
    view: &ClassicView,
    protocol_type: Option<&str>,
    protocol: Option<&str>,
) -> Result<(), GroupRefusal> {
    // A group has no protocol while the coordinator assigns its partitions.
    let differs =
        |named: Option<&str>, agreed: &str| !agreed.is_empty() && named.is_some_and(|named| named != agreed);
    if differs(protocol_type, &view.protocol_type) || differs(protocol, &view.protocol) {
        let why = format!("the group's protocol is {:?} of type {:?}", view.protocol, view.protocol_type);
        return Err(GroupRefusal::Inconsistent { group: group.to_string(), why });
    }
    Ok(())
}

/// Handles a heartbeat. The answer tells the member to join again if the group rebalances.
pub(crate) async fn heartbeat(
    kafka: &Kafka,
    _: &RequestHeader,
    request: heartbeat::Request,
) -> heartbeat::Response {
    let beat = async {
        let group = group_name(&request.group_id)?;
        let (member, generation) = ((&*request.member_id).into(), request.generation_id);
        let beat = ClassicRequest::Beat { group: group.clone(), member, generation };
        kafka.context.member_request(&group, request.group_instance_id.as_deref().map(Arc::from), beat).await
    };
    let error_code = match beat.await {
        Ok(view) if view.phase == ClassicPhase::Joining || view.generation != request.generation_id => {
            ErrorCode::REBALANCE_IN_PROGRESS
        }
        Ok(_) => ErrorCode::NONE,
        Err(refusal) => codes::group(&refusal),
    };
    heartbeat::Response { error_code, ..heartbeat::Response::default() }
}

/// Removes members, and the others share their partitions.
pub(crate) async fn leave(
    kafka: &Kafka,
    header: &RequestHeader,
    request: leave_group::Request,
) -> leave_group::Response {
    let group = match kafka.context.on_group(&request.group_id).and_then(|_| group_name(&request.group_id)) {
        Ok(group) => group,
        Err(refusal) => {
            return leave_group::Response {
                error_code: codes::group(&refusal),
                ..leave_group::Response::default()
            };
        }
    };
    if header.version < 3 {
        let error_code = leave_one(kafka, &group, &request.member_id, None).await;
        return leave_group::Response { error_code, ..leave_group::Response::default() };
    }
    let mut members = Vec::with_capacity(request.members.len());
    for member in request.members {
        let error_code =
            leave_one(kafka, &group, &member.member_id, member.group_instance_id.as_deref()).await;
        let (member_id, group_instance_id) = (member.member_id, member.group_instance_id);
        members.push(leave_group::MemberResult { member_id, group_instance_id, error_code });
    }
    leave_group::Response { members, ..leave_group::Response::default() }
}

async fn leave_one(kafka: &Kafka, group: &GroupName, member: &str, instance: Option<&str>) -> ErrorCode {
    let code = |refusal: &Refusal| match codes::is_no_consumer_group(refusal) {
        true => ErrorCode::UNKNOWN_MEMBER_ID,
        false => codes::group(refusal),
    };
    let mut member: Arc<str> = member.into();
    if member.is_empty() {
        // An administrator names only the instance.
        let members = match kafka.context.member_ids(group).await {
            Ok(members) => members,
            Err(refusal) => return code(&refusal),
        };
        let named = members.into_iter().find(|(_, known)| instance.is_some() && known.as_deref() == instance);
        let Some((named, _)) = named else { return ErrorCode::UNKNOWN_MEMBER_ID };
        member = named;
    }
    match kafka.context.leave_group_as(group, member, instance.map(Arc::from), false).await {
        Ok(()) => ErrorCode::NONE,
        Err(refusal) => code(&refusal),
    }
}

/// Waits until something changes for a member, but at most a third of its session timeout, so that it can send a heartbeat.
///
/// # Errors
/// It is not a member any more, this broker does not coordinate the group any more, or the member waits on another connection.
async fn news(kafka: &Kafka, group: &GroupName, view: &ClassicView, session_ms: u32) -> Result<(), Refusal> {
    let watch = kafka.context.watch_classic_member(group, Arc::clone(&view.member), view.epoch);
    let patience = Duration::from_millis(u64::from(session_ms / 3));
    timeout(patience, watch).await.unwrap_or(Ok(()))
}
