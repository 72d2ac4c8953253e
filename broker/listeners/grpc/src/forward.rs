//! Forwards gRPC requests that another broker must decide, with their headers, and returns its status.

use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::status::status;
use crate::api::forward::{self, ForwardHeaders};
use crate::api::{RequestContext, coordinator};
use crate::ids::PartitionId;

impl RequestContext {
    /// The connection to the leader of the control partition; `None` if this broker leads it.
    ///
    /// # Errors
    /// No broker leads it at the moment, or the request was forwarded already.
    pub(super) fn control_elsewhere<T>(&self, request: &Request<T>) -> Result<Option<Channel>, Status> {
        self.decider_elsewhere(&ForwardHeaders::of(request)).map_err(|refusal| status(&refusal))
    }

    /// The connection to a partition's leader; `None` if this broker leads it.
    ///
    /// # Errors
    /// As [`RequestContext::control_elsewhere`].
    pub(super) fn elsewhere<T>(
        &self,
        id: PartitionId,
        request: &Request<T>,
    ) -> Result<Option<Channel>, Status> {
        self.leader_elsewhere(id, &ForwardHeaders::of(request)).map_err(|refusal| status(&refusal))
    }

    /// The connection to the coordinator of a group; `None` if this broker coordinates it.
    ///
    /// # Errors
    /// No broker coordinates it at the moment, or the name is invalid.
    pub(super) fn coordinator_elsewhere<T>(
        &self,
        group: &str,
        request: &Request<T>,
    ) -> Result<Option<Channel>, Status> {
        let home = coordinator::group(group).and_then(|group| coordinator::home(&self.views, &group));
        self.elsewhere(home.map_err(|refusal| status(&refusal))?, request)
    }
}

/// The request to forward.
pub(super) fn forwarded<T>(request: Request<T>) -> Request<T> {
    ForwardHeaders::of(&request).on(request.into_inner())
}

/// The answer to a forwarded request.
///
/// # Errors
/// As [`forward::answered`].
pub(super) async fn answered<T>(
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<Response<T>, Status> {
    Ok(Response::new(forward::answered(call).await?))
}
