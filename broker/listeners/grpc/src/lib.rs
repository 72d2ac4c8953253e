//! The gRPC listener: parses a request, checks its form, calls the broker and answers.
//!
//! Each shard serves its own connections with its own services. Record batches are passed on unchanged.
//!
//! # Invariants
//! * Invalid requests are refused before they reach a shard, with a reason of `docs/reference/errors.md`.
//! * The refusal of one partition is part of the answer, beside the results of the others.
//! * A client that vanishes, does not read or sends nonsense costs a limited amount of memory, and does not delay others.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod access;
mod answers;
mod call;
mod connection;
mod consume;
mod counted;
mod deadline;
mod extensions;
mod fetch;
mod fetch_stream;
mod framed;
mod groups;
mod guard;
mod gzip;
mod health;
mod in_order;
mod in_steps;
mod incoming;
mod last_byte;
pub mod limits;
mod own_body;
mod passage;
mod produce;
mod produce_stream;
mod publish;
mod publish_stream;
mod read;
mod reflection;
mod rest;
mod row;
mod shapes;
mod status;
mod subscription;
mod table;
mod transactions;
pub mod waiting;
mod weight;
mod windows;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api::budget::Sizing;
use caudal_broker_api::listener::{
    Accepted, Config, Endpoint, Greeting, Listener, Port, Protocol, Serving, Task,
};
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic_health::pb::health_server::HealthServer;

pub use self::counted::METHODS;
use self::deadline::WithDeadlines;
pub use self::extensions::Extensions;
use self::health::Readiness;
use self::windows::LargeWindows;

const STANDARD_SERVICES: [&str; 3] = [
    "grpc.health.v1.Health",
    "grpc.reflection.v1.ServerReflection",
    "grpc.reflection.v1alpha.ServerReflection",
];

/// An HTTP/2 client begins with the preface (`PRI * HTTP/2.0`…) and the head of its settings.
pub const PROTOCOL: Protocol = Protocol {
    name: "grpc",
    greeting: Greeting { key: "grpc.listen", first: b'P', bytes: 24 + 9 },
    tls: Port::Grpc,
};

pub struct GrpcListener {
    address: SocketAddr,
    extensions: Arc<Extensions>,
    hosts: Arc<[String]>,
}

impl GrpcListener {
    pub fn new(config: &Config, extensions: Extensions) -> GrpcListener {
        let hosts = [config.hosts(), config.http_hosts.clone()].concat().into();
        GrpcListener { address: config.grpc_listen, extensions: Arc::new(extensions), hosts }
    }
}

impl Listener for GrpcListener {
    fn protocol(&self) -> Protocol {
        PROTOCOL
    }

    fn endpoints(&self) -> Vec<Endpoint> {
        vec![Endpoint { address: self.address, advertised: None, optional: false }]
    }

    fn serve(&self, _: usize, context: RequestContext, connections: Accepted) -> Serving {
        let serving =
            serve(Arc::new(context), Arc::clone(&self.extensions), Arc::clone(&self.hosts), connections);
        Box::pin(async move { serving.await.map_err(io::Error::other) })
    }

    fn background_tasks(&self, broker: &RequestContext) -> Vec<Task<()>> {
        self.extensions.iter().map(|extension| extension.background_task(broker.clone())).collect()
    }
}

/// Serves the connections of one shard until the broker stops, and their open streams have ended.
async fn serve(
    context: Arc<RequestContext>,
    extensions: Arc<Extensions>,
    hosts: Arc<[String]>,
    connections: Accepted,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let health = HealthServer::new(Readiness(Arc::clone(&context)));
    let health = Routes::new(health.max_decoding_message_size(limits::SMALL_MESSAGE_BYTES_MAX));
    let service = table::Router(health.prepare());
    let sizing = context.sizing();
    let large_windows = LargeWindows::new(sizing);
    let near =
        guard::Guarded { service, context: Arc::clone(&context), extensions, hosts, large_windows: None };
    let distant = guard::Guarded { large_windows: Some(large_windows.clone()), ..near.clone() };

    // A server has one window size, so connections that get the large one go to a second server.
    let (to_distant, distant_incoming) = mpsc::channel(limits::LARGE_WINDOWS_MAX);
    let incoming = connection::incoming(connections, |connection| context.accept(PROTOCOL.name, connection));
    let near_incoming = incoming.filter_map(move |accepted| match &accepted {
        Ok(connection) if large_windows.grant(connection.round_trip()) => {
            to_distant.try_send(accepted).err().map(|error| error.into_inner())
        }
        _ => Some(accepted),
    });
    let near = server(sizing, limits::STREAM_WINDOW_BYTES).serve_with_incoming_shutdown(
        WithDeadlines(near),
        near_incoming,
        context.stopping(),
    );
    let distant = server(sizing, limits::LARGE_STREAM_WINDOW_BYTES).serve_with_incoming_shutdown(
        WithDeadlines(distant),
        ReceiverStream::new(distant_incoming),
        context.stopping(),
    );
    tokio::try_join!(near, distant)?;
    Ok(())
}

/// The transport's settings; the limits have their reasons.
fn server(sizing: Sizing, stream_window_bytes: u32) -> Server {
    let ping = Duration::from_millis(limits::HTTP2_PING_MS);
    Server::builder()
        .accept_http1(true)
        .initial_stream_window_size(sizing.window_bytes(stream_window_bytes))
        .initial_connection_window_size(sizing.window_bytes(limits::CONNECTION_WINDOW_BYTES))
        .max_frame_size(sizing.window_bytes(limits::HTTP2_FRAME_BYTES_MAX))
        .http2_adaptive_window(Some(false))
        .http2_max_header_list_size(limits::HTTP2_HEADERS_BYTES_MAX)
        .max_concurrent_streams(limits::STREAMS_PER_CONNECTION_MAX)
        .http2_max_pending_accept_reset_streams(Some(limits::EARLY_RESETS_MAX))
        .http2_keepalive_interval(Some(ping))
        .http2_keepalive_timeout(Some(ping))
}
