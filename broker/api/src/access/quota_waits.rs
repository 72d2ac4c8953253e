//! Delays the requests of a user who is above a quota, and bounds the memory that they take from other users (ADR 75).

use std::time::Duration;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::Quota;
use tokio::time::sleep;

use crate::RequestContext;
use crate::budget::{ABOVE_QUOTA, Charge, LOOK};
use crate::limits::{OPEN_REQUEST_BYTES, QUOTA_PRODUCE_WAIT_MS};

impl RequestContext {
    /// A handle for a write whose caller stops waiting after `patience`. A quota rejects the write well before that, because
    /// the caller could not tell a write that still waits from one whose leader is lost.
    pub(crate) fn limiting_quota_waits(mut self, patience: Duration) -> RequestContext {
        self.forwarding.quota_wait_ms = Some(patience.as_millis() as u64 / 4 * 3);
        self
    }

    /// Called once for each request over HTTP, as soon as its user is known. Waits for the quota of requests.
    ///
    /// # Errors
    /// `Throttled`: too much waits already, or a relayed write would wait too long.
    pub(crate) async fn apply_quotas(&self) -> Result<(), Refusal> {
        if let Some(slot) = self.slot()
            && let Some((user, burst_bytes)) = self.security.produce_allowance(&self.caller)
        {
            // Only a partition's leader knows whether the user is above the quota. But each leader accepts one burst at most, so
            // anything more would wait there. A request is in memory twice: as it arrived, and as batches.
            let accepted = burst_bytes.saturating_mul(2 * self.views.catalog().members().len());
            slot.count_for_user(
                user,
                accepted.saturating_add(self.slots.clients.sizes.above_quota_per_user),
            )?;
        }
        // A rejected request is not charged, or its retries would extend the delay without end.
        if let Some(wait_ms) = self.forwarding.quota_wait_ms
            && self.quota_delay(Quota::Requests) > Some(Duration::from_millis(wait_ms))
        {
            return Err(Refusal::Throttled { limit: "the user's quota of requests" });
        }
        let _memory = self.reserve_if_delayed(Quota::Requests)?;
        if let Some(delay) = self.security.charge(&self.caller, Quota::Requests, 1) {
            sleep(delay).await;
        }
        Ok(())
    }

    /// # Errors
    /// `Throttled`: too much waits already, or the wait is too long.
    pub(crate) async fn wait_for_produce_quota(&self) -> Result<(), Refusal> {
        let Some(_memory) = self.reserve_if_delayed(Quota::ProduceBytes)? else { return Ok(()) };
        let wait_ms = self.forwarding.quota_wait_ms.unwrap_or(u64::MAX).min(QUOTA_PRODUCE_WAIT_MS);
        let until_ms = self.clock.now().mono_ms + wait_ms;
        while let Some(delay) = self.quota_delay(Quota::ProduceBytes) {
            if self.clock.now().mono_ms >= until_ms {
                return Err(Refusal::Throttled { limit: "the user's quota of produced bytes" });
            }
            sleep(delay.min(LOOK)).await;
        }
        Ok(())
    }

    /// Counts memory that is held while the caller waits for a quota.
    ///
    /// # Errors
    /// `Throttled`: too much waits already.
    pub fn reserve_quota_wait(&self, bytes: usize) -> Result<Charge, Refusal> {
        self.slots.clients.quota_waits.try_charge(bytes).ok_or(ABOVE_QUOTA)
    }

    fn reserve_if_delayed(&self, quota: Quota) -> Result<Option<Charge>, Refusal> {
        if self.quota_delay(quota).is_none() {
            return Ok(None);
        }
        let bytes = self.slot().map_or(0, |slot| OPEN_REQUEST_BYTES + slot.request_bytes());
        self.reserve_quota_wait(bytes).map(Some)
    }
}
