//! Keeps TLS current while the broker runs: takes changed files, renews certificates, ends connections of withdrawn keys.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use caudal_broker_config::Config;
use uuid::Uuid;

use super::files::{Files, TlsError};
use super::generation::Generation;
use super::{Mode, Tls};
use crate::clock::Clock;
use crate::lifecycle::Lifecycle;
use crate::limits::{TLS_EXPIRY_WARNED_MS, TLS_RELOAD_MS, TLS_RENEW_MS};

/// Makes the certificates of a broker that has a cluster key.
pub struct Renewal {
    tls: Arc<Tls>,
    files: Files,
    identity: Uuid,
    hosts: Vec<String>,
}

impl Renewal {
    /// Reads the files and makes the first certificates; `None` without a cluster key. `identity` is the data folder's.
    ///
    /// # Errors
    /// A file cannot be read or used.
    pub fn open(config: &Config, identity: Uuid, now_ms: i64) -> Result<Option<Renewal>, TlsError> {
        let Some(source) = &config.security.key else { return Ok(None) };
        let mode = if config.security.require { Mode::Required } else { Mode::Optional };
        let tls = Arc::new(Tls { mode, ..Tls::default() });
        let renewal = Renewal { tls, files: Files::read(source, config)?, identity, hosts: config.hosts() };
        tracing::info!(key = %source, require = config.security.require, "TLS is enabled");
        renewal.renew(since_1970(now_ms))?;
        Ok(Some(renewal))
    }

    /// What it keeps current.
    pub fn tls(&self) -> Arc<Tls> {
        Arc::clone(&self.tls)
    }

    /// Goes on in a thread of its own, until the result is dropped. That does not wait for a file system that hangs.
    ///
    /// # Errors
    /// The system cannot start the thread.
    pub fn start(mut self, clock: Clock, life: &Arc<Lifecycle>) -> io::Result<SyncSender<()>> {
        let (running, stopped) = sync_channel(0);
        let needed = life.needs("the TLS thread");
        std::thread::Builder::new().name("tls".to_owned()).spawn(move || {
            let _needed = needed;
            while stopped.recv_timeout(Duration::from_millis(TLS_RELOAD_MS)) == Err(RecvTimeoutError::Timeout)
            {
                self.step(clock.wall_ms());
            }
        })?;
        Ok(running)
    }

    /// To be called every [`TLS_RELOAD_MS`].
    pub(crate) fn step(&mut self, now_ms: i64) {
        let now = since_1970(now_ms);
        // This comes first, so connections end one step after their key: meanwhile this broker has replaced its own.
        self.tls.close_withdrawn(now);
        let age = self.tls.generation().map_or(Duration::MAX, |current| current.made.abs_diff(now));
        if (self.files.read_again() || age >= Duration::from_millis(TLS_RENEW_MS))
            && let Err(error) = self.renew(now)
        {
            tracing::error!("{error}; the old keys and certificates stay in use");
        }
    }

    fn renew(&self, now: Duration) -> Result<(), TlsError> {
        let next = Generation::new(&self.files.contents, self.identity, &self.hosts, now)?;
        match next.expires.checked_sub(now) {
            None => tracing::warn!("tls.certificate has expired: replace its file"),
            Some(left) if left < Duration::from_millis(TLS_EXPIRY_WARNED_MS) => {
                tracing::warn!(
                    "tls.certificate expires in {} hours: replace its file",
                    left.as_secs() / 3600
                );
            }
            Some(_) => {}
        }
        self.tls.current.send_replace(Some(Arc::new(next)));
        tracing::info!(authorities = self.tls.authorities().join(","), "generated certificates");
        Ok(())
    }
}

fn since_1970(wall_ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(wall_ms).unwrap_or(0))
}
