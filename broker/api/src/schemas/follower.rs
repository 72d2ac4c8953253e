//! This broker's copy of the registry, and the requests that wait until `services/schema_follower.rs` has updated it.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use caudal_broker_registry::State;
use caudal_broker_state::SCHEMA_LEASES_LEVEL;
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::timeout;

use super::Snapshot;
use super::lease::{Grants, Lease};
use super::threads::Threads;
use crate::RequestContext;
use crate::errors::{Refusal, RegistryRefusal};
use crate::limits::SCHEMAS_WAIT_MS;

#[derive(Default)]
pub(crate) struct Follower {
    /// Only a state that has reached the end of the log: a prefix of a compacted log is not consistent.
    pub(crate) state: ArcSwapOption<State>,
    /// Counts the requests for a catch-up.
    pub(crate) requested: AtomicU64,
    pub(crate) wake: Notify,
    /// The number of requests that preceded the last catch-up, and its error.
    pub(crate) served: watch::Sender<(u64, Option<Refusal>)>,
    /// Lets the writers on the leader take turns. Safety does not depend on it.
    pub(crate) turn: Mutex<()>,
    pub(crate) lease: Lease,
    pub(crate) grants: Grants,
    pub(super) threads: Threads,
}

pub(crate) fn unavailable(why: impl Into<String>) -> Refusal {
    RegistryRefusal::Unavailable { why: why.into() }.into()
}

impl RequestContext {
    /// The state that this broker has read last.
    pub(crate) fn schema_snapshot(&self) -> Option<Snapshot> {
        self.areas.schemas.state.load_full()
    }

    /// Like [`RequestContext::current_schemas`], for frequent requests: it waits only if this broker has no lease.
    pub(super) async fn leased_schemas(&self) -> Result<Snapshot, Refusal> {
        let is_leased = self.views.catalog().level_in_use() >= SCHEMA_LEASES_LEVEL
            && self.areas.schemas.lease.claim(self.clock.now().mono_ms);
        if is_leased && let Some(state) = self.schema_snapshot() {
            return Ok(state);
        }
        Box::pin(self.current_schemas()).await
    }

    /// A state with every change that was acknowledged before the call. Errors are retriable.
    pub(crate) async fn current_schemas(&self) -> Result<Snapshot, Refusal> {
        let (number, mut served) =
            (self.areas.schemas.requested.fetch_add(1, SeqCst) + 1, self.areas.schemas.served.subscribe());
        self.areas.schemas.wake.notify_one();
        let waiting =
            timeout(Duration::from_millis(SCHEMAS_WAIT_MS), served.wait_for(|(last, _)| *last >= number));
        let is_served = waiting.await.is_ok();
        let error = served.borrow().1.clone();
        error.map_or(Ok(()), Err)?;
        self.schema_snapshot()
            .filter(|_| is_served)
            .ok_or_else(|| unavailable("its log cannot be read in time: try again"))
    }
}
