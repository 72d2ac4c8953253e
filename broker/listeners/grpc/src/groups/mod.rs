//! `GroupService`: consumer groups, for their members and for operators.
//!
//! Only the coordinator serves members and their offsets; another broker refuses and names it. Any broker takes the other
//! requests, and forwards them. Decisions are made in `state/groups/`. This module adds what only other brokers know: the ends
//! of partitions, and the age of their records.
//!
//! * `asked.rs`, `told.rs`: parse requests, write answers; `caller.rs`: the client of a request;
//! * `session.rs`, `heartbeat.rs`: membership; `commit.rs`, `offsets.rs`: committed offsets;
//! * `list.rs`, `describe.rs`, `lag.rs`: the groups and their lag;
//! * `explain.rs`, `seek.rs`, `delete.rs`: reasons and repairs.

mod asked;
mod caller;
mod commit;
mod delete;
mod describe;
mod explain;
mod heartbeat;
mod lag;
mod list;
pub mod looks;
mod offsets;
mod seek;
mod session;
mod told;

use caudal_proto::v1;
use caudal_proto::v1::group_service_server::GroupService;
use tonic::{Request, Response, Status, Streaming};

use self::caller::Caller;
use super::answers::Answers;
use super::forward::{answered, forwarded};
use super::status::status;
use crate::api::forward::{self, ForwardHeaders};
use crate::api::{RequestContext, coordinator};
use crate::refusal::Refusal;

/// The service, on one shard's connections.
pub struct Groups {
    pub context: RequestContext,
}

/// The answer to a call.
fn answer<T>(result: Result<T, Refusal>) -> Result<Response<T>, Status> {
    result.map(Response::new).map_err(|refusal| status(&refusal))
}

/// Forwards a request to the coordinator of its group, if that is another broker.
macro_rules! send_on {
    ($self:ident, $request:ident, $method:ident) => {
        let group = $request.get_ref().group_id.clone();
        if let Some(coordinator) = $self.context.coordinator_elsewhere(&group, &$request)? {
            let mut there = forward::groups(coordinator);
            return answered(there.$method(forwarded($request))).await;
        }
    };
}

#[tonic::async_trait]
impl GroupService for Groups {
    async fn find_coordinator(
        &self,
        request: Request<v1::FindCoordinatorRequest>,
    ) -> Result<Response<v1::FindCoordinatorResponse>, Status> {
        answer(coordinator::find(&self.context.serving(&request), &request.get_ref().group_id))
    }

    type ConsumerSessionStream = Answers<v1::ConsumerSessionResponse>;

    async fn consumer_session(
        &self,
        request: Request<Streaming<v1::ConsumerSessionRequest>>,
    ) -> Result<Response<Self::ConsumerSessionStream>, Status> {
        let (context, caller) = (self.context.serving(&request), Caller::of(&request));
        let requests = request.into_inner();
        Ok(Response::new(Answers::of(move |outlet| session::serve(context, caller, requests, outlet))))
    }

    async fn consumer_group_heartbeat(
        &self,
        request: Request<v1::ConsumerGroupHeartbeatRequest>,
    ) -> Result<Response<v1::ConsumerGroupHeartbeatResponse>, Status> {
        let caller = Caller::of(&request);
        answer(heartbeat::hear(&self.context.serving(&request), &caller, request.into_inner()).await)
    }

    async fn commit_offsets(
        &self,
        request: Request<v1::CommitOffsetsRequest>,
    ) -> Result<Response<v1::CommitOffsetsResponse>, Status> {
        let asked = request.get_ref();
        let member = asked::text(&asked.member_id).map(|member| (member, asked.member_epoch));
        let group = coordinator::group(&asked.group_id).map_err(|refusal| status(&refusal))?;
        let committed = commit::commit(&self.context.serving(&request), &group, member, &asked.offsets).await;
        answer(committed.map(|errors| v1::CommitOffsetsResponse { errors }))
    }

    async fn fetch_offsets(
        &self,
        request: Request<v1::FetchOffsetsRequest>,
    ) -> Result<Response<v1::FetchOffsetsResponse>, Status> {
        answer(offsets::fetch(&self.context.serving(&request), request.get_ref()).await)
    }

    async fn list_groups(
        &self,
        request: Request<v1::ListGroupsRequest>,
    ) -> Result<Response<v1::ListGroupsResponse>, Status> {
        answer(list::list(&self.context.serving(&request), request.into_inner()).await)
    }

    async fn describe_group(
        &self,
        request: Request<v1::DescribeGroupRequest>,
    ) -> Result<Response<v1::DescribeGroupResponse>, Status> {
        send_on!(self, request, describe_group);
        let group = coordinator::group(&request.get_ref().group_id).map_err(|refusal| status(&refusal))?;
        answer(describe::describe(&self.context.serving(&request), &group).await)
    }

    async fn explain_group(
        &self,
        request: Request<v1::ExplainGroupRequest>,
    ) -> Result<Response<v1::ExplainGroupResponse>, Status> {
        send_on!(self, request, explain_group);
        let group = coordinator::group(&request.get_ref().group_id).map_err(|refusal| status(&refusal))?;
        answer(explain::explain(&self.context.serving(&request), &group).await)
    }

    async fn seek_group(
        &self,
        request: Request<v1::SeekGroupRequest>,
    ) -> Result<Response<v1::SeekGroupResponse>, Status> {
        send_on!(self, request, seek_group);
        seek::seek(&self.context.serving(&request), request.get_ref()).await.map(Response::new)
    }

    async fn delete_groups(
        &self,
        request: Request<v1::DeleteGroupsRequest>,
    ) -> Result<Response<v1::DeleteGroupsResponse>, Status> {
        let headers = ForwardHeaders::of(&request);
        answer(delete::delete(&self.context.serving(&request), &headers, request.into_inner()).await)
    }

    async fn delete_offsets(
        &self,
        request: Request<v1::DeleteOffsetsRequest>,
    ) -> Result<Response<v1::DeleteOffsetsResponse>, Status> {
        send_on!(self, request, delete_offsets);
        answer(offsets::delete(&self.context.serving(&request), request.get_ref()).await)
    }
}
