//! Sends POST requests over HTTP/1.1, without redirects, proxies or a client certificate.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_http::{Client, read_body};
use caudal_net::tls::{RootVerifier, explain};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST, USER_AGENT};
use hyper::{Request, Response};
use parking_lot::Mutex;
use tokio::net::lookup_host;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::Push;
use super::envelope::Payload;
use super::limits::{CONNECT_WAIT, IDLE_CONNECTIONS_MAX, RESPONSE_BODY_WAIT, RESPONSE_BYTES_MAX};
use super::target::Target;

/// Why a delivery failed. All failures are handled alike, and are only logged.
pub(super) type Failure = caudal_http::Error;

type Connection = caudal_http::Connection<Full<Bytes>>;

/// Opens connections to allowed addresses.
pub(super) struct Connector {
    push: Push,
    context: RequestContext,
    client: Client<Full<Bytes>>,
    idle: Arc<Semaphore>,
}

/// The URL of a subscription, and its idle connections.
pub(super) struct Endpoint {
    pub(super) url: String,
    idle: Mutex<Vec<(Connection, OwnedSemaphorePermit)>>,
}

impl Connector {
    pub(super) fn new(push: Push, context: RequestContext) -> Connector {
        let client = Client::new(RootVerifier::system().client_builder().with_no_client_auth());
        Connector { push, context, client, idle: Arc::new(Semaphore::new(IDLE_CONNECTIONS_MAX)) }
    }

    async fn connect(&self, target: &Target) -> Result<Connection, Failure> {
        let addresses = self.allowed_addresses(target).await?;
        let connected = self.client.connect(&target.uri, &addresses, CONNECT_WAIT).await;
        connected.map_err(|error| format!("cannot connect to {addresses:?}: {}", explain(&error)).into())
    }

    /// The name is resolved once, so the addresses that are checked are the ones that are used.
    async fn allowed_addresses(&self, target: &Target) -> Result<Vec<SocketAddr>, Failure> {
        self.push.rules.check_target(target)?;
        let resolved = lookup_host((target.host.to_str().into_owned(), target.port)).await?;
        let addresses: Vec<IpAddr> = resolved.map(|address| address.ip().to_canonical()).collect();
        let brokers = self.brokers_on(target.port, &addresses).await;
        let mut allowed = Vec::new();
        for address in &addresses {
            if self.push.rules.allows(target, *address, &brokers) {
                allowed.push(SocketAddr::new(*address, target.port));
            }
        }
        if allowed.is_empty() {
            let why = format!(
                "its addresses {addresses:?} are not allowed by pubsub.push.allow, or are a broker's"
            );
            return Err(why.into());
        }
        Ok(allowed)
    }

    /// If any broker uses this port: the addresses of all brokers, and those `candidates` that belong to this machine.
    async fn brokers_on(&self, port: u16, candidates: &[IpAddr]) -> Vec<IpAddr> {
        let mut advertised = Vec::new();
        for broker in self.context.brokers() {
            advertised.extend((0..).map_while(|endpoint| self.context.kafka_address(broker.id, endpoint)));
            advertised.extend([broker.address, broker.peer_address]);
        }
        let suffix = format!(":{port}");
        if !self.push.ports.contains(&port) && !advertised.iter().any(|address| address.ends_with(&suffix)) {
            return Vec::new();
        }
        let is_local = |address: &IpAddr| address.is_loopback() || UdpSocket::bind((*address, 0)).is_ok();
        let mut addresses: Vec<IpAddr> = candidates.iter().copied().filter(is_local).collect();
        for address in advertised {
            addresses.extend(lookup_host(address).await.into_iter().flatten().map(|resolved| resolved.ip()));
        }
        addresses
    }
}

impl Endpoint {
    pub(super) fn new(url: &str) -> Endpoint {
        Endpoint { url: url.to_owned(), idle: Mutex::default() }
    }

    pub(super) fn close_idle_connections(&self) {
        self.idle.lock().clear();
    }

    /// Succeeds if the endpoint acknowledges the message before the deadline.
    pub(super) async fn post(
        &self,
        connector: &Connector,
        payload: &Payload,
        deadline: Duration,
    ) -> Result<(), Failure> {
        let target = Target::parse(&self.url)?;
        let exchanged = timeout(deadline, self.exchange(connector, &target, payload)).await;
        let exchanged = exchanged.unwrap_or_else(|_| Err("no response within the ack deadline".into()));
        let (connection, response) = exchanged.map_err(|why| format!("{}: {why}", target.authority))?;
        let status = response.status();
        let body = timeout(RESPONSE_BODY_WAIT, read_body(response.into_body(), RESPONSE_BYTES_MAX)).await;
        if matches!(body, Ok(Ok(_)))
            && let Ok(permit) = Arc::clone(&connector.idle).try_acquire_owned()
        {
            self.idle.lock().push((connection, permit));
        }
        match status.as_u16() {
            200 | 201 | 202 | 204 => Ok(()),
            _ => Err(format!("{} responded with HTTP status {status}", target.authority).into()),
        }
    }

    async fn exchange(
        &self,
        connector: &Connector,
        target: &Target,
        payload: &Payload,
    ) -> Result<(Connection, Response<Incoming>), Failure> {
        let idle = self.idle.lock().pop().map(|(connection, _)| connection);
        // A server may close an idle connection at any moment, so a failure on one is not yet a failed delivery.
        if let Some(mut connection) = idle
            && let Ok(response) = send(&mut connection, target, payload).await
        {
            return Ok((connection, response));
        }
        let mut connection = connector.connect(target).await?;
        let response = send(&mut connection, target, payload).await?;
        Ok((connection, response))
    }
}

async fn send(
    connection: &mut Connection,
    target: &Target,
    payload: &Payload,
) -> Result<Response<Incoming>, Failure> {
    let request = Request::post(&target.path)
        .header(HOST, &target.authority)
        .header(CONTENT_TYPE, payload.content_type)
        .header(CONTENT_LENGTH, payload.body.len())
        .header(USER_AGENT, concat!("caudal/", env!("CARGO_PKG_VERSION")))
        .body(Full::new(payload.body.clone()))?;
    Ok(connection.send(request).await?)
}
