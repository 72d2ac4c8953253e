//! A map with one shared value for each client, which forgets the clients that have left.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// Clients that are remembered before those that have disconnected are removed.
const CLIENTS_KEPT: usize = 1024;

/// A value lives as long as a request of its client keeps it.
#[derive(Debug)]
pub struct ByClient<T, K = IpAddr>(Mutex<Known<T, K>>);

#[derive(Debug)]
struct Known<T, K> {
    values: BTreeMap<K, Weak<T>>,
    /// Twice the clients that the last sweep has left. So sweeps visit at most two entries for each new client.
    sweep_at: usize,
    #[cfg(test)]
    visited: usize,
}

impl<T, K> Default for ByClient<T, K> {
    fn default() -> ByClient<T, K> {
        ByClient(Mutex::new(Known {
            values: BTreeMap::new(),
            sweep_at: CLIENTS_KEPT,
            #[cfg(test)]
            visited: 0,
        }))
    }
}

impl<T, K: Ord> ByClient<T, K> {
    /// The values that are in use.
    pub(crate) fn all(&self) -> Vec<Arc<T>> {
        self.0.lock().values.values().filter_map(Weak::upgrade).collect()
    }

    /// The value of a client: all callers share one as long as any of them keeps it, then a `new` one is created.
    pub fn of(&self, client: K, new: impl FnOnce() -> T) -> Arc<T> {
        let mut known = self.0.lock();
        if let Some(own) = known.values.get(&client).and_then(Weak::upgrade) {
            return own;
        }
        if known.values.len() >= known.sweep_at {
            #[cfg(test)]
            {
                known.visited += known.values.len();
            }
            known.values.retain(|_, own| own.strong_count() > 0);
            known.sweep_at = CLIENTS_KEPT.max(2 * known.values.len());
        }
        let own = Arc::new(new());
        known.values.insert(client, Arc::downgrade(&own));
        own
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_address_has_a_constant_cost_and_one_that_has_left_is_forgotten() {
        let clients = ByClient::default();
        let mut connected = Vec::new();
        for address in 1..=140_000 {
            connected.push(clients.of(address, || ()));
            assert!(clients.0.lock().visited <= 2 * address);
            if address > 100_000 {
                connected.clear();
            }
        }
        assert!(clients.0.lock().values.len() <= CLIENTS_KEPT);
    }
}
