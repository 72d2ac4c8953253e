//! A directory in a store. Iceberg names its files by absolute URLs, and `object_store` by paths.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, PutMode, PutPayload};

use crate::error::Error;
use crate::limits::REQUESTS;

/// A directory in a store.
#[derive(Debug, Clone)]
pub(crate) struct Store {
    objects: Arc<dyn ObjectStore>,
    prefix: Path,
    url: String,
}

/// A file in a listing.
pub(crate) struct Listed {
    pub(crate) url: String,
    pub(crate) modified_ms: i64,
}

impl Store {
    pub(crate) fn new(objects: Arc<dyn ObjectStore>, prefix: Path, url: &str) -> Store {
        Store { objects, prefix, url: url.trim_end_matches('/').to_owned() }
    }

    /// A subdirectory, whose name needs no escaping.
    pub(crate) fn child(&self, name: &str) -> Store {
        Store { objects: self.objects.clone(), prefix: self.prefix.clone().join(name), url: self.file(name) }
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// The URL of a file in this directory.
    pub(crate) fn file(&self, relative: &str) -> String {
        format!("{}/{relative}", self.url)
    }

    pub(crate) fn is_at(&self, url: &str) -> bool {
        without_scheme(url.trim_end_matches('/')) == without_scheme(&self.url)
    }

    pub(crate) fn contains(&self, url: &str) -> bool {
        self.path(url).is_ok()
    }

    fn path(&self, url: &str) -> Result<Path, Error> {
        let relative = without_scheme(url).strip_prefix(without_scheme(&self.url));
        let relative = relative.filter(|relative| relative.starts_with('/'));
        let path = relative.and_then(|relative| Path::parse(format!("{}{relative}", self.prefix)).ok());
        path.ok_or_else(|| Error::Unsupported {
            url: url.to_owned(),
            feature: "is outside the table's directory",
        })
    }

    pub(crate) async fn get(&self, url: &str) -> Result<Bytes, Error> {
        let response = self.objects.get(&self.path(url)?).await.map_err(failed("read", url))?;
        response.bytes().await.map_err(failed("read", url))
    }

    pub(crate) async fn get_ranges(&self, url: &str, ranges: &[Range<u64>]) -> Result<Vec<Bytes>, Error> {
        self.objects.get_ranges(&self.path(url)?, ranges).await.map_err(failed("read", url))
    }

    /// The size of a file; `None` if it does not exist.
    pub(crate) async fn size(&self, url: &str) -> Result<Option<u64>, Error> {
        let response = self.objects.head(&self.path(url)?).await.map_err(failed("read", url));
        Ok(found(response)?.map(|meta| meta.size))
    }

    pub(crate) async fn put(&self, url: &str, content: impl Into<PutPayload>) -> Result<(), Error> {
        self.objects.put(&self.path(url)?, content.into()).await.map(drop).map_err(failed("write", url))
    }

    /// Writes a file unless it exists. Returns whether the store has confirmed the write.
    pub(crate) async fn create(&self, url: &str, content: Bytes) -> Result<bool, Error> {
        match self.objects.put_opts(&self.path(url)?, content.into(), PutMode::Create.into()).await {
            Ok(_) => Ok(true),
            Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
            Err(error) => Err(failed("write", url)(error)),
        }
    }

    /// Deletes a file, if it exists.
    pub(crate) async fn delete(&self, url: &str) -> Result<(), Error> {
        found(self.objects.delete(&self.path(url)?).await.map_err(failed("delete", url))).map(drop)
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
            .map_err(failed("list", &self.url))
    }

    /// The names of the subdirectories.
    pub(crate) async fn directories(&self) -> Result<Vec<String>, Error> {
        let listing = self.objects.list_with_delimiter(Some(&self.prefix)).await;
        let prefixes = listing.map_err(failed("list", &self.url))?.common_prefixes;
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
    move |source| Error::Store { action, url: url.to_owned(), source: Box::new(source) }
}
