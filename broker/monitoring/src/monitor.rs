//! What the HTTP pages read of the broker: little before it has found its cluster, everything once its threads run.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use caudal_broker_api::cluster::readiness::check_phase;
use caudal_broker_runtime::clock::Clock;
use caudal_broker_runtime::disk::readers::Readers;
use caudal_broker_runtime::lifecycle::{Lifecycle, Needed};
use caudal_broker_runtime::mail::handle::Handle;
use caudal_broker_runtime::mail::mailbox::Mailbox;
use caudal_broker_runtime::meters::Meters;
use caudal_broker_runtime::net::peers::Transport;
use caudal_broker_runtime::net::tls::{Acceptor, Port, Tls};
use caudal_broker_runtime::views::Views;

use super::in_sync;
use caudal_broker_api::RequestContext;

/// What a readiness probe requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Probe {
    /// The broker accepts requests.
    Serving,
    /// In addition, it has had OIDC keys and its replicas have been in sync at some probe since it started.
    InSync,
}

/// A broker, as the HTTP pages see it.
pub struct Monitor {
    /// Its phase.
    pub(crate) life: Arc<Lifecycle>,
    /// Its counters.
    pub(crate) meters: Arc<Meters>,
    pub(crate) clock: Clock,
    pub(crate) tls: Arc<Tls>,
    running: OnceLock<RunningBroker>,
    /// Never cleared: the failure of another broker must not make this one unready too.
    was_in_sync: AtomicBool,
}

/// The parts of a broker whose threads run.
pub struct RunningBroker {
    /// The cluster's id.
    pub cluster: String,
    /// The data folder.
    pub root: PathBuf,
    /// What the shards publish.
    pub views: Arc<Views>,
    /// Sends requests to the shards.
    pub handle: Handle,
    /// The connections to other brokers.
    pub transport: Arc<Transport>,
    /// The shards' mailboxes.
    pub mailboxes: Arc<[Mailbox]>,
    /// The reader pool.
    pub readers: Readers,
    /// A handle without a caller, to authenticate clients.
    pub context: RequestContext,
}

impl std::fmt::Debug for Monitor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Monitor").field("life", &self.life).finish_non_exhaustive()
    }
}

impl Monitor {
    /// A broker that has just started.
    pub fn new(life: Arc<Lifecycle>, meters: Arc<Meters>, clock: Clock, tls: Arc<Tls>) -> Monitor {
        Monitor { life, meters, clock, tls, running: OnceLock::new(), was_in_sync: AtomicBool::new(false) }
    }

    /// Does the TLS handshakes of the HTTP listener.
    pub fn acceptor(&self) -> Acceptor {
        Acceptor::new(&self.tls, Port::Http)
    }

    /// Stops the broker if the result is dropped by a panic.
    pub fn needs(&self, thread: &str) -> Needed {
        self.life.needs(thread)
    }

    /// Sets the parts of the broker when its threads run.
    pub fn set_running(&self, broker: RunningBroker) {
        // This is called once.
        let _ = self.running.set(broker);
    }

    /// The parts of the broker; `None` until its threads run.
    pub(crate) fn running(&self) -> Option<&RunningBroker> {
        self.running.get()
    }

    /// Whether the broker should get requests.
    ///
    /// # Errors
    /// Why it should not, as text.
    pub(crate) fn readiness(&self) -> Result<(), String> {
        self.running().map_or_else(|| check_phase(&self.life), |running| running.context.readiness())
    }

    /// Whether the broker passes a probe.
    ///
    /// # Errors
    /// Why it does not, as text.
    pub(crate) fn probe(&self, probe: Probe) -> Result<(), String> {
        self.readiness()?;
        if probe == Probe::InSync && !self.was_in_sync.load(Ordering::Relaxed) {
            let running = self.running().ok_or_else(|| self.life.waits_for())?;
            // The next broker would lose its keys too. `Serving` ignores this, because other clients are not affected.
            if running.context.lacks_oidc_keys() {
                let why = "the broker has not fetched the keys of the OIDC provider yet; see `caudal cluster health`";
                return Err(why.to_owned());
            }
            in_sync::problem(&running.views).map_or(Ok(()), Err)?;
            self.was_in_sync.store(true, Ordering::Relaxed);
        }
        Ok(())
    }
}
