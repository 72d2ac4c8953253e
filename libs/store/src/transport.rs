//! The HTTP client of `object_store`, with timeouts, TLS and a proxy. Its default client would add some thirty crates.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use caudal_net::dial::{self, Accepted};
use http::header::IF_NONE_MATCH;
use http::{Method, Request, StatusCode, Uri};
use http_body_util::{BodyExt, BodyStream, Limited, StreamBody};
use hyper::body::Incoming;
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpInfo;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::{TokioExecutor, TokioIo};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody,
    HttpService,
};
use object_store::{ClientConfigKey, ClientOptions};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_stream::StreamExt;

use crate::checksum::Checksum;
use crate::failure::Failure;
use crate::limits::ERROR_BYTES_MAX;
use crate::providers::is_true;
use crate::proxy::{self, Sent};
use crate::upload::{Upload, unless_stalled};
use crate::url::Provider;
use crate::{OpenError, Settings, tls};

type Connector = dial::HttpConnector<HttpsConnector<Accepted<TokioIo<TcpStream>>>>;

/// Sends requests. Every response other than a success becomes a [`Failure`].
#[derive(Clone)]
pub(crate) struct Transport {
    tls: Arc<rustls::ClientConfig>,
    direct: Client<Connector, Upload>,
    proxy: Arc<Matcher>,
    proxied: OnceLock<Client<HttpsConnector<Tunnel<Connector>>, Upload>>,
    timeout: Duration,
    provider: Provider,
    allows_http: bool,
    allows_imds_v1: bool,
    peer: Peer,
}

/// What a transport talks to. The same status means different things: only a bucket can report a missing object.
#[derive(Clone)]
enum Peer {
    Credentials,
    Bucket(Checksum),
}

impl Transport {
    /// A transport for the services that issue credentials.
    pub(crate) fn new(settings: &Settings, provider: Provider) -> Result<Transport, OpenError> {
        let tls = Arc::new(tls::configure(settings, provider)?);
        Ok(Transport {
            direct: Client::builder(TokioExecutor::new()).build(connector(&tls)),
            tls,
            proxy: Arc::new(proxy::matcher(settings, provider)),
            proxied: OnceLock::new(),
            timeout: settings.timeout,
            provider,
            allows_http: false,
            allows_imds_v1: settings.get("AWS_IMDSV1_FALLBACK").is_some_and(is_true),
            peer: Peer::Credentials,
        })
    }

    /// The same transport for the bucket itself.
    pub(crate) fn for_bucket(&self, checksum: Checksum) -> Transport {
        Transport { peer: Peer::Bucket(checksum), ..self.clone() }
    }

    async fn send(&self, request: Request<Upload>) -> Sent {
        let Some(proxy) = self.proxy.intercept(request.uri()) else {
            return Ok(self.direct.request(request).await?);
        };
        if request.uri().scheme_str() == Some("http") && proxy.uri().scheme_str() == Some("http") {
            return proxy::forward(&proxy, request).await;
        }
        let client = self.proxied.get_or_init(|| {
            let mut tunnel = Tunnel::new(proxy.uri().clone(), connector(&self.tls));
            if let Some(credentials) = proxy.basic_auth() {
                tunnel = tunnel.with_auth(credentials.clone());
            }
            Client::builder(TokioExecutor::new()).build(HttpsConnector::from((tunnel, Arc::clone(&self.tls))))
        });
        Ok(client.request(request).await?)
    }

    /// The URL of the proxy, if one is used for this request.
    fn first_hop(&self, uri: &Uri) -> Uri {
        self.proxy.intercept(uri).map_or_else(|| uri.clone(), |proxy| proxy.uri().clone())
    }

    fn unreachable(&self, failure: Failure) -> Failure {
        match self.peer {
            Peer::Credentials => failure.during_authentication(),
            Peer::Bucket(_) => failure,
        }
    }

    /// A body that fails if it makes no progress within the timeout.
    fn watched(&self, body: Incoming, host: String) -> HttpResponseBody {
        let frames = BodyStream::new(body).timeout(self.timeout).map(move |frame| match frame {
            Ok(frame) => frame.map_err(|error| HttpError::from(Failure::of_body(&host, &error))),
            Err(_) => Err(Failure::timeout(&host).into()),
        });
        HttpResponseBody::new(StreamBody::new(frames))
    }
}

fn connector(tls: &Arc<rustls::ClientConfig>) -> Connector {
    let tls = Arc::clone(tls);
    Connector::new(move |tcp| HttpsConnector::from((Accepted(Some(TokioIo::new(tcp))), Arc::clone(&tls))))
}

impl HttpConnector for Transport {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let allows_http =
            options.get_config_value(&ClientConfigKey::AllowHttp).is_some_and(|it| is_true(&it));
        Ok(HttpClient::new(Transport { allows_http, ..self.clone() }))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let authority = request.uri().authority().and_then(|it| it.as_str().rsplit('@').next());
        let host = authority.unwrap_or_default().to_owned();
        if request.uri().scheme_str() != Some("https") && !self.allows_http {
            return Err(Failure::Unencrypted { host, prefix: self.provider.prefix() }.into());
        }
        let may_fall_back = self.allows_imds_v1
            && matches!(self.peer, Peer::Credentials)
            && request.uri().path() == "/latest/api/token";
        let is_conditional = request.method() == Method::PUT && request.headers().contains_key(IF_NONE_MATCH);
        // The parts are not joined, which would double the memory of a large file.
        let mut frames = request.body().clone();
        let mut body = Vec::new();
        while let Some(frame) = frames.frame().await {
            body.extend(frame?.into_data());
        }
        if let Peer::Bucket(checksum) = &self.peer
            && request.method() == Method::PUT
        {
            let added = checksum.add(&mut request, &body).await;
            added.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
        }
        let request = request.map(|_| ());
        let attempt =
            || unless_stalled(body.clone(), self.timeout, |body| self.send(request.clone().map(|()| body)));
        let mut response = attempt().await;
        // `object_store` does not retry after a whole timeout.
        if response.is_none() && dial::has_better_address(&self.first_hop(request.uri())).await {
            response = attempt().await;
        }
        let response = response.ok_or_else(|| self.unreachable(Failure::timeout(&host)))?;
        let response = response.map_err(|error| self.unreachable(Failure::of_connection(&host, &*error)))?;
        if let Some(connection) = response.extensions().get::<HttpInfo>() {
            dial::responded(connection.remote_addr());
        }
        let status = response.status();
        // `object_store` must see this status to continue without a token.
        if status.is_success() || (may_fall_back && status == StatusCode::FORBIDDEN) {
            return Ok(response.map(|body| self.watched(body, host)));
        }
        let body =
            timeout(self.timeout, BodyExt::collect(Limited::new(response.into_body(), ERROR_BYTES_MAX)))
                .await;
        let body = body.ok().and_then(Result::ok).unwrap_or_default().to_bytes();
        Err(HttpError::from(match self.peer {
            Peer::Credentials => Failure::of_credentials(host, status, &body),
            Peer::Bucket(_) if is_conditional => {
                Failure::of_response(host, status, &body).during_conditional_write()
            }
            Peer::Bucket(_) => Failure::of_response(host, status, &body),
        }))
    }
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transport").finish_non_exhaustive()
    }
}
