//! The remote storage of tiered topics. It is opened on first use, so a broker without such topics never touches it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use caudal_store::{Location, Settings};
use parking_lot::Mutex;

use crate::background::with_lower_priority;
use crate::config::{Remote, RemoteOptions};
use crate::limits::{REMOTE_RETRIES, REMOTE_TIMEOUT};

/// The default location, in the data directory.
const DEFAULT_DIRECTORY: &str = "remote";

/// The default value has no storage.
#[derive(Debug)]
pub struct RemoteStore {
    pub cache_bytes: u64,
    pub upload_interval: Duration,
    pub checks_before_delete: bool,
    url: PathBuf,
    is_configured: bool,
    options: RemoteOptions,
    opened: Mutex<Option<Location>>,
}

impl Default for RemoteStore {
    fn default() -> RemoteStore {
        RemoteStore { url: PathBuf::new(), ..RemoteStore::new(&Remote::default(), Path::new("")) }
    }
}

impl RemoteStore {
    /// Does no I/O.
    pub fn new(config: &Remote, data_dir: &Path) -> RemoteStore {
        RemoteStore {
            cache_bytes: config.cache_bytes,
            upload_interval: config.upload_interval,
            checks_before_delete: config.checks_before_delete,
            url: config.url.clone().unwrap_or_else(|| data_dir.join(DEFAULT_DIRECTORY)),
            is_configured: config.url.is_some(),
            options: config.options.clone(),
            opened: Mutex::default(),
        }
    }

    /// For tests: a location that is already open, with the default settings.
    pub fn at(location: Location) -> RemoteStore {
        let config =
            Remote { url: Some(location.path().to_owned()), ..crate::config::Config::default().remote };
        RemoteStore { opened: Mutex::new(Some(location)), ..RemoteStore::new(&config, Path::new("")) }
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
