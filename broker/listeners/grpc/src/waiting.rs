//! Answers clients while the broker looks for its cluster: that may take long, and they should learn why.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};
use tonic::server::NamedService;

use super::guard::Client;
use super::{GREETING, SERVICES, server};
use crate::limits::{CONNECTIONS_PER_SHARD_MAX, WAITS_QUIETLY_MS};
use crate::runtime::accepting::ClientListener;
use crate::runtime::lifecycle::Lifecycle;
use crate::runtime::meters::ShardMeter;
use crate::runtime::tls::{Acceptor, Mode, Port, Tls};

/// Answers every call with what the broker waits for. Returns only if it cannot do so. It begins after a delay, so that clients
/// of a short start just wait.
pub async fn serve(listeners: &[TcpListener], life: &Arc<Lifecycle>, tls: &Arc<Tls>) -> io::Error {
    sleep(Duration::from_millis(WAITS_QUIETLY_MS)).await;
    let (mut serving, mut accepting) = (JoinSet::new(), JoinSet::new());
    for listener in listeners {
        let listener = listener.try_clone().map(|socket| ClientListener {
            socket,
            max: CONNECTIONS_PER_SHARD_MAX,
            greeting: GREETING,
            acceptor: Acceptor::new(tls, Port::Grpc),
            meter: Arc::new(ShardMeter::new(&[])),
            brokers: None,
        });
        let incoming = match listener.and_then(ClientListener::accepting) {
            Ok((connections, accept)) => {
                accepting.spawn(accept);
                ReceiverStream::new(connections)
            }
            Err(error) => return error,
        };
        let services = server()
            .add_service(Waiting::<0>(Arc::clone(life), tls.mode()))
            .add_service(Waiting::<1>(Arc::clone(life), tls.mode()))
            .add_service(Waiting::<2>(Arc::clone(life), tls.mode()))
            .add_service(Waiting::<3>(Arc::clone(life), tls.mode()))
            .add_service(Waiting::<4>(Arc::clone(life), tls.mode()))
            .add_service(Waiting::<5>(Arc::clone(life), tls.mode()))
            .add_service(Waiting::<6>(Arc::clone(life), tls.mode()));
        // Shutdown never happens: after one, open connections would outlive the server and get this answer for ever.
        serving.spawn(services.serve_with_incoming_shutdown(incoming, std::future::pending()));
    }
    // The servers end with this task, and so do their connections: clients connect again.
    match serving.join_next().await {
        Some(Ok(Err(error))) => io::Error::other(error),
        Some(Err(error)) => io::Error::other(error),
        Some(Ok(Ok(()))) | None => io::ErrorKind::BrokenPipe.into(),
    }
}

/// One of [`SERVICES`].
#[derive(Clone)]
struct Waiting<const AT: usize>(Arc<Lifecycle>, Mode);

impl<const AT: usize> NamedService for Waiting<AT> {
    const NAME: &'static str = SERVICES[AT];
}

impl<const AT: usize> Service<Request<Body>> for Waiting<AT> {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Ready<Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        // The reason names hosts, and no user is known yet.
        let may_know =
            self.1 != Mode::Required || request.extensions().get().is_some_and(Client::is_operator);
        let why = if may_know { self.0.waits_for() } else { "its log says what it waits for".to_owned() };
        ready(Ok(Status::unavailable(format!("the broker is starting: {why}")).into_http()))
    }
}
