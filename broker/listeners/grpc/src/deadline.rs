//! Ends a call whose deadline has passed with `DEADLINE_EXCEEDED`. tonic's own timer would report `CANCELLED`.

use std::convert::Infallible;
use std::task::{Context, Poll};

use caudal_broker_api::errors::Refusal;
use caudal_broker_api::listener::parse_grpc_timeout;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};

use crate::rest;
use crate::row::Serving;
use crate::status::status;

#[derive(Clone)]
pub(crate) struct WithDeadlines<S>(pub(crate) S);

impl<S> Service<Request<Body>> for WithDeadlines<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible, Future = Serving>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Serving;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Serving {
        let header = request.headers().get("grpc-timeout").filter(|_| !rest::is_not_grpc(&request));
        let Some(limit) = header.and_then(|value| parse_grpc_timeout(value.to_str().ok()?)) else {
            return self.0.call(request);
        };

        // This timer must start here, and not at the first poll: tonic starts its own when this function returns.
        let serving = timeout(limit, self.0.call(request));
        Box::pin(async move { serving.await.unwrap_or_else(|_| Ok(status(&Refusal::TimedOut).into_http())) })
    }
}
