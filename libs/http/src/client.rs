//! Opens connections, directly or through a proxy, and sends requests.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_net::dial::{self, Unconfirmed};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1;
use hyper::header::{HOST, PROXY_AUTHORIZATION};
use hyper::{Request, Response, Uri};
use hyper_rustls::{HttpsConnector, MaybeHttpsStream};
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpInfo;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Intercept;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tower::util::BoxCloneSyncService;
use tower::{Service, service_fn};

use crate::{Error, Proxies, host_and_port, server_name};

/// The most that a [`Connection`] buffers, which is also the limit of a response's head: a broker may have a thousand of them.
const BUFFER_BYTES_MAX: usize = 64 * 1024;

/// A stream to a server or a proxy.
type Hop = MaybeHttpsStream<TokioIo<TcpStream>>;

/// The outer TLS is that of a server behind a proxy.
type Stream = MaybeHttpsStream<Hop>;

/// Sends requests with bodies of type `B`, and keeps their connections for later ones.
pub struct Client<B> {
    pool: legacy::Client<BoxCloneSyncService<Uri, Stream, Error>, B>,
    tls: Arc<ClientConfig>,
    proxies: Arc<Proxies>,
}

/// A connection outside the pool. Dropping it closes the socket.
pub struct Connection<B> {
    sender: http1::SendRequest<B>,
    driver: JoinSet<hyper::Result<()>>,
    address: Option<Unconfirmed>,
}

impl<B: Body<Data = Bytes, Error = Infallible> + Send + Unpin + 'static> Client<B> {
    /// A client that uses no proxy.
    pub fn new(tls: ClientConfig) -> Client<B> {
        Client::with_proxies(tls, Proxies::builder().build())
    }

    /// A client that uses a proxy for the URLs that `proxies` matches.
    pub fn with_proxies(tls: ClientConfig, proxies: Proxies) -> Client<B> {
        let (tls, proxies) = (Arc::new(tls), Arc::new(proxies));
        let connector = service_fn({
            let (tls, proxies) = (Arc::clone(&tls), Arc::clone(&proxies));
            move |uri: Uri| route(proxies.intercept(&uri), uri, Arc::clone(&tls))
        });
        let pool = legacy::Client::builder(TokioExecutor::new()).build(BoxCloneSyncService::new(connector));
        Client { pool, tls, proxies }
    }

    /// Sends a request that has an absolute URL.
    ///
    /// # Errors
    /// There is no response.
    pub async fn send(&self, request: Request<B>) -> Result<Response<Incoming>, Error> {
        if let Some(proxy) = self.proxies.intercept(request.uri())
            && [request.uri(), proxy.uri()].iter().all(|uri| uri.scheme_str() == Some("http"))
        {
            return self.forward(&proxy, request).await;
        }

        let response = self.pool.request(request).await?;
        if let Some(connection) = response.extensions().get::<HttpInfo>() {
            dial::responded(connection.remote_addr());
        }
        Ok(response)
    }

    /// Whether a request that has timed out is worth repeating: see [`dial::has_better_address`].
    pub async fn has_better_address(&self, uri: &Uri) -> bool {
        let proxy = self.proxies.intercept(uri);
        let (host, port) = host_and_port(proxy.as_ref().map_or(uri, Intercept::uri));
        dial::has_better_address(host, port).await
    }

    /// Connects to one of `addresses`, for a caller that checks them and counts its sockets. `limit` applies to each address.
    ///
    /// # Errors
    /// No address accepted a connection, or the TLS handshake failed.
    pub async fn connect(
        &self,
        uri: &Uri,
        addresses: &[SocketAddr],
        limit: Duration,
    ) -> io::Result<Connection<B>> {
        let (stream, address) = open(uri, addresses, limit, &self.tls).await?;
        let mut builder = http1::Builder::new();
        let (sender, driver) =
            builder.max_buf_size(BUFFER_BYTES_MAX).handshake(stream).await.map_err(io::Error::other)?;
        Ok(Connection { sender, driver: JoinSet::from_iter([driver]), address: Some(address) })
    }

    /// Sends an unencrypted request to a proxy as it is. Most proxies allow tunnels only for HTTPS.
    async fn forward(&self, proxy: &Intercept, mut request: Request<B>) -> Result<Response<Incoming>, Error> {
        let host = request.uri().authority().map_or("", |authority| authority.as_str()).parse()?;
        request.headers_mut().entry(HOST).or_insert(host);
        if let Some(credentials) = proxy.basic_auth() {
            request.headers_mut().insert(PROXY_AUTHORIZATION, credentials.clone());
        }

        let addresses = look_up(proxy.uri()).await?;
        let mut connection = self.connect(proxy.uri(), &addresses, Duration::MAX).await?;
        let response = connection.send(request).await?;

        // The body of the response still needs the socket.
        connection.driver.detach_all();
        Ok(response)
    }
}

impl<B: Body + 'static> Connection<B> {
    /// Sends a request with its URL and headers as they are.
    ///
    /// # Errors
    /// There is no response.
    pub async fn send(&mut self, request: Request<B>) -> hyper::Result<Response<Incoming>> {
        self.sender.ready().await?;
        let response = self.sender.send_request(request).await?;
        if let Some(address) = self.address.take() {
            address.confirm();
        }
        Ok(response)
    }
}

/// Opens a stream for the pool.
async fn route(proxy: Option<Intercept>, uri: Uri, tls: Arc<ClientConfig>) -> Result<Stream, Error> {
    let Some(proxy) = proxy else { return Ok(Stream::Http(open_by_name(uri, tls).await?)) };

    let proxy_tls = Arc::clone(&tls);
    let to_proxy = BoxCloneSyncService::new(service_fn(move |uri| open_by_name(uri, Arc::clone(&proxy_tls))));
    let mut tunnel = Tunnel::new(proxy.uri().clone(), to_proxy);
    if let Some(credentials) = proxy.basic_auth() {
        tunnel = tunnel.with_auth(credentials.clone());
    }
    HttpsConnector::from((tunnel, tls)).call(uri).await
}

async fn look_up(uri: &Uri) -> io::Result<Vec<SocketAddr>> {
    let (host, port) = host_and_port(uri);
    dial::look_up(host, port).await
}

/// [`Client::send`] confirms the address.
async fn open_by_name(uri: Uri, tls: Arc<ClientConfig>) -> io::Result<Hop> {
    Ok(open(&uri, &look_up(&uri).await?, Duration::MAX, &tls).await?.0)
}

async fn open(
    uri: &Uri,
    addresses: &[SocketAddr],
    limit: Duration,
    tls: &Arc<ClientConfig>,
) -> io::Result<(Hop, Unconfirmed)> {
    if uri.scheme_str() == Some("http") {
        let (tcp, address) = dial::connect(addresses, limit).await?;
        return Ok((Hop::Http(TokioIo::new(tcp)), address));
    }

    let name = server_name(uri).filter(|_| uri.scheme_str() == Some("https"));
    let name =
        name.ok_or_else(|| io::Error::other("the URL has an unsupported scheme or an invalid host"))?;
    let connector = TlsConnector::from(Arc::clone(tls));
    let handshake = |tcp: TcpStream| connector.connect(name.clone(), TokioIo::new(TokioIo::new(tcp)));
    let (stream, address) = dial::connect_with(addresses, limit, handshake).await??;
    Ok((Hop::Https(TokioIo::new(stream)), address))
}
