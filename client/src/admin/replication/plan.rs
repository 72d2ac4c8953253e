//! Chooses the brokers for further replicas, and the preferred leaders. Existing replicas stay where they are.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::survey::Survey;
use crate::admin::{NodeState, PartitionState};
use crate::config::REPLICATION_WEIGHT_MIN;
use crate::error::{Error, ErrorKind};

/// A move that adds replicas to a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaMove {
    /// The topic's name.
    pub topic: String,
    /// The partition number.
    pub partition: i32,
    /// The brokers that already have the partition's records.
    pub from: Vec<i32>,
    /// The brokers after the move, beginning with the preferred leader.
    pub to: Vec<i32>,
    /// The size of one replica.
    pub bytes: u64,
    /// Whether the move is already running.
    pub in_progress: bool,
}

/// A partition's state, compared with the requested number of replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Complete,
    /// It has enough replicas when its move ends. Until then, the new ones may be empty.
    Moving,
    /// It is moving to too few replicas, and can get more only afterwards.
    Deferred,
    Lacking,
}

pub(super) fn stage(state: &PartitionState, replicas: usize) -> Stage {
    match state.moving_to.len() {
        0 if state.replicas.len() >= replicas => Stage::Complete,
        0 => Stage::Lacking,
        target if target < replicas => Stage::Deferred,
        _ if state.is_balancing() => Stage::Complete,
        _ => Stage::Moving,
    }
}

pub(super) fn is_selected(topics: Option<&BTreeSet<String>>, placement: &PartitionState) -> bool {
    topics.is_none_or(|topics| topics.contains(&placement.topic))
}

pub(super) fn nodes_of(placement: &PartitionState) -> Vec<i32> {
    placement.replicas.iter().map(|replica| replica.node_id).collect()
}

pub(super) fn takes_replicas(node: &NodeState) -> bool {
    !node.draining && !node.removing && node.replaced_by.is_none()
}

#[derive(Debug)]
pub(super) struct Plan {
    /// The largest partitions come first.
    pub(super) moves: Vec<ReplicaMove>,
    pub(super) deferred: usize,
}

/// Plans the moves that give every selected partition at least this many replicas.
pub(super) fn plan(
    survey: &Survey,
    topics: Option<&BTreeSet<String>>,
    replicas: usize,
) -> Result<Plan, Error> {
    let existing: BTreeSet<&String> = survey.placements.iter().map(|it| &it.topic).collect();
    if let Some(name) = topics.into_iter().flatten().find(|name| !existing.contains(name)) {
        let message =
            format!("topic {name:?} does not exist, or is internal and gains replicas automatically");
        return Err(Error::new(ErrorKind::NotFound, message));
    }
    let mut brokers = Brokers::new(survey);
    let mut plan = Plan { moves: Vec::new(), deferred: 0 };
    let mut lacking = Vec::new();
    for state in &survey.placements {
        let sizes = survey.sizes.get(&(state.topic.clone(), state.partition));
        let bytes = sizes.and_then(|sizes| sizes.values().max().copied()).unwrap_or_default();
        let stage = if is_selected(topics, state) { stage(state, replicas) } else { Stage::Complete };
        // A partition that is moving counts where it will be.
        let nodes = if state.moving_to.is_empty() { nodes_of(state) } else { state.moving_to.clone() };
        for &node in &nodes {
            let copied = sizes.and_then(|sizes| sizes.get(&node).copied()).unwrap_or_default();
            let missing = if state.moving_to.is_empty() { 0 } else { bytes - copied };
            brokers.add_replica(node, &state.topic, bytes, missing);
        }
        if stage == Stage::Lacking {
            lacking.push((state, bytes));
            continue;
        }
        brokers.add_leader(nodes[0], &state.topic);
        plan.deferred += usize::from(stage == Stage::Deferred);
        if stage == Stage::Moving {
            let voters = state.replicas.iter().filter(|replica| replica.voter);
            plan.moves.push(ReplicaMove {
                topic: state.topic.clone(),
                partition: state.partition,
                from: voters.map(|replica| replica.node_id).collect(),
                to: nodes,
                bytes,
                in_progress: true,
            });
        }
    }
    // The small partitions then even out what the large ones leave.
    lacking.sort_by_key(|(_, bytes)| Reverse(*bytes));
    for (placement, bytes) in lacking {
        plan.moves.push(brokers.place(placement, bytes, replicas)?);
    }
    plan.moves.sort_by_key(|planned| Reverse(planned.bytes));
    Ok(plan)
}

/// A broker, with what it will hold when the planned moves have finished.
struct Broker<'a> {
    node: &'a NodeState,
    free_bytes: Option<u64>,
    load: u64,
    leaders: u64,
    replicas_by_topic: BTreeMap<&'a str, u64>,
    leaders_by_topic: BTreeMap<&'a str, u64>,
}

