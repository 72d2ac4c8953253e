//! What a listener provides, and the connections that it gets.
//!
//! The server binds a listener's endpoints, accepts connections within their limits, does the TLS handshake, and hands the
//! connections to [`Listener::serve`] on each shard.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

pub use caudal_broker_config::Config;
pub use caudal_broker_node::Now;
pub use caudal_broker_runtime::clock::Clock;
pub use caudal_broker_runtime::clock::alarm::Alarm;
pub use caudal_broker_runtime::host::background::{ReplayThread, is_replay_thread};
pub use caudal_broker_runtime::host::executor;
use caudal_broker_runtime::lifecycle::Lifecycle;
pub use caudal_broker_runtime::meters::kafka::ConnectedClient;
pub use caudal_broker_runtime::meters::requests::{Method, OK, OTHER};
pub use caudal_broker_runtime::net::accepting::{Accepted, Greeting};
pub use caudal_broker_runtime::net::connections::Connection;
pub use caudal_broker_runtime::net::listener::accept as accept_client;
use caudal_broker_runtime::net::tls::Mode;
pub use caudal_broker_runtime::net::tls::{Acceptor, Port};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{Request, Response};

use crate::RequestContext;
use crate::access::{ClientConnection, Needs};
pub use crate::records::counted::number as outcome_number;

/// Serves one protocol to clients.
pub trait Listener: Send + Sync {
    fn protocol(&self) -> Protocol;

    /// Where to listen; none if the listener is turned off.
    fn endpoints(&self) -> Vec<Endpoint>;

    /// Serves one shard's connections to the endpoint at this position. Ends when the broker shuts down and all requests that
    /// have begun have their response. An error stops the broker.
    fn serve(&self, endpoint: usize, context: RequestContext, connections: Accepted) -> Serving;

    /// The work that no request starts. Called once for each endpoint, with a handle that acts as the broker itself.
    fn background_tasks(&self, _broker: &RequestContext) -> Vec<Task<()>> {
        Vec::new()
    }
}

/// The gRPC services of another protocol, which share the gRPC port. That port's listener authenticates, limits, decompresses and
/// counts their requests. If a login expires, it ends the caller's streams with `UNAVAILABLE`.
pub trait GrpcExtension: Send + Sync {
    /// One lowercase word, which precedes the names of its methods in metrics.
    fn name(&self) -> &'static str;

    /// The encoded `FileDescriptorSet` of its services.
    fn descriptors(&self) -> &'static [u8];

    /// `None` if the path is not in one of its services.
    fn method(&self, path: &str) -> Option<GrpcMethod>;

    /// Serves a request. `context` is bound to its caller.
    fn call(&self, context: RequestContext, request: Request<Body>) -> Task<Response<Body>>;

    /// `None` if the request is not for a method of its REST API.
    fn rest_call(&self, head: &Parts) -> Option<RestCall>;

    /// See [`Listener::background_tasks`].
    fn background_task(&self, broker: RequestContext) -> Task<()>;
}

/// A REST request to a [`GrpcExtension`].
pub struct RestCall {
    /// The gRPC method whose permissions, limits and counters apply.
    pub path: String,
    pub serve: RestHandler,
}

/// Takes the caller's handle and the request's JSON, and returns the response's JSON.
pub type RestHandler = Box<dyn FnOnce(RequestContext, Vec<u8>) -> Task<Result<Vec<u8>, Status>> + Send>;

/// How a method of a [`GrpcExtension`] is guarded.
#[derive(Debug, Clone, Copy)]
pub struct GrpcMethod {
    pub needs: Needs,
    /// For one message, before and after decompression.
    pub request_bytes_max: usize,
    /// Such responses wait while their client has too many unread bytes.
    pub returns_records: bool,
}

pub type Task<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The work of a listener on one shard.
pub type Serving = Pin<Box<dyn Future<Output = io::Result<()>> + Send>>;

#[derive(Debug, Clone, Copy)]
pub struct Protocol {
    /// One lowercase word, for the audit trail and the log.
    pub name: &'static str,
    /// The listener's configuration key, and the first bytes of its clients.
    pub greeting: Greeting,
    /// Selects what the TLS handshake offers.
    pub tls: Port,
}

#[derive(Debug, Clone)]
pub struct Endpoint {
    pub address: SocketAddr,
    /// HOST:PORT for clients, if that is not the address that is bound.
    pub advertised: Option<String>,
    /// If the address is in use, the broker starts without this listener.
    pub optional: bool,
}

/// Against DNS rebinding: a website can point its own name at this broker, but not an address or a name without a dot.
pub fn is_own_host(host: &str, allowed: &[String]) -> bool {
    let name = host.trim_end_matches('.');
    !host.contains('.')
        || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || allowed.iter().any(|allowed| allowed.trim_end_matches('.').eq_ignore_ascii_case(name))
}

/// A broker that is still looking for its cluster.
#[derive(Debug, Clone)]
pub struct Starting {
    pub(crate) life: Arc<Lifecycle>,
    pub(crate) mode: Mode,
}

impl Starting {
    /// What it waits for. The reason names hosts, and no user is known yet: a secured broker tells only operators.
    pub fn reason(&self, client: Option<&ClientConnection>) -> String {
        match self.mode != Mode::Required || client.is_some_and(ClientConnection::is_operator) {
            true => self.life.waits_for(),
            false => "see the broker's log for what it is waiting for".to_owned(),
        }
    }
}

/// The value of the header `grpc-timeout`; `None` if it is malformed.
pub fn parse_grpc_timeout(timeout: &str) -> Option<Duration> {
    let (number, unit) = timeout.split_at_checked(timeout.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_secs(3600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(number.parse().ok()?)
}
