//! Authenticates requests to a catalog with a bearer token, which is given, read from a file, or obtained through OAuth2.

use std::fmt;
use std::path::{Path, PathBuf};

use reqwest::Client;
use reqwest::header::CONTENT_TYPE;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::io::AsyncReadExt;
use tokio::sync::Mutex;
use url::form_urlencoded::{Serializer, byte_serialize};

use super::CatalogOptions;
use super::http::{CatalogError, client, send};
use crate::clock::now_ms;
use crate::limits::{TOKEN_BYTES_MAX, TOKEN_LIFETIME_PERMILLE};

/// Text that is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl From<&str> for Secret {
    fn from(text: &str) -> Secret {
        Secret(text.trim().to_owned())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[redacted]")
    }
}

/// How to authenticate to a catalog.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Credentials {
    /// Not at all.
    #[default]
    None,
    /// With a bearer token.
    Token(Secret),
    /// With the bearer token in a file. It is read for each request, so that it can be replaced.
    TokenFile(PathBuf),
    /// With OAuth2's client credentials grant.
    OAuth2 {
        /// The token endpoint.
        url: String,
        /// `CLIENT_ID:CLIENT_SECRET`, or only the secret.
        credential: Secret,
        /// The scope to request; empty for none.
        scope: String,
    },
}

#[derive(Debug)]
pub(super) struct Session {
    catalog: Client,
    issuer: Client,
    credentials: Credentials,
    /// The token from OAuth2, and the time at which it is renewed.
    issued: Mutex<Option<(Secret, i64)>>,
}

impl Session {
    pub(super) fn new(options: &CatalogOptions) -> Result<Session, String> {
        let (ca_file, credentials) = (options.ca_file.as_deref(), options.credentials.clone());
        let catalog = client(&options.url, ca_file, credentials != Credentials::None)?;
        let issuer = match &credentials {
            Credentials::OAuth2 { url, .. } => client(url, ca_file, true)?,
            _ => catalog.clone(),
        };
        Ok(Session { catalog, issuer, credentials, issued: Mutex::default() })
    }

    /// Sends a GET, or a POST if there is a body. If the token is rejected and there is a new one, sends it again.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        url: &str,
        body: Option<&Value>,
    ) -> Result<T, CatalogError> {
        let token = self.token(None).await?;
        let rejection = match self.call_with(token.as_ref(), url, body).await {
            Err(error @ CatalogError::Rejected { status, .. }) if matches!(status.as_u16(), 401 | 419) => {
                error
            }
            result => return result,
        };
        let renewed = self.token(token.as_ref()).await?;
        if renewed == token { Err(rejection) } else { self.call_with(renewed.as_ref(), url, body).await }
    }

    async fn call_with<T: DeserializeOwned>(
        &self,
        token: Option<&Secret>,
        url: &str,
        body: Option<&Value>,
    ) -> Result<T, CatalogError> {
        let request = match body {
            Some(body) => {
                self.catalog.post(url).header(CONTENT_TYPE, "application/json").body(body.to_string())
            }
            None => self.catalog.get(url),
        };
        let Some(Secret(token)) = token else { return send(request, &[]).await };
        if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(CatalogError::InvalidToken);
        }
        send(request.bearer_auth(token), &[token.as_str()]).await
    }

    async fn token(&self, rejected: Option<&Secret>) -> Result<Option<Secret>, CatalogError> {
        match &self.credentials {
            Credentials::None => Ok(None),
            Credentials::Token(token) => Ok(Some(token.clone())),
            Credentials::TokenFile(path) => read_token(path)
                .await
                .map(Some)
                .map_err(|source| CatalogError::TokenFile { path: path.display().to_string(), source }),
            Credentials::OAuth2 { url, credential, scope } => {
                let mut issued = self.issued.lock().await;
                if issued
                    .as_ref()
                    .is_none_or(|(token, renew_ms)| Some(token) == rejected || now_ms() >= *renew_ms)
                {
                    let failed = |error| CatalogError::OAuth2 { url: url.clone(), source: Box::new(error) };
                    *issued = Some(self.request_token(url, credential, scope).await.map_err(failed)?);
                }
                Ok(issued.as_ref().map(|(token, _)| token.clone()))
            }
        }
    }

    async fn request_token(
        &self,
        url: &str,
        credential: &Secret,
        scope: &str,
    ) -> Result<(Secret, i64), CatalogError> {
        let (id, secret) = credential.0.split_once(':').unwrap_or(("", &credential.0));
        let fields = [
            ("grant_type", "client_credentials"),
            ("client_id", id),
            ("client_secret", secret),
            ("scope", scope),
        ];
        let form = Serializer::new(String::new())
            .extend_pairs(fields.iter().filter(|field| !field.1.is_empty()))
            .finish();
        let request =
            self.issuer.post(url).header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form);
        let (encoded, sent_ms) = (String::from_iter(byte_serialize(secret.as_bytes())), now_ms());
        let secrets = if secret.is_empty() { Vec::new() } else { vec![encoded.as_str(), secret] };
        let response: Value = send(request, &secrets).await?;
        let token = response["access_token"].as_str().ok_or(CatalogError::Malformed)?;
        // A token without a lifetime is used until it is rejected.
        let seconds = response["expires_in"].as_i64().unwrap_or(i64::MAX);
        Ok((token.into(), sent_ms.saturating_add(seconds.saturating_mul(TOKEN_LIFETIME_PERMILLE))))
    }
}

async fn read_token(path: &Path) -> std::io::Result<Secret> {
    let mut text = String::new();
    tokio::fs::File::open(path).await?.take(TOKEN_BYTES_MAX).read_to_string(&mut text).await?;
    Ok(text.as_str().into())
}
