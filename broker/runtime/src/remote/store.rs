//! The remote storage of tiered topics. It is opened on first use, so a broker without such topics never touches it.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_config::{Remote, RemoteOptions};
use caudal_broker_shard::Adoption;
use caudal_broker_state::Catalog;
use caudal_store::{Location, Settings};
use parking_lot::Mutex;
use uuid::Uuid;

use crate::clock::Clock;
use crate::host::background::with_lower_priority;
use crate::limits::{REMOTE_RETRIES, REMOTE_TIMEOUT};
use crate::views::Views;
use crate::views::store_check::{ForeignWrite, cluster_file};

/// The default location, in the data directory.
const DEFAULT_DIRECTORY: &str = "remote";

/// The results of its probes are published in the [`Views`].
pub struct RemoteStore {
    pub cache_bytes: u64,
    pub upload_interval: Duration,
    pub checks_before_delete: bool,
    url: PathBuf,
    is_configured: bool,
    options: RemoteOptions,
    opened: Mutex<Option<Location>>,
    views: Arc<Views>,
    /// At most one for each replica.
    adoptions: Mutex<Vec<Adoption>>,
}

impl RemoteStore {
    /// Does no I/O.
    pub fn new(config: &Remote, data_dir: &Path, views: Arc<Views>) -> RemoteStore {
        RemoteStore {
            cache_bytes: config.cache_bytes,
            upload_interval: config.upload_interval,
            checks_before_delete: config.checks_before_delete,
            url: config.url.clone().unwrap_or_else(|| data_dir.join(DEFAULT_DIRECTORY)),
            is_configured: config.url.is_some(),
            options: config.options.clone(),
            opened: Mutex::default(),
            views,
            adoptions: Mutex::default(),
        }
    }

    /// The current catalog, which says what the store should contain.
    pub fn catalog(&self) -> Arc<Catalog> {
        self.views.catalog()
    }

    /// Whether `remote.url` is set. Otherwise no other broker can read the storage.
    pub fn is_configured(&self) -> bool {
        self.is_configured
    }

    /// The path or URL, for messages. It contains no credentials.
    pub fn url(&self) -> String {
        self.url.display().to_string()
    }

    /// The root of the storage. Until it succeeds, a call may read files; it sends no request.
    ///
    /// # Errors
    /// The options are invalid, there are no credentials, or the default directory cannot be created.
    pub fn location(&self) -> Result<Location, String> {
        let mut opened = self.opened.lock();
        if let Some(location) = &*opened {
            return Ok(location.clone());
        }
        let location = self.open().map_err(|why| format!("cannot open {}: {why}", self.url.display()))?;
        Ok(opened.insert(location.shared()).clone())
    }

    /// Reads the cluster's file, and blocks meanwhile.
    ///
    /// # Errors
    /// As [`Views::check_store`].
    pub fn probe(&self) -> Result<(), String> {
        if let Some(id) = self.views.catalog().store_id() {
            self.read_cluster_file(id)?;
        }
        self.views.check_store()
    }

    /// Like [`RemoteStore::probe`], and also updates [`Views::owns_store`]. `foreign_write` examines the file's contents.
    ///
    /// # Errors
    /// As [`Views::check_store`].
    pub fn probe_writer(
        &self,
        clock: Clock,
        foreign_write: impl FnOnce(&[u8]) -> Option<ForeignWrite>,
    ) -> Result<(), String> {
        let Some(id) = self.views.catalog().store_id() else { return self.views.check_store() };
        let began = clock.now();
        let write = foreign_write(&self.read_cluster_file(id)?);
        self.views.note_store_writer(id, write, began, clock);
        self.views.check_store()
    }

    fn read_cluster_file(&self, id: Uuid) -> Result<Bytes, String> {
        let result = self.location().and_then(|root| {
            let file = root.join(&cluster_file(id));
            file.read().map_err(|error| match error.kind() {
                ErrorKind::NotFound => format!(
                    "{file} does not exist, so this is not the cluster's remote store: check remote.url and the mount; if \
                     the store has moved, copy all of its files; if only this file was deleted, create it empty"
                ),
                _ => format!("cannot read {file}: {error}"),
            })
        });
        self.views.note_store_check(id, result.clone().map(drop));
        result
    }

    pub(crate) fn request_adoption(&self, task: Adoption) {
        self.adoptions.lock().push(task);
    }

    /// The adoptions that shards have requested since the last call.
    pub fn take_adoptions(&self) -> Vec<Adoption> {
        std::mem::take(&mut self.adoptions.lock())
    }

    fn open(&self) -> Result<Location, String> {
        if self.is_configured {
            let settings = Settings::from_environment(REMOTE_TIMEOUT)
                .with_retries_for(REMOTE_RETRIES)
                .with_options(&self.options.0);
            // The thread that signs, encrypts and sends a bucket's requests is started here, and inherits the priority.
            let opened = with_lower_priority(|| Location::open(&self.url, &settings));
            return opened.map_err(|error| error.to_string())?.map_err(|error| error.to_string());
        }
        if !self.url.parent().is_some_and(Path::is_dir) {
            return Err("the data directory does not exist".to_owned());
        }
        let location = Location::directory(&self.url);
        location.create_directory().map_err(|error| error.to_string())?;
        Ok(location)
    }
}
