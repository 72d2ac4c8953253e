//! A limit that applies to each other broker separately, so that the total grows with the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::NodeId;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

#[derive(Debug)]
pub(super) struct Quotas {
    permits: usize,
    in_use: Mutex<BTreeMap<NodeId, Arc<Semaphore>>>,
}

impl Quotas {
    pub(super) fn new(permits: usize) -> Quotas {
        Quotas { permits, in_use: Mutex::default() }
    }

    /// The permits of one broker.
    pub(super) fn of(&self, node: NodeId) -> Arc<Semaphore> {
        let mut in_use = self.in_use.lock();
        // Each permit and each waiter has a reference.
        in_use.retain(|_, quota| Arc::strong_count(quota) > 1);
        Arc::clone(in_use.entry(node).or_insert_with(|| Arc::new(Semaphore::new(self.permits))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_uses_up_only_its_own_permits() {
        let quotas = Quotas::new(1);
        let take = |node| quotas.of(NodeId(node)).try_acquire_owned().ok();
        let first = take(1);
        assert!(first.is_some() && take(1).is_none());
        assert!(take(2).is_some());
        drop(first);
        assert!(take(1).is_some());
    }
}
