//! Reads the keys of the OpenID provider from their file: at the start, and again while the broker runs.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::api::server::{KeySet, Provider};
use crate::config::{Config, ConfigError, read_text};
use crate::limits::OIDC_RELOAD_MS;

/// A provider, and the file of its keys.
#[derive(Clone)]
pub struct OidcKeys {
    pub(super) provider: Arc<Provider>,
    file: PathBuf,
}

impl OidcKeys {
    /// `None` if there is no provider.
    ///
    /// # Errors
    /// The file cannot be read, or has no key.
    pub fn open(config: &Config) -> Result<Option<OidcKeys>, ConfigError> {
        let Some(config) = &config.oidc else { return Ok(None) };
        let provider = Provider::new(config.issuer.clone(), config.audience.clone(), read(&config.keys)?);
        Ok(Some(OidcKeys { provider: Arc::new(provider), file: config.keys.clone() }))
    }

    /// Never returns. A file that is half written, or gone, leaves the keys as they are.
    pub(super) async fn reload(self) {
        let mut has_warned = false;
        loop {
            sleep(Duration::from_millis(OIDC_RELOAD_MS)).await;
            let file = self.file.clone();
            let Ok(keys) = spawn_blocking(move || read(&file)).await else { continue };
            let had_warned = std::mem::replace(&mut has_warned, keys.is_err());
            match keys {
                Ok(keys) => self.provider.set_keys(keys),
                Err(error) if !had_warned => tracing::warn!("the provider's keys stay as they were: {error}"),
                Err(_) => {}
            }
        }
    }
}

fn read(file: &Path) -> Result<KeySet, ConfigError> {
    let keys = read_text(file).map_err(|error| error.to_string()).and_then(|text| KeySet::parse(&text));
    keys.map_err(|why| ConfigError::Value {
        key: "oidc.keys".to_owned(),
        value: file.display().to_string(),
        why,
    })
}
