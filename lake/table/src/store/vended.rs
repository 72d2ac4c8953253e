//! Configures an object store with the settings and the vended credentials of a table in a catalog.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use caudal_store::{Access, Settings};
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use object_store::azure::{AzureCredential, split_sas};
use object_store::gcp::GcpCredential;
use tokio::sync::Mutex;
use url::Url;

use crate::clock::now_ms;
use crate::error::Error;
use crate::limits::VENDED_RETRY_MS;
use crate::rest::{TableConfig, is_aws_name};
use crate::table::Entry;

/// Any of these variables means that the user has credentials for S3.
const OWN_CREDENTIALS: [&str; 4] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
];

type Provider<T> = Arc<dyn CredentialProvider<Credential = T>>;

/// Finds the credentials for a location.
type Read<T> = fn(&TableConfig, &Url) -> Option<T>;

/// Credentials that are renewed by loading their table again. Every catalog supports that, unlike the route `credentials`.
#[derive(Debug)]
pub(super) struct Vended<T> {
    entry: Entry,
    location: Url,
    read: Read<T>,
    /// Held during a renewal. After one that has failed, it has the time of the next attempt.
    retry_ms: Mutex<i64>,
}

impl<T: Debug + Send + Sync + 'static> Vended<T> {
    fn new(entry: &Entry, location: &Url, read: Read<T>) -> Arc<Vended<T>> {
        Arc::new(Vended {
            entry: entry.clone(),
            location: location.clone(),
            read,
            retry_ms: Mutex::default(),
        })
    }

    /// `None` unless the user has requested vended credentials. Then no others may take their place.
    pub(super) fn requested(
        entry: Option<&Entry>,
        location: &Url,
        read: Read<T>,
    ) -> Result<Option<Provider<T>>, Error> {
        let entry = entry.filter(|entry| entry.catalog.options.vended_credentials);
        let vended = entry.map(|entry| Vended::new(entry, location, read));
        vended.map(|vended| vended.current().map(drop).map(|()| vended as Provider<T>)).transpose()
    }

    fn current(&self) -> Result<T, Error> {
        (self.read)(self.entry.config().at(self.location.as_str()), &self.location)
            .ok_or_else(|| Error::NotVended { url: self.location.to_string() })
    }
}

#[async_trait]
impl<T: Debug + Send + Sync + 'static> CredentialProvider for Vended<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        let failed =
            |error: Error| object_store::Error::Generic { store: "credentials", source: error.into() };
        let mut retry_ms = self.retry_ms.lock().await;
        let config = self.entry.config();
        let config = config.at(self.location.as_str());
        if config.needs_renewal() && (config.has_expired() || now_ms() >= *retry_ms) {
            match self.entry.catalog.load(&self.entry.name).await {
                Err(error) if self.entry.config().at(self.location.as_str()).has_expired() => {
                    return Err(failed(error));
                }
                Err(error) => {
                    tracing::debug!("{error}");
                    *retry_ms = now_ms() + VENDED_RETRY_MS;
                }
                Ok(_) => {}
            }
        }
        self.current().map(Arc::new).map_err(failed)
    }
}

/// The catalog's region and credentials apply where the environment has none. Together with its credentials, its settings take
/// precedence. Its endpoint never gets the user's own credentials.
pub(super) fn configure_s3(
    settings: Settings,
    entry: Option<&Entry>,
    location: &Url,
) -> Result<(Settings, Access), Error> {
    let Some(entry) = entry else { return Ok((settings, Access::S3(None))) };
    let config = entry.config();
    let config = config.at(location.as_str());
    let has_own = OWN_CREDENTIALS.iter().any(|name| settings.get(name).is_some());
    let mut vended = Vended::requested(Some(entry), location, aws)?;
    if !has_own && aws(config, location).is_some() {
        vended = Some(Vended::new(entry, location, aws));
    }
    let region = config.region();
    Ok((locate_s3(settings, region, config.get("s3.endpoint"), vended.is_some()), Access::S3(vended)))
}

fn locate_s3(settings: Settings, region: Option<&str>, endpoint: Option<&str>, is_vended: bool) -> Settings {
    let has_any = |names: &[&str]| names.iter().any(|name| settings.get(name).is_some());
    let mut options = BTreeMap::new();
    let takes_region = is_vended || !has_any(&["AWS_REGION", "AWS_DEFAULT_REGION"]);
    if let Some(region) = region.filter(|name| takes_region && is_aws_name(name)) {
        options.insert("AWS_REGION".to_owned(), region.to_owned());
    }
    match endpoint.and_then(|endpoint| Url::parse(endpoint).ok()).filter(Url::has_host) {
        Some(endpoint) if is_vended => {
            options.insert("AWS_ALLOW_HTTP".to_owned(), (endpoint.scheme() == "http").to_string());
            options.insert("AWS_VIRTUAL_HOSTED_STYLE_REQUEST".to_owned(), "false".to_owned());
            options.insert("AWS_ENDPOINT_URL_S3".to_owned(), endpoint.into());
        }
        Some(endpoint) if !has_any(&["AWS_ENDPOINT", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"]) => {
            tracing::warn!(
                "the catalog's S3 endpoint is not used with your own credentials; if you trust it, set \
                 AWS_ENDPOINT_URL={}, or else pass --vended-credentials",
                endpoint.origin().ascii_serialization()
            );
        }
        None if endpoint.is_some() => {
            tracing::warn!("the catalog's s3.endpoint is ignored, because it is not a URL")
        }
        _ => {}
    }
    settings.with_options(&options)
}

fn aws(config: &TableConfig, _: &Url) -> Option<AwsCredential> {
    Some(AwsCredential {
        key_id: config.get("s3.access-key-id")?.to_owned(),
        secret_key: config.get("s3.secret-access-key")?.to_owned(),
        token: config.get("s3.session-token").map(str::to_owned),
    })
}

pub(super) fn bearer(config: &TableConfig, _: &Url) -> Option<GcpCredential> {
    Some(GcpCredential { bearer: config.get("gcs.oauth2.token")?.to_owned() })
}

/// The key ends with the host of the storage account, or only with its name.
pub(super) fn shared_access_signature(config: &TableConfig, location: &Url) -> Option<AzureCredential> {
    let host = location.host_str()?;
    let mut accounts = [host].into_iter().chain(host.split('.').next());
    let token = accounts.find_map(|account| config.get(&format!("adls.sas-token.{account}")))?;
    split_sas(token).ok().map(AzureCredential::SASToken)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_catalog_cannot_send_the_credentials_of_the_user_to_another_host() {
        let applied = |region, is_vended| {
            let settings = Settings::new(std::iter::empty(), crate::limits::STORE_TIMEOUT);
            let settings = locate_s3(settings, Some(region), Some("http://127.0.0.1:1"), is_vended);
            ["AWS_REGION", "AWS_ENDPOINT_URL_S3"].map(|name| settings.get(name).is_some())
        };
        assert_eq!(applied("eu-west-1", true), [true, true]);
        assert_eq!(applied("eu-west-1", false), [true, false]);
        assert_eq!(applied("host.invalid/", false), [false, false]);
    }
}
