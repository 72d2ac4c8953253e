//! gRPC's standard health service. It reports what `/readyz` reports, for the broker and for each of its services.

use std::sync::Arc;

use caudal_broker_api::RequestContext;
use tokio::time::timeout;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::Health;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use crate::answers::{Answers, Outlet};
use crate::call::Reply;
use crate::limits::HEALTH_CHECK_INTERVAL;
use crate::table;

#[derive(Clone)]
pub(crate) struct Readiness(pub(crate) Arc<RequestContext>);

impl Readiness {
    fn current(&self) -> HealthCheckResponse {
        let status =
            if self.0.readiness().is_ok() { ServingStatus::Serving } else { ServingStatus::NotServing };
        HealthCheckResponse { status: status.into() }
    }

    /// Reports the status and its changes. The last report is that of the shutdown.
    async fn report_changes(self, outlet: Outlet<HealthCheckResponse>) -> Result<(), Status> {
        let mut reported = None;
        let mut is_stopping = false;
        loop {
            let current = self.current();
            if reported.replace(current.status) != Some(current.status) {
                outlet.put(current);
            }
            if is_stopping {
                return Ok(());
            }

            is_stopping = timeout(HEALTH_CHECK_INTERVAL, self.0.stopping()).await.is_ok();
        }
    }
}

#[tonic::async_trait]
impl Health for Readiness {
    type WatchStream = Answers<HealthCheckResponse>;

    async fn check(&self, request: Request<HealthCheckRequest>) -> Reply<HealthCheckResponse> {
        check_service(request.get_ref())?;
        Ok(Response::new(self.current()))
    }

    async fn watch(&self, request: Request<HealthCheckRequest>) -> Reply<Self::WatchStream> {
        check_service(request.get_ref())?;
        Ok(Response::new(Answers::of(|outlet| self.clone().report_changes(outlet))))
    }
}

fn check_service(request: &HealthCheckRequest) -> Result<(), Status> {
    if request.service.is_empty() || table::SERVICES.contains(request.service.as_str()) {
        return Ok(());
    }
    Err(Status::not_found(
        "unknown service: use a full name such as caudal.v1.StreamService, or leave it empty",
    ))
}
