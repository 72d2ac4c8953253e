//! A destination: a directory or a prefix in an object store, with the layout of Iceberg's Hadoop catalog.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{ObjectStore, RetryConfig};
use tokio::sync::{Mutex, Semaphore};
use url::Url;
use uuid::Uuid;

use crate::error::Error;
use crate::limits::{CACHED_KEYS_MAX, RETRIES, RETRY_TIMEOUT};
use crate::store::Store;
use crate::version::Version;

/// The namespace of all tables, and the name of the directory that contains them.
pub const NAMESPACE: &str = "caudal";

/// A destination for tables. Its clones share one memory budget.
#[derive(Debug, Clone)]
pub struct Lake {
    root: Store,
    /// Held while files are merged or rewritten, so that only one table at a time needs the memory for that.
    pub(crate) rewriting: Arc<Mutex<()>>,
    /// One permit for each cached key of an upsert table.
    pub(crate) cached_keys: Arc<Semaphore>,
}

impl Lake {
    /// Opens a directory or a URL, and writes nothing. Object stores are configured by their environment variables.
    ///
    /// # Errors
    /// [`Error::Destination`] if `to` is not supported, or if the store's configuration is invalid.
    pub fn open(to: &str) -> Result<Lake, Error> {
        let store = if to.contains("://") { open_url(to) } else { open_directory(to.as_ref()) };
        store
            .map(Lake::at)
            .map_err(|reason| Error::Destination { to: to.to_owned(), reason: reason.to_string() })
    }

    pub(crate) fn at(root: Store) -> Lake {
        Lake { root, rewriting: Arc::default(), cached_keys: Arc::new(Semaphore::new(CACHED_KEYS_MAX)) }
    }

    /// The absolute path or the URL, without a final slash.
    pub fn url(&self) -> &str {
        self.root.url()
    }

    /// Whether this is a directory, and not an object store.
    pub fn is_directory(&self) -> bool {
        !self.url().contains("://")
    }

    /// Checks that the destination is writable and supports conditional writes. Creates a directory that does not exist.
    ///
    /// # Errors
    /// [`Error::UnconditionalStore`], and errors of the store.
    pub async fn prepare(&self) -> Result<(), Error> {
        let probe = self.root.file(&format!(".probe-{}", Uuid::new_v4()));
        let content = Bytes::from_static(b"caudal-lake");
        self.root.create(&probe, content.clone()).await?;
        let overwritten = self.root.create(&probe, content).await;
        self.root.discard(vec![probe]).await;
        if overwritten? { Err(Error::UnconditionalStore { url: self.url().to_owned() }) } else { Ok(()) }
    }

    /// The names of the tables, sorted.
    ///
    /// # Errors
    /// Errors of the store.
    pub async fn tables(&self) -> Result<Vec<String>, Error> {
        let mut names = self.root.child(NAMESPACE).directories().await?;
        names.retain(|name| is_table_name(name));
        names.sort();
        Ok(names)
    }

    /// The current version of a table; `None` if there is no such table.
    ///
    /// # Errors
    /// Errors of the store, [`Error::Damaged`] and [`Error::Moved`].
    pub async fn load(&self, table: &str) -> Result<Option<Version>, Error> {
        match self.table(table) {
            Ok(store) => Version::latest(&store).await,
            Err(_) => Ok(None),
        }
    }

    pub(crate) fn table(&self, name: &str) -> Result<Store, Error> {
        if !is_table_name(name) {
            return Err(Error::TableName { name: name.to_owned() });
        }
        Ok(self.root.child(NAMESPACE).child(name))
    }
}

fn is_table_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=255).contains(&name.len()) && name.bytes().all(is_allowed) && name != "." && name != ".."
}

type Reason = Box<dyn std::error::Error>;

fn open_url(to: &str) -> Result<Store, Reason> {
    let url = Url::parse(to)?;
    if url.query().is_some() || url.fragment().is_some() || url.password().is_some() {
        return Err(
            "the URL has a query, a fragment or a password, but settings belong in environment variables"
                .into(),
        );
    }
    let retry = RetryConfig { max_retries: RETRIES, retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() };
    let objects: Arc<dyn ObjectStore> = match url.scheme() {
        "file" => {
            return open_directory(&url.to_file_path().map_err(|()| "a file URL begins with file:///")?);
        }
        "s3" | "s3a" => Arc::new(AmazonS3Builder::from_env().with_url(to).with_retry(retry).build()?),
        "gs" => Arc::new(GoogleCloudStorageBuilder::from_env().with_url(to).with_retry(retry).build()?),
        "az" | "abfs" | "abfss" => {
            Arc::new(MicrosoftAzureBuilder::from_env().with_url(to).with_retry(retry).build()?)
        }
        scheme => return Err(format!("the scheme {scheme:?} is not supported").into()),
    };
    // Engines disagree about whether the URLs in a table are percent-encoded.
    if url.path().contains('%') {
        return Err("the prefix contains spaces or other characters that need escaping".into());
    }
    Ok(Store::new(objects, Path::parse(url.path())?, url.as_str()))
}

fn open_directory(directory: &std::path::Path) -> Result<Store, Reason> {
    let directory = canonical(&std::path::absolute(directory)?)?;
    if directory.is_file() {
        return Err("it is a file".into());
    }
    let url = directory.to_str().ok_or("its absolute path is not valid UTF-8")?;
    Ok(Store::new(Arc::new(LocalFileSystem::new().with_fsync(true)), Path::parse(url)?, url))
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
