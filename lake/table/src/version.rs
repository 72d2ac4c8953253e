//! One metadata file of a table, and what caudal-lake records in it.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use iceberg::spec::{SnapshotRef, TableMetadata};
use serde::de::DeserializeOwned;

use crate::error::Error;
use crate::store::{Store, file_name, found};

/// The name of the topic.
pub(crate) const TOPIC: &str = "caudal.topic";
/// What the table holds, in words. A writer only opens a table that holds what it is going to write.
pub(crate) const CONTENT: &str = "caudal.content";
/// The sequence number of the snapshot whose progress the table's properties repeat.
pub(crate) const SEQUENCE_NUMBER: &str = "caudal.sequence-number";
/// How often orphans have been removed.
pub(crate) const SWEEPS: &str = "caudal.sweeps";
/// The descriptions of the most recent gaps.
pub(crate) const GAPS: &str = "caudal.gaps";
/// For each field, the rows in which its value is only in `_rest`, or `null` if that is unknown.
pub(crate) const UNFIT: &str = "caudal.only-in-rest";
const TOPIC_ID: &str = "caudal.topic-id";
const OFFSETS: &str = "caudal.offsets";
const REWRITES: &str = "caudal.rewrites";

/// One version of a table.
#[derive(Debug, Clone)]
pub struct Version {
    /// The number in the name of the metadata file. In a catalog, it counts the versions that a writer has seen.
    pub number: u64,
    /// The content of the file.
    pub metadata: TableMetadata,
    pub(crate) url: String,
    /// The file as it is stored, which tells it from another one with the same number. Empty in a catalog.
    pub(crate) content: Bytes,
}

/// Which records a snapshot contains.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// The id of the topic.
    pub topic_id: String,
    /// The next offset of each partition.
    pub offsets: BTreeMap<i32, i64>,
    /// How often a change of the schema has rewritten the table, or a retry has added earlier records.
    pub rewrites: u64,
}

/// The size of a table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    /// The rows in data files, less the position deletes.
    pub rows: u64,
    /// The live data files.
    pub data_files: u64,
    /// The live delete files.
    pub delete_files: u64,
    /// The size of all live files.
    pub bytes: u64,
}

impl Progress {
    /// The next offset of a partition. One that was added after the table was created begins at 0.
    pub fn offset(&self, partition: i32) -> i64 {
        self.offsets.get(&partition).copied().unwrap_or(0)
    }

    pub(crate) fn to_properties(&self) -> Result<HashMap<String, String>, Error> {
        Ok(HashMap::from([
            (TOPIC_ID.to_owned(), self.topic_id.clone()),
            (OFFSETS.to_owned(), serde_json::to_string(&self.offsets)?),
            (REWRITES.to_owned(), self.rewrites.to_string()),
        ]))
    }

    fn from_properties(properties: &HashMap<String, String>) -> Option<Progress> {
        Some(Progress {
            topic_id: properties.get(TOPIC_ID)?.clone(),
            offsets: serde_json::from_str(properties.get(OFFSETS)?).ok()?,
            rewrites: properties.get(REWRITES)?.parse().ok()?,
        })
    }
}

impl Version {
    /// The highest version. The hint is not used, because it lags after a crash.
    pub(crate) async fn latest(store: &Store) -> Result<Option<Version>, Error> {
        loop {
            let files = store.child("metadata").list().await?;
            if files.iter().any(|file| file.url.ends_with(".gz.metadata.json")) {
                return Err(Error::Unsupported {
                    url: store.url().to_owned(),
                    feature: "has compressed metadata",
                });
            }
            let Some(number) = files.iter().filter_map(|file| number_of(&file.url)).max() else {
                return Ok(None);
            };
            if let Some(version) = found(Version::read(store, number).await)? {
                return Ok(Some(version));
            }
        }
    }

    pub(crate) async fn read(store: &Store, number: u64) -> Result<Version, Error> {
        let url = url_of(store.url(), number);
        let content = store.get(&url).await?;
        let metadata: TableMetadata =
            serde_json::from_slice(&content).map_err(|error| match serde_json::from_slice(&content) {
                Ok(seal) => Error::Sealed { url: store.url().to_owned(), seal },
                Err(_) => Error::damaged(&url, error),
            })?;
        if !store.is_at(metadata.location()) {
            return Err(Error::Moved {
                expected: metadata.location().to_owned(),
                found: store.url().to_owned(),
            });
        }
        Ok(Version { number, url: url_of(metadata.location(), number), metadata, content })
    }

    /// The URL of the metadata file.
    pub fn metadata_url(&self) -> String {
        self.url.clone()
    }

    /// The topic; `None` for an error table, and for a table of another program.
    pub fn topic(&self) -> Option<&str> {
        self.metadata.properties().get(TOPIC).map(String::as_str)
    }

