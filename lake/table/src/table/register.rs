//! Moves a table from a destination into a catalog. Its files stay where they are.
//!
//! The table must never have two histories. So first a [`Seal`] takes the place of its next version. That is not valid metadata,
//! and stops the writers of all releases, and the readers that would otherwise see stale rows.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Address;
use super::catalog::{Entry, properties};
use super::directory::{HINT, create_version, exists};
use crate::error::Error;
use crate::rest::CatalogError;
use crate::store::Store;
use crate::version::{Version, url_of};

/// The last version of a table in a destination.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Seal {
    pub(crate) moved_to: String,
    /// The version whose place it takes.
    version: u64,
    /// The metadata file to register, until the catalog is known to have the table.
    pub(crate) pending: Option<String>,
}

impl Address {
    /// Whether the destination has a table with this name that no catalog has taken over.
    pub(super) async fn is_unregistered(&self) -> Result<bool, Error> {
        match Version::latest(&self.store).await {
            Err(Error::Sealed { seal, .. }) => Ok(seal.pending.is_some()),
            latest => Ok(latest?.is_some()),
        }
    }

    /// Fails if the catalog has another table with this name.
    pub(crate) async fn check_name(&self) -> Result<(), Error> {
        let Some(entry) = &self.entry else { return Ok(()) };
        match entry.load().await? {
            Some(_) if matches!(Version::latest(&self.store).await, Ok(Some(_))) => Err(taken(entry)),
            _ => Ok(()),
        }
    }

    /// Moves the table, or finishes an interrupted move. Returns whether there is such a table.
    pub(crate) async fn register(&self) -> Result<bool, Error> {
        let (store, Some(entry)) = (&self.store, &self.entry) else { return Ok(false) };
        let mut store = store.clone();
        let Some(seal) = seal(&mut store, entry).await? else { return Ok(false) };
        if seal.moved_to != entry.catalog.description
            || (seal.pending.is_none() && entry.load().await?.is_none())
        {
            return Err(Error::Sealed { url: store.url().to_owned(), seal });
        }
        let Some(pending) = &seal.pending else { return Ok(true) };
        let last = Version::read(&store, seal.version - 1).await?;
        store.configure(&last, None)?;
        let rejection = match entry.catalog.register(&entry.name, pending).await {
            Ok(registered) if registered.metadata.uuid() == last.metadata.uuid() => {
                store.put(&store.file(HINT), seal.version.to_string()).await?;
                let done = Seal { pending: None, ..seal };
                store.put(&url_of(store.url(), done.version), serde_json::to_vec(&done)?).await?;
                return Ok(true);
            }
            Ok(_) => taken(entry),
            Err(error) if is_final(&error) && entry.load().await?.is_none() => error,
            Err(error) => return Err(Error::MoveInterrupted { source: Box::new(error) }),
        };
        // The table continues in the destination. Without the file, no delayed request can register it.
        store.delete(pending).await?;
        if entry.load().await?.is_none_or(|other| other.metadata.uuid() != last.metadata.uuid()) {
            create_version(&store, seal.version + 1, last.content).await?;
        }
        Err(rejection)
    }
}

/// Whether the catalog itself has rejected a request. Some report a location that they cannot read as an internal error.
fn is_final(error: &Error) -> bool {
    let Error::Catalog { source, .. } = error else { return false };
    match **source {
        CatalogError::Rejected { status, .. } => status.as_u16() <= 501,
        CatalogError::Missing { .. } => true,
        _ => false,
    }
}

fn taken(entry: &Entry) -> Error {
    Error::NameTaken { table: entry.name.clone(), catalog: entry.catalog.description.clone() }
}

/// Seals the table, unless it is sealed or does not exist.
async fn seal(store: &mut Store, entry: &Entry) -> Result<Option<Seal>, Error> {
    loop {
        let last = match Version::latest(store).await {
            Ok(Some(last)) => last,
            Ok(None) => return Ok(None),
            Err(Error::Sealed { seal, .. }) => return Ok(Some(seal)),
            Err(error) => return Err(error),
        };
        last.progress()?;
        store.configure(&last, None)?;
        let metadata =
            last.metadata.clone().into_builder(None).set_properties(properties())?.build()?.metadata;
        let mut metadata = serde_json::to_value(metadata)?;
        // The catalog would delete these versions in any order, and a paused writer relies on the ascending one.
        metadata["metadata-log"] = serde_json::json!([]);
        let copy = store.file(&format!("metadata/00000-{}.metadata.json", Uuid::new_v4()));
        store.put(&copy, metadata.to_string()).await?;
        let (moved_to, version) = (entry.catalog.description.clone(), last.number + 1);
        let seal = Seal { moved_to, version, pending: Some(copy.clone()) };
        if create_version(store, version, Bytes::from(serde_json::to_vec(&seal)?)).await? {
            if exists(store, &last).await? {
                return Ok(Some(seal));
            }
            store.delete(&url_of(store.url(), version)).await?;
        }
        store.discard(vec![copy]).await;
    }
}
