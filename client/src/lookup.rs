//! Looks up the names of brokers, so that a slow name server does not make every connection attempt time out, and connects to them.

use std::io;
use std::task::{Context, Poll};
use std::time::Duration;

use caudal_net::dial::{self, Watched};
use caudal_net::resolver::Resolver;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tonic::codegen::{BoxFuture, Service};
use tonic::transport::Uri;

use crate::config::LOOKUP_AGE_MAX;

pub(crate) static RESOLVER: Resolver = Resolver::new(LOOKUP_AGE_MAX);

/// Connects to `HOST:PORT`. `limit` applies to each of its addresses.
pub(crate) async fn connect(address: &str, limit: Duration) -> io::Result<Watched<TcpStream>> {
    let addresses = RESOLVER.resolve(address).await?;
    let (tcp, chosen) = dial::connect(&addresses, limit).await?;
    Ok(Watched::new(tcp, chosen))
}

/// Opens connections without TLS. A channel calls it again whenever its connection has ended.
pub(crate) struct PlaintextConnector {
    pub(crate) address: String,
    pub(crate) limit: Duration,
}

impl Service<Uri> for PlaintextConnector {
    type Response = TokioIo<Watched<TcpStream>>;
    type Error = io::Error;
    type Future = BoxFuture<Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let address = self.address.clone();
        let limit = self.limit;
        Box::pin(async move { connect(&address, limit).await.map(TokioIo::new) })
    }
}
