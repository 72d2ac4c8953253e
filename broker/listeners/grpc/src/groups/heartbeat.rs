//! `ConsumerGroupHeartbeat`: membership for clients that keep no stream open.

use std::sync::Arc;

use caudal_proto::v1;

use super::caller::{Caller, member_id};
use super::{asked, told};
use crate::api::{RequestContext, conversion, coordinator, locate, subscribing};
use crate::refusal::Refusal;
use crate::state::{Beat, GroupRequest};

/// The epochs with which a member leaves for good, and with which a static member leaves for a while.
const LEAVES: i32 = -1;
const LEAVES_AND_RETURNS: i32 = -2;

/// Handles a member's heartbeat, and returns its assignment.
///
/// # Errors
/// What its coordinator refuses.
pub(super) async fn hear(
    context: &RequestContext,
    caller: &Caller,
    asked: v1::ConsumerGroupHeartbeatRequest,
) -> Result<v1::ConsumerGroupHeartbeatResponse, Refusal> {
    let group = coordinator::group(&asked.group_id)?;
    let epoch = asked.member_epoch;
    if matches!(epoch, LEAVES | LEAVES_AND_RETURNS) {
        let member: Arc<str> = asked.member_id.as_str().into();
        let leave =
            GroupRequest::Leave { group: group.clone(), member, returns: epoch == LEAVES_AND_RETURNS };
        context.coordinate(&group, leave).await?;
        return Ok(v1::ConsumerGroupHeartbeatResponse {
            member_id: asked.member_id,
            member_epoch: epoch,
            ..v1::ConsumerGroupHeartbeatResponse::default()
        });
    }
    if epoch < 0 {
        return Err(locate::invalid("member_epoch", format!("{epoch} is below {LEAVES_AND_RETURNS}")));
    }
    let member = member_id(&asked.member_id);
    let beat = beat(context, caller.beat(&group, &member, epoch), asked)?;
    let view = conversion::beat(context, beat).await?;
    Ok(v1::ConsumerGroupHeartbeatResponse {
        member_id: view.member.to_string(),
        member_epoch: view.epoch,
        heartbeat_interval_ms: view.heartbeat_ms,
        assignment: told::assigned(&context.views, &view),
    })
}

fn beat(
    context: &RequestContext,
    empty: Beat,
    asked: v1::ConsumerGroupHeartbeatRequest,
) -> Result<Beat, Refusal> {
    let owned = asked.topic_partitions.map(|owned| asked::owned(&context.views, &owned.topics));
    let rebalance = match asked.rebalance_timeout_ms {
        // 0 counts as absent too: with no time to release partitions, every member would be late.
        0 | -1 => None,
        ms => Some(u32::try_from(ms).map_err(|_| locate::invalid("rebalance_timeout_ms", format!("{ms}")))?),
    };
    Ok(Beat {
        instance: asked.instance_id.as_deref().and_then(asked::text),
        rack: asked.rack_id.as_deref().and_then(asked::text),
        subscription: asked.subscription.map(asked::subscription).transpose()?,
        assignor: subscribing::assignor(asked.server_assignor.as_deref().unwrap_or_default())?,
        owned: owned.transpose()?,
        session_timeout_ms: Some(asked.session_timeout_ms).filter(|ms| *ms != 0),
        rebalance_timeout_ms: rebalance,
        ..empty
    })
}
