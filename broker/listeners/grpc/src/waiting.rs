//! Responds to clients while the broker looks for its cluster: that may take long, and they should learn why.

use std::convert::Infallible;
use std::future::{Ready, pending, ready};
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};

use caudal_broker_api::access::ClientConnection;
use caudal_broker_api::budget::Sizing;
use caudal_broker_api::listener::{Accepted, Starting};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};

use crate::{PROTOCOL, connection, rest, server};

/// Responds to every call with what the broker waits for. Returns only if it cannot do so.
pub async fn serve(connections: Accepted, starting: Starting) -> io::Error {
    let incoming =
        connection::incoming(connections, |connection| ClientConnection::new(PROTOCOL.name, connection));
    // There is no graceful shutdown: open connections would outlive it, and get this response forever. They end when this future
    // is dropped, and their clients connect again.
    match server(Sizing::ample(1), crate::limits::STREAM_WINDOW_BYTES)
        .serve_with_incoming_shutdown(Waiting(starting), incoming, pending())
        .await
    {
        Err(error) => io::Error::other(error),
        Ok(()) => io::ErrorKind::BrokenPipe.into(),
    }
}

#[derive(Clone)]
struct Waiting(Starting);

impl Service<Request<Body>> for Waiting {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Ready<Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if rest::is_not_grpc(&request) {
            // The reason names hosts, and this may be a web page.
            return ready(Ok(rest::failure(&Status::unavailable("the broker is starting"))));
        }
        let why = self.0.reason(request.extensions().get::<Arc<ClientConnection>>().map(|client| &**client));
        ready(Ok(Status::unavailable(format!("the broker is starting: {why}")).into_http()))
    }
}
