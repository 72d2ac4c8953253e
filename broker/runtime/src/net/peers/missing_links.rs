//! Finds brokers that are running, but to which some of this broker's connections are missing. Heartbeats and probes need only
//! one connection, but the partitions of a shard that lacks its own cannot replicate.

use std::collections::BTreeMap;

use caudal_broker_base::ids::NodeId;

use super::queues::PeerQueues;
use crate::limits::PEER_LINKS_MISSING_MS;

/// Since when connections to each broker have been missing, in monotonic ms.
#[derive(Debug, Default)]
pub(crate) struct MissingLinks(BTreeMap<NodeId, u64>);

impl MissingLinks {
    /// Returns the text of each lasting problem, by subject. Only brokers that `is_reachable` accepts count: health reports the
    /// others anyway.
    pub(crate) fn check(
        &mut self,
        queues: &[PeerQueues],
        is_reachable: impl Fn(NodeId) -> bool,
        now_ms: u64,
    ) -> BTreeMap<String, String> {
        let earlier = std::mem::take(&mut self.0);
        let mut problems = BTreeMap::new();
        for PeerQueues { node, classes, .. } in queues {
            let links: usize = classes.iter().map(|(_, class)| class.links).sum();
            let missing = links - classes.iter().map(|(_, class)| class.connected).sum::<usize>();
            if missing == 0 || !is_reachable(*node) {
                continue;
            }
            let since_ms = earlier.get(node).copied().unwrap_or(now_ms);
            self.0.insert(*node, since_ms);
            if now_ms - since_ms >= PEER_LINKS_MISSING_MS {
                let text = format!(
                    "{missing} of {links} connections to node {node} are missing, so some partitions cannot replicate: \
                     this broker's log has the cause; check the limit of open files on both, and any firewall or proxy \
                     between them"
                );
                problems.insert(format!("the links to node {node}"), text);
            }
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use caudal_proto::peer::Class;

    use super::*;
    use crate::net::peers::QueueReading;

    #[test]
    fn only_links_that_stay_missing_to_a_reachable_broker_are_reported() {
        let mut links = MissingLinks::default();
        let mut check = |connected, is_reachable: bool, periods: u64| {
            let classes =
                vec![(Class::Appends, QueueReading { links: 64, connected, ..QueueReading::default() })];
            let queues = [PeerQueues { node: NodeId(2), classes, dropped: 0 }];
            links.check(&queues, |_| is_reachable, periods * PEER_LINKS_MISSING_MS).into_values().next()
        };
        assert_eq!([check(0, false, 0), check(0, false, 1)], [None, None], "it is down");
        assert_eq!(check(10, true, 2), None, "it has just started");
        assert!(check(60, true, 3).unwrap().starts_with("4 of 64 connections to node 2 are missing"));
        assert_eq!([check(64, true, 4), check(63, true, 5)], [None, None]);
    }
}
