//! Requests to a schema registry. They are retried until the registry either returns a schema or says that it has none.

use std::error::Error;
use std::time::Duration;

use reqwest::StatusCode;
use reqwest::redirect::Policy;
use serde::Deserialize;
use tokio::sync::watch;
use url::{Host, Url};

use super::RegistryError;
use crate::limits::SCHEMA_BYTES_MAX;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
/// Failures are an outage after this time, which allows for a restart of the registry, or after this many denials in a row.
const OUTAGE_AFTER: Duration = Duration::from_secs(300);
const DENIALS_MAX: u32 = 3;

/// A registered schema.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Document {
    pub(super) schema: String,
    /// Absent for Avro.
    pub(super) schema_type: Option<String>,
    pub(super) references: Option<Vec<Reference>>,
}

#[derive(Deserialize)]
pub(super) struct Reference {
    pub(super) name: String,
    pub(super) subject: String,
    pub(super) version: i32,
}

/// A response that another request would not change.
pub(super) enum Lookup {
    Found(Document),
    NotFound,
    TooLarge,
}

/// A failure that says nothing about the schema.
#[derive(Debug, thiserror::Error)]
enum Unavailable {
    #[error("{}", root_cause(.0))]
    Request(#[from] reqwest::Error),
    #[error("HTTP status {0}; check the user name and the password in the registry's URL")]
    Denied(StatusCode),
    #[error("HTTP status {0}")]
    Status(StatusCode),
    #[error("the response (HTTP status {0}) is not that of a schema registry; check the URL")]
    NotRegistry(StatusCode),
}

fn root_cause(error: &reqwest::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| (*cause).source());
    causes.last().map_or_else(|| "the request failed".to_owned(), ToString::to_string)
}

pub(super) struct Endpoint {
    client: reqwest::Client,
    /// With the credentials.
    url: Url,
}

impl Endpoint {
    pub(super) fn new(url: &str) -> Result<Endpoint, RegistryError> {
        let url = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or(RegistryError::Url)?;
        let mut client = reqwest::Client::builder().timeout(REQUEST_TIMEOUT).redirect(Policy::none());
        if url.scheme() == "http" {
            // This also works on a system without CA certificates.
            client = client.tls_certs_only([]);
        }
        if url.host().is_some_and(is_loopback) {
            client = client.no_proxy();
        }
        Ok(Endpoint {
            client: client.build().map_err(|error| RegistryError::Client(root_cause(&error)))?,
            url,
        })
    }

    /// The URL without credentials.
    pub(super) fn address(&self) -> String {
        format!("{}{}", self.url.origin().ascii_serialization(), self.url.path().trim_end_matches('/'))
    }

    /// Describes a lasting failure in `outage`, and keeps trying.
    pub(super) async fn lookup(&self, path: &[&str], outage: &watch::Sender<Option<String>>) -> Lookup {
        let (mut pause, mut denials, mut waited) = (FIRST_PAUSE, 0, Duration::ZERO);
        loop {
            let error = match self.try_lookup(path).await {
                Ok(lookup) => return lookup,
                Err(error) => error,
            };
            if pause == FIRST_PAUSE || pause == LONGEST_PAUSE {
                tracing::warn!("waiting for the schema registry at {}: {error}", self.address());
            }
            denials = if matches!(error, Unavailable::Denied(_)) { denials + 1 } else { 0 };
            if matches!(&error, Unavailable::Request(error) if error.is_timeout()) {
                waited += REQUEST_TIMEOUT;
            }
            if is_outage(denials, waited) {
                outage.send_replace(Some(format!(
                    "cannot use the schema registry at {}: {error}",
                    self.address()
                )));
            }
            tokio::time::sleep(pause).await;
            waited += pause;
            pause = LONGEST_PAUSE.min(2 * pause);
        }
    }

    async fn try_lookup(&self, path: &[&str]) -> Result<Lookup, Unavailable> {
        #[derive(Deserialize)]
        struct Rejection {
            error_code: u32,
        }
        let (status, body) = self.get(path).await?;
        match (status, body) {
            (StatusCode::OK, None) => Ok(Lookup::TooLarge),
            (StatusCode::OK, Some(body)) => {
                serde_json::from_slice(&body).map(Lookup::Found).map_err(|_| Unavailable::NotRegistry(status))
            }
            (StatusCode::NOT_FOUND, Some(body)) => match serde_json::from_slice(&body) {
                Ok(Rejection { error_code: 40401..=40499 }) => Ok(Lookup::NotFound),
                // A registry that predates GUIDs responds as it does to a wrong URL.
                Ok(_) if path.contains(&"guids") && self.is_registry().await? => Ok(Lookup::NotFound),
                _ => Err(Unavailable::NotRegistry(status)),
            },
            (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, _) => Err(Unavailable::Denied(status)),
            _ => Err(Unavailable::Status(status)),
        }
    }

    async fn is_registry(&self) -> Result<bool, Unavailable> {
        Ok(self.get(&["schemas", "types"]).await?.0 == StatusCode::OK)
    }

    /// The body is `None` if it is too large.
    async fn get(&self, path: &[&str]) -> Result<(StatusCode, Option<Vec<u8>>), Unavailable> {
        let mut url = self.url.clone();
        url.path_segments_mut().expect("invariant: an HTTP URL has a path").pop_if_empty().extend(path);
        // A subject that has been deleted can still be the reference of a schema in use.
        if path.starts_with(&["subjects"]) {
            url.query_pairs_mut().append_pair("deleted", "true");
        }
        let mut response = self.client.get(url).send().await?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await? {
            body.extend_from_slice(&chunk);
            if body.len() > SCHEMA_BYTES_MAX {
                return Ok((response.status(), None));
            }
        }
        Ok((response.status(), Some(body)))
    }
}

fn is_outage(denials: u32, waited: Duration) -> bool {
    denials >= DENIALS_MAX || waited >= OUTAGE_AFTER
}

fn is_loopback(host: Host<&str>) -> bool {
    match host {
        Host::Domain(name) => name == "localhost",
        Host::Ipv4(address) => address.is_loopback(),
        Host::Ipv6(address) => address.is_loopback(),
    }
}

#[test]
fn only_repeated_denials_or_a_long_wait_are_an_outage() {
    let outages = [(2, 299), (3, 0), (0, 300)]
        .map(|(denials, seconds)| is_outage(denials, Duration::from_secs(seconds)));
    assert_eq!(outages, [false, true, true]);
}
