//! `GroupService`: the methods for members of consumer groups.

mod assignment;
mod caller;
mod heartbeat;
mod requests;
mod session;

use caudal_broker_api::RequestContext;
use caudal_broker_api::cluster::NodeId;
use caudal_broker_api::errors::{Failed, Refusal};
use caudal_broker_api::groups::group_name;
use caudal_proto::v1;
use tonic::{Request, Response, Streaming};

use crate::answers::Answers;
use crate::call::{Reply, reply, split};

pub(crate) async fn find_coordinator(
    context: RequestContext,
    request: v1::FindCoordinatorRequest,
) -> Result<v1::FindCoordinatorResponse, Failed> {
    Ok(with_address(&context, context.coordinator(&request.group_id)?)?)
}

pub(crate) fn consumer_session(
    request: Request<Streaming<v1::ConsumerSessionRequest>>,
) -> Reply<Answers<v1::ConsumerSessionResponse>> {
    let (caller, (context, requests)) = (caller::Caller::of(&request), split(request));
    Ok(Response::new(Answers::of(move |outlet| session::serve(context, caller, requests, outlet))))
}

pub(crate) async fn consumer_group_heartbeat(
    request: Request<v1::ConsumerGroupHeartbeatRequest>,
) -> Reply<v1::ConsumerGroupHeartbeatResponse> {
    let (caller, (context, request)) = (caller::Caller::of(&request), split(request));
    reply(heartbeat::hear(&context, &caller, request).await)
}

pub(crate) async fn commit_offsets(
    context: RequestContext,
    request: v1::CommitOffsetsRequest,
) -> Result<v1::CommitOffsetsResponse, Failed> {
    let member = requests::text(&request.member_id).map(|member| (member, request.member_epoch));
    let group = group_name(&request.group_id)?;
    let errors = context.commit_offsets(&group, member, &request.offsets).await?;
    Ok(v1::CommitOffsetsResponse { errors })
}

/// A coordinator with its address.
pub(crate) fn with_address(
    context: &RequestContext,
    node: Option<NodeId>,
) -> Result<v1::FindCoordinatorResponse, Refusal> {
    let node = node.ok_or(Refusal::LeaderNotReady)?;
    let broker = context.brokers().into_iter().find(|broker| broker.id == node && !broker.address.is_empty());
    Ok(v1::FindCoordinatorResponse {
        node_id: node.0,
        address: broker.ok_or(Refusal::LeaderNotReady)?.address,
    })
}
