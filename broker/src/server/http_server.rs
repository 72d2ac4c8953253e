//! The HTTP listener of a broker: opened before anything slow, closed last.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::ServeError;
use super::listeners::counted_methods;
use crate::config::{Config, ConsoleMode};
use crate::http::{ConsoleOptions, HttpThreads, Logins};
use crate::monitoring::Monitor;
use crate::runtime::clock::Clock;
use crate::runtime::lifecycle::Lifecycle;
use crate::runtime::meters::Meters;
use crate::runtime::net::listener;
use crate::runtime::net::tls::Tls;

/// The listener's thread, and what its pages show from the first moment.
pub(super) struct HttpServer {
    pub(super) life: Arc<Lifecycle>,
    pub(super) meters: Arc<Meters>,
    pub(super) state: Arc<Monitor>,
    /// Its address, with the real port.
    pub(super) address: SocketAddr,
    threads: HttpThreads,
}

impl HttpServer {
    /// Opens the listener for a broker that has just started.
    ///
    /// # Errors
    /// The address is taken, or the system cannot start the thread.
    pub(super) fn open(
        config: &Config,
        shards: u32,
        clock: Clock,
        tls: &Arc<Tls>,
    ) -> Result<HttpServer, ServeError> {
        let listen = config.http_listen;
        let bind = |source| ServeError::Bind { key: "http.listen", address: listen, source };
        let (address, listener) = listener::listen_alone(listen).map_err(bind)?;
        let life = Arc::<Lifecycle>::default();
        let methods = counted_methods(config);
        let meters = Arc::new(Meters::new(shards, methods, Duration::from_millis(config.stall_timeout_ms)));
        let state = Arc::new(Monitor::new(Arc::clone(&life), Arc::clone(&meters), clock, Arc::clone(tls)));
        let threads = HttpThreads::start(listener, &state, console(config)).map_err(ServeError::Thread)?;
        Ok(HttpServer { life, meters, state, address, threads })
    }

    /// Closes the listener.
    pub(super) fn close(self) {
        if self.threads.stop().is_err() {
            tracing::error!("the HTTP thread panicked; this is a bug");
        }
    }
}

/// `None` if the console is off.
fn console(config: &Config) -> Option<ConsoleOptions> {
    let (mode, is_explicit) = (config.console_mode(), config.console.mode.is_some());
    if mode == ConsoleMode::Off {
        if !is_explicit {
            tracing::info!(
                "the console is off, because http.listen is not a loopback address and logins are not required: to serve \
                 it to everybody who can reach that port, set console.mode to full or read-only"
            );
        }
        return None;
    }
    let logins = match config.security.key {
        Some(_) if config.security.require => Logins::Required,
        Some(_) => Logins::Optional,
        None if config.security.disabled => Logins::Disabled,
        None => Logins::Unavailable,
    };
    Some(ConsoleOptions {
        path: config.console.path.clone(),
        read_only: mode == ConsoleMode::ReadOnly,
        is_explicit,
        hosts: [config.hosts(), config.http_hosts.clone()].concat(),
        logins,
    })
}
