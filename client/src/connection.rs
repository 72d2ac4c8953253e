//! Connections: turns an address into an HTTP/2 channel with suitable settings.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use caudal_proto::rpc::{BROKER_HEADER, BROKER_UNREACHABLE};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response, StatusCode};
use tonic::codegen::{BoxFuture, Service, StdError};
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Endpoint;
use tonic::{ConnectError, Status};

use crate::config::{
    CONNECTION_WINDOW_BYTES, ClientConfig, FRAME_BYTES_MAX, KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT,
    STREAM_WINDOW_BYTES,
};
use crate::error::{Error, ErrorKind};
use crate::lookup::{PlaintextConnector, RESOLVER};
use crate::security::{Authorization, Connector, Security};

/// A connection to one broker. It is opened again when it has ended.
#[derive(Debug, Clone)]
pub(crate) struct Connection {
    channel: tonic::transport::Channel,
    address: Arc<str>,
    /// Set if the calls are meant for a broker that need not be the one at `address`.
    destination: Option<Destination>,
}

impl Connection {
    /// The address that was dialled.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// A direct connection that its first call opens.
    #[cfg(test)]
    pub(crate) fn lazy(address: &str) -> Connection {
        let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
        Connection { channel: endpoint.connect_lazy(), address: address.into(), destination: None }
    }
}

impl Service<Request<Body>> for Connection {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = BoxFuture<Response<Body>, StdError>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        self.channel.poll_ready(cx).map_err(StdError::from)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let detour = self.destination.map(|destination| (destination, Arc::clone(&self.address)));
        if let Some((destination, _)) = &detour {
            request.headers_mut().insert(BROKER_HEADER, destination.node.into());
        }

        let response = self.channel.call(request);
        Box::pin(async move {
            let response = response.await?;
            if let Some((destination, entry)) = detour {
                destination.check(&entry, &response)?;
            }
            Ok(response)
        })
    }
}

/// The broker to which another one passes the calls of a connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Destination {
    pub(crate) node: i32,
    /// The cluster has no other broker.
    pub(crate) is_alone: bool,
}

impl Destination {
    /// Marks the error of an address that works, but does not lead to the destination.
    const UNREACHABLE: &str = "unreachable_node";

    pub(crate) fn is_unreachable(error: &Error) -> bool {
        error.metadata().contains_key(Self::UNREACHABLE)
    }

    /// Fails unless the response is the destination's, or an error.
    fn check(self, entry: &str, response: &Response<Body>) -> Result<(), StdError> {
        let node = self.node;
        let is_success =
            response.status() == StatusCode::OK && !response.headers().contains_key("grpc-status");

        match response.headers().get(BROKER_HEADER) {
            // Nothing was sent, as when a broker refuses a direct connection.
            Some(outcome) if outcome == BROKER_UNREACHABLE => {
                let error = Error::new(ErrorKind::Unreachable, format!("{entry} cannot reach node {node}"));
                Err(ConnectError(error.with(Self::UNREACHABLE, node).into()).into())
            }
            None if is_success && !self.is_alone => {
                let why =
                    format!("it does not pass calls to node {node}: upgrade the broker at that address");
                Err(Status::unavailable(why).into())
            }
            _ => Ok(()),
        }
    }
}

/// A connection whose requests carry the client's login: see `Client::request`.
pub(crate) type Channel = InterceptedService<Connection, Authorization>;

/// A channel for one request, which sends `body` in place of the messages that tonic encodes.
pub(crate) struct WithBody {
    pub(crate) channel: Channel,
    pub(crate) body: Option<Body>,
}

impl Service<Request<Body>> for WithBody {
    type Response = <Channel as Service<Request<Body>>>::Response;
    type Error = <Channel as Service<Request<Body>>>::Error;
    type Future = <Channel as Service<Request<Body>>>::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Service::<Request<Body>>::poll_ready(&mut self.channel, cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.channel.call(request.map(|encoded| self.body.take().unwrap_or(encoded)))
    }
}

/// An endpoint for `HOST:PORT`, with settings for large frames and many bytes in flight.
fn endpoint(config: &ClientConfig, address: &str) -> Result<Endpoint, Error> {
    let invalid = |source: tonic::transport::Error| {
        Error::new(ErrorKind::Invalid, format!("{address:?} is not HOST:PORT")).caused_by(source)
    };
    if address.is_empty() || address.contains(['/', '@', ' ']) {
        return Err(Error::new(ErrorKind::Invalid, format!("{address:?} is not HOST:PORT")));
    }
    if address.starts_with(':') {
        let why = format!("{address:?} has no host: use HOST:PORT, such as localhost{address}");
        return Err(Error::new(ErrorKind::Invalid, why));
    }
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(invalid)?;
    if endpoint.uri().port().is_none() {
        return Err(Error::new(ErrorKind::Invalid, format!("{address:?} has no port: use HOST:PORT")));
    }
    let endpoint = endpoint.user_agent(config.client_id.clone()).map_err(invalid)?;
    Ok(endpoint
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES_MAX)
        .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true))
}

