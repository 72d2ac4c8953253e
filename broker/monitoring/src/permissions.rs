//! Who may read the metrics, and the reason why a broker is not ready.

use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{Credentials, Needs, Operation};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::lifecycle::Phase;
use caudal_broker_runtime::net::tls::Mode;

use crate::monitor::{Monitor, Probe};
use crate::page::{self, Detail};

/// The metrics, for a client that may read them.
pub struct Metrics<'a>(&'a Arc<Monitor>);

impl Metrics<'_> {
    /// The page in Prometheus's text format. Values that do not arrive in time are left out.
    pub async fn page(self, detail: Detail) -> String {
        page::make(self.0, detail).await
    }
}

impl Monitor {
    /// # Errors
    /// The client may not describe the cluster. `LeaderNotReady`: the broker is starting, and knows no users yet.
    pub async fn metrics(self: &Arc<Self>, client: &Credentials) -> Result<Metrics<'_>, Refusal> {
        self.admit(client, Needs::Cluster(Operation::Describe)).await.map(|()| Metrics(self))
    }

    /// Why the broker should get no requests, as far as this client may know; `None` if it is ready.
    pub async fn not_ready(&self, probe: Probe, client: &Credentials) -> Option<String> {
        let why = self.probe(probe).err()?;
        Some(match self.may_read_reasons(client).await {
            true => why,
            false => "not ready: authenticate to see the reason, or check the broker's log".to_owned(),
        })
    }

    /// A handle without a caller, while the broker accepts clients. Before that, it has not checked whether its cluster requires
    /// a key.
    pub fn serving(&self) -> Option<&RequestContext> {
        self.running().filter(|_| self.life.phase() == Phase::Serving).map(|running| &running.context)
    }

    async fn admit(&self, client: &Credentials, needs: Needs) -> Result<(), Refusal> {
        match (self.tls.mode(), self.running()) {
            (Mode::Open, _) | (Mode::Optional, None) => Ok(()),
            (Mode::Required, None) => Err(Refusal::LeaderNotReady),
            (_, Some(running)) => client.admit(&running.context, needs).await,
        }
    }

    /// The reasons name hosts. A probe without credentials leaves no trace in the audit log.
    async fn may_read_reasons(&self, client: &Credentials) -> bool {
        self.tls.mode() != Mode::Required
            || (!client.is_empty() && self.admit(client, Needs::Login).await.is_ok())
    }
}
