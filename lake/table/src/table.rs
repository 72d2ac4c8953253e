//! A table as one writer sees it, and the atomic step from one version to the next.

mod catalog;
mod directory;
mod register;

use std::collections::HashMap;
use std::time::Duration;

use iceberg::spec::{FormatVersion, Schema, SchemaRef, SortOrder, TableMetadata, TableMetadataBuilder};
use uuid::Uuid;

use crate::error::Error;
use crate::layout::Layout;
use crate::limits::{CONFLICT_PAUSE_MS, VERSIONS_KEPT};
use crate::manifests::{LiveFile, LiveManifest, load_manifests};
use crate::store::Store;
use crate::version::{CONTENT, Progress, Version};
pub(crate) use catalog::Entry;
pub(crate) use register::Seal;

/// Where to look for a table.
pub(crate) struct Address {
    /// Its directory in the destination. A table in a catalog may be elsewhere.
    pub(crate) store: Store,
    pub(crate) entry: Option<Entry>,
}

impl From<Store> for Address {
    fn from(store: Store) -> Address {
        Address { store, entry: None }
    }
}

impl Address {
    /// The current version, if the table exists.
    pub(crate) async fn load(&self) -> Result<Option<Version>, Error> {
        match &self.entry {
            Some(entry) => entry.load().await,
            None => Version::latest(&self.store).await,
        }
    }
}

/// A table at the newest version that this writer has seen.
pub(crate) struct Table {
    pub(crate) store: Store,
    entry: Option<Entry>,
    pub(crate) version: Version,
    schema: SchemaRef,
    pub(crate) progress: Progress,
    /// The manifests of the current snapshot.
    pub(crate) manifests: Vec<LiveManifest>,
}

/// The result of an attempt to create the next version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attempt {
    Won,
    /// Another writer has created it.
    Lost,
    /// The new version may or may not be part of the table's history.
    Unknown,
}

/// What a table is created with.
pub(crate) struct NewTable {
    pub(crate) schema: Schema,
    pub(crate) layout: Layout,
    pub(crate) progress: Progress,
    pub(crate) content: String,
    pub(crate) properties: HashMap<String, String>,
}

impl Table {
    /// Opens the table, and creates it if it does not exist.
    pub(crate) async fn open(address: impl Into<Address>, new: NewTable) -> Result<Table, Error> {
        let (address, wanted): (Address, _) = (address.into(), new.content.clone());
        let (store, version) = match &address.entry {
            Some(entry) => entry.open(&address, new).await?,
            None => (address.store.clone(), directory::open(&address.store, new).await?),
        };
        let store = store.spelled_as(version.metadata.location());
        let holds =
            version.metadata.properties().get(CONTENT).map_or("the data of another program", String::as_str);
        if holds != wanted {
            return Err(Error::Occupied { url: store.url().to_owned(), holds: holds.to_owned(), wanted });
        }
        let mut table = Table {
            store,
            entry: address.entry,
            version: version.clone(),
            schema: version.mapped_schema()?,
            progress: Progress::default(),
            manifests: Vec::new(),
        };
        table.follow(version).await?;
        table.repair_hint().await?;
        Ok(table)
    }

    pub(crate) fn is_in_catalog(&self) -> bool {
        self.entry.is_some()
    }

    pub(crate) fn metadata(&self) -> &TableMetadata {
        &self.version.metadata
    }

    /// The [`Version::mapped_schema`].
    pub(crate) fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// The data files and delete files of the current snapshot.
    pub(crate) fn files(&self) -> impl Iterator<Item = &LiveFile> {
        self.manifests.iter().flat_map(|manifest| manifest.files.iter())
    }

    /// Whether caudal-lake can read a file. Other engines may add files in other places and formats.
    pub(crate) fn is_readable(&self, file: &LiveFile) -> bool {
        file.url.ends_with(".parquet") && self.store.contains(&file.url)
    }

    /// Moves to the highest version.
    pub(crate) async fn refresh(&mut self) -> Result<(), Error> {
        let newer = if self.is_in_catalog() {
            self.successor(&self.version).await?
        } else {
            self.newer_file().await?
        };
        match newer {
            Some(version) => self.follow(version).await,
            // The catalog's settings can change without a new version.
            None => self.store.configure(&self.version, self.entry.as_ref()),
        }
    }

    /// Handles an error from reading the files of this version. If one is missing and there is a higher version, another writer
    /// has probably replaced it: the table moves on, and the caller tries again.
    pub(crate) async fn recover(&mut self, error: Error) -> Result<(), Error> {
        let number = self.version.number;
        if error.is_not_found() {
            self.refresh().await?;
        }
        if self.version.number > number { Ok(()) } else { Err(error) }
    }

