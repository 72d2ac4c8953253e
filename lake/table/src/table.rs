//! A table as one writer sees it, and the atomic step from one version to the next.
//!
//! A version is created only if its file is absent. Old versions are deleted in ascending order, so as long as version N exists,
//! no higher one has been deleted. That is how a writer that was paused for any time recognizes that its base is obsolete.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use iceberg::spec::{FormatVersion, Schema, SchemaRef, SortOrder, TableMetadata, TableMetadataBuilder};
use uuid::Uuid;

use crate::error::Error;
use crate::layout::Layout;
use crate::limits::{CLOCK_SKEW_MS, CONFLICT_PAUSE_MS, CREATE_ATTEMPTS, VERSION_PROBES_MAX, VERSIONS_KEPT};
use crate::manifests::{LiveFile, LiveManifest, load_manifests};
use crate::store::{Store, found};
use crate::version::{CONTENT, Progress, Version, url_of};

const HINT: &str = "metadata/version-hint.text";

/// A table at the newest version that this writer has seen.
pub(crate) struct Table {
    pub(crate) store: Store,
    pub(crate) version: Version,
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
    /// The base version was deleted in the meantime, so the new one may or may not be part of the table's history.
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
    pub(crate) async fn open(store: Store, new: NewTable) -> Result<Table, Error> {
        let wanted = new.content.clone();
        let version = match Version::latest(&store).await? {
            Some(version) => version,
            None => {
                let content = serde_json::to_vec(&first_metadata(&store, new)?)?;
                create_version(&store, 1, content.into()).await?;
                Version::latest(&store)
                    .await?
                    .ok_or_else(|| Error::Deleted { url: store.url().to_owned() })?
            }
        };
        let holds =
            version.metadata.properties().get(CONTENT).map_or("the data of another program", String::as_str);
        if holds != wanted {
            return Err(Error::Occupied { url: store.url().to_owned(), holds: holds.to_owned(), wanted });
        }
        let mut table =
            Table { store, version: version.clone(), progress: Progress::default(), manifests: Vec::new() };
        table.follow(version).await?;
        table.repair_hint().await?;
        Ok(table)
    }

    pub(crate) fn metadata(&self) -> &TableMetadata {
        &self.version.metadata
    }

