//! Opens a directory, or a URL in an object store. Object stores are configured by their environment variables.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{ClientConfigKey, ObjectStore, RetryConfig};
use url::Url;

use super::vended::{Vended, bearer, configure_s3, shared_access_signature};
use super::{Store, without_scheme};
use crate::error::Error;
use crate::limits::{RETRIES, RETRY_TIMEOUT};
use crate::table::Entry;

/// The timeout of the client for large transfers. `Store` gives each of them a shorter one.
const LONG_TIMEOUT: &str = "1day";

type Reason = Box<dyn std::error::Error>;

impl Store {
    /// Opens a destination that the user has named.
    pub(crate) fn open(to: &str) -> Result<Store, Error> {
        let store = if to.contains("://") { open_url(to, None) } else { open_directory(to.as_ref()) };
        store.map_err(invalid(to))
    }

    /// Opens the location that a catalog reports for a table. If it is within this store and needs no other settings, they share
    /// their connections.
    pub(crate) fn at(&self, location: &str, entry: &Entry) -> Result<Store, Error> {
        let location = location.trim_end_matches('/');
        if location.starts_with('/') || location.starts_with("file:/") {
            return local(&format!("/{}", without_scheme(location))).map_err(invalid(location));
        }
        let has_settings = entry.catalog.options.vended_credentials || entry.config().has_store_settings();
        match self.path(location) {
            Ok(prefix) if !self.is_local() && !has_settings => {
                Ok(Store { prefix, url: location.to_owned(), ..self.clone() })
            }
            _ => open_url(location, Some(entry)).map_err(invalid(location)),
        }
    }
}

fn invalid(to: &str) -> impl FnOnce(Reason) -> Error {
    move |reason| match reason.downcast::<Error>() {
        Ok(error) => *error,
        Err(reason) => Error::Destination { to: to.to_owned(), reason: reason.to_string() },
    }
}

fn open_url(to: &str, entry: Option<&Entry>) -> Result<Store, Reason> {
    let url = Url::parse(to)?;
    if url.query().is_some() || url.fragment().is_some() || url.password().is_some() {
        return Err(
            "the URL has a query, a fragment or a password, but settings belong in environment variables"
                .into(),
        );
    }
    match url.scheme() {
        "file" => open_directory(&url.to_file_path().map_err(|()| "a file URL begins with file:///")?),
        "s3" | "s3a" => s3(configure_s3(AmazonS3Builder::from_env(), entry, &url)?, &url),
        "gs" => {
            let vended = Vended::requested(entry, &url, bearer)?.into_iter();
            google(
                vended
                    .fold(GoogleCloudStorageBuilder::from_env(), |builder, of| builder.with_credentials(of)),
                &url,
            )
        }
        "az" | "abfs" | "abfss" => {
            let vended = Vended::requested(entry, &url, shared_access_signature)?.into_iter();
            azure(
                vended.fold(MicrosoftAzureBuilder::from_env(), |builder, of| builder.with_credentials(of)),
                &url,
            )
        }
        scheme => Err(format!("the scheme {scheme:?} is not supported").into()),
    }
}

fn retry() -> RetryConfig {
    RetryConfig { max_retries: RETRIES, retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() }
}

pub(crate) fn s3(builder: AmazonS3Builder, url: &Url) -> Result<Store, Reason> {
    let builder = builder.with_url(url.as_str()).with_retry(retry());
    let bulk = builder.clone().with_config(AmazonS3ConfigKey::Client(ClientConfigKey::Timeout), LONG_TIMEOUT);
    remote(builder.build()?, bulk.build()?, url)
}

fn google(builder: GoogleCloudStorageBuilder, url: &Url) -> Result<Store, Reason> {
    let builder = builder.with_url(url.as_str()).with_retry(retry());
    let bulk = builder.clone().with_config(GoogleConfigKey::Client(ClientConfigKey::Timeout), LONG_TIMEOUT);
    remote(builder.build()?, bulk.build()?, url)
}

/// Iceberg's libraries do not know the scheme `az`, so tables name their files in the form `abfss://CONTAINER@HOST/PATH`.
pub(crate) fn azure(builder: MicrosoftAzureBuilder, url: &Url) -> Result<Store, Reason> {
    let builder = builder.with_url(url.as_str()).with_retry(retry());
    let bulk = builder.clone().with_config(AzureConfigKey::Client(ClientConfigKey::Timeout), LONG_TIMEOUT);
    let (authority, path) = (url.authority(), url.path());
    let standard = match builder.get_config_value(&AzureConfigKey::AccountName) {
        _ if url.scheme() != "az" => url.to_string(),
        Some(account) if url.username().is_empty() => {
            format!("abfss://{authority}@{account}.dfs.core.windows.net{path}")
        }
        _ => format!("abfss://{authority}{path}"),
    };
    remote(builder.build()?, bulk.build()?, &Url::parse(&standard)?)
}

fn remote<S: ObjectStore>(objects: S, bulk: S, url: &Url) -> Result<Store, Reason> {
    // Engines disagree about whether the URLs in a table are percent-encoded.
    if url.path().contains('%') {
        return Err("the prefix contains spaces or other characters that need escaping".into());
    }
    let store = Store::new(Arc::new(objects), Path::parse(url.path())?, url.as_str());
    Ok(Store { bulk: Some(Arc::new(bulk)), ..store })
}

fn open_directory(directory: &std::path::Path) -> Result<Store, Reason> {
    let directory = canonical(&std::path::absolute(directory)?)?;
    if directory.is_file() {
        return Err("it is a file".into());
    }
    local(directory.to_str().ok_or("its absolute path is not valid UTF-8")?)
}

fn local(path: &str) -> Result<Store, Reason> {
    Ok(Store::new(Arc::new(LocalFileSystem::new().with_fsync(true)), Path::parse(path)?, path))
}

/// The absolute path without symbolic links, also of a directory that does not exist yet.
fn canonical(path: &std::path::Path) -> std::io::Result<PathBuf> {
    match (path.canonicalize(), path.parent().zip(path.file_name())) {
        (Err(error), Some((parent, name))) if error.kind() == ErrorKind::NotFound => {
            Ok(canonical(parent)?.join(name))
        }
        (result, _) => result,
    }
}
