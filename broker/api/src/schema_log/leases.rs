//! The leader's side of the leases on the registry: it grants them, and ends them before each change (ADR 106).

use std::time::Duration;

use caudal_broker_base::ids::NodeId;
use caudal_proto::methods;
use caudal_proto::v1::CoordinateSchemasRequest;
use caudal_proto::v1::coordinate_schemas_request::Action;
use futures_util::future::join_all;
use tokio::time::sleep;

use crate::RequestContext;
use crate::errors::Refusal;
use crate::schemas::LOG;
use crate::schemas::lease::{Leadership, Suspension};

impl RequestContext {
    /// `None` unless this broker leads the log. The earlier an epoch is first observed, the less its first change waits.
    pub(crate) fn observe_schema_leadership(&self) -> Option<Leadership> {
        let state = self.views.partition(LOG)?.state();
        state.ready.then(|| self.areas.schemas.grants.observe_epoch(state.epoch, self.clock.now().mono_ms))
    }

    /// Only a known member gets a lease, because no other broker could be told to end it.
    pub(super) fn grant_schema_lease(&self, holder: NodeId) -> bool {
        self.views.catalog().member(holder).is_some()
            && self.areas.schemas.grants.grant(holder, self.clock.now().mono_ms)
    }

    /// Returns once no broker has a lease.
    ///
    /// # Errors
    /// This broker does not lead the log throughout.
    pub(super) async fn end_schema_leases(&self) -> Result<Suspension, Refusal> {
        let follower = &self.areas.schemas;
        let (suspension, mut holders) = follower.grants.suspend().await;
        let leadership = self.observe_schema_leadership().ok_or(Refusal::LeaderNotReady)?;

        follower.lease.revoke();
        holders.remove(&NodeId(self.node()));
        join_all(holders.into_iter().map(|(holder, expiry_ms)| self.end_lease_of(holder, expiry_ms))).await;
        follower.grants.forget_holders(&suspension);

        // The holders of inherited leases are unknown.
        if self.views.catalog().members().len() > 1 {
            self.await_lease_expiry(leadership.inherited_expiry_ms).await;
        }

        // Another leader may have granted leases meanwhile.
        if self.observe_schema_leadership() == Some(leadership) {
            Ok(suspension)
        } else {
            Err(Refusal::LeaderNotReady)
        }
    }

    async fn end_lease_of(&self, holder: NodeId, expiry_ms: u64) {
        let left_ms = expiry_ms.saturating_sub(self.clock.now().mono_ms);
        if left_ms == 0 {
            return;
        }

        let broker = self.as_broker();
        let request = CoordinateSchemasRequest { action: Some(Action::EndLease(true)), lease_holder: None };
        if broker.query_within(left_ms, holder, methods::COORDINATE_SCHEMAS, request).await.is_err() {
            self.await_lease_expiry(expiry_ms).await;
        }
    }

    async fn await_lease_expiry(&self, expiry_ms: u64) {
        if let Some(left_ms) = expiry_ms.checked_sub(self.clock.now().mono_ms) {
            sleep(Duration::from_millis(left_ms)).await;
        }
    }
}
