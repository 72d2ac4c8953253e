//! A destination: a directory or a prefix in an object store, with the layout of Iceberg's Hadoop catalog, or a REST catalog.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{Mutex, Semaphore};
use uuid::Uuid;

use crate::dead_letters::errors_table;
use crate::error::Error;
use crate::limits::CACHED_KEYS_MAX;
use crate::rest::{Catalog, CatalogOptions};
use crate::store::Store;
use crate::table::{Address, Entry};
use crate::version::Version;

/// The default namespace, and the name of the directory that contains the tables of a destination.
pub const NAMESPACE: &str = "caudal";

/// A destination for tables. Its clones share one memory budget.
#[derive(Debug, Clone)]
pub struct Lake {
    root: Store,
    catalog: Option<Arc<Catalog>>,
    /// Held while files are merged or rewritten, so that only one table at a time needs the memory for that.
    pub(crate) rewriting: Arc<Mutex<()>>,
    /// One permit for each cached key of an upsert table.
    pub(crate) cached_keys: Arc<Semaphore>,
}

impl Lake {
    /// Opens a directory or a URL, and writes nothing. Object stores are configured by their environment variables.
    ///
    /// # Errors
    /// [`Error::Destination`] if `to` is not supported, or [`Error::Bucket`] if the store's configuration is invalid.
    pub fn open(to: &str) -> Result<Lake, Error> {
        Store::open(to).map(Lake::at)
    }

    /// Finds and commits tables through a REST catalog. No request is sent yet.
    ///
    /// # Errors
    /// [`Error::CatalogOptions`].
    pub fn with_catalog(self, options: CatalogOptions) -> Result<Lake, Error> {
        Ok(Lake { catalog: Some(Arc::new(Catalog::new(options)?)), ..self })
    }

    /// The REST catalog, if there is one.
    pub fn catalog(&self) -> Option<&CatalogOptions> {
        self.catalog.as_ref().map(|catalog| &catalog.options)
    }

    pub(crate) fn at(root: Store) -> Lake {
        Lake {
            root,
            catalog: None,
            rewriting: Arc::default(),
            cached_keys: Arc::new(Semaphore::new(CACHED_KEYS_MAX)),
        }
    }

    /// The absolute path or the URL, without a final slash; for a catalog, its namespace and its URL.
    pub fn url(&self) -> &str {
        self.catalog.as_ref().map_or(self.root.url(), |catalog| &catalog.description)
    }

    /// Whether this is a directory, and not an object store or a catalog.
    pub fn is_directory(&self) -> bool {
        self.catalog.is_none() && self.root.is_local()
    }

    /// Checks that the destination is writable and supports conditional writes. Creates a directory that does not exist.
    /// With a catalog, only checks that it accepts the credentials.
    ///
    /// # Errors
    /// [`Error::UnconditionalStore`], and errors of the store.
    pub async fn prepare(&self) -> Result<(), Error> {
        if let Some(catalog) = &self.catalog {
            return catalog.connect().await;
        }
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
        let mut names = match &self.catalog {
            Some(catalog) => catalog.tables().await?,
            None => self.root.child(NAMESPACE).directories().await?,
        };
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
            Ok(address) => address.load().await,
            Err(_) => Ok(None),
        }
    }

    /// Moves a table and its error table from the destination into the catalog. Writers that do not use the catalog stop.
    ///
    /// # Errors
    /// After [`Error::MoveInterrupted`] or an error of the store, another call finishes the move.
    pub async fn register(&self, table: &str) -> Result<(), Error> {
        let (main, errors) = (self.table(table)?, self.table(&errors_table(table))?);
        main.check_name().await?;
        errors.check_name().await?;
        // The error table comes first, so that no writer finds the main table in the catalog and creates another one.
        errors.register().await?;
        if main.register().await? { Ok(()) } else { Err(Error::NoTable { url: main.store.url().to_owned() }) }
    }

    pub(crate) fn table(&self, name: &str) -> Result<Address, Error> {
        if !is_table_name(name) {
            return Err(Error::TableName { name: name.to_owned() });
        }
        let entry = |catalog| Entry { catalog, name: name.to_owned(), destination: self.root.clone() };
        Ok(Address { store: self.root.child(NAMESPACE).child(name), entry: self.catalog.clone().map(entry) })
    }
}

pub(crate) fn is_table_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=255).contains(&name.len()) && name.bytes().all(is_allowed) && name != "." && name != ".."
}
