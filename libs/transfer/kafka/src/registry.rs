//! Sends requests to the source's schema registry.

use std::path::Path;
use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use caudal_http::{Client, read_body, root_cause};
use hyper::header::{ACCEPT, AUTHORIZATION, HeaderValue};
use hyper::{Request, StatusCode, Uri};
use tokio::time::timeout;

use crate::limits::{REGISTRY_RESPONSE_BYTES_MAX, REGISTRY_TIMEOUT};
use crate::properties::{Properties, PropertiesError};
use crate::tls;

/// Why the registry cannot be read. No message contains credentials, or a response that could repeat them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the cases")]
pub enum RegistryError {
    #[error(transparent)]
    Properties(#[from] PropertiesError),
    #[error("--from-registry must be one URL such as https://registry:8081, without a query")]
    Url,
    #[error(
        "--from-registry must not contain credentials: set basic.auth.user.info=USER:PASSWORD in the file of --source-config"
    )]
    CredentialsInUrl,
    #[error("cannot read {url}: {cause}")]
    Unavailable { url: String, cause: String },
    #[error(
        "access to {url} is denied ({status}): check basic.auth.user.info or bearer.auth.token in the file of --source-config, \
         and the user's permissions"
    )]
    Denied { url: String, status: StatusCode },
    #[error("{url} does not respond like a schema registry ({cause}): check --from-registry")]
    Unexpected { url: String, cause: String },
}

/// A registry with Confluent's REST API. Redirects are not followed, so credentials reach no other host.
#[derive(Clone)]
pub struct Registry {
    client: Arc<Client<String>>,
    uri: Uri,
    base: String,
    authorization: Option<HeaderValue>,
}

impl Registry {
    /// Takes credentials and TLS settings from a Kafka properties file, as Confluent's serializers do.
    ///
    /// # Errors
    /// The URL or the file is invalid.
    pub fn new(url: &str, properties: Option<&Path>) -> Result<Registry, RegistryError> {
        if url.contains('@') {
            return Err(RegistryError::CredentialsInUrl);
        }
        let uri: Uri = url.parse().map_err(|_| RegistryError::Url)?;
        if !matches!(uri.scheme_str(), Some("http" | "https")) || url.contains(['?', '#', ',']) {
            return Err(RegistryError::Url);
        }
        let properties = properties.map(Properties::read).transpose()?.unwrap_or_default().of_registry();
        Ok(Registry {
            client: Arc::new(Client::new(tls::config(&properties)?)),
            uri,
            base: url.trim_end_matches('/').to_owned(),
            authorization: authorization(&properties)?,
        })
    }

    /// The body at a percent-encoded path, or `None` for status 404.
    ///
    /// # Errors
    /// The registry is unavailable, or rejects the request.
    pub async fn get(&self, path: &str) -> Result<Option<Bytes>, RegistryError> {
        let url = format!("{}{path}", self.base);
        let mut sent = timeout(REGISTRY_TIMEOUT, self.send(&url)).await;
        if sent.is_err() && self.client.has_better_address(&self.uri).await {
            sent = timeout(REGISTRY_TIMEOUT, self.send(&url)).await;
        }
        let (status, body) = match sent {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => {
                return Err(RegistryError::Unavailable { url, cause: root_cause(&*error).to_string() });
            }
            Err(_) => return Err(RegistryError::Unavailable { url, cause: "timed out".to_owned() }),
        };
        match status.as_u16() {
            200 => Ok(Some(body)),
            404 => Ok(None),
            401 | 403 => Err(RegistryError::Denied { url, status }),
            408 | 429 | 500.. => Err(RegistryError::Unavailable { url, cause: status.to_string() }),
            _ => Err(self.unexpected(path, &status.to_string())),
        }
    }

    /// The error for a response that the API does not allow.
    pub fn unexpected(&self, path: &str, cause: &str) -> RegistryError {
        RegistryError::Unexpected { url: format!("{}{path}", self.base), cause: cause.to_owned() }
    }

    async fn send(&self, url: &str) -> Result<(StatusCode, Bytes), caudal_http::Error> {
        let accepted = "application/vnd.schemaregistry.v1+json, application/json";
        let mut request = Request::get(url).header(ACCEPT, accepted).body(String::new())?;
        request.headers_mut().extend(self.authorization.clone().map(|value| (AUTHORIZATION, value)));
        // Without this, Confluent's registry omits GUIDs.
        request.headers_mut().insert("confluent-accept-unknown-properties", HeaderValue::from_static("true"));
        let (head, body) = self.client.send(request).await?.into_parts();
        Ok((head.status, read_body(body, REGISTRY_RESPONSE_BYTES_MAX).await?))
    }
}

fn authorization(properties: &Properties) -> Result<Option<HeaderValue>, PropertiesError> {
    const BASIC: &str = "basic.auth.user.info";
    let Some((key, secret)) = properties.first(&[BASIC, "bearer.auth.token"]) else { return Ok(None) };
    let text = match key {
        BASIC if !secret.contains(':') => return Err(properties.invalid(key, "must be USER:PASSWORD")),
        BASIC => format!("Basic {}", BASE64_STANDARD.encode(secret)),
        _ => format!("Bearer {secret}"),
    };
    let mut value =
        HeaderValue::try_from(text).map_err(|_| properties.invalid(key, "contains a control character"))?;
    value.set_sensitive(true);
    Ok(Some(value))
}
