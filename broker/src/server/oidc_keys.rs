//! Keeps the keys of the OpenID provider current, from a file or from the provider's URL. It runs on the main thread.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use caudal_net::tls::RootVerifier;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::key_url::KeyUrl;
use crate::api::server::{KeySet, Provider};
use crate::config::{Config, ConfigError, Oidc, read_text};
use crate::limits::{OIDC_FETCH_PAUSE_MS, OIDC_REFRESH_MS, OIDC_RELOAD_MS};
use crate::runtime::views::problems::{ProblemKind, Problems};

/// A provider, and the source of its keys.
pub struct OidcKeys {
    pub(super) provider: Arc<Provider>,
    config: Oidc,
    url: Option<KeyUrl>,
}

impl OidcKeys {
    /// `None` if there is no provider. Nothing is fetched yet: a broker starts while its provider is down.
    ///
    /// # Errors
    /// The URL is not valid, or a file cannot be read or used.
    pub fn open(config: &Config) -> Result<Option<OidcKeys>, ConfigError> {
        let Some(config) = config.oidc.clone() else { return Ok(None) };
        // The value is not repeated: it may contain a password.
        let url = config.keys_url.as_deref().map(KeyUrl::parse).transpose();
        let url = url.map_err(|why| invalid("oidc.keys_url", "…".to_owned(), why.to_owned()))?;
        config.ca_file.as_deref().map(read_authorities).transpose()?;
        let keys = config.keys.as_deref().map(read_keys).transpose()?.unwrap_or_default();
        let provider = Provider::new(config.issuer.clone(), config.audience.clone(), keys, url.is_some());
        Ok(Some(OidcKeys { provider: Arc::new(provider), config, url }))
    }

    /// Never returns. After a failure the last keys stay in use, and `problems` has the reason.
    pub(super) async fn watch(keys: Option<&OidcKeys>, problems: &Problems) {
        match keys {
            Some(keys @ OidcKeys { url: Some(url), .. }) => keys.watch_url(url, problems).await,
            Some(keys @ OidcKeys { config: Oidc { keys: Some(file), .. }, .. }) => {
                keys.watch_file(file, problems).await;
            }
            _ => std::future::pending().await,
        }
    }

    async fn watch_file(&self, file: &Path, problems: &Problems) {
        loop {
            sleep(Duration::from_millis(OIDC_RELOAD_MS)).await;
            let file = file.to_owned();
            self.update(blocking(move || read_keys(&file)).await, problems);
        }
    }

    async fn watch_url(&self, url: &KeyUrl, problems: &Problems) {
        let refresh = self.config.refresh.unwrap_or(Duration::from_millis(OIDC_REFRESH_MS));
        let mut pause = std::pin::pin!(sleep(Duration::ZERO));
        loop {
            let fetch = async {
                let keys = fetch_keys(url, self.config.ca_file.clone()).await;
                let has_succeeded = keys.is_ok();
                self.update(keys.map_err(|why| format!("cannot fetch {url}: {why}")), problems);
                has_succeeded
            };
            let next = match self.provider.fetching(fetch).await {
                true => refresh,
                false => refresh.min(Duration::from_millis(OIDC_RELOAD_MS)),
            };
            let requested = async {
                self.provider.fetch_requested().await;
                pause.as_mut().await;
            };
            if timeout(next, requested).await.is_ok() {
                pause.set(sleep(Duration::from_millis(OIDC_FETCH_PAUSE_MS)));
            }
        }
    }

    fn update(&self, keys: Result<KeySet, String>, problems: &Problems) {
        let failure = keys.map(|keys| self.provider.set_keys(keys)).err();
        let has_keys = self.provider.has_keys();
        let failure = match failure {
            Some(why) if has_keys => Some(format!("{why}; the previous keys stay in use")),
            other => other,
        };
        problems.note(ProblemKind::OidcKeys, "", failure);

        // That is only a warning. Without any keys, clients are affected already.
        let effect = "this broker has no keys of the OIDC provider, so clients with tokens keep retrying: fix the cause \
                      that oidc-keys names, and do not restart other brokers, which would lose their keys too";
        problems.note(ProblemKind::OidcUnavailable, "", (!has_keys).then(|| effect.to_owned()));
    }
}

/// The CAs are read for each fetch, so they can change without a restart.
async fn fetch_keys(url: &KeyUrl, ca_file: Option<PathBuf>) -> Result<KeySet, String> {
    let read = move || ca_file.as_deref().map_or_else(|| Ok(RootVerifier::system()), read_authorities);
    KeySet::parse(&url.get(blocking(read).await?).await?)
}

async fn blocking<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, ConfigError> + Send + 'static,
) -> Result<T, String> {
    spawn_blocking(read).await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
}

fn read_keys(file: &Path) -> Result<KeySet, ConfigError> {
    let keys = read_text(file).map_err(|error| error.to_string()).and_then(|text| KeySet::parse(&text));
    keys.map_err(|why| invalid("oidc.keys", file.display().to_string(), why))
}

fn read_authorities(file: &Path) -> Result<RootVerifier, ConfigError> {
    let text = read_text(file).map_err(|error| error.to_string());
    let verifier = text.and_then(|text| Ok(RootVerifier::from_pem(&text)?));
    verifier.map_err(|why| invalid("oidc.ca_file", file.display().to_string(), why))
}

fn invalid(key: &str, value: String, why: String) -> ConfigError {
    ConfigError::Value { key: key.to_owned(), value, why }
}
