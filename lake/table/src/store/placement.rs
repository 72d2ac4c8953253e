//! Where a table's settings put its new files, and with which encryption.

use std::collections::{BTreeMap, BTreeSet};

use object_store::path::Path;
use uuid::Uuid;

use super::encryption::Encryption;
use super::{Store, file_name};
use crate::error::Error;
use crate::table::Entry;
use crate::version::Version;

const DATA_PATH: &str = "write.data.path";
const METADATA_PATH: &str = "write.metadata.path";
/// All directories that those two have named. Their files are still needed after the setting has changed.
const DIRECTORIES: &str = "caudal.directories";
/// Precedes the table's UUID in the name of a file whose directory may be shared with other tables.
const OWNER_MARK: &str = "-of-";

/// The directories of a table, other than its location.
#[derive(Debug, Clone, Default)]
pub(super) struct Placement {
    table: Uuid,
    /// A catalog may give a new table the location of one that has been renamed.
    is_location_shared: bool,
    data: Option<String>,
    metadata: Option<String>,
    /// By the value of the setting. `None` for a former directory that cannot be opened.
    directories: BTreeMap<String, Option<Store>>,
}

impl Placement {
    /// For a subdirectory, to which the settings do not apply.
    pub(super) fn without_directories(&self) -> Placement {
        Placement { table: self.table, is_location_shared: self.is_location_shared, ..Placement::default() }
    }
}

impl Store {
    /// Applies the settings of the table that is located here. Clients are replaced only if their settings have changed.
    pub(crate) fn configure(&mut self, version: &Version, entry: Option<&Entry>) -> Result<(), Error> {
        let table = &version.metadata;
        let path = |key: &'static str| {
            let Some(path) = table.properties().get(key).map(|path| path.trim().trim_end_matches('/')) else {
                return Ok(None);
            };
            let is_local = path.starts_with('/') || path.starts_with("file:/");
            let reason = match (is_local, self.is_local()) {
                (true, false) => "a table in a bucket cannot have files in a local directory",
                (false, _) if !path.contains("://") => "it must be a URL or an absolute path",
                _ => return Ok(Some(path.to_owned())),
            };
            Err(Error::Setting { url: self.url.clone(), key, reason: reason.to_owned() })
        };
        let data = path(DATA_PATH)?;
        let metadata = path(METADATA_PATH)?;
        let encryption = Encryption::of(&self.url, table, entry)?;
        if encryption != self.encryption {
            let reopened = self.encrypted_at(&self.url, entry, encryption)?;
            self.objects = reopened.objects;
            self.encryption = reopened.encryption;
        }

        // Files that this writer has not committed yet may be in a directory that the table does not list.
        let mut urls: BTreeSet<String> = version.property(DIRECTORIES)?;
        urls.extend(self.placement.directories.keys().chain(&data).chain(&metadata).cloned());
        let mut directories = BTreeMap::new();
        for url in urls {
            let encryption = Encryption::of(&url, table, entry)?;
            let opened = match self.placement.directories.get(&url) {
                Some(Some(known)) if known.encryption == encryption => Ok(known.clone()),
                _ => self.bucket().encrypted_at(&url, entry, encryption),
            };
            let is_current = data.iter().chain(&metadata).any(|current| *current == url);
            directories.insert(url, if is_current { Some(opened?) } else { opened.ok() });
        }
        self.placement = Placement {
            table: table.uuid(),
            is_location_shared: entry.is_some(),
            data,
            metadata,
            directories,
        };
        Ok(())
    }

    /// The root of this directory's bucket, with the same client.
    fn bucket(&self) -> Store {
        let url = self.url.strip_suffix(self.prefix.as_ref()).unwrap_or_default();
        Store {
            encryption: self.encryption.clone(),
            ..Store::new(self.objects.clone(), Path::default(), url)
        }
    }

    /// The table's other directories.
    pub(crate) fn others(&self) -> impl Iterator<Item = &Store> {
        self.placement.directories.values().flatten()
    }

    /// The property that lists them, if there are any.
    pub(crate) fn directories_property(&self) -> Option<(String, String)> {
        let urls = Vec::from_iter(self.placement.directories.keys());
        (!urls.is_empty()).then(|| (DIRECTORIES.to_owned(), serde_json::json!(urls).to_string()))
    }

    /// The URL for a new data file or delete file.
    pub(crate) fn new_data_file(&self, suffix: &str) -> String {
        self.new_file(self.placement.data.as_ref(), "data", "", suffix)
    }

    /// The URL for a new manifest or manifest list.
    pub(crate) fn new_manifest_file(&self, prefix: &str, suffix: &str) -> String {
        self.new_file(self.placement.metadata.as_ref(), "metadata", prefix, suffix)
    }

    fn new_file(&self, setting: Option<&String>, default: &str, prefix: &str, suffix: &str) -> String {
        let mut name = format!("{prefix}{}", Uuid::new_v4());
        if setting.is_some() || self.placement.is_location_shared {
            name = format!("{name}{OWNER_MARK}{}", self.placement.table.simple());
        }
        let Some(url) = setting else { return self.file(&format!("{default}/{name}{suffix}")) };
        let directory =
            self.placement.directories[url].as_ref().expect("invariant: current directories are open");
        directory.file(&format!("{name}{suffix}"))
    }

    /// Whether a file belongs to this table, and not to another one that uses the same directory.
    pub(crate) fn owns(&self, url: &str) -> bool {
        match file_name(url).split_once(OWNER_MARK) {
            Some((_, owner)) => owner.starts_with(&self.placement.table.simple().to_string()),
            None => !self.placement.is_location_shared && self.path(url).is_some(),
        }
    }
}
