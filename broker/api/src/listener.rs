//! What a listener provides, and the connections that it gets.
//!
//! The server binds a listener's endpoints, accepts connections within their limits, does the TLS handshake, and hands the
//! connections to [`Listener::serve`] on each shard.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

pub use caudal_broker_node::Now;
pub use caudal_broker_runtime::accepting::{Accepted, Greeting};
pub use caudal_broker_runtime::clock::Clock;
pub use caudal_broker_runtime::config::Config;
pub use caudal_broker_runtime::connections::Connection;
use caudal_broker_runtime::lifecycle::Lifecycle;
pub use caudal_broker_runtime::meters::kafka::ConnectedClient;
pub use caudal_broker_runtime::meters::requests::{Method, OK, OTHER};
use caudal_broker_runtime::tls::Mode;
pub use caudal_broker_runtime::tls::{Acceptor, Port};

use crate::RequestContext;
use crate::access::ClientConnection;
pub use crate::records::counted::number as outcome_number;

/// Serves one protocol to clients.
pub trait Listener: Send + Sync {
    fn protocol(&self) -> Protocol;

    /// Where to listen; none if the listener is turned off.
    fn endpoints(&self) -> Vec<Endpoint>;

    /// Serves one shard's connections to the endpoint at this position. Ends when the broker shuts down and all requests that
    /// have begun have their response. An error stops the broker.
    fn serve(&self, endpoint: usize, context: RequestContext, connections: Accepted) -> Serving;
}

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
