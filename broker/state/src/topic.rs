//! A topic: its partitions, their placement, and its configuration.

use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId, Term, TopicId};
use caudal_broker_log::Epoch;

use super::balancing::{MoveReason, Pin};
use super::catalog::Annotations;
use super::recovery::SuccessorReplica;
use super::topic_config::ids::is_maintained_setting;
use super::topic_config::validation::Validation;
use super::topic_config::{ConfigSource, ConfigValue, Effect, IMPORT_SOURCE, KEYS, TopicConfig, Values};

/// One topic. It is never changed in place: a change makes a new value, so that readers of the old one always see a consistent
/// topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    /// Its id.
    pub id: TopicId,
    pub name: Arc<str>,
    /// Its partitions, by number.
    pub partitions: Vec<PartitionPlacement>,
    /// Its configuration as the broker uses it.
    pub config: Arc<TopicConfig>,
    /// Its configuration as text, with the source of each value.
    pub values: Values,
    /// Whether it is internal.
    pub internal: bool,
    pub annotations: Arc<Annotations>,
    /// Whether it has left import mode at format level 4 or later.
    pub was_imported: bool,
    /// Whether nobody has chosen its replication factor, which therefore rises to three when the cluster grows.
    pub has_default_replicas: bool,
    /// Set once it has been tiered. Each partition adds its own revision.
    pub remote: Option<Epoch>,
}

/// The replicas of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionPlacement {
    /// The node and replica id of each; the first is the preferred leader.
    pub replicas: Vec<(NodeId, ReplicaId)>,
    /// The target of a move, while the partition moves.
    pub moving: Option<Vec<(NodeId, ReplicaId)>>,
    /// The rate limit of the move, in bytes per second.
    pub move_rate: Option<u64>,
    /// Why it moves.
    pub reason: MoveReason,
    /// Rises with every change of the replicas or the target, from format level 4 on.
    pub epoch: u64,
    pub pin: Pin,
    /// What is pinned when the move ends, unless it is cancelled.
    pub pending_pin: Pin,
    /// The abandoned targets of the move: these replicas may vote, and are needed until it ends.
    pub cancelled: Vec<(NodeId, ReplicaId)>,
    /// Whether its replicas have changed since it was created: then it has a log, and a new replica gets it from the others.
    pub moved: bool,
    /// The replica that took over an earlier log, until the others have joined it.
    pub successor: Option<SuccessorReplica>,
    /// The catalog revision at which a tiered partition last got a new Raft group.
    pub remote_revision: u64,
    /// Its leaders have higher terms. Earlier releases drop this field, so no other part of the catalog may depend on it.
    pub term_floor: Term,
}

impl PartitionPlacement {
    /// The placement of a new partition.
    pub fn new(replicas: Vec<(NodeId, ReplicaId)>) -> PartitionPlacement {
        PartitionPlacement {
            replicas,
            moving: None,
            move_rate: None,
            reason: MoveReason::Manual,
            epoch: 0,
            pin: Pin::Nothing,
            pending_pin: Pin::Nothing,
            cancelled: Vec::new(),
            moved: false,
            successor: None,
            remote_revision: 0,
            term_floor: Term(0),
        }
    }

    /// The replicas that should vote: during a move, its target.
    pub fn wanted(&self) -> &[(NodeId, ReplicaId)] {
        self.moving.as_deref().unwrap_or(&self.replicas)
    }

    /// Every current, future or cancelled replica, each once.
    pub fn all(&self) -> impl Iterator<Item = (NodeId, ReplicaId)> {
        let new = self.moving.iter().flatten().chain(&self.cancelled);
        let new = new.filter(|other| !self.replicas.contains(other));
        self.replicas.iter().chain(new).copied()
    }

    /// The current, future or cancelled replica on a broker.
    pub fn replica_on(&self, node: NodeId) -> Option<ReplicaId> {
        self.all().find(|(home, _)| *home == node).map(|(_, replica)| replica)
    }
}

impl Topic {
    /// Whether it is the topic of the control partition, which has a replica on every broker.
    pub fn is_control(&self) -> bool {
        self.id == TopicId::CONTROL
    }

    /// Whether it may have objects in the remote store.
    pub fn was_tiered(&self) -> bool {
        self.remote.is_some()
    }

    /// The epoch under which one of its partitions uploads.
    pub fn remote_epoch(&self, placement: &PartitionPlacement) -> Epoch {
        Epoch { revision: placement.remote_revision, ..self.remote.unwrap_or_default() }
    }

    pub fn partition_count(&self) -> i32 {
        i32::try_from(self.partitions.len()).unwrap_or(i32::MAX)
    }

    /// The number of replicas of each partition.
    pub fn replica_count(&self) -> i32 {
        let first = self.partitions.first().map_or(0, |partition| partition.replicas.len());
        i32::try_from(first).unwrap_or(i32::MAX)
    }

    /// Every partition with its placement, by number.
    pub fn placements(&self) -> impl Iterator<Item = (PartitionId, &PartitionPlacement)> {
        let topic = self.id;
        (0..)
            .zip(&self.partitions)
            .map(move |(partition, placement)| (PartitionId { topic, partition }, placement))
    }

    /// The configuration for readers: first every key that has an effect or describes the broker's behaviour, in the order of
    /// the table; then other keys that were set.
    pub fn describe(&self) -> Vec<(&'static str, ConfigValue)> {
        let mut shown = Vec::new();
        for key in KEYS {
            let built_in = || ConfigValue { value: key.default.to_owned(), source: ConfigSource::Default };
            match (self.values.get(key.name), &key.effect) {
                (Some(value), _) => shown.push((key.name, value.clone())),
                (None, Effect::Stored) => {}
                (None, _) if key.name == IMPORT_SOURCE || Validation::has_setting(key.name) => {}
                (None, _) if is_maintained_setting(key.name) => {}
                (None, Effect::Acts(_) | Effect::ActsWhereSet(_) | Effect::Only { .. }) => {
                    shown.push((key.name, built_in()));
                }
            }
        }
        shown
    }
}
