//! A directory in a store. Iceberg names its files by absolute URLs, and `object_store` by paths.

mod encryption;
pub(crate) mod open;
mod placement;
mod vended;

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, PutMode, PutPayload};

use crate::error::Error;
use crate::limits::REQUESTS;
use encryption::Encryption;
use placement::Placement;

/// A directory in a store.
#[derive(Debug, Clone)]
pub(crate) struct Store {
    objects: Arc<dyn ObjectStore>,
    prefix: Path,
    url: String,
    encryption: Encryption,
    placement: Placement,
}

/// A file in a listing.
pub(crate) struct Listed {
    pub(crate) url: String,
    pub(crate) modified_ms: i64,
}

impl Store {
    pub(crate) fn new(objects: Arc<dyn ObjectStore>, prefix: Path, url: &str) -> Store {
        Store {
            objects,
            encryption: Encryption::default(),
            placement: Placement::default(),
            prefix,
            url: url.trim_end_matches('/').to_owned(),
        }
    }

    /// A subdirectory, whose name needs no escaping.
    pub(crate) fn child(&self, name: &str) -> Store {
        Store {
            prefix: self.prefix.clone().join(name),
            url: self.file(name),
            placement: self.placement.without_directories(),
            ..self.clone()
        }
    }

    /// A table that was created with `az://` URLs keeps them, because its readers are configured for those.
    pub(crate) fn spelled_as(self, location: &str) -> Store {
        if location.starts_with("az://") {
            Store { url: location.trim_end_matches('/').to_owned(), ..self }
        } else {
            self
        }
    }

