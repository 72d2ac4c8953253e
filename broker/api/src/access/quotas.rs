//! What each user has used of this broker. A user above a rate waits; each listener decides how.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::UserId;
use caudal_broker_runtime::pacing::outstanding::Outstanding;
use caudal_broker_state::{Access, Quota};
use parking_lot::Mutex;

use super::Security;
use super::caller::Caller;
use crate::limits::QUOTA_BURST_MS;

#[derive(Default)]
pub(super) struct Usages(Mutex<BTreeMap<UserId, Arc<Usage>>>);

/// Shared by all logins of one user.
#[derive(Debug, Default)]
pub(super) struct Usage {
    /// By the numbers of the quotas that are rates.
    buckets: [Bucket; 3],
    connections: AtomicU64,
    /// The memory of its requests. It is counted only if the user has a produce quota.
    requests: Arc<Outstanding>,
}

/// A token bucket, kept as the time at which it is full again. What is used is paid afterwards, so any batch gets through.
#[derive(Debug, Default)]
struct Bucket {
    full_at_ns: AtomicU64,
    /// The quota that this time was computed with: a new one begins with a full bucket.
    per_second: AtomicU64,
}

/// Counts against a user's quota until it is dropped.
#[derive(Debug)]
pub(crate) struct CountedConnection(Arc<Usage>);

impl Drop for CountedConnection {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Relaxed);
    }
}

impl Usages {
    pub(super) fn of(&self, user: UserId) -> Arc<Usage> {
        Arc::clone(self.0.lock().entry(user).or_default())
    }

    pub(super) fn forget_deleted(&self, access: &Access) {
        self.0.lock().retain(|user, usage| Arc::strong_count(usage) > 1 || access.user(*user).is_some());
    }
}

impl Bucket {
    /// Takes an amount out. Returns how long it is empty from now on.
    fn take(&self, amount: u64, per_second: u64, now_ns: u64) -> Option<Duration> {
        if self.per_second.load(Relaxed) != per_second {
            self.per_second.store(per_second, Relaxed);
            self.full_at_ns.store(0, Relaxed);
        }
        let after = |full_at_ns: u64| {
            full_at_ns.max(now_ns).saturating_add(amount.saturating_mul(1_000_000_000) / per_second)
        };
        let (Ok(before) | Err(before)) =
            self.full_at_ns.fetch_update(Relaxed, Relaxed, |before| Some(after(before)));
        let empty_ns = after(before).saturating_sub(now_ns + QUOTA_BURST_MS * 1_000_000);
        (empty_ns > 0).then(|| Duration::from_nanos(empty_ns))
    }
}

impl Security {
    /// Counts what a caller has used. Returns how long it must wait before it uses more.
    pub(crate) fn charge(&self, caller: &Caller, quota: Quota, amount: u64) -> Option<Duration> {
        let login = caller.login()?;
        let per_second = self.quota(login.user, quota)?;
        login.usage.buckets.get(quota as usize)?.take(amount, per_second, self.clock.micros() * 1000)
    }

    /// How long a caller must wait before it uses more.
    pub(crate) fn delay(&self, caller: &Caller, quota: Quota) -> Option<Duration> {
        self.charge(caller, quota, 0)
    }

    /// If the caller has a produce quota: the memory of its user's requests, and the bytes that the quota allows at once.
    pub(crate) fn produce_allowance(&self, caller: &Caller) -> Option<(Arc<Outstanding>, usize)> {
        let login = caller.login()?;
        let burst_bytes = self.quota(login.user, Quota::ProduceBytes)?.saturating_mul(QUOTA_BURST_MS) / 1000;
        Some((Arc::clone(&login.usage.requests), burst_bytes as usize))
    }

    /// Counts a connection of the caller's user, if it has one.
    ///
    /// # Errors
    /// The user has as many as its quota allows.
    pub(crate) fn count_connection(&self, caller: &Caller) -> Result<Option<CountedConnection>, Refusal> {
        let Some(login) = caller.login() else { return Ok(None) };
        let before = login.usage.connections.fetch_add(1, Relaxed);
        let counted = CountedConnection(Arc::clone(&login.usage));
        match self.quota(login.user, Quota::Connections) {
            Some(max) if before >= max => {
                Err(Refusal::Throttled { limit: "the user's quota of connections to this broker" })
            }
            _ => Ok(Some(counted)),
        }
    }

    fn quota(&self, user: UserId, quota: Quota) -> Option<u64> {
        self.views.catalog().access().user(user)?.quotas.get(&quota).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_waits_gets_its_rate_and_one_burst() {
        let (bucket, start_ns) = (Bucket::default(), 3_600_000_000_000);
        let mut now_ns = start_ns;
        for _ in 0..110 {
            now_ns += bucket.take(100, 1000, now_ns).unwrap_or_default().as_nanos() as u64;
        }
        assert_eq!(now_ns - start_ns, 10_000_000_000, "an idle hour saves no more than the burst");
        assert_eq!(bucket.take(60_000, 1000, now_ns), Some(Duration::from_secs(60)));
        assert_eq!(bucket.take(0, 2000, now_ns), None, "a raised quota helps at once");
    }
}