    /// The current version, unless it is `known`. Fails if the table no longer exists.
    async fn successor(&self, known: &Version) -> Result<Option<Version>, Error> {
        let Some(entry) = &self.entry else {
            let latest = Version::latest(&self.store).await?.ok_or_else(|| self.deleted())?;
            return Ok(Some(latest).filter(|latest| latest.number > known.number));
        };
        let latest = entry.load().await?.ok_or_else(|| self.deleted())?;
        self.check(&latest)?;
        Ok((latest.url != known.url).then_some(Version { number: known.number + 1, ..latest }))
    }

    /// Fails if this writer cannot continue with a version.
    fn check(&self, version: &Version) -> Result<(), Error> {
        let unsupported = |feature| Err(Error::Unsupported { url: self.store.url().to_owned(), feature });
        if version.metadata.uuid() != self.metadata().uuid() {
            Err(self.deleted())
        } else if version.metadata.format_version() != FormatVersion::V2 {
            unsupported("has a format version other than 2")
        } else if !self.store.is_at(version.metadata.location()) {
            unsupported("has been given another location")
        } else {
            Ok(())
        }
    }

    /// Moves to a version; or to a later one, if the manifests of this one have expired in the meantime.
    async fn follow(&mut self, mut version: Version) -> Result<(), Error> {
        loop {
            self.check(&version)?;
            self.store.configure(&version, self.entry.as_ref())?;
            match load_manifests(&self.store, &version.metadata, &self.manifests).await {
                Ok(manifests) => return self.move_to(version, manifests),
                Err(error) if error.is_not_found() => {
                    version = self.successor(&version).await?.ok_or(error)?
                }
                Err(error) => return Err(error),
            }
        }
    }

    fn move_to(&mut self, version: Version, manifests: Vec<LiveManifest>) -> Result<(), Error> {
        let schema = version.mapped_schema()?;
        self.progress = version.progress()?;
        self.schema = schema;
        self.version = version;
        self.manifests = manifests;
        Ok(())
    }

    fn deleted(&self) -> Error {
        Error::Deleted { url: self.store.url().to_owned() }
    }

    /// Begins the metadata of the next version. It records what later changes by the table's owner would erase.
    pub(crate) fn next_metadata(&self) -> TableMetadataBuilder {
        let mut records = HashMap::from_iter(self.store.directories_property());
        records.extend(self.columns_property(&self.schema));
        records.retain(|key, value| self.metadata().properties().get(key) != Some(value));
        let metadata = self.metadata().clone().into_builder(Some(self.version.metadata_url()));
        metadata.set_properties(records).expect("invariant: these properties are not reserved")
    }

    /// Tries to create the next version, which has these manifests. Unless that succeeds, moves to the highest version.
    /// After an error the outcome is unknown.
    pub(crate) async fn advance(
        &mut self,
        metadata: TableMetadataBuilder,
        manifests: Vec<LiveManifest>,
    ) -> Result<Attempt, Error> {
        match self.entry.clone() {
            Some(entry) => self.advance_in_catalog(&entry, metadata, manifests).await,
            None => self.advance_in_directory(metadata, manifests).await,
        }
    }

    /// Tries to commit a change of the metadata that keeps the current files. Returns whether that certainly succeeded.
    pub(crate) async fn alter(&mut self, metadata: TableMetadataBuilder) -> Result<bool, Error> {
        let won = self.advance(metadata, self.manifests.clone()).await? == Attempt::Won;
        if won {
            self.write_hint().await?;
        }
        Ok(won)
    }
}

async fn pause_after_conflict() {
    tokio::time::sleep(Duration::from_millis(Uuid::new_v4().as_u128() as u64 % CONFLICT_PAUSE_MS)).await;
}

fn first_metadata(location: &str, new: NewTable) -> Result<TableMetadata, Error> {
    let NewTable { schema, layout, progress, content, mut properties } = new;
    properties.extend(progress.to_properties()?);
    properties.insert(CONTENT.to_owned(), content);
    properties.insert("write.metadata.previous-versions-max".to_owned(), VERSIONS_KEPT.to_string());
    let (spec, order, location) =
        (layout.new_spec(&schema, None)?, SortOrder::unsorted_order(), location.to_owned());
    Ok(TableMetadataBuilder::new(schema, spec, order, location, FormatVersion::V2, properties)?
        .build()?
        .metadata)
}