    /// The consumer group of the table's writers. Tables with the same name in two destinations have different groups.
    pub fn group(&self) -> String {
        let name = file_name(self.metadata.location().trim_end_matches('/'));
        format!("caudal-lake-{name:.200}-{:08x}", self.metadata.uuid().as_u128() as u32)
    }

    /// The records that the table contains: the progress of the newest snapshot of caudal-lake in the current history.
    /// Snapshots of other engines have none. If they have also expired ours, the table's properties repeat it.
    ///
    /// # Errors
    /// [`Error::RolledBack`] if the table's rows no longer match any recorded progress, or [`Error::Damaged`].
    pub fn progress(&self) -> Result<Progress, Error> {
        let rolled_back = |reason| Error::RolledBack { url: self.metadata.location().to_owned(), reason };
        let latest = Progress::from_properties(self.metadata.properties()).ok_or_else(|| {
            Error::damaged(&self.metadata_url(), format!("the property {OFFSETS} is missing or invalid"))
        })?;
        let mut oldest = 1;
        for snapshot in self.ancestors() {
            match Progress::from_properties(&snapshot.summary().additional_properties) {
                Some(progress) if progress.rewrites == latest.rewrites => return Ok(progress),
                Some(_) => return Err(rolled_back("whose files do not match the current schema")),
                None => oldest = snapshot.sequence_number(),
            }
        }
        // `REPLACE TABLE` keeps the properties and the old snapshots, but begins a new history.
        let is_replaced = self.ancestors().last().is_some_and(|first| first.parent_snapshot_id().is_none())
            && self.metadata.snapshots().any(has_progress);
        if !is_replaced && oldest > self.property(SEQUENCE_NUMBER)? {
            Ok(latest)
        } else {
            Err(rolled_back("whose offsets are unknown"))
        }
    }

    /// The current snapshot and its ancestors that have not expired, newest first.
    pub(crate) fn ancestors(&self) -> impl Iterator<Item = &SnapshotRef> {
        let parent = |snapshot: &&SnapshotRef| self.metadata.snapshot_by_id(snapshot.parent_snapshot_id()?);
        std::iter::successors(self.metadata.current_snapshot(), parent).take(self.metadata.snapshots().len())
    }

    /// The time of the newest snapshot of caudal-lake, in milliseconds since the epoch, unless it has expired.
    pub fn last_commit_ms(&self) -> Option<i64> {
        self.ancestors().find(|snapshot| has_progress(snapshot)).map(|snapshot| snapshot.timestamp_ms())
    }

    /// Descriptions of the most recent gaps that were accepted, oldest first.
    pub fn gaps(&self) -> Vec<String> {
        self.property(GAPS).unwrap_or_default()
    }

    /// For each field, the number of rows in which its value is only in `_rest`. `None` if no writer has counted them yet.
    pub fn unfit(&self) -> Option<BTreeMap<String, u64>> {
        let own = self.ancestors().find(|snapshot| has_progress(snapshot));
        let recorded =
            own.map_or(self.metadata.properties(), |snapshot| &snapshot.summary().additional_properties);
        let counts = recorded.get(UNFIT).and_then(|counts| serde_json::from_str(counts).ok());
        counts.or_else(|| (self.totals().data_files == 0).then(BTreeMap::new))
    }

    /// The size of the current snapshot, from its summary.
    pub fn totals(&self) -> Totals {
        let total = |key: &str| {
            let summary = &self.metadata.current_snapshot()?.summary().additional_properties;
            summary.get(key)?.parse::<u64>().ok()
        };
        let total = |key| total(key).unwrap_or(0);
        Totals {
            rows: total("total-records").saturating_sub(total("total-position-deletes")),
            data_files: total("total-data-files"),
            delete_files: total("total-delete-files"),
            bytes: total("total-files-size"),
        }
    }

    /// A property whose value is JSON, or the default if it is not set.
    pub(crate) fn property<T: DeserializeOwned + Default>(&self, key: &str) -> Result<T, Error> {
        let Some(value) = self.metadata.properties().get(key) else { return Ok(T::default()) };
        serde_json::from_str(value)
            .map_err(|error| Error::damaged(&self.metadata_url(), format!("property {key}: {error}")))
    }
}

/// Whether a snapshot records progress.
pub(crate) fn has_progress(snapshot: &SnapshotRef) -> bool {
    snapshot.summary().additional_properties.contains_key(OFFSETS)
}

pub(crate) fn url_of(table: &str, number: u64) -> String {
    format!("{table}/metadata/v{number}.metadata.json")
}

/// The version, if this is the URL of a metadata file.
pub(crate) fn number_of(url: &str) -> Option<u64> {
    file_name(url).strip_prefix('v')?.strip_suffix(".metadata.json")?.parse().ok()
}
