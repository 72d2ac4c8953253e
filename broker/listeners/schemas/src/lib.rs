//! Confluent's REST API for the schema registry. Any broker serves any request.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod call;
mod error;
mod limits;
mod routes;
mod schemas;
mod server;
mod settings;
mod subjects;

use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::listener::{Accepted, Config, Endpoint, Greeting, Listener, Port, Protocol, Serving};

pub use self::routes::methods;
use self::server::Server;

/// The shortest request line has 16 bytes.
pub const PROTOCOL: Protocol = Protocol {
    name: "registry",
    greeting: Greeting { key: "registry.listen", first: b'P', bytes: 16 },
    tls: Port::Registry,
};

pub struct RegistryListener {
    endpoint: Option<Endpoint>,
    hosts: Vec<String>,
}

impl RegistryListener {
    pub fn new(config: &Config) -> RegistryListener {
        let optional = config.registry_by_default;
        RegistryListener {
            endpoint: config.registry_listen.map(|address| Endpoint { address, advertised: None, optional }),
            hosts: [config.hosts(), config.http_hosts.clone()].concat(),
        }
    }
}

impl Listener for RegistryListener {
    fn protocol(&self) -> Protocol {
        PROTOCOL
    }

    fn endpoints(&self) -> Vec<Endpoint> {
        Vec::from_iter(self.endpoint.clone())
    }

    fn serve(&self, _: usize, context: RequestContext, connections: Accepted) -> Serving {
        let server = Arc::new(Server::new(context.clone(), self.hosts.clone()));
        caudal_broker_transport::serve(PROTOCOL.name, context, server, connections)
    }
}
