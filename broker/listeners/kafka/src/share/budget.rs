//! Bounds the memory of members and share sessions, for each client address and in total.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::budget::{Share, SharedBudget, Sizing};
use parking_lot::Mutex;

use crate::limits::{SHARE_BYTES_MAX, SHARE_BYTES_PER_CLIENT_MAX};

const BYTES: SharedBudget = SharedBudget {
    name: "share_consumer_bytes",
    unit: "bytes for the members and sessions of share groups",
    advice: "at the limit, new ones are rejected; close unused share consumers",
};

#[derive(Clone, Default)]
pub(super) struct Budget(Arc<Mutex<Used>>);

struct Used {
    max: usize,
    total: usize,
    by_client: BTreeMap<IpAddr, usize>,
}

impl Default for Used {
    fn default() -> Used {
        Used { max: SHARE_BYTES_MAX, total: 0, by_client: BTreeMap::new() }
    }
}

/// Bytes that count until it is dropped.
pub(super) struct Reservation {
    budget: Budget,
    client: IpAddr,
    bytes: usize,
}

impl Budget {
    /// Reduces the budget to its share of the broker's memory.
    pub(super) fn fit(&self, sizing: Sizing) {
        self.0.lock().max = sizing.bytes(Share::SHARE_CONSUMERS).min(SHARE_BYTES_MAX);
    }

    pub(super) fn report_usage(&self, context: &RequestContext) {
        let used = Arc::clone(&self.0);
        context.report_usage(move || {
            let used = used.lock();
            vec![BYTES.usage(used.total as u64, used.max as u64)]
        });
    }

    /// An empty reservation.
    pub(super) fn reserve(&self, client: IpAddr) -> Reservation {
        Reservation { budget: self.clone(), client, bytes: 0 }
    }
}

impl Reservation {
    /// Returns `false` and changes nothing if the new size would exceed a limit.
    pub(super) fn resize(&mut self, bytes: usize) -> bool {
        if bytes == self.bytes {
            return true;
        }
        let mut used = self.budget.0.lock();
        let total = used.total - self.bytes + bytes;
        let own = used.by_client.get(&self.client).unwrap_or(&0) - self.bytes + bytes;
        if total > used.max || own > SHARE_BYTES_PER_CLIENT_MAX.min(used.max / 2) {
            return false;
        }
        match own {
            0 => used.by_client.remove(&self.client),
            _ => used.by_client.insert(self.client, own),
        };
        (used.total, self.bytes) = (total, bytes);
        true
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_client_cannot_use_the_memory_of_all() {
        let budget = Budget::default();
        let reserve = |host: usize, bytes| {
            let mut reservation = budget.reserve([10, 0, 0, u8::try_from(host).unwrap()].into());
            reservation.resize(bytes).then_some(reservation)
        };
        let mut held = Vec::new();
        for host in 0..SHARE_BYTES_MAX / SHARE_BYTES_PER_CLIENT_MAX {
            held.push(reserve(host, SHARE_BYTES_PER_CLIENT_MAX).unwrap());
            assert!(reserve(host, 1).is_none());
        }
        assert!(reserve(99, 1).is_none());
        held.clear();
        assert!(reserve(0, 1).is_some());
        assert!(budget.0.lock().by_client.is_empty());
    }
}
