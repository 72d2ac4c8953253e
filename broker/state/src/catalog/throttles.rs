//! Kafka's replication throttles. Brokers have rates, and topics list the replicas to which these apply. They limit only the
//! moves of operators: a forgotten throttle must not delay a repair.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_base::refusal::Refusal;

use super::{Catalog, Delta};
use crate::balancing::{BalancerCommand, MoveReason};
use crate::topic::Topic;
use crate::topic_config::{FOLLOWER_THROTTLED, LEADER_THROTTLED};

/// Rates in bytes per second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Throttle {
    /// For sending to new replicas.
    pub leader: Option<u64>,
    /// For receiving as a new replica.
    pub follower: Option<u64>,
}

/// An absent rate is kept, and a negative one is removed. Commands and snapshots have this encoding.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct ThrottleChange {
    /// `None` for the default of all brokers.
    #[prost(int32, optional, tag = "1")]
    pub node: Option<i32>,
    #[prost(int64, optional, tag = "2")]
    pub leader: Option<i64>,
    #[prost(int64, optional, tag = "3")]
    pub follower: Option<i64>,
}

impl ThrottleChange {
    /// Whether it does more than remove rates.
    pub fn sets_rate(self) -> bool {
        self.applied_to(Throttle::default()) != Throttle::default()
    }

    fn applied_to(self, before: Throttle) -> Throttle {
        let rate = |new: Option<i64>, old| new.map_or(old, |new| u64::try_from(new).ok());
        Throttle { leader: rate(self.leader, before.leader), follower: rate(self.follower, before.follower) }
    }
}

impl Catalog {
    /// The rates that are set on a broker, or as the default of all.
    pub fn throttle(&self, node: Option<NodeId>) -> Throttle {
        self.throttles.get(&node).copied().unwrap_or_default()
    }

    fn effective_throttle(&self, node: NodeId) -> Throttle {
        let (own, default) = (self.throttle(Some(node)), self.throttle(None));
        Throttle { leader: own.leader.or(default.leader), follower: own.follower.or(default.follower) }
    }

    /// The moves that are throttled if `sender` leads them. They share the leader rate. The follower rate is each move's own part
    /// of its slowest receiver's.
    pub fn throttled_moves(&self, sender: NodeId) -> BTreeMap<PartitionId, Throttle> {
        let mut moves = BTreeMap::<PartitionId, Throttle>::new();
        if self.throttles.is_empty() {
            return moves;
        }
        let mut incoming = BTreeMap::<NodeId, Vec<PartitionId>>::new();
        for topic in self.topics() {
            let (is_leader, is_follower) =
                (listed(topic, LEADER_THROTTLED), listed(topic, FOLLOWER_THROTTLED));
            for (id, placement) in topic.placements().filter(|(_, it)| it.reason == MoveReason::Manual) {
                for (receiver, _) in
                    placement.moving.iter().flatten().filter(|it| !placement.replicas.contains(it))
                {
                    if is_leader(id.partition, sender) {
                        moves.entry(id).or_default().leader = self.effective_throttle(sender).leader;
                    }
                    if is_follower(id.partition, *receiver) {
                        incoming.entry(*receiver).or_default().push(id);
                    }
                }
            }
        }
        for (receiver, partitions) in incoming {
            let Some(rate) = self.effective_throttle(receiver).follower else { continue };
            let share = rate / partitions.len() as u64;
            for id in partitions {
                let follower = &mut moves.entry(id).or_default().follower;
                *follower = Some(follower.map_or(share, |other| other.min(share)));
            }
        }
        moves
    }

    pub(super) fn plan_throttle(&self, change: ThrottleChange) -> Result<BalancerCommand, Refusal> {
        if let Some(node) = change.node.filter(|_| change.sets_rate()) {
            self.known_member(NodeId(node))?;
        }
        Ok(BalancerCommand::Throttle(change))
    }

    pub(super) fn apply_throttle(&mut self, change: ThrottleChange, deltas: &mut Vec<Delta>) {
        let node = change.node.map(NodeId);
        let (before, throttles) = (self.throttle(node), Arc::make_mut(&mut self.throttles));
        let after = change.applied_to(before);
        if after == Throttle::default() {
            throttles.remove(&node);
        } else {
            throttles.insert(node, after);
        }
        deltas.extend((after != before).then_some(Delta::Balancer));
    }

    /// The changes that recreate the throttles in an empty catalog.
    pub(super) fn throttle_changes(&self) -> Vec<ThrottleChange> {
        let change = |(node, throttle): (&Option<NodeId>, &Throttle)| ThrottleChange {
            node: node.map(|node| node.0),
            leader: throttle.leader.and_then(|rate| rate.try_into().ok()),
            follower: throttle.follower.and_then(|rate| rate.try_into().ok()),
        };
        self.throttles.iter().map(change).collect()
    }
}

/// Whether a setting of the topic lists a partition's replica on a broker.
fn listed(topic: &Topic, key: &str) -> impl Fn(i32, NodeId) -> bool {
    let list = topic.values.get(key).map_or("", |value| value.value.as_str());
    let pairs = list.split(',').filter_map(|pair| pair.split_once(':'));
    let pairs: BTreeSet<(i32, i32)> =
        pairs.filter_map(|(partition, node)| Some((partition.parse().ok()?, node.parse().ok()?))).collect();
    move |partition, node| list == "*" || pairs.contains(&(partition, node.0))
}
