//! `ConsumerGroupHeartbeat`: membership for clients that keep no stream open.

use std::time::Duration;

use caudal_broker_runtime::net::tls::Mode;
use caudal_proto::name::GroupName;
use caudal_proto::v1;
use tokio::time::sleep;

use super::{Beat, MemberClient, MemberView, assigned, assignor, group_name, member_id, member_requests};
use crate::RequestContext;
use crate::errors::{Refusal, invalid};

/// The epochs with which a member leaves for good, and with which a static member leaves for a while.
pub const LEAVES: i32 = -1;
const LEAVES_AND_RETURNS: i32 = -2;

impl RequestContext {
    /// Handles a member's heartbeat, and returns its assignment.
    ///
    /// # Errors
    /// What its coordinator refuses.
    pub async fn consumer_group_heartbeat(
        &self,
        request: v1::ConsumerGroupHeartbeatRequest,
    ) -> Result<v1::ConsumerGroupHeartbeatResponse, Refusal> {
        let group = group_name(&request.group_id)?;
        let epoch = request.member_epoch;
        if matches!(epoch, LEAVES | LEAVES_AND_RETURNS) {
            self.leave_group(&group, request.member_id.as_str().into(), epoch == LEAVES_AND_RETURNS).await?;
            return Ok(v1::ConsumerGroupHeartbeatResponse {
                member_id: request.member_id,
                member_epoch: epoch,
                ..v1::ConsumerGroupHeartbeatResponse::default()
            });
        }
        if epoch < 0 {
            return Err(invalid("member_epoch", format!("{epoch} must be at least {LEAVES_AND_RETURNS}")));
        }

        let member = member_id(&request.member_id);
        let max_wait_ms = request.max_wait_ms;
        let empty = client_of(self, &request).beat(&group, &member, epoch);
        let mut view = self.heartbeat(beat(self, empty, request)?).await?;
        if view.epoch == epoch && max_wait_ms > 0 {
            view = wait_for_change(self, &group, view, max_wait_ms).await;
        }

        Ok(v1::ConsumerGroupHeartbeatResponse {
            member_id: view.member.to_string(),
            member_epoch: view.epoch,
            heartbeat_interval_ms: view.heartbeat_ms,
            assignment: assigned(self, &view),
        })
    }
}

/// With a cluster key, a relayed request has its caller's verified address. Without one, only the request names it.
fn client_of(context: &RequestContext, request: &v1::ConsumerGroupHeartbeatRequest) -> MemberClient {
    let is_named = context.is_forwarded() && context.security.mode == Mode::Open;
    let host = request.client_host.parse().ok().filter(|_| is_named).unwrap_or(context.address());
    MemberClient::new(&request.client_id, &host.to_string())
}

/// The member's next assignment, or else `view`. The heartbeat has succeeded, so the next one reports any error.
async fn wait_for_change(
    context: &RequestContext,
    group: &GroupName,
    view: MemberView,
    max_wait_ms: u32,
) -> MemberView {
    let wait = Duration::from_millis(max_wait_ms.min(view.heartbeat_ms).into());
    let changed = tokio::select! {
        changed = context.watch_member(group, view.member.clone(), view.epoch) => changed.ok(),
        () = sleep(wait) => None,
        () = context.stopping() => None,
    };
    changed.unwrap_or(view)
}

fn beat(
    context: &RequestContext,
    empty: Beat,
    asked: v1::ConsumerGroupHeartbeatRequest,
) -> Result<Beat, Refusal> {
    let owned = asked.topic_partitions.map(|owned| member_requests::owned(context, &owned.topics));
    let rebalance = match asked.rebalance_timeout_ms {
        // 0 counts as absent too: with no time to release partitions, every member would be late.
        0 | -1 => None,
        ms => Some(u32::try_from(ms).map_err(|_| invalid("rebalance_timeout_ms", format!("{ms}")))?),
    };
    Ok(Beat {
        instance: asked.instance_id.as_deref().and_then(member_requests::text),
        rack: asked.rack_id.as_deref().and_then(member_requests::text),
        subscription: asked.subscription.map(member_requests::subscription).transpose()?,
        assignor: assignor(asked.server_assignor.as_deref().unwrap_or_default())?,
        owned: owned.transpose()?,
        session_timeout_ms: Some(asked.session_timeout_ms).filter(|ms| *ms != 0),
        rebalance_timeout_ms: rebalance,
        polled_ms_ago: asked.polled_ms_ago,
        ..empty
    })
}
