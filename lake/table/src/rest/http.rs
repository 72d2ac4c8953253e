//! Single requests to a catalog or to its token endpoint, and how they fail.

use std::error::Error;
use std::path::Path;

use reqwest::redirect::Policy;
use reqwest::{Certificate, Client, RequestBuilder, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;
use url::{Host, Url};

use crate::limits::{
    CATALOG_CONNECT_TIMEOUT, CATALOG_MESSAGE_CHARS, CATALOG_RESPONSE_BYTES_MAX, CATALOG_TIMEOUT,
};

/// Why a request to a catalog has failed. No case contains a secret.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the cases")]
pub enum CatalogError {
    #[error("{cause}{}", if .cause.contains("UnknownIssuer") { "; for a private CA, pass --catalog-ca" } else { "" })]
    Connection { cause: String },
    #[error("HTTP status {status}: {message}{}", advice(*.status))]
    Rejected { status: StatusCode, message: String },
    #[error("{message}")]
    Missing { message: String },
    #[error("the response does not follow Iceberg's REST protocol; check the URL")]
    Malformed,
    #[error("the response is larger than {} MiB; expire some snapshots", CATALOG_RESPONSE_BYTES_MAX >> 20)]
    TooLarge,
    #[error("cannot read the token file {path}: {source}")]
    TokenFile { path: String, source: std::io::Error },
    #[error("the token is empty, or is not a single word of ASCII characters")]
    InvalidToken,
    #[error(
        "cannot sign the request: {cause}; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use an IAM role"
    )]
    Signature { cause: String },
    #[error("cannot get an OAuth2 token from {url}: {source}")]
    OAuth2 { url: String, source: Box<CatalogError> },
}

fn advice(status: StatusCode) -> &'static str {
    match status.as_u16() {
        401 | 419 => {
            "; check CAUDAL_LAKE_CATALOG_TOKEN, CAUDAL_LAKE_CATALOG_CREDENTIAL or --catalog-token-file"
        }
        403 => "; check the user's permissions in the catalog, and for AWS also --sigv4 and the region",
        300..=399 | 404 => "; check the URL",
        _ => "",
    }
}

impl CatalogError {
    /// Whether the token is invalid or has expired.
    pub(super) fn is_unauthenticated(&self) -> bool {
        matches!(self, CatalogError::Rejected { status, .. } if matches!(status.as_u16(), 401 | 419))
    }

    /// Whether the server is throttling requests, or is restarting behind a proxy.
    pub(super) fn is_busy(&self) -> bool {
        match self {
            CatalogError::Rejected { status, .. } => matches!(status.as_u16(), 429 | 502 | 503),
            CatalogError::OAuth2 { source, .. } => source.is_busy(),
            _ => false,
        }
    }

    /// Whether the same request may succeed in a moment.
    pub(crate) fn is_temporary(&self) -> bool {
        match self {
            CatalogError::Connection { .. } => true,
            CatalogError::Rejected { status, .. } => matches!(status.as_u16(), 408 | 429 | 500 | 502..),
            CatalogError::OAuth2 { source, .. } => source.is_temporary(),
            _ => false,
        }
    }

    /// Whether it may succeed later, for example when a token has been replaced or a proxy has found its server again.
    pub(crate) fn is_retriable(&self) -> bool {
        match self {
            CatalogError::Rejected { status, .. } => {
                self.is_temporary() || matches!(status.as_u16(), 401 | 404 | 409 | 419)
            }
            CatalogError::Missing { .. } | CatalogError::TooLarge => false,
            _ => true,
        }
    }
}

impl From<reqwest::Error> for CatalogError {
    fn from(error: reqwest::Error) -> CatalogError {
        let causes = std::iter::successors(error.source(), |cause| (*cause).source());
        CatalogError::Connection {
            cause: causes.last().map_or_else(|| error.to_string(), ToString::to_string),
        }
    }
}

/// A client for the server at `url`. It follows no redirects, so that secrets reach only that server.
pub(super) fn client(url: &str, ca_file: Option<&Path>, needs_encryption: bool) -> Result<Client, String> {
    let is_plain =
        |url: &Url| !url.authority().contains('@') && url.query().is_none() && url.fragment().is_none();
    let url = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https") && is_plain(url));
    let url =
        url.ok_or("a URL must have the form http[s]://HOST[:PORT][/PATH], without credentials or a query")?;
    let is_loopback = match url.host() {
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        host => host == Some(Host::Domain("localhost")),
    };
    let authorities = ca_file.map(certificates).transpose()?.unwrap_or_default();
    let mut client = Client::builder()
        .user_agent(concat!("caudal-lake/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CATALOG_CONNECT_TIMEOUT)
        .read_timeout(CATALOG_TIMEOUT)
        .redirect(Policy::none());
    if url.scheme() == "https" {
        client = client.tls_certs_merge(authorities);
    } else {
        // This also works on a system without CA certificates.
        client = client.tls_certs_only([]);
        if needs_encryption && !is_loopback {
            return Err(format!(
                "credentials would be sent to {url} without encryption: use https, or pass --catalog-allow-http on a trusted network"
            ));
        }
    }
    if is_loopback {
        client = client.no_proxy();
    }
    client.build().map_err(|error| CatalogError::from(error).to_string())
}

fn certificates(path: &Path) -> Result<Vec<Certificate>, String> {
    let pem = std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let certificates = Certificate::from_pem_bundle(&pem).ok().filter(|all| !all.is_empty());
    certificates.ok_or_else(|| format!("{} contains no certificate in PEM format", path.display()))
}

/// Sends a request that contains `secrets`. They are removed from the error, because a server may quote the request.
pub(super) async fn send<T: DeserializeOwned>(
    request: RequestBuilder,
    secrets: &[&str],
) -> Result<T, CatalogError> {
    let (mut response, mut body) = (request.send().await?, Vec::new());
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        if body.len() > CATALOG_RESPONSE_BYTES_MAX {
            return Err(CatalogError::TooLarge);
        }
    }
    let status = response.status();
    if status.is_success() {
        // The parser's message could quote a token.
        return serde_json::from_slice(&body).map_err(|_| CatalogError::Malformed);
    }
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let texts = [&body["error"]["message"], &body["error_description"], &body["error"], &body["message"]];
    let message = texts.into_iter().find_map(Value::as_str).unwrap_or("no details").to_owned();
    let message = secrets.iter().fold(message, |message, secret| message.replace(secret, "[redacted]"));
    let message = message.replace(char::is_control, " ").chars().take(CATALOG_MESSAGE_CHARS).collect();
    // Neither a proxy's 404 nor a metadata file that the catalog cannot find means that the table has been dropped.
    if status == StatusCode::NOT_FOUND
        && body["error"]["type"].as_str().is_some_and(|kind| kind != "NotFoundException")
    {
        return Err(CatalogError::Missing { message });
    }
    Err(CatalogError::Rejected { status, message })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_not_sent_to_another_machine_without_encryption() {
        let error = client("http://catalog.invalid", None, true).unwrap_err();
        assert!(error.contains("--catalog-allow-http"), "{error}");
        client("http://catalog.invalid", None, false).unwrap();
        client("http://127.0.0.1:1", None, true).unwrap();
    }
}
