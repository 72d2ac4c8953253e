//! A cluster key in a file, for brokers with TLS, and connections to them.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::task::{Context, Poll};

use caudal_net::authority::{Authority, ClusterKey, KEY_FILE, Role};
use caudal_net::tls::{self, ALPN_H2, PinnedVerifier};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::codegen::{BoxFuture, Service};
use tonic::transport::{Channel, Endpoint, Uri};

/// A key file. Brokers get it by [`KeyFile::setting`].
pub struct KeyFile {
    /// Where it is.
    pub path: PathBuf,
    /// What it holds.
    pub key: ClusterKey,
}

impl KeyFile {
    /// Draws a key, and writes it to `cluster.key` in `folder`.
    pub fn create(folder: &Path) -> io::Result<KeyFile> {
        let first = Authority::generate().map_err(io::Error::other)?;
        let mut file = KeyFile { path: folder.join(KEY_FILE), key: first.clone().into() };
        std::fs::create_dir_all(folder)?;
        file.replace(&[&first])?;
        Ok(file)
    }

    /// Replaces the file by one with these keys.
    pub fn replace(&mut self, keys: &[&Authority]) -> io::Result<()> {
        let text: String = keys.iter().map(|key| key.secret_line()).collect();
        self.key = ClusterKey::parse(&text).map_err(io::Error::other)?;
        let next = tempfile::NamedTempFile::new_in(self.path.with_file_name(""))?;
        std::fs::write(&next, text)?;
        next.persist(&self.path)?;
        Ok(())
    }

    /// `security.key=…`, a broker's setting.
    pub fn setting(&self) -> String {
        format!("security.key={}", self.path.display())
    }

    /// A client with a certificate for `role`.
    pub fn client(&self, role: Role) -> ClientConfig {
        tls::key_holder(&self.key, role).expect("a key makes certificates")
    }

    /// A client that knows the key's hash, and has no certificate.
    pub fn anonymous(&self) -> ClientConfig {
        let verifier = Arc::new(PinnedVerifier::new(self.key.hashes()));
        tls::client_builder().dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth()
    }

    /// A gRPC connection as operator.
    pub fn operator(&self, address: &str) -> Channel {
        channel(address, self.client(Role::Operator))
    }
}

/// A TLS connection to any listener at IP:PORT.
pub async fn connect(address: &str, client: ClientConfig) -> io::Result<TlsStream<TcpStream>> {
    let tcp = TcpStream::connect(address).await?;
    tcp.set_nodelay(true)?;
    TlsConnector::from(Arc::new(client)).connect(tcp.peer_addr()?.ip().into(), tcp).await
}

/// A gRPC connection over TLS; it is opened with the first request.
pub fn channel(address: &str, mut client: ClientConfig) -> Channel {
    client.alpn_protocols = vec![ALPN_H2.to_vec()];
    Endpoint::from_static("http://broker").connect_with_connector_lazy(Connector(address.to_owned(), client))
}

struct Connector(String, ClientConfig);

impl Service<Uri> for Connector {
    type Response = TokioIo<TlsStream<TcpStream>>;
    type Error = io::Error;
    type Future = BoxFuture<Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let (address, client) = (self.0.clone(), self.1.clone());
        Box::pin(async move { connect(&address, client).await.map(TokioIo::new) })
    }
}
