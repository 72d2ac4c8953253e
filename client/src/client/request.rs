//! One request to one broker, with the client's login.

use std::pin::Pin;

use bytes::Bytes;
use caudal_proto::rpc::{Call, Method};
use caudal_proto::v1::Reason;
use prost::Message;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};

use super::Client;
use crate::config::GRPC_MESSAGE_BYTES_MAX;
use crate::connection::{Channel, Connection, cause};
use crate::error::{Error, ErrorKind};
use crate::security::Authorization;
use crate::topic_wire::malformed;

/// Boxed, so that the code behind it is compiled once, and not again for each method and application.
pub(super) type PendingResponse<'a> = Pin<Box<dyn Future<Output = Result<Bytes, Error>> + Send + 'a>>;

pub(super) async fn send_on(channel: Channel, call: &Call) -> Result<Bytes, Status> {
    call.send(channel, MetadataMap::new(), GRPC_MESSAGE_BYTES_MAX).await
}

pub(super) fn decode<R: Message + Default>(response: Bytes) -> Result<R, Error> {
    R::decode(response).map_err(|error| malformed(&error.to_string()))
}

/// Which step of a request failed. Only after the last one can the request have had an effect.
pub(super) enum Failed {
    Connection(Error),
    Login(Error),
    Request(Error),
}

impl Failed {
    /// A connection that has ended is opened again by the next call, so each step can fail for that.
    fn or_connection(error: Error, step: fn(Error) -> Failed) -> Failed {
        match cause::<tonic::ConnectError>(&error) {
            Some(failed) => Failed::Connection(cause::<Error>(failed).unwrap_or(&error).clone()),
            None if error.reason() == Some(Reason::WrongCluster) => Failed::Connection(error),
            None => step(error),
        }
    }
}

impl Client {
    /// Makes one attempt of a unary call on the broker at `address`.
    pub(crate) async fn call_at<Q: Message + 'static, R: Message + Default>(
        &self,
        address: &str,
        connection: Connection,
        method: Method<Q, R>,
        request: Q,
    ) -> Result<R, Error> {
        decode(self.send_to(address, connection, method.call(request)).await?)
    }

    fn send_to<'a>(&'a self, address: &'a str, connection: Connection, call: Call) -> PendingResponse<'a> {
        Box::pin(async move { self.request(address, connection, |channel| send_on(channel, &call)).await })
    }

    /// Like [`Client::request`], over a connection of its own. The broker must answer within the connect timeout.
    pub(crate) async fn open<T, Fut>(
        &self,
        address: &str,
        what: &str,
        attempt: impl Fn(Channel) -> Fut,
    ) -> Result<T, Error>
    where
        Fut: Future<Output = Result<T, Status>>,
    {
        let (connection, limit) = (self.new_connection(address).await?, self.config().connect_timeout);
        let late = |_| {
            Error::new(ErrorKind::Unreachable, format!("{address} did not open a {what} within {limit:?}"))
        };
        tokio::time::timeout(limit, self.request(address, connection, attempt)).await.map_err(late)?
    }

    /// Makes a call or opens a stream. If the broker does not accept the login, as after its restart, the credentials are
    /// renewed and `attempt` is called once more. The same happens if it belongs to another cluster, which may be a
    /// rebuilt one. A request that is refused for either reason has had no effect.
    async fn request<T, Fut>(
        &self,
        address: &str,
        connection: Connection,
        attempt: impl Fn(Channel) -> Fut,
    ) -> Result<T, Error>
    where
        Fut: Future<Output = Result<T, Status>>,
    {
        let outcome = self.try_request(address, connection, &attempt).await;
        outcome.map_err(|(Failed::Connection(error) | Failed::Login(error) | Failed::Request(error))| error)
    }

    pub(super) async fn try_request<T, Fut>(
        &self,
        address: &str,
        mut connection: Connection,
        attempt: &impl Fn(Channel) -> Fut,
    ) -> Result<T, Failed>
    where
        Fut: Future<Output = Result<T, Status>>,
    {
        let failed = |status| Failed::or_connection(Error::status(address, status), Failed::Request);
        let no_login = |error| Failed::or_connection(error, Failed::Login);
        let header = self.headers(&connection).await.map_err(no_login)?;
        let status = match attempt(Channel::new(connection.clone(), header)).await {
            Ok(response) => return Ok(response),
            Err(status) => status,
        };
        let needs_connection = match self.security().filter(|_| status.code() == Code::Unauthenticated) {
            // Only a new connection shows a new certificate.
            Some(security) => Box::pin(security.renew(&connection)).await.map_err(no_login)?.is_empty(),
            None => match failed(status) {
                // The connection was opened again without a check, and a new one gets that check.
                Failed::Connection(error) if error.reason() == Some(Reason::WrongCluster) => {
                    self.known().misdirected += 1;
                    true
                }
                other => return Err(other),
            },
        };
        if needs_connection {
            self.known().channels.remove(address);
            connection = Box::pin(self.new_connection(address)).await.map_err(Failed::Connection)?;
        }
        let header = self.headers(&connection).await.map_err(no_login)?;
        attempt(Channel::new(connection, header)).await.map_err(failed)
    }

    /// A caller that keeps a connection must replace it when this number has changed during a request.
    pub(crate) fn misdirected_connections(&self) -> u64 {
        self.known().misdirected
    }

    /// The login for this broker, and the cluster's id.
    async fn headers(&self, connection: &Connection) -> Result<Authorization, Error> {
        let login = match self.security() {
            // Boxed, so that a login does not enlarge the future of every call.
            Some(security) => Box::pin(security.authorization(connection)).await?,
            None => Authorization::default(),
        };
        Ok(login.for_cluster(self.known().cluster_id.clone()))
    }
}
