//! Downloads an OpenID provider's key set over HTTPS, within limits of time and size.

use std::time::Duration;

use caudal_http::{Client, parse_url, read_body, root_cause};
use caudal_net::tls::{RootVerifier, describe};
use hyper::header::{ACCEPT, LOCATION, USER_AGENT};
use hyper::{Request, StatusCode, Uri};
use tokio::time::timeout;

use crate::limits::{OIDC_FETCH_MS, OIDC_KEYS_BYTES_MAX};

/// A valid `oidc.keys_url`.
pub(super) struct KeyUrl {
    uri: Uri,
}

impl KeyUrl {
    pub(super) fn parse(text: &str) -> Result<KeyUrl, &'static str> {
        let invalid = "write the provider's jwks_uri as https://HOST/PATH; keys are only fetched over TLS";
        let uri = parse_url(text).filter(|uri| uri.scheme_str() == Some("https")).ok_or(invalid)?;
        Ok(KeyUrl { uri })
    }

    /// The body of the response. Redirects are not followed: the operator chooses the host that is trusted.
    pub(super) async fn get(&self, verifier: RootVerifier) -> Result<String, String> {
        let fetched = timeout(Duration::from_millis(OIDC_FETCH_MS), self.exchange(verifier)).await;
        fetched.map_err(|_| format!("no complete response within {} s", OIDC_FETCH_MS / 1000))?
    }

    async fn exchange(&self, verifier: RootVerifier) -> Result<String, String> {
        let request = Request::get(&self.uri)
            .header(ACCEPT, "application/jwk-set+json, application/json")
            .header(USER_AGENT, concat!("caudal/", env!("CARGO_PKG_VERSION")))
            .body(String::new())
            .map_err(|error| error.to_string())?;
        let client = Client::new(verifier.client_builder().with_no_client_auth());
        let response = client.send(request).await.map_err(|error| explain(&error))?;

        let status = response.status();
        if status != StatusCode::OK {
            return Err(match response.headers().get(LOCATION).and_then(|target| target.to_str().ok()) {
                Some(target) => {
                    format!("it redirects to {target:.200}: set oidc.keys_url to the final address")
                }
                None => format!("the response has HTTP status {status}"),
            });
        }

        // JSON is UTF-8, and RFC 8259 lets a parser ignore a byte order mark.
        let body =
            read_body(response.into_body(), OIDC_KEYS_BYTES_MAX).await.map_err(|error| explain(&error))?;
        let text = str::from_utf8(&body).map_err(|_| "the response is not valid UTF-8")?;
        Ok(text.trim_start_matches('\u{feff}').to_owned())
    }
}

impl std::fmt::Display for KeyUrl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.uri.fmt(f)
    }
}

fn explain(error: &caudal_http::Error) -> String {
    let cause = root_cause(&**error);
    match cause.downcast_ref() {
        Some(tls) => {
            format!("the TLS handshake failed: {}; oidc.ca_file sets the trusted CAs", describe(tls))
        }
        None => format!("the HTTP request failed: {cause}"),
    }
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
