//! Connections for hyper's pooling client, whose own connector tries the addresses of one family only in sequence.

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::net::TcpStream;
use tonic::codegen::http::Uri;
use tonic::codegen::{BoxFuture, Service, StdError};

use super::{HANDSHAKE_PATIENCE, connect_with, look_up, order, within};

/// The caller limits the time of a request, and passes the address of each response to [`responded`](super::responded).
pub struct HttpConnector<S>(Arc<dyn Fn(TcpStream) -> S + Send + Sync>);

impl<S> HttpConnector<S> {
    /// `secure` returns a connector that adds TLS to an [`Accepted`] stream, if the URL asks for it.
    pub fn new(secure: impl Fn(TcpStream) -> S + Send + Sync + 'static) -> HttpConnector<S> {
        HttpConnector(Arc::new(secure))
    }
}

impl<S> Clone for HttpConnector<S> {
    fn clone(&self) -> Self {
        HttpConnector(Arc::clone(&self.0))
    }
}

impl<S> Service<Uri> for HttpConnector<S>
where
    S: Service<Uri, Error = StdError> + 'static,
    S::Response: Send,
    S::Future: Send,
{
    type Response = S::Response;
    type Error = StdError;
    type Future = BoxFuture<S::Response, StdError>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let secure = Arc::clone(&self.0);
        Box::pin(async move {
            let (host, port) = host_and_port(&uri);
            let addresses = look_up(host, port).await?;
            let handshake = move |tcp: TcpStream| -> BoxFuture<S::Response, StdError> {
                Box::pin(secure(tcp).call(uri.clone()))
            };
            let (stream, _) = connect_with(&addresses, Duration::MAX, handshake).await??;
            Ok(stream)
        })
    }
}

/// A connector that hands over one stream that is already open.
#[derive(Debug)]
pub struct Accepted<T>(pub Option<T>);

impl<T> Service<Uri> for Accepted<T> {
    type Response = T;
    type Error = io::Error;
    type Future = std::future::Ready<io::Result<T>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        std::future::ready(self.0.take().ok_or_else(|| io::ErrorKind::NotConnected.into()))
    }
}

/// Whether a request that has timed out is worth repeating: an address of its host is silent, and another one may not be.
///
/// Without TLS there is no handshake, so only a request shows that an address is silent.
pub async fn has_better_address(uri: &Uri) -> bool {
    let (host, port) = host_and_port(uri);
    let addresses = within(HANDSHAKE_PATIENCE, look_up(host, port)).await.unwrap_or_default();
    addresses.iter().any(order::is_silent) && !addresses.iter().all(order::is_silent)
}

/// The target of an HTTP or HTTPS URL, for [`look_up`].
pub fn host_and_port(uri: &Uri) -> (&str, u16) {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let default_port = if uri.scheme_str() == Some("https") { 443 } else { 80 };
    (host, uri.port_u16().unwrap_or(default_port))
}
