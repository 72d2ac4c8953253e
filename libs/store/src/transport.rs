//! The HTTP client of `object_store`, with timeouts, TLS and a proxy. Its default client would add some thirty crates.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use caudal_http::{Client, read_body};
use http::header::IF_NONE_MATCH;
use http::{Method, StatusCode};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::Incoming;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody,
    HttpService,
};
use object_store::{ClientConfigKey, ClientOptions};
use tokio::time::timeout;
use tokio_stream::StreamExt;

use crate::checksum::Checksum;
use crate::failure::Failure;
use crate::limits::ERROR_BYTES_MAX;
use crate::providers::is_true;
use crate::upload::{Upload, unless_stalled};
use crate::url::Provider;
use crate::{OpenError, Settings, proxy, tls};

/// Sends requests. Every response other than a success becomes a [`Failure`].
#[derive(Clone)]
pub(crate) struct Transport {
    client: Arc<Client<Upload>>,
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
        let client =
            Client::with_proxies(tls::configure(settings, provider)?, proxy::matcher(settings, provider));
        Ok(Transport {
            client: Arc::new(client),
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
        let attempt = || {
            unless_stalled(body.clone(), self.timeout, |body| {
                self.client.send(request.clone().map(|()| body))
            })
        };
        let mut response = attempt().await;
        // `object_store` does not retry after a whole timeout.
        if response.is_none() && self.client.has_better_address(request.uri()).await {
            response = attempt().await;
        }
        let response = response.ok_or_else(|| self.unreachable(Failure::timeout(&host)))?;
        let response = response.map_err(|error| self.unreachable(Failure::of_connection(&host, &*error)))?;
        let status = response.status();
        // `object_store` must see this status to continue without a token.
        if status.is_success() || (may_fall_back && status == StatusCode::FORBIDDEN) {
            return Ok(response.map(|body| self.watched(body, host)));
        }
        let body = timeout(self.timeout, read_body(response.into_body(), ERROR_BYTES_MAX)).await;
        let body = body.ok().and_then(Result::ok).unwrap_or_default();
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
