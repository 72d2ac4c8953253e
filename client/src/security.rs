//! Which brokers a client trusts, and how it proves its user.
//!
//! `profile` reads the settings, `credentials` the files that they name. `connector` opens TLS connections, and `login` gets
//! the header that each request carries.

mod connector;
mod credentials;
mod login;
mod profile;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub(crate) use connector::Connector;
pub(crate) use login::Authorization;
pub use profile::Profile;
pub(crate) use profile::{Key, Settings};

use crate::error::{Error, ErrorKind};
use credentials::{Credentials, Texts};

/// Where the settings come from. Those of the builder's methods have priority.
#[derive(Debug, Clone, Default)]
pub(crate) struct Source {
    pub(crate) profile: Profile,
    pub(crate) own: Settings,
}

impl Source {
    /// Where the user finds a setting that has a value.
    fn place_of(&self, key: Key) -> String {
        match self.own.get(key) {
            Some(_) => format!("this client's `{}`", key.name()),
            None => self.profile.place_of(key),
        }
    }
}

/// The state of a client that uses TLS. It never falls back to plaintext.
pub(crate) struct Security {
    source: Source,
    state: Mutex<State>,
}

struct State {
    /// The last ones that could be read.
    credentials: Arc<Credentials>,
    /// A warning has said that the files cannot be used.
    is_told: bool,
    attempt: login::Attempt,
    /// By the address that issued them. No other address gets them.
    tokens: BTreeMap<String, login::Token>,
    /// The cluster key's certificate from the last handshake, in DER.
    authority: Option<Vec<u8>>,
}

impl Security {
    /// Reads the files for the first time. Returns `None` if nothing is set that needs TLS.
    pub(crate) async fn open(source: Source) -> Result<Option<Arc<Security>>, Error> {
        let settings = source.own.over(source.profile.settings());
        if !settings.needs_tls() {
            return Ok(None);
        }
        let credentials = Arc::new(blocking(move || Credentials::new(Texts::read(settings)?)).await?);
        let state = State {
            credentials,
            is_told: false,
            attempt: login::Attempt::FIRST,
            tokens: BTreeMap::new(),
            authority: None,
        };
        Ok(Some(Arc::new(Security { source, state: Mutex::new(state) })))
    }

    /// Reads the files again. While they cannot be used, for example half of a new pair, the last credentials stay.
    async fn current(&self) -> Arc<Credentials> {
        let (source, last) = (self.source.clone(), self.state().credentials.clone());
        let changed = blocking(move || {
            let texts = Texts::read(source.own.over(source.profile.read_again()?.settings()))?;
            (texts != last.texts).then(|| Credentials::new(texts)).transpose()
        });
        let changed = changed.await;
        let mut state = self.state();
        let was_told = std::mem::replace(&mut state.is_told, changed.is_err());
        match changed {
            Ok(Some(credentials)) => {
                state.credentials = Arc::new(credentials);
                state.tokens.clear();
                state.attempt = login::Attempt::FIRST;
            }
            Err(error) if !was_told => {
                tracing::warn!("keeping the previous credentials: {error}")
            }
            Ok(None) | Err(_) => {}
        }
        state.credentials.clone()
    }

    /// The certificate of the cluster key in DER, if a broker was verified by that key's hash.
    pub(crate) fn authority(&self) -> Option<Vec<u8>> {
        self.state().authority.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Files and password derivations must not delay the application's other tasks.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let ended = |source| {
        Error::new(ErrorKind::Internal, "the task that loads the credentials has stopped").caused_by(source)
    };
    tokio::task::spawn_blocking(work).await.map_err(ended)?
}
