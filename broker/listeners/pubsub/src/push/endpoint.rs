//! Sends POST requests over HTTP/1.1, without redirects, proxies or a client certificate.

use std::error::Error;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_net::dial::{self, Watched};
use caudal_net::tls::{RootVerifier, explain};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST, USER_AGENT};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::Push;
use super::envelope::Payload;
use super::limits::{CONNECT_WAIT, IDLE_CONNECTIONS_MAX, RESPONSE_BODY_WAIT, RESPONSE_BYTES_MAX};
use super::target::Target;

/// Why a delivery failed. All failures are handled alike, and are only logged.
pub(super) type Failure = Box<dyn Error + Send + Sync>;

/// Opens connections to allowed addresses.
pub(super) struct Connector {
    push: Push,
    context: RequestContext,
    tls: TlsConnector,
    idle: Arc<Semaphore>,
}

/// The URL of a subscription, and its idle connections.
pub(super) struct Endpoint {
    pub(super) url: String,
    idle: Mutex<Vec<(Connection, OwnedSemaphorePermit)>>,
}

struct Connection {
    sender: SendRequest<Full<Bytes>>,
    /// Dropping it closes the socket.
    _driver: JoinSet<hyper::Result<()>>,
}

impl Connector {
    pub(super) fn new(push: Push, context: RequestContext) -> Connector {
        let tls = TlsConnector::from(Arc::new(RootVerifier::system().client_builder().with_no_client_auth()));
        Connector { push, context, tls, idle: Arc::new(Semaphore::new(IDLE_CONNECTIONS_MAX)) }
    }

    async fn connect(&self, target: &Target) -> Result<Connection, Failure> {
        let addresses = self.allowed_addresses(target).await?;
        let cannot_connect = |error: std::io::Error| format!("cannot connect to {addresses:?}: {error}");
        if !target.is_tls {
            let (tcp, chosen) = dial::connect(&addresses, CONNECT_WAIT).await.map_err(cannot_connect)?;
            return Connection::over(Watched::new(tcp, chosen)).await;
        }
        let handshake = |tcp: TcpStream| self.tls.connect(target.host.clone(), tcp);
        let tls = dial::connect_with(&addresses, CONNECT_WAIT, handshake).await.map_err(cannot_connect)?;
        let (tls, chosen) = tls.map_err(|error| format!("the TLS handshake failed: {}", explain(&error)))?;
        Connection::over(Watched::new(tls, chosen)).await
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
        if timeout(RESPONSE_BODY_WAIT, discard(response.into_body())).await == Ok(true)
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
            && let Ok(response) = connection.send(target, payload).await
        {
            return Ok((connection, response));
        }
        let mut connection = connector.connect(target).await?;
        let response = connection.send(target, payload).await?;
        Ok((connection, response))
    }
}

impl Connection {
    async fn over(
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    ) -> Result<Connection, Failure> {
        let mut builder = http1::Builder::new();
        let (sender, driver) =
            builder.max_buf_size(RESPONSE_BYTES_MAX).handshake(TokioIo::new(stream)).await?;
        Ok(Connection { sender, _driver: JoinSet::from_iter([driver]) })
    }

    async fn send(&mut self, target: &Target, payload: &Payload) -> Result<Response<Incoming>, Failure> {
        let request = Request::post(&target.path)
            .header(HOST, &target.authority)
            .header(CONTENT_TYPE, payload.content_type)
            .header(CONTENT_LENGTH, payload.body.len())
            .header(USER_AGENT, concat!("caudal/", env!("CARGO_PKG_VERSION")))
            .body(Full::new(payload.body.clone()))?;
        self.sender.ready().await?;
        Ok(self.sender.send_request(request).await?)
    }
}

/// Whether the body was read to its end.
async fn discard(body: Incoming) -> bool {
    Limited::new(body, RESPONSE_BYTES_MAX).collect().await.is_ok()
}
