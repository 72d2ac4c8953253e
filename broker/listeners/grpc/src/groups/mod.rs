//! `GroupService`: consumer groups, for their members and for operators.

mod assignment;
mod caller;
mod heartbeat;
mod requests;
mod session;

use caudal_broker_api::RequestContext;
use caudal_broker_api::cluster::NodeId;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::groups::group_name;
use caudal_proto::v1;
use caudal_proto::v1::group_service_server::GroupService;
use tonic::{Request, Response, Streaming};

use crate::answers::Answers;
use crate::call::{Reply, reply, split};
use crate::status::status;

pub(crate) struct Groups;

#[tonic::async_trait]
impl GroupService for Groups {
    async fn find_coordinator(
        &self,
        request: Request<v1::FindCoordinatorRequest>,
    ) -> Reply<v1::FindCoordinatorResponse> {
        let (context, request) = split(request);
        reply(context.coordinator(&request.group_id).and_then(|node| with_address(&context, node)))
    }

    type ConsumerSessionStream = Answers<v1::ConsumerSessionResponse>;

    async fn consumer_session(
        &self,
        request: Request<Streaming<v1::ConsumerSessionRequest>>,
    ) -> Reply<Self::ConsumerSessionStream> {
        let (caller, (context, requests)) = (caller::Caller::of(&request), split(request));
        Ok(Response::new(Answers::of(move |outlet| session::serve(context, caller, requests, outlet))))
    }

    async fn consumer_group_heartbeat(
        &self,
        request: Request<v1::ConsumerGroupHeartbeatRequest>,
    ) -> Reply<v1::ConsumerGroupHeartbeatResponse> {
        let (caller, (context, request)) = (caller::Caller::of(&request), split(request));
        reply(heartbeat::hear(&context, &caller, request).await)
    }

    async fn commit_offsets(
        &self,
        request: Request<v1::CommitOffsetsRequest>,
    ) -> Reply<v1::CommitOffsetsResponse> {
        let (context, request) = split(request);
        let member = requests::text(&request.member_id).map(|member| (member, request.member_epoch));
        let group = group_name(&request.group_id).map_err(|refusal| status(&refusal))?;
        let committed = context.commit_offsets(&group, member, &request.offsets).await;
        reply(committed.map(|errors| v1::CommitOffsetsResponse { errors }))
    }

    async fn fetch_offsets(
        &self,
        request: Request<v1::FetchOffsetsRequest>,
    ) -> Reply<v1::FetchOffsetsResponse> {
        let (context, request) = split(request);
        reply(context.fetch_offsets(&request).await)
    }

    async fn list_groups(&self, request: Request<v1::ListGroupsRequest>) -> Reply<v1::ListGroupsResponse> {
        let (context, request) = split(request);
        reply(context.list_groups(request).await)
    }

    async fn describe_group(
        &self,
        request: Request<v1::DescribeGroupRequest>,
    ) -> Reply<v1::DescribeGroupResponse> {
        let (context, request) = split(request);
        reply(context.describe_group(request).await)
    }

    async fn explain_group(
        &self,
        request: Request<v1::ExplainGroupRequest>,
    ) -> Reply<v1::ExplainGroupResponse> {
        let (context, request) = split(request);
        reply(context.explain_group(request).await)
    }

    async fn seek_group(&self, request: Request<v1::SeekGroupRequest>) -> Reply<v1::SeekGroupResponse> {
        let (context, request) = split(request);
        reply(context.seek_group(request).await)
    }

    async fn delete_groups(
        &self,
        request: Request<v1::DeleteGroupsRequest>,
    ) -> Reply<v1::DeleteGroupsResponse> {
        let (context, request) = split(request);
        reply(context.delete_groups(request).await)
    }

    async fn delete_offsets(
        &self,
        request: Request<v1::DeleteOffsetsRequest>,
    ) -> Reply<v1::DeleteOffsetsResponse> {
        let (context, request) = split(request);
        reply(context.delete_offsets(request).await)
    }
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
