//! Tells a broker that is dead from one that was silent for a moment, so that requests do not wait for the dead one.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_base::ids::NodeId;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::RequestContext;
use crate::limits::{DEAD_AFTER_MS, DEAD_CHECK_MS};

/// When each broker that is down was first seen so, in ms of the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct Outages(Mutex<BTreeMap<NodeId, u64>>);

impl Outages {
    /// Notes the state of a broker. Returns how long it has been down.
    fn observe(&self, node: NodeId, is_up: bool, now_ms: u64) -> u64 {
        let mut down_since = self.0.lock();
        if is_up {
            down_since.remove(&node);
            return 0;
        }
        now_ms.saturating_sub(*down_since.entry(node).or_insert(now_ms))
    }
}

impl RequestContext {
    /// Whether every observation of the last [`DEAD_AFTER_MS`] has found a broker down. Each call is one observation.
    pub(crate) fn is_dead(&self, node: NodeId) -> bool {
        self.outages.observe(node, self.views.is_up(node), self.clock.now().mono_ms) >= DEAD_AFTER_MS
    }

    /// The result of a call to a broker; `None` if that is or becomes dead, or after `wait`.
    pub(crate) async fn unless_dead<T>(
        &self,
        node: NodeId,
        wait: Duration,
        call: impl Future<Output = T>,
    ) -> Option<T> {
        let dead = async {
            while !self.is_dead(node) {
                sleep(Duration::from_millis(DEAD_CHECK_MS)).await;
            }
        };
        tokio::select! {
            biased;
            () = dead => None,
            result = call => Some(result),
            () = sleep(wait) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_lasts_from_its_first_observation_until_the_broker_is_up() {
        let outages = Outages::default();
        let observed = [(false, 100), (false, 700), (true, 800), (false, 5000), (false, 5001)];
        let down_ms = observed.map(|(is_up, now_ms)| outages.observe(NodeId(2), is_up, now_ms));
        assert_eq!(down_ms, [0, 600, 0, 0, 1]);
    }

    #[tokio::test]
    async fn a_call_to_a_broker_that_stays_down_is_abandoned() {
        let context = crate::server::detached().unwrap();
        let hanging = context.unless_dead(NodeId(2), Duration::from_secs(3600), std::future::pending::<()>());
        assert_eq!(hanging.await, None);
        assert_eq!(context.unless_dead(NodeId(2), Duration::MAX, async {}).await, None, "it is not begun");
        assert_eq!(context.unless_dead(NodeId(3), Duration::MAX, async {}).await, Some(()));
    }
}
