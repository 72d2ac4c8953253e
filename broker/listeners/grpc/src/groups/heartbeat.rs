//! `ConsumerGroupHeartbeat`: membership for clients that keep no stream open.

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, invalid};
use caudal_broker_api::groups::{Beat, assignor, group_name};
use caudal_proto::v1;

use super::caller::{Caller, member_id};
use crate::groups::{assignment, requests};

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
    let group = group_name(&asked.group_id)?;
    let epoch = asked.member_epoch;
    if matches!(epoch, LEAVES | LEAVES_AND_RETURNS) {
        context.leave_group(&group, asked.member_id.as_str().into(), epoch == LEAVES_AND_RETURNS).await?;
        return Ok(v1::ConsumerGroupHeartbeatResponse {
            member_id: asked.member_id,
            member_epoch: epoch,
            ..v1::ConsumerGroupHeartbeatResponse::default()
        });
    }
    if epoch < 0 {
        return Err(invalid("member_epoch", format!("{epoch} must be at least {LEAVES_AND_RETURNS}")));
    }
    let member = member_id(&asked.member_id);
    let beat = beat(context, caller.beat(&group, &member, epoch), asked)?;
    let view = context.heartbeat(beat).await?;
    Ok(v1::ConsumerGroupHeartbeatResponse {
        member_id: view.member.to_string(),
        member_epoch: view.epoch,
        heartbeat_interval_ms: view.heartbeat_ms,
        assignment: assignment::assigned(context, &view),
    })
}

fn beat(
    context: &RequestContext,
    empty: Beat,
    asked: v1::ConsumerGroupHeartbeatRequest,
) -> Result<Beat, Refusal> {
    let owned = asked.topic_partitions.map(|owned| requests::owned(context, &owned.topics));
    let rebalance = match asked.rebalance_timeout_ms {
        // 0 counts as absent too: with no time to release partitions, every member would be late.
        0 | -1 => None,
        ms => Some(u32::try_from(ms).map_err(|_| invalid("rebalance_timeout_ms", format!("{ms}")))?),
    };
    Ok(Beat {
        instance: asked.instance_id.as_deref().and_then(requests::text),
        rack: asked.rack_id.as_deref().and_then(requests::text),
        subscription: asked.subscription.map(requests::subscription).transpose()?,
        assignor: assignor(asked.server_assignor.as_deref().unwrap_or_default())?,
        owned: owned.transpose()?,
        session_timeout_ms: Some(asked.session_timeout_ms).filter(|ms| *ms != 0),
        rebalance_timeout_ms: rebalance,
        ..empty
    })
}
