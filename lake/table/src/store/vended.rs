//! Configures an object store with the settings and the vended credentials of a table in a catalog.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential};
use object_store::azure::{AzureCredential, split_sas};
use object_store::gcp::GcpCredential;
use tokio::sync::Mutex;
use url::Url;

use crate::error::Error;
use crate::rest::TableConfig;
use crate::table::Entry;

/// Finds the credentials for a location.
type Read<T> = fn(&TableConfig, &Url) -> Option<T>;

/// Credentials that are renewed by loading their table again. Every catalog supports that, unlike the route `credentials`.
#[derive(Debug)]
pub(super) struct Vended<T> {
    entry: Entry,
    location: Url,
    read: Read<T>,
    renewing: Mutex<()>,
}

impl<T> Vended<T> {
    fn new(entry: &Entry, location: &Url, read: Read<T>) -> Arc<Vended<T>> {
        Arc::new(Vended {
            entry: entry.clone(),
            location: location.clone(),
            read,
            renewing: Mutex::default(),
        })
    }

    /// `None` unless the user has requested vended credentials. Then no others may take their place.
    pub(super) fn requested(
        entry: Option<&Entry>,
        location: &Url,
        read: Read<T>,
    ) -> Result<Option<Arc<Vended<T>>>, Error> {
        let entry = entry.filter(|entry| entry.catalog.options.vended_credentials);
        let vended = entry.map(|entry| Vended::new(entry, location, read));
        vended.map(|vended| vended.current().map(drop).map(|()| vended)).transpose()
    }

    fn current(&self) -> Result<T, Error> {
        (self.read)(&self.entry.config(), &self.location)
            .ok_or_else(|| Error::NotVended { url: self.location.to_string() })
    }
}

#[async_trait]
impl<T: Debug + Send + Sync> CredentialProvider for Vended<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        let failed =
            |error: Error| object_store::Error::Generic { store: "credentials", source: error.into() };
        let _turn = self.renewing.lock().await;
        if self.entry.config().needs_renewal() {
            match self.entry.catalog.load(&self.entry.name).await {
                Err(error) if self.entry.config().has_expired() => return Err(failed(error)),
                Err(error) => tracing::debug!("{error}"),
                Ok(_) => {}
            }
        }
        self.current().map(Arc::new).map_err(failed)
    }
}

/// The catalog's settings apply where the environment has none. Together with its credentials, they take precedence.
pub(super) fn configure_s3(
    mut builder: AmazonS3Builder,
    entry: Option<&Entry>,
    location: &Url,
) -> Result<AmazonS3Builder, Error> {
    use AmazonS3ConfigKey::{
        AccessKeyId, ContainerCredentialsFullUri, ContainerCredentialsRelativeUri, Endpoint, Region,
        S3Endpoint, WebIdentityTokenFile,
    };
    let Some(entry) = entry else { return Ok(builder) };
    let (config, own) = (entry.config(), builder.clone());
    let lacks = |keys: &[AmazonS3ConfigKey]| keys.iter().all(|key| own.get_config_value(key).is_none());
    let sources =
        [AccessKeyId, WebIdentityTokenFile, ContainerCredentialsRelativeUri, ContainerCredentialsFullUri];
    let offered =
        (lacks(&sources) && aws(&config, location).is_some()).then(|| Vended::new(entry, location, aws));
    let vended = Vended::requested(Some(entry), location, aws)?.or(offered);
    let applies = |keys: &[AmazonS3ConfigKey]| vended.is_some() || lacks(keys);
    if let Some(region) =
        config.get("client.region").or(config.get("s3.region")).filter(|_| applies(&[Region]))
    {
        builder = builder.with_region(region);
    }
    let endpoint = config.get("s3.endpoint").and_then(|endpoint| Url::parse(endpoint).ok());
    if let Some(endpoint) = endpoint.filter(|url| url.has_host() && applies(&[Endpoint, S3Endpoint])) {
        builder = builder
            .with_allow_http(endpoint.scheme() == "http")
            .with_virtual_hosted_style_request(false)
            .with_config(S3Endpoint, endpoint);
    }
    Ok(match vended {
        Some(vended) => builder.with_credentials(vended),
        None => builder,
    })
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