impl Broker<'_> {
    /// Why it cannot accept a new replica of this size.
    fn obstacle(&self, bytes: u64) -> Option<&'static str> {
        if !self.node.up {
            Some("is down")
        } else if !takes_replicas(self.node) {
            Some("is draining or being removed")
        } else if self.free_bytes.is_some_and(|free| free < bytes) {
            Some("has too little disk space")
        } else {
            None
        }
    }
}

struct Brokers<'a>(BTreeMap<i32, Broker<'a>>);

impl<'a> Brokers<'a> {
    fn new(survey: &'a Survey) -> Self {
        let mut brokers = BTreeMap::new();
        for node in &survey.nodes {
            let broker = Broker {
                node,
                free_bytes: survey.free_bytes.get(&node.node_id).copied(),
                load: 0,
                leaders: 0,
                replicas_by_topic: BTreeMap::new(),
                leaders_by_topic: BTreeMap::new(),
            };
            brokers.insert(node.node_id, broker);
        }
        Brokers(brokers)
    }

    /// Counts a replica of `bytes`, of which the broker has yet to receive `missing`.
    fn add_replica(&mut self, node: i32, topic: &'a str, bytes: u64, missing: u64) {
        let Some(broker) = self.0.get_mut(&node) else { return };
        broker.load += bytes.max(REPLICATION_WEIGHT_MIN);
        broker.free_bytes = broker.free_bytes.map(|free| free.saturating_sub(missing));
        *broker.replicas_by_topic.entry(topic).or_default() += 1;
    }

    fn add_leader(&mut self, node: i32, topic: &'a str) {
        let Some(broker) = self.0.get_mut(&node) else { return };
        broker.leaders += 1;
        *broker.leaders_by_topic.entry(topic).or_default() += 1;
    }

    /// Plans the move of a partition that lacks replicas.
    fn place(
        &mut self,
        placement: &'a PartitionState,
        bytes: u64,
        replicas: usize,
    ) -> Result<ReplicaMove, Error> {
        let topic = placement.topic.as_str();
        let partition = placement.partition;
        let from = nodes_of(placement);
        let reject = |why: String| {
            Error::new(
                ErrorKind::Invalid,
                format!("cannot give {topic}:{partition} {replicas} replicas: {why}"),
            )
        };
        for node in &from {
            let state = self.0.get(node).map(|broker| broker.node);
            if !state.is_some_and(|state| state.up && !state.removing) {
                return Err(reject(format!(
                    "its replica on node {node} is down or being removed; try again when `caudal cluster health` succeeds"
                )));
            }
        }
        let mut to = from.clone();
        while to.len() < replicas {
            let node =
                self.choose_replica(topic, &to, bytes).ok_or_else(|| reject(self.shortage(&to, bytes)))?;
            self.add_replica(node, topic, bytes, bytes);
            to.push(node);
        }
        // After growth from one broker, that broker leads everything. Other leaders are already spread, or were chosen by an operator.
        if from.len() == 1 && placement.pin.is_none() {
            let position = self.choose_leader(topic, &to);
            to.rotate_left(position);
        }
        self.add_leader(to[0], topic);
        Ok(ReplicaMove { topic: topic.to_owned(), partition, from, to, bytes, in_progress: false })
    }

    /// Prefers a new rack, then the fewest replicas of the topic, then the lowest load.
    fn choose_replica(&self, topic: &str, chosen: &[i32], bytes: u64) -> Option<i32> {
        let racks: Vec<&String> =
            chosen.iter().filter_map(|node| self.0.get(node)).map(|broker| &broker.node.rack).collect();
        let eligible =
            self.0.iter().filter(|(node, broker)| !chosen.contains(node) && broker.obstacle(bytes).is_none());
        let best = eligible.min_by_key(|(_, broker)| {
            let rack = &broker.node.rack;
            let shared = racks.iter().filter(|other| !rack.is_empty() && **other == rack).count();
            (shared, broker.replicas_by_topic.get(topic).copied(), broker.load)
        });
        best.map(|(node, _)| *node)
    }

    /// The position of the broker that leads the fewest partitions of the topic, and then the fewest of all.
    fn choose_leader(&self, topic: &str, to: &[i32]) -> usize {
        let cost = |position: &usize| {
            let broker = &self.0[&to[*position]];
            (broker.node.draining, broker.leaders_by_topic.get(topic).copied(), broker.leaders)
        };
        (0..to.len()).min_by_key(cost).unwrap_or_default()
    }

    /// Why no broker other than the chosen ones can accept a replica.
    fn shortage(&self, chosen: &[i32], bytes: u64) -> String {
        let mut obstacles = Vec::new();
        for (node, broker) in self.0.iter().filter(|(node, _)| !chosen.contains(node)) {
            obstacles.extend(broker.obstacle(bytes).map(|obstacle| format!("node {node} {obstacle}")));
        }
        if obstacles.is_empty() {
            return format!("each needs its own broker, and the cluster has {}; add brokers", self.0.len());
        }
        format!("{}; fix that, or add a broker", obstacles.join(", "))
    }
}