    pub(crate) fn schema(&self) -> &SchemaRef {
        self.metadata().current_schema()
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
        match self.newer().await? {
            Some(version) => self.follow(version).await,
            None => Ok(()),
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

    /// The highest version, unless it is the one that this writer has.
    async fn newer(&self) -> Result<Option<Version>, Error> {
        let known = self.version.number;
        for number in known..known + VERSION_PROBES_MAX {
            if self.store.size(&url_of(self.store.url(), number + 1)).await?.is_some() {
                continue;
            }
            if !self.base_exists().await? {
                break;
            }
            if number == known {
                return Ok(None);
            }
            match found(Version::read(&self.store, number).await)? {
                Some(version) => return Ok(Some(version)),
                None => break,
            }
        }
        Version::latest(&self.store).await?.map(Some).ok_or_else(|| self.deleted())
    }

    async fn base_exists(&self) -> Result<bool, Error> {
        let stored = found(self.store.get(&self.version.metadata_url()).await)?;
        Ok(stored.is_some_and(|stored| stored == self.version.content))
    }

    /// Moves to a version; or to a later one, if the manifests of this one have expired in the meantime.
    async fn follow(&mut self, mut version: Version) -> Result<(), Error> {
        loop {
            if version.metadata.uuid() != self.metadata().uuid() {
                return Err(self.deleted());
            }
            if version.metadata.format_version() != FormatVersion::V2 {
                let url = self.store.url().to_owned();
                return Err(Error::Unsupported { url, feature: "has a format version other than 2" });
            }
            match load_manifests(&self.store, &version.metadata, &self.manifests).await {
                Ok(manifests) => {
                    (self.progress, self.version, self.manifests) = (version.progress()?, version, manifests);
                    return Ok(());
                }
                Err(error) if error.is_not_found() => {
                    let latest = Version::latest(&self.store).await?.ok_or_else(|| self.deleted())?;
                    version = Some(latest).filter(|latest| latest.number > version.number).ok_or(error)?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    fn deleted(&self) -> Error {
        Error::Deleted { url: self.store.url().to_owned() }
    }

    /// Begins the metadata of the next version.
    pub(crate) fn next_metadata(&self) -> TableMetadataBuilder {
        self.metadata().clone().into_builder(Some(self.version.metadata_url()))
    }

    /// Tries to create the next version, which has these manifests. Unless that succeeds, moves to the highest version.
    /// After an error the outcome is unknown.
    pub(crate) async fn advance(
        &mut self,
        metadata: TableMetadataBuilder,
        manifests: Vec<LiveManifest>,
    ) -> Result<Attempt, Error> {
        let metadata = metadata.build()?.metadata;
        let skew = self.metadata().last_updated_ms() - metadata.last_updated_ms();
        if skew > CLOCK_SKEW_MS {
            return Err(Error::Clock { url: self.store.url().to_owned(), seconds: skew / 1000 });
        }
        let content = Bytes::from(serde_json::to_vec(&metadata)?);
        let version = Version { number: self.version.number + 1, metadata, content: content.clone() };
        let progress = version.progress()?;
        let is_ours = create_version(&self.store, version.number, content).await?;
        let attempt = match (is_ours, self.base_exists().await?) {
            (true, true) => {
                (self.version, self.progress, self.manifests) = (version, progress, manifests);
                return Ok(Attempt::Won);
            }
            (false, true) => Attempt::Lost,
            (true, false) => {
                // Either the file has filled the place of a deleted version, or it is old enough to be deleted itself.
                self.store.delete(&version.metadata_url()).await?;
                Attempt::Unknown
            }
            (false, false) => Attempt::Unknown,
        };
        tokio::time::sleep(Duration::from_millis(Uuid::new_v4().as_u128() as u64 % CONFLICT_PAUSE_MS)).await;
        self.refresh().await?;
        Ok(attempt)
    }

    /// Tries to commit a change of the metadata that keeps the current snapshot. Returns whether that certainly succeeded.
    pub(crate) async fn alter(&mut self, metadata: TableMetadataBuilder) -> Result<bool, Error> {
        let won = self.advance(metadata, self.manifests.clone()).await? == Attempt::Won;
        if won {
            self.write_hint().await?;
        }
        Ok(won)
    }

    /// Writes the hint by which other engines find the current version. If another writer has committed in the meantime, this
    /// write may have replaced a newer hint, so it is repeated.
    pub(crate) async fn write_hint(&mut self) -> Result<(), Error> {
        for _ in 0..CREATE_ATTEMPTS {
            let number = self.version.number;
            self.store.put(&self.store.file(HINT), number.to_string()).await?;
            self.refresh().await?;
            if self.version.number == number {
                break;
            }
        }
        Ok(())
    }

    /// Moves to the highest version, and corrects the hint if a writer has crashed before it was written.
    pub(crate) async fn repair_hint(&mut self) -> Result<(), Error> {
        let hint = found(self.store.get(&self.store.file(HINT)).await)?;
        self.refresh().await?;
        if hint.is_some_and(|hint| hint == self.version.number.to_string()) {
            Ok(())
        } else {
            self.write_hint().await
        }
    }
}

fn first_metadata(store: &Store, new: NewTable) -> Result<TableMetadata, Error> {
    let NewTable { schema, layout, progress, content, mut properties } = new;
    properties.extend(progress.to_properties()?);
    properties.insert(CONTENT.to_owned(), content);
    properties.insert("write.metadata.previous-versions-max".to_owned(), VERSIONS_KEPT.to_string());
    let (spec, order, location) = (layout.new_spec()?, SortOrder::unsorted_order(), store.url().to_owned());
    Ok(TableMetadataBuilder::new(schema, spec, order, location, FormatVersion::V2, properties)?
        .build()?
        .metadata)
}

/// Creates a metadata file unless it exists. Returns whether the file has this content.
///
/// Only the file itself tells: "already exists" may be the response to a retry of our own request, and a request that has failed
/// may still arrive. So the same content is sent again until some file is there.
async fn create_version(store: &Store, number: u64, content: Bytes) -> Result<bool, Error> {
    let url = url_of(store.url(), number);
    let mut attempts = 1;
    loop {
        let created = store.create(&url, content.clone()).await;
        if matches!(created, Ok(true)) {
            return Ok(true);
        }
        match store.get(&url).await {
            Ok(stored) => return Ok(stored == content),
            Err(error) if attempts == CREATE_ATTEMPTS => return Err(created.err().unwrap_or(error)),
            Err(_) => attempts += 1,
        }
    }
}
