//! The versions of a table without a catalog, which are numbered files in its directory.
//!
//! A version is created only if its file is absent. Old versions are deleted in ascending order, so as long as version N exists,
//! no higher one has been deleted. That is how a writer that was paused for any time recognizes that its base is obsolete.

use bytes::Bytes;
use iceberg::spec::TableMetadataBuilder;

use super::{Attempt, NewTable, Table, first_metadata, pause_after_conflict};
use crate::error::Error;
use crate::limits::{CLOCK_SKEW_MS, CREATE_ATTEMPTS, VERSION_PROBES_MAX};
use crate::manifests::LiveManifest;
use crate::store::{Store, found};
use crate::version::{Version, url_of};

pub(super) const HINT: &str = "metadata/version-hint.text";

/// Loads or creates the table.
pub(super) async fn open(store: &Store, new: NewTable) -> Result<Version, Error> {
    if let Some(version) = Version::latest(store).await? {
        return Ok(version);
    }
    let content = serde_json::to_vec(&first_metadata(store.url(), new)?)?;
    create_version(store, 1, content.into()).await?;
    Version::latest(store).await?.ok_or_else(|| Error::Deleted { url: store.url().to_owned() })
}

impl Table {
    /// The highest version, unless it is the one that this writer has.
    pub(super) async fn newer_file(&self) -> Result<Option<Version>, Error> {
        let known = self.version.number;
        for number in known..known + VERSION_PROBES_MAX {
            if self.store.size(&url_of(self.store.url(), number + 1)).await?.is_some() {
                continue;
            }
            if !exists(&self.store, &self.version).await? {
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

    pub(super) async fn advance_in_directory(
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
        let number = self.version.number + 1;
        let version =
            Version { number, url: url_of(metadata.location(), number), metadata, content: content.clone() };
        version.progress()?;
        let is_ours = create_version(&self.store, version.number, content).await?;
        let attempt = match (is_ours, exists(&self.store, &self.version).await?) {
            (true, true) => {
                self.move_to(version, manifests)?;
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
        pause_after_conflict().await;
        self.refresh().await?;
        Ok(attempt)
    }

    /// Writes the hint by which other engines find the current version. If another writer has committed in the meantime, this
    /// write may have replaced a newer hint, so it is repeated.
    pub(crate) async fn write_hint(&mut self) -> Result<(), Error> {
        if self.is_in_catalog() {
            return Ok(());
        }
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
        if self.is_in_catalog() {
            return self.refresh().await;
        }
        let hint = found(self.store.get(&self.store.file(HINT)).await)?;
        self.refresh().await?;
        if hint.is_some_and(|hint| hint == self.version.number.to_string()) {
            Ok(())
        } else {
            self.write_hint().await
        }
    }
}

pub(super) async fn exists(store: &Store, version: &Version) -> Result<bool, Error> {
    let stored = found(store.get(&version.url).await)?;
    Ok(stored.is_some_and(|stored| stored == version.content))
}

/// Creates a metadata file unless it exists. Returns whether the file has this content.
///
/// Only the file itself tells: "already exists" may be the response to a retry of our own request, and a request that has failed
/// may still arrive. So the same content is sent again until some file is there.
pub(super) async fn create_version(store: &Store, number: u64, content: Bytes) -> Result<bool, Error> {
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