    pub(crate) fn is_local(&self) -> bool {
        !self.url.contains("://")
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// The URL of a file in this directory.
    pub(crate) fn file(&self, relative: &str) -> String {
        format!("{}/{relative}", self.url)
    }

    pub(crate) fn is_at(&self, url: &str) -> bool {
        self.relative(url.trim_end_matches('/')) == Some("")
    }

    /// What follows this directory in a URL. In Azure, the URL may omit the host after the container.
    fn relative<'a>(&self, url: &'a str) -> Option<&'a str> {
        let (url, own) = (without_scheme(url), without_scheme(&self.url));
        url.strip_prefix(own).or_else(|| {
            let (container, host_and_path) = self.url.strip_prefix("abfss://")?.split_once('@')?;
            url.strip_prefix(container)?.strip_prefix(host_and_path.trim_start_matches(|c| c != '/'))
        })
    }

    pub(crate) fn contains(&self, url: &str) -> bool {
        self.locate(url).is_ok()
    }

    fn path(&self, url: &str) -> Option<Path> {
        let relative = self.relative(url).filter(|relative| relative.starts_with('/'));
        Path::parse(format!("{}{}", self.prefix, relative?)).ok()
    }

    /// The client and the path for a file. The innermost directory decides, because it may have its own credentials.
    fn locate(&self, url: &str) -> Result<(&dyn ObjectStore, Path), Error> {
        let candidates = self.others().chain([self]).filter_map(|store| Some((store, store.path(url)?)));
        let innermost = candidates.max_by_key(|(store, _)| store.prefix.as_ref().len());
        innermost.map(|(store, path)| (&*store.objects, path)).ok_or_else(|| Error::Unsupported {
            url: url.to_owned(),
            feature: "is outside the table's directory",
        })
    }

    pub(crate) async fn get(&self, url: &str) -> Result<Bytes, Error> {
        let (objects, path) = self.locate(url)?;
        let response = objects.get(&path).await.map_err(failed("read", url))?;
        response.bytes().await.map_err(failed("read", url))
    }

    pub(crate) async fn get_ranges(&self, url: &str, ranges: &[Range<u64>]) -> Result<Vec<Bytes>, Error> {
        let (objects, path) = self.locate(url)?;
        objects.get_ranges(&path, ranges).await.map_err(failed("read", url))
    }

    /// The size of a file; `None` if it does not exist.
    pub(crate) async fn size(&self, url: &str) -> Result<Option<u64>, Error> {
        let (objects, path) = self.locate(url)?;
        let response = objects.head(&path).await.map_err(failed("read", url));
        Ok(found(response)?.map(|meta| meta.size))
    }

    pub(crate) async fn put(&self, url: &str, content: impl Into<PutPayload>) -> Result<(), Error> {
        let (objects, path) = self.locate(url)?;
        objects.put(&path, content.into()).await.map(drop).map_err(failed("write", url))
    }

    /// Writes a file unless it exists. Returns whether the store has confirmed the write.
    pub(crate) async fn create(&self, url: &str, content: Bytes) -> Result<bool, Error> {
        let (objects, path) = self.locate(url)?;
        let response = objects.put_opts(&path, content.into(), PutMode::Create.into()).await;
        match response.map_err(failed("write", url)) {
            Ok(_) => Ok(true),
            Err(Error::Store { source, .. }) if source.kind() == ErrorKind::AlreadyExists => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Deletes a file, if it exists.
    pub(crate) async fn delete(&self, url: &str) -> Result<(), Error> {
        let (objects, path) = self.locate(url)?;
        found(objects.delete(&path).await.map_err(failed("delete", url))).map(drop)
    }

    /// Deletes files that no snapshot refers to. A failure only leaves an orphan, which is removed later.
    pub(crate) async fn discard(&self, urls: Vec<String>) {
        let delete = |url: String| async move {
            if let Err(error) = self.delete(&url).await {
                tracing::debug!("{error}");
            }
        };
        stream::iter(urls).for_each_concurrent(REQUESTS, delete).await;
    }

    /// All files in this directory and below it.
    pub(crate) async fn list(&self) -> Result<Vec<Listed>, Error> {
        let listed = |meta: ObjectMeta| {
            let relative = meta.location.as_ref().strip_prefix(self.prefix.as_ref()).unwrap_or_default();
            let url = self.file(relative.trim_start_matches('/'));
            Listed { url, modified_ms: meta.last_modified.timestamp_millis() }
        };
        self.objects
            .list(Some(&self.prefix))
            .map_ok(listed)
            .try_collect()
            .await
            .map_err(listing_failed(&self.url))
    }

    /// The names of the subdirectories.
    pub(crate) async fn directories(&self) -> Result<Vec<String>, Error> {
        let listing = self.objects.list_with_delimiter(Some(&self.prefix)).await;
        let prefixes = listing.map_err(listing_failed(&self.url))?.common_prefixes;
        Ok(prefixes.iter().filter_map(|path| path.filename().map(str::to_owned)).collect())
    }
}

/// Turns the error for a missing file into `None`.
pub(crate) fn found<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.is_not_found() => Ok(None),
        other => other.map(Some),
    }
}

/// The last part of a URL.
pub(crate) fn file_name(url: &str) -> &str {
    url.rsplit('/').next().unwrap_or(url)
}

/// Other engines write the same place as `/a`, `file:/a` or `file:///a`, and as `s3://a` or `s3a://a`.
fn without_scheme(url: &str) -> &str {
    let rest = url.split_once(":/").filter(|(scheme, _)| !scheme.contains('/')).map_or(url, |(_, rest)| rest);
    rest.trim_start_matches('/')
}

fn failed(action: &'static str, url: &str) -> impl FnOnce(object_store::Error) -> Error {
    move |error| store_error(action, url, error, caudal_store::of_object)
}

fn listing_failed(url: &str) -> impl FnOnce(object_store::Error) -> Error {
    move |error| store_error("list", url, error, caudal_store::of_listing)
}

fn store_error(
    action: &'static str,
    url: &str,
    error: object_store::Error,
    convert: fn(object_store::Error) -> io::Error,
) -> Error {
    use object_store::Error::{Generic, JoinError, NotFound};
    let may_pass = matches!(error, Generic { .. } | JoinError { .. } | NotFound { .. });
    let source = convert(error);
    let is_retriable = may_pass && !caudal_store::is_denied(&source);
    Error::Store { action, url: url.to_owned(), source, is_retriable }
}
