//! The versions of a table in a REST catalog.
//!
//! Only a successful response is trusted. A commit that has failed may still arrive, and a conflict may be the response to a
//! proxy's repetition of a successful one. So after any failure, the table itself is examined.

use std::collections::HashMap;
use std::sync::Arc;

use iceberg::TableUpdate;
use iceberg::spec::{MAIN_BRANCH, Operation, Snapshot, Summary, TableMetadataBuilder};
use uuid::Uuid;

use super::{Address, Attempt, NewTable, Table, first_metadata, pause_after_conflict};
use crate::clock::now_ms;
use crate::commit::new_snapshot_id;
use crate::error::Error;
use crate::manifests::{LiveManifest, NewSnapshot};
use crate::rest::{Backoff, Catalog, TableConfig};
use crate::store::Store;
use crate::version::{CONTENT, Version};

/// Marks a table that is committed only through a catalog. One that a user has registered by hand does not have it.
pub(super) const IN_CATALOG: &str = "caudal.in-catalog";

/// The name of a table in a catalog.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) name: String,
    pub(crate) destination: Store,
}

/// The additional properties of a table in a catalog. The catalog writes the metadata files, so it must also delete them.
pub(super) fn properties() -> HashMap<String, String> {
    [IN_CATALOG, "write.metadata.delete-after-commit.enabled"]
        .map(|key| (key.to_owned(), "true".to_owned()))
        .into()
}

impl Entry {
    pub(crate) fn config(&self) -> Arc<TableConfig> {
        self.catalog.config(&self.name)
    }

    pub(super) async fn load(&self) -> Result<Option<Version>, Error> {
        let Some(version) = self.catalog.load(&self.name).await? else { return Ok(None) };
        let has = |key: &str| version.metadata.properties().contains_key(key);
        if has(CONTENT) && !has(IN_CATALOG) {
            return Err(Error::RegisteredByHand {
                table: self.name.clone(),
                catalog: self.catalog.description.clone(),
            });
        }
        Ok(Some(version))
    }

    /// Loads or creates the table, and opens its location.
    pub(super) async fn open(&self, address: &Address, mut new: NewTable) -> Result<(Store, Version), Error> {
        let version = match self.load().await? {
            Some(version) => version,
            None if address.is_unregistered().await? => {
                return Err(Error::Unregistered { url: address.store.url().to_owned() });
            }
            None => {
                // A table that was dropped or renamed may have left its files under this name.
                let (namespace, unique) = (&self.catalog.options.namespace, Uuid::new_v4().as_u128() as u32);
                let location = self.destination.file(&format!("{namespace}/{:.200}-{unique:08x}", self.name));
                new.properties.extend(properties());
                self.catalog.create(&self.name, &first_metadata(&location, new)?).await?
            }
        };
        let store = self.destination.at(version.metadata.location(), self)?;
        let unsupported = |feature| Error::Unsupported { url: store.url().to_owned(), feature };
        if store.is_local() && !tokio::fs::try_exists(store.url()).await.unwrap_or(true) {
            return Err(unsupported("is a directory that exists only on the catalog's host"));
        }
        Ok((store, version))
    }
}

impl Table {
    pub(super) async fn advance_in_catalog(
        &mut self,
        entry: &Entry,
        metadata: TableMetadataBuilder,
        manifests: Vec<LiveManifest>,
    ) -> Result<Attempt, Error> {
        let mut next = metadata.clone().build()?;
        let sets_properties = next.metadata.properties() != self.metadata().properties();
        // Every commit asserts the schema id, so a new schema fences other writers too.
        let keeps_schema = next.metadata.current_schema_id() == self.metadata().current_schema_id();
        if sets_properties && keeps_schema && added_snapshot(&next.changes).is_none() {
            next = metadata
                .set_branch_snapshot(self.fence(next.metadata.current_schema_id()).await?, MAIN_BRANCH)?
                .build()?;
        }
        let base = self.version.number;
        let mut backoff = Backoff::default();
        while self.version.number == base {
            let error = match entry.catalog.commit(&entry.name, self.metadata(), &next.changes).await {
                Ok(version) => {
                    let version = Version { number: base + 1, ..version };
                    if version.metadata.current_snapshot_id() == next.metadata.current_snapshot_id() {
                        self.check(&version)?;
                        self.store.configure(&version, Some(entry))?;
                        self.move_to(version, manifests)?;
                    } else {
                        self.follow(version).await?;
                    }
                    return Ok(Attempt::Won);
                }
                Err(error) => error,
            };
            tracing::debug!("{error}");
            pause_after_conflict().await;
            self.refresh().await?;
            if self.version.number == base {
                let pause = match &error {
                    Error::Catalog { source, .. } if source.is_retriable() => backoff.after(source),
                    _ => None,
                };
                tokio::time::sleep(pause.ok_or(error)?).await;
            }
        }
        // A sequence number is used only once. The mere absence of our snapshot proves nothing: it may have expired.
        let is_lost = added_snapshot(&next.changes).is_some_and(|ours| {
            let mut others =
                self.metadata().snapshots().filter(|other| other.snapshot_id() != ours.snapshot_id());
            others.any(|other| other.sequence_number() == ours.sequence_number())
        });
        Ok(if is_lost { Attempt::Lost } else { Attempt::Unknown })
    }

    /// A snapshot that changes no file. A catalog cannot check properties, so a change of them needs one to make the commits of
    /// writers that have not seen it fail.
    async fn fence(&self, schema_id: i32) -> Result<Snapshot, Error> {
        let (id, sequence_number) = (new_snapshot_id(), self.metadata().next_sequence_number());
        let parent: Option<&Snapshot> = self.metadata().current_snapshot().map(AsRef::as_ref);
        let new = NewSnapshot { store: &self.store, id, sequence_number, schema: self.schema() };
        let list = new.write_list(parent, &self.manifests).await?;
        let mut totals =
            parent.map(|parent| parent.summary().additional_properties.clone()).unwrap_or_default();
        totals.retain(|key, _| key.starts_with("total-"));
        Ok(Snapshot::builder()
            .with_snapshot_id(id)
            .with_parent_snapshot_id(parent.map(Snapshot::snapshot_id))
            .with_sequence_number(sequence_number)
            .with_timestamp_ms(now_ms().max(self.metadata().last_updated_ms()))
            .with_manifest_list(list)
            .with_summary(Summary { operation: Operation::Append, additional_properties: totals })
            .with_schema_id(schema_id)
            .build())
    }
}

fn added_snapshot(changes: &[TableUpdate]) -> Option<&Snapshot> {
    changes.iter().find_map(|change| match change {
        TableUpdate::AddSnapshot { snapshot } => Some(snapshot),
        _ => None,
    })
}
