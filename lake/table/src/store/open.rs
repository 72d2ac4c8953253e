//! Opens a directory, or a URL in an object store. Object stores are configured by their environment variables.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use caudal_store::{Access, Settings};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use url::Url;

use super::encryption::Encryption;
use super::vended::{Vended, bearer, configure_s3, shared_access_signature};
use super::{Store, without_scheme};
use crate::error::Error;
use crate::limits::STORE_TIMEOUT;
use crate::table::Entry;

const AZURE_ACCOUNT: &str = "AZURE_STORAGE_ACCOUNT_NAME";

type Reason = Box<dyn std::error::Error>;

impl Store {
    /// Opens a destination that the user has named.
    pub(crate) fn open(to: &str) -> Result<Store, Error> {
        let store =
            if to.contains("://") { open_url(to, None, environment()) } else { open_directory(to.as_ref()) };
        store.map_err(invalid(to))
    }

    /// Opens the location that a catalog reports for a table. If it is within this store and needs no other settings, they share
    /// their connections.
    pub(crate) fn at(&self, location: &str, entry: &Entry) -> Result<Store, Error> {
        self.encrypted_at(location, Some(entry), Encryption::default())
    }

    pub(super) fn encrypted_at(
        &self,
        location: &str,
        entry: Option<&Entry>,
        encryption: Encryption,
    ) -> Result<Store, Error> {
        let location = location.trim_end_matches('/');
        if location.starts_with('/') || location.starts_with("file:/") {
            return local(&format!("/{}", without_scheme(location))).map_err(invalid(location));
        }
        let has_settings = entry.is_some_and(|entry| {
            entry.catalog.options.vended_credentials || entry.config().at(location).has_store_settings()
        });
        // Buckets of different providers can have the same name. Two letters tell their schemes apart.
        let is_same_provider = !self.is_local() && location.get(..2) == self.url.get(..2);
        let store = match self.path(location) {
            Some(prefix) if is_same_provider && !has_settings && encryption == self.encryption => {
                Store::new(self.objects.clone(), prefix, location)
            }
            _ => open_url(location, entry, encryption.apply(environment())).map_err(invalid(location))?,
        };
        Ok(Store { encryption, ..store })
    }
}

fn invalid(to: &str) -> impl FnOnce(Reason) -> Error {
    move |reason| match reason.downcast::<Error>() {
        Ok(error) => *error,
        Err(reason) => Error::Destination { to: to.to_owned(), reason: reason.to_string() },
    }
}

pub(crate) fn environment() -> Settings {
    Settings::from_environment(STORE_TIMEOUT).with_library_defaults()
}

pub(crate) fn open_url(to: &str, entry: Option<&Entry>, settings: Settings) -> Result<Store, Reason> {
    let url = Url::parse(to)?;
    if url.query().is_some() || url.fragment().is_some() || url.password().is_some() {
        return Err(
            "the URL has a query, a fragment or a password, but settings belong in environment variables"
                .into(),
        );
    }
    let (settings, access) = match url.scheme() {
        "file" => {
            return open_directory(&url.to_file_path().map_err(|()| "a file URL begins with file:///")?);
        }
        "s3" | "s3a" => configure_s3(settings, entry, &url)?,
        "gs" => (settings, Access::Google(Vended::requested(entry, &url, bearer)?)),
        "az" | "abfs" | "abfss" => (
            with_account(settings, &url),
            Access::Azure(Vended::requested(entry, &url, shared_access_signature)?),
        ),
        scheme => return Err(format!("the scheme {scheme:?} is not supported").into()),
    };
    // Engines disagree about whether the URLs in a table are percent-encoded.
    if url.path().contains('%') {
        return Err("the prefix contains spaces or other characters that need escaping".into());
    }
    let objects = settings.connect(url.as_str(), access);
    let objects = objects.map_err(|source| Error::Bucket { url: to.to_owned(), source })?;
    Ok(Store::new(objects, Path::parse(url.path())?, &standard_form(&url, &settings)))
}

/// The account in `abfss://CONTAINER@ACCOUNT.HOST` takes precedence over that of the environment.
fn with_account(settings: Settings, url: &Url) -> Settings {
    match url.host_str().and_then(|host| host.split_once('.')) {
        Some((account, _)) => settings.with_options(&[(AZURE_ACCOUNT.to_owned(), account.to_owned())].into()),
        None => settings,
    }
}

/// Iceberg's libraries do not know the scheme `az`, so tables name their files in the form `abfss://CONTAINER@HOST/PATH`.
fn standard_form(url: &Url, settings: &Settings) -> String {
    let authority = url.authority();
    let path = url.path();
    match settings.get(AZURE_ACCOUNT) {
        _ if url.scheme() != "az" => url.to_string(),
        Some(account) if url.username().is_empty() => {
            format!("abfss://{authority}@{account}.dfs.core.windows.net{path}")
        }
        _ => format!("abfss://{authority}{path}"),
    }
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