/// If a connection attempt takes this long, another one is started beside it. The system repeats a lost first packet only after
/// one, three and seven seconds, and the network may work again long before.
const ATTEMPT_EVERY: Duration = Duration::from_secs(1);

/// Opens a new connection to `HOST:PORT`.
///
/// # Errors
/// [`ErrorKind::Invalid`] for an address that is not valid, [`ErrorKind::Unreachable`] if no broker answers,
/// [`ErrorKind::Denied`] if either side refuses the TLS handshake.
pub(crate) async fn connect(
    config: &ClientConfig,
    security: Option<&Arc<Security>>,
    address: &str,
    destination: Option<Destination>,
) -> Result<Connection, Error> {
    let mut endpoint = endpoint(config, address)?;
    let tls = security.map(|security| Connector { security: security.clone(), address: address.to_owned() });
    // Only the requests say `https`. For such an endpoint, tonic would add its own TLS if the application enables that feature.
    if tls.is_some()
        && let Ok(origin) = format!("https://{address}").parse()
    {
        endpoint = endpoint.origin(origin);
    }
    let limit = config.connect_timeout;
    let connecting = async {
        let mut attempts = JoinSet::new();
        loop {
            let (endpoint, tls) = (endpoint.clone(), tls.clone());
            let plaintext = PlaintextConnector { address: address.to_owned(), limit };
            attempts.spawn(async move {
                match tls {
                    Some(tls) => endpoint.connect_timeout(limit).connect_with_connector(tls).await,
                    None => endpoint.connect_with_connector(plaintext).await,
                }
            });
            if let Ok(Some(Ok(outcome))) = timeout(ATTEMPT_EVERY, attempts.join_next()).await {
                return outcome;
            }
        }
    };
    // The connectors' limits also apply when a channel reconnects. This one covers all attempts.
    match timeout(limit, connecting).await {
        Ok(Ok(channel)) => Ok(Connection { channel, address: address.into(), destination }),
        Ok(Err(source)) => {
            if let Some(handshake) = cause::<Error>(&source) {
                return Err(handshake.clone());
            }
            let why = RESOLVER.problem(address).unwrap_or_else(|| root_cause(&source));
            Err(Error::new(ErrorKind::Unreachable, format!("cannot connect to {address}: {why}"))
                .caused_by(source))
        }
        Err(_) => {
            let why = RESOLVER.problem(address).unwrap_or_else(|| format!("timed out after {limit:?}"));
            Err(Error::new(ErrorKind::Unreachable, format!("cannot connect to {address}: {why}")))
        }
    }
}

/// The innermost cause, which contains the system's message.
fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

/// The first of an error's causes that has this type.
pub(crate) fn cause<T: std::error::Error + 'static>(error: &dyn std::error::Error) -> Option<&T> {
    std::iter::successors(error.source(), |cause| cause.source()).find_map(|cause| cause.downcast_ref())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_that_ignores_the_destination_does_not_respond_in_its_place() {
        let check = |is_alone, header: Option<(&str, &str)>| {
            let response =
                header.into_iter().fold(Response::builder(), |it, (name, value)| it.header(name, value));
            Destination { node: 2, is_alone }.check("a:1", &response.body(Body::empty()).unwrap())
        };

        assert!(check(false, None).unwrap_err().to_string().contains("upgrade the broker"));
        assert!(check(true, None).is_ok());
        assert!(check(false, Some((BROKER_HEADER, "reached"))).is_ok());
        assert!(check(false, Some(("grpc-status", "14"))).is_ok(), "a proxy's error stays as it is");
        assert!(check(false, Some((BROKER_HEADER, "unreachable"))).unwrap_err().is::<ConnectError>());
    }

    #[test]
    fn an_address_that_lacks_a_part_says_which() {
        let said = |address| endpoint(&ClientConfig::new("h:1"), address).map(drop).unwrap_err().to_string();
        assert!(said(":7171").contains("has no host: use HOST:PORT, such as localhost:7171"));
        for address in ["localhost", "localhost:", "7171", "h:71711"] {
            assert!(said(address).contains("has no port"), "{}", said(address));
        }
    }
}
