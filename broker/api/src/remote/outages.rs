//! Tells a broker that is dead from one that was silent for a moment, so that requests do not wait for the dead one.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_base::ids::NodeId;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::RequestContext;
use crate::limits::{DEAD_AFTER_MS, DEAD_CHECK_MS};

/// How many consecutive checks have found each broker down. Elapsed time would also count the stalls of this broker.
#[derive(Debug, Default)]
pub(crate) struct Outages(Mutex<BTreeMap<NodeId, u64>>);

impl Outages {
    fn observe(&self, down: impl Iterator<Item = NodeId>) {
        let mut checks = self.0.lock();
        *checks = down.map(|node| (node, checks.get(&node).unwrap_or(&0) + 1)).collect();
    }
}

impl RequestContext {
    pub(super) fn is_dead(&self, node: NodeId) -> bool {
        !self.is_up(node) && self.areas.remote.0.lock().get(&node) >= Some(&(DEAD_AFTER_MS / DEAD_CHECK_MS))
    }

    /// Keeps [`RequestContext::is_dead`] up to date, if it is called every [`DEAD_CHECK_MS`].
    pub(crate) fn check_outages(&self) {
        let views = &self.views;
        let outages = &self.areas.remote;
        outages.observe(views.catalog().members().map(|member| member.id).filter(|node| !views.is_up(*node)));
    }
}

/// The result of a call; `None` if waiting for it is or becomes futile.
pub(super) async fn unless<T>(is_futile: impl Fn() -> bool, call: impl Future<Output = T>) -> Option<T> {
    let futile = async {
        while !is_futile() {
            sleep(Duration::from_millis(DEAD_CHECK_MS)).await;
        }
    };
    tokio::select! {
        biased;
        () = futile => None,
        result = call => Some(result),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brief_outages_do_not_add_up() {
        let (context, checks) = (crate::server::detached().unwrap(), DEAD_AFTER_MS / DEAD_CHECK_MS);
        let (dead, slow) = (NodeId(2), NodeId(3));
        for check in 1..5 * checks {
            context.areas.remote.observe([dead].into_iter().chain((check % checks != 0).then_some(slow)));
            assert_eq!((context.is_dead(dead), context.is_dead(slow)), (check >= checks, false));
        }
    }
}
