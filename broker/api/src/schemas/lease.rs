//! Leases on the registry: while a broker has one, the log does not change, so its copy is current (ADR 106).

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, Term};
use parking_lot::Mutex;
use tokio::sync::{OwnedRwLockWriteGuard, RwLock};

use crate::limits::{SCHEMAS_LEASE_EXPIRY_MS, SCHEMAS_LEASE_IDLE_MS, SCHEMAS_LEASE_MS};

/// This broker's lease. All times are monotonic.
#[derive(Default)]
pub(crate) struct Lease(Mutex<Held>);

#[derive(Default)]
struct Held {
    until_ms: u64,
    wanted_until_ms: u64,
    revocations: u64,
}

/// A request for a lease, from before it is sent.
#[derive(Clone, Copy)]
pub(crate) struct Renewal {
    began_ms: u64,
    revocations: u64,
}

impl Lease {
    /// Returns whether it is valid. Either way, it is renewed for a while.
    pub(super) fn claim(&self, now_ms: u64) -> bool {
        let mut held = self.0.lock();
        held.wanted_until_ms = now_ms + SCHEMAS_LEASE_IDLE_MS;
        now_ms < held.until_ms
    }

    /// `None` if no request has needed a lease recently.
    pub(crate) fn begin_renewal(&self, now_ms: u64) -> Option<Renewal> {
        let held = self.0.lock();
        (now_ms < held.wanted_until_ms).then_some(Renewal { began_ms: now_ms, revocations: held.revocations })
    }

    /// Accepts a grant, unless a revocation may have overtaken it. The state that came with it must be published first.
    pub(crate) fn complete_renewal(&self, renewal: Renewal) {
        let mut held = self.0.lock();
        if held.revocations == renewal.revocations {
            held.until_ms = renewal.began_ms + SCHEMAS_LEASE_MS;
        }
    }

    pub(crate) fn revoke(&self) {
        let mut held = self.0.lock();
        held.until_ms = 0;
        held.revocations += 1;
    }
}

/// The leases that this broker has granted as the log's leader.
#[derive(Default)]
pub(crate) struct Grants {
    /// A writer holds it until its change is decided.
    changing: Arc<RwLock<()>>,
    /// When each holder's lease has certainly expired.
    expiries: Mutex<BTreeMap<NodeId, u64>>,
    leadership: Mutex<Option<Leadership>>,
}

/// An epoch in which this broker leads the log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Leadership {
    epoch: Term,
    /// When the leases of earlier leaders, and those on the absence of the log, have certainly expired.
    pub(crate) inherited_expiry_ms: u64,
}

/// No lease is granted until it is dropped.
pub(crate) type Suspension = OwnedRwLockWriteGuard<()>;

impl Grants {
    /// Returns `false` during a change. The end of the log must be read afterwards.
    pub(crate) fn grant(&self, holder: NodeId, now_ms: u64) -> bool {
        let Ok(_unchanged) = self.changing.try_read() else { return false };
        let mut expiries = self.expiries.lock();
        let expiry_ms = expiries.entry(holder).or_default();
        *expiry_ms = (*expiry_ms).max(now_ms + SCHEMAS_LEASE_EXPIRY_MS);
        true
    }

    /// Also returns the holders, with the expiries of their leases.
    pub(crate) async fn suspend(&self) -> (Suspension, BTreeMap<NodeId, u64>) {
        let suspension = Arc::clone(&self.changing).write_owned().await;
        (suspension, self.expiries.lock().clone())
    }

    /// Notes that all leases have ended.
    pub(crate) fn forget_holders(&self, _: &Suspension) {
        self.expiries.lock().clear();
    }

    /// Notes that this broker is the elected leader of an epoch.
    pub(crate) fn observe_epoch(&self, epoch: Term, now_ms: u64) -> Leadership {
        let mut leadership = self.leadership.lock();
        leadership.take_if(|known| known.epoch != epoch);
        *leadership.get_or_insert(Leadership { epoch, inherited_expiry_ms: now_ms + SCHEMAS_LEASE_EXPIRY_MS })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_counts_from_its_request_and_is_renewed_only_while_it_is_used() {
        let lease = Lease::default();
        assert!(lease.begin_renewal(0).is_none());
        assert!(!lease.claim(0));

        lease.complete_renewal(lease.begin_renewal(10).unwrap());
        assert!(lease.claim(9 + SCHEMAS_LEASE_MS));
        assert!(!lease.claim(10 + SCHEMAS_LEASE_MS));
        assert!(lease.begin_renewal(10 + SCHEMAS_LEASE_MS + SCHEMAS_LEASE_IDLE_MS).is_none());
    }

    #[test]
    fn a_revocation_also_ends_a_grant_that_it_overtakes() {
        let lease = Lease::default();
        lease.claim(0);
        lease.complete_renewal(lease.begin_renewal(0).unwrap());

        let overtaken = lease.begin_renewal(1).unwrap();
        lease.revoke();
        lease.complete_renewal(overtaken);
        assert!(!lease.claim(2));
    }

    #[tokio::test]
    async fn nothing_is_granted_during_a_change_and_a_cancelled_one_forgets_no_holder() {
        let grants = Grants::default();
        assert!(grants.grant(NodeId(2), 5));

        let cancelled = grants.suspend().await;
        assert!(!grants.grant(NodeId(3), 6));
        drop(cancelled);

        let (_, holders) = grants.suspend().await;
        assert_eq!(holders, BTreeMap::from([(NodeId(2), 5 + SCHEMAS_LEASE_EXPIRY_MS)]));
    }

    #[test]
    fn each_epoch_waits_once_for_inherited_leases() {
        let grants = Grants::default();
        let expiry = |epoch, now_ms| grants.observe_epoch(Term(epoch), now_ms).inherited_expiry_ms;
        let expiries = [expiry(1, 10), expiry(1, 500), expiry(3, 9000)];
        assert_eq!(expiries, [10, 10, 9000].map(|began_ms| began_ms + SCHEMAS_LEASE_EXPIRY_MS));
    }
}
