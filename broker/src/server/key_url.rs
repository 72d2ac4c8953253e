//! Downloads an OpenID provider's key set over HTTPS, within limits of time and size.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use caudal_net::dial;
use caudal_net::tls::{RootVerifier, explain};
use hyper::body::Body;
use hyper::header::{ACCEPT, HOST, LOCATION, USER_AGENT};
use hyper::{Request, Response, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::limits::{OIDC_FETCH_MS, OIDC_KEYS_BYTES_MAX};

/// A valid `oidc.keys_url`.
pub(super) struct KeyUrl {
    uri: Uri,
    name: ServerName<'static>,
}

impl KeyUrl {
    pub(super) fn parse(text: &str) -> Result<KeyUrl, &'static str> {
        let invalid = "write the provider's jwks_uri as https://HOST/PATH; keys are only fetched over TLS";
        let uri: Uri = text.parse().map_err(|_| invalid)?;
        let host = uri.host().filter(|_| uri.scheme_str() == Some("https")).ok_or(invalid)?;
        // Anything else in the authority is a login, or a port that is not valid.
        let expected = uri.port_u16().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"));
        if uri.authority().is_none_or(|authority| authority.as_str() != expected) {
            return Err(invalid);
        }
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(|_| invalid)?;
        Ok(KeyUrl { uri, name })
    }

    /// The body of the response. Redirects are not followed: the operator chooses the host that is trusted.
    pub(super) async fn get(&self, verifier: RootVerifier) -> Result<String, String> {
        let fetched = timeout(Duration::from_millis(OIDC_FETCH_MS), self.exchange(verifier)).await;
        fetched.map_err(|_| format!("no complete response within {} s", OIDC_FETCH_MS / 1000))?
    }

    async fn exchange(&self, verifier: RootVerifier) -> Result<String, String> {
        let cannot_connect = |error: std::io::Error| format!("cannot connect: {error}");
        let (host, port) = dial::host_and_port(&self.uri);
        let addresses = dial::look_up(host, port).await.map_err(cannot_connect)?;
        let connector = TlsConnector::from(Arc::new(verifier.client_builder().with_no_client_auth()));
        let handshake = |tcp: TcpStream| connector.connect(self.name.clone(), tcp);
        let connected = dial::connect_with(&addresses, Duration::MAX, handshake).await;
        let (tls, chosen) = connected.map_err(cannot_connect)?.map_err(|error| {
            format!("the TLS handshake failed: {}; oidc.ca_file sets the trusted CAs", explain(&error))
        })?;

        let stream = TokioIo::new(dial::Watched::new(tls, chosen));
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(stream).await.map_err(http_error)?;
        let request = Request::get(self.uri.path_and_query().map_or("/", |path| path.as_str()))
            .header(HOST, self.uri.authority().map_or("", |authority| authority.as_str()))
            .header(ACCEPT, "application/jwk-set+json, application/json")
            .header(USER_AGENT, concat!("caudal/", env!("CARGO_PKG_VERSION")))
            .body(String::new())
            .map_err(|error| error.to_string())?;
        let response = async { body(sender.send_request(request).await.map_err(http_error)?).await };
        tokio::select! {
            biased;
            body = response => body,
            Err(error) = connection => Err(http_error(error)),
        }
    }
}

impl std::fmt::Display for KeyUrl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.uri.fmt(f)
    }
}

async fn body(mut response: Response<hyper::body::Incoming>) -> Result<String, String> {
    let status = response.status();
    if status != StatusCode::OK {
        return Err(match response.headers().get(LOCATION).and_then(|target| target.to_str().ok()) {
            Some(target) => format!("it redirects to {target:.200}: set oidc.keys_url to the final address"),
            None => format!("the response has HTTP status {status}"),
        });
    }
    let mut bytes = Vec::new();
    while let Some(frame) = poll_fn(|context| Pin::new(response.body_mut()).poll_frame(context)).await {
        bytes.extend_from_slice(&frame.map_err(http_error)?.into_data().unwrap_or_default());
        if bytes.len() > OIDC_KEYS_BYTES_MAX {
            return Err(format!("the response is larger than {OIDC_KEYS_BYTES_MAX} bytes"));
        }
    }
    String::from_utf8(bytes).map_err(|_| "the response is not text".to_owned())
}

fn http_error(error: hyper::Error) -> String {
    format!("the HTTP request failed: {error}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_https_urls_without_a_login_are_valid() {
        for valid in ["https://idp.example/keys?appid=1", "https://[::1]:8443/keys", "https://idp.example"] {
            assert!(KeyUrl::parse(valid).is_ok(), "{valid}");
        }
        for invalid in [
            "http://idp.example/keys",
            "idp.example",
            "/keys",
            "https://a:b@idp.example/",
            "https://a:99999/",
        ] {
            assert!(KeyUrl::parse(invalid).is_err(), "{invalid}");
        }
    }
}
