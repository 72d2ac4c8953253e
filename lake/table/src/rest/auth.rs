//! Authenticates requests to a catalog with a signature, or with a bearer token that is given, read from a file, or obtained
//! through OAuth2.

use std::fmt;
use std::path::{Path, PathBuf};

use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Client, RequestBuilder};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::io::AsyncReadExt;
use tokio::sync::Mutex;
use url::form_urlencoded::{Serializer, byte_serialize};

use super::CatalogOptions;
use super::http::{CatalogError, client, send};
use super::sigv4::Signer;
use crate::clock::now_ms;
use crate::limits::{SECRET_BYTES_MIN, TOKEN_BYTES_MAX, TOKEN_LIFETIME_PERMILLE};

/// Text that is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl From<&str> for Secret {
    fn from(text: &str) -> Secret {
        Secret(text.trim().to_owned())
    }
}

impl Secret {
    pub(crate) fn expose(&self) -> &str {
        &self.0
    }

    /// The text, if it can stand in a header as a token.
    pub(super) fn word(&self) -> Option<&str> {
        is_word(&self.0).then_some(&self.0)
    }
}

pub(super) fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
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
    /// With AWS Signature Version 4, and the AWS credentials of the environment.
    SigV4 {
        /// The signing name, such as `glue`.
        service: String,
        /// The region of the catalog.
        region: String,
    },
}

#[derive(Debug)]
pub(super) struct Session {
    catalog: Client,
    issuer: Client,
    credentials: Credentials,
    signer: Option<Signer>,
    /// The user's headers. They are sent only to URLs below `base`, and not to another server's token endpoint.
    headers: HeaderMap,
    base: String,
    vended_credentials: bool,
    /// The token from OAuth2, and the time at which it is renewed.
    issued: Mutex<Option<(Secret, i64)>>,
}

impl Session {
    pub(super) fn new(options: &CatalogOptions) -> Result<Session, String> {
        let (ca_file, credentials) = (options.ca_file.as_deref(), options.credentials.clone());
        let sends_secrets =
            credentials != Credentials::None || options.vended_credentials || !options.headers.is_empty();
        let catalog = client(&options.url, ca_file, sends_secrets && !options.allow_http)?;
        let issuer = match &credentials {
            Credentials::OAuth2 { url, .. } => client(url, ca_file, !options.allow_http)?,
            _ => catalog.clone(),
        };
        let signer = match &credentials {
            Credentials::SigV4 { service, region } => Some(Signer::new(service, region)?),
            _ => None,
        };
        Ok(Session {
            catalog,
            issuer,
            credentials,
            signer,
            headers: options.headers.iter().map(header).collect::<Result<_, _>>()?,
            base: format!("{}/", options.url),
            vended_credentials: options.vended_credentials,
            issued: Mutex::default(),
        })
    }

    /// Sends a GET, or a POST if there is a body. If the token is rejected and there is a new one, sends it again.
    /// A token that the catalog has sent with a table is tried first.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        url: &str,
        body: Option<&Value>,
        table_token: Option<&str>,
    ) -> Result<T, CatalogError> {
        if let Some(token) = table_token.filter(|_| self.signer.is_none()) {
            match self.call_with(Some(&token.into()), url, body).await {
                Err(error) if error.is_unauthenticated() => {}
                result => return result,
            }
        }
        let token = self.token(None).await?;
        let rejection = match self.call_with(token.as_ref(), url, body).await {
            Err(error) if error.is_unauthenticated() => error,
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
        let mut request = match body {
            Some(body) => {
                self.catalog.post(url).header(CONTENT_TYPE, "application/json").body(body.to_string())
            }
            None => self.catalog.get(url),
        };
        if self.vended_credentials {
            request = request.header("X-Iceberg-Access-Delegation", "vended-credentials");
        }
        let Some(token) = token else { return self.send(url, request, &[]).await };
        let token = token.word().ok_or(CatalogError::InvalidToken)?;
        self.send(url, request.bearer_auth(token), &[token]).await
    }

    /// Adds the user's headers and the signature.
    async fn send<T: DeserializeOwned>(
        &self,
        url: &str,
        request: RequestBuilder,
        secrets: &[&str],
    ) -> Result<T, CatalogError> {
        let headers = if url.starts_with(&self.base) { self.headers.clone() } else { HeaderMap::new() };
        let (client, request) = request.headers(headers).build_split();
        let mut request = request?;
        let session_token = match &self.signer {
            Some(signer) => signer.sign(&mut request).await?,
            None => None,
        };
        let values =
            self.headers.values().filter_map(|value| value.to_str().ok()).chain(session_token.as_deref());
        let mut all = secrets.to_vec();
        // A server may quote a token without its scheme.
        let values = values
            .flat_map(|value| [value].into_iter().chain(value.rsplit_once(' ').map(|(_, token)| token)));
        all.extend(values.filter(|value| value.len() >= SECRET_BYTES_MIN));
        send(RequestBuilder::from_parts(client, request), &all).await
    }

    async fn token(&self, rejected: Option<&Secret>) -> Result<Option<Secret>, CatalogError> {
        match &self.credentials {
            Credentials::None | Credentials::SigV4 { .. } => Ok(None),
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
        let response: Value = self.send(url, request, &secrets).await?;
        let token = response["access_token"].as_str().ok_or(CatalogError::Malformed)?;
        // A token without a lifetime is used until it is rejected.
        let seconds = response["expires_in"].as_i64().unwrap_or(i64::MAX);
        Ok((token.into(), sent_ms.saturating_add(seconds.saturating_mul(TOKEN_LIFETIME_PERMILLE))))
    }
}

/// The message quotes nothing, because any part of an invalid header may be a secret.
fn header(Secret(line): &Secret) -> Result<(HeaderName, HeaderValue), String> {
    let parsed = line.split_once(':').filter(|_| line.is_ascii()).and_then(|(name, value)| {
        let mut value = HeaderValue::from_str(value.trim()).ok()?;
        value.set_sensitive(true);
        Some((name.parse().ok()?, value))
    });
    parsed.ok_or_else(|| {
        "a header must have the form 'NAME: VALUE', in one line of ASCII characters".to_owned()
    })
}

async fn read_token(path: &Path) -> std::io::Result<Secret> {
    let mut text = String::new();
    tokio::fs::File::open(path).await?.take(TOKEN_BYTES_MAX).read_to_string(&mut text).await?;
    Ok(text.as_str().into())
}
