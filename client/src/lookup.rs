//! Looks up the names of brokers, so that a slow name server does not make every connection attempt time out.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::time::Duration;

use caudal_proto::resolver::Resolver;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use tokio::net::TcpStream;
use tonic::codegen::{BoxFuture, Service};

use crate::config::LOOKUP_AGE_MAX;

pub(crate) static RESOLVER: Resolver = Resolver::new(LOOKUP_AGE_MAX);

/// Connects to `HOST:PORT`.
pub(crate) async fn connect(address: &str) -> io::Result<TcpStream> {
    TcpStream::connect(RESOLVER.resolve(address).await?.as_slice()).await
}

/// The connector that tonic would use, except for its lookups.
pub(crate) fn plaintext_connector(connect_timeout: Duration) -> HttpConnector<Lookup> {
    let mut connector = HttpConnector::new_with_resolver(Lookup);
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(connect_timeout));
    connector
}

#[derive(Clone)]
pub(crate) struct Lookup;

impl Service<Name> for Lookup {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = BoxFuture<Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        // The connector sets the port.
        let address = format!("{name}:0");
        Box::pin(async move { RESOLVER.resolve(&address).await.map(Vec::into_iter) })
    }
}
