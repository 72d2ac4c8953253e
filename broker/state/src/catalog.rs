//! The catalog: topics, partitions, replicas, brokers, and the next ids. It is the state of the control partition.
//!
//! Cloning it costs a few reference counts, and a change copies only the changed part. So every change can be published to all
//! shards.
//!
//! * `plan.rs`: checks a request, and turns it into a command or an answer (`items.rs`: for several topics; `bounds.rs`:
//!   limits);
//! * `apply.rs`: applies a command (`cluster.rs`: brokers; `moves.rs`: the placement of replicas);
//! * `balancer.rs`: plans and applies the requests and commands of the balancer (`throttles.rs`: Kafka's throttles);
//! * `annotations.rs`: named values that are stored with topics;
//! * `collisions.rs`: topic names that differ only in `.` and `_`;
//! * `groups.rs`: the topic that holds consumer groups;
//! * `schemas.rs`: the topic of the schema registry;
//! * `leftovers.rs`: which logs on a broker's disk may be deleted;
//! * `levels.rs`: the command level that the cluster uses;
//! * `rebuild.rs`: restores the catalog of a single broker after commands were lost;
//! * `survivors.rs`: plans a new cluster after the control partition has lost its quorum;
//! * `recover.rs`: partitions whose replicas lost synced entries;
//! * `remote.rs`: tiered storage;
//! * `snapshot.rs`: the catalog as bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId, TopicId};
use uuid::Uuid;

use super::access::Access;
use super::balancing::BalancerSettings;
use super::level::FIRST_LEVEL;
use super::member::Member;
use super::remote::RemoteDeletion;
use super::topic::{PartitionPlacement, Topic};

mod annotations;
mod apply;
mod balancer;
mod bounds;
mod cluster;
mod collisions;
mod groups;
mod items;
mod leftovers;
mod levels;
mod moves;
mod plan;
mod private_store;
mod rebuild;
mod recover;
mod remote;
mod replay;
mod schemas;
mod snapshot;
mod survivors;
mod term_floors;
#[cfg(test)]
mod tests;
mod throttles;
mod usage;

pub use annotations::{Annotated, AnnotationChange, Annotations};
pub use bounds::{ReplicaLimit, Takers};
pub use schemas::SCHEMAS_TOPIC;
pub use snapshot::SnapshotError;
pub use term_floors::skip_terms;
pub use throttles::{Throttle, ThrottleChange};

/// The control partition's replica on the first broker of a cluster.
pub const FIRST_CONTROL_REPLICA: ReplicaId = ReplicaId(1);

/// The first broker of a cluster.
pub const FIRST_NODE: NodeId = NodeId(1);

/// The state of the control partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Catalog {
    /// How many applied commands have changed something.
    revision: u64,
    by_name: Arc<BTreeMap<Arc<str>, Arc<Topic>>>,
    by_id: Arc<BTreeMap<TopicId, Arc<Topic>>>,
    deleted: Arc<BTreeSet<TopicId>>,
    members: Arc<BTreeMap<NodeId, Member>>,
    /// Brokers that left because they were replaced. A script may still ask for their removal.
    retired: Arc<BTreeSet<NodeId>>,
    balancer: BalancerSettings,
    throttles: Arc<BTreeMap<Option<NodeId>, Throttle>>,
    /// The number of partitions and of replicas, over all topics.
    partitions: u64,
    replicas: u64,
    annotation_bytes: u64,
    tiered_topics: u64,
    store_id: Option<Uuid>,
    remote_deletions: Arc<BTreeMap<TopicId, RemoteDeletion>>,
    next_node: NodeId,
    next_replica: ReplicaId,
    next_producer: i64,
    schema_id_floor: i32,
    level_in_use: u32,
    access: Arc<Access>,
}

/// A change that a command has made, for the code that acts on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Delta {
    /// A topic was created.
    Created(Arc<Topic>),
    /// A topic has more partitions.
    Grown {
        /// The topic, with the new partitions.
        topic: Arc<Topic>,
        /// The first new partition.
        first: i32,
    },
    /// A topic's configuration or annotations were changed.
    Configured(Arc<Topic>),
    /// A topic was deleted; its id is never used again.
    Deleted(Arc<Topic>),
    /// A broker was added, or its entry has changed.
    Registered(Member),
    /// A broker was removed.
    Forgotten(NodeId),
    /// The placement of partitions has changed.
    Moved {
        /// The topic after the change.
        topic: Arc<Topic>,
        /// The topic before the change.
        before: Arc<Topic>,
        partitions: Vec<i32>,
    },
    /// The balancer's settings or pins have changed.
    Balancer,
    /// The store id or the pending remote deletions have changed.
    Remote,
    /// The cluster uses this level from now on.
    LevelInUse(u32),
    /// Users or rules have changed.
    Access,
}

impl Default for Catalog {
    /// The catalog of a new cluster.
    fn default() -> Catalog {
        Catalog {
            revision: 0,
            by_name: Arc::default(),
            by_id: Arc::default(),
            deleted: Arc::default(),
            members: Arc::default(),
            retired: Arc::default(),
            balancer: BalancerSettings::default(),
            throttles: Arc::default(),
            partitions: 0,
            replicas: 0,
            annotation_bytes: 0,
            tiered_topics: 0,
            store_id: None,
            remote_deletions: Arc::default(),
            next_node: FIRST_NODE,
            next_replica: FIRST_CONTROL_REPLICA,
            schema_id_floor: 0,
            next_producer: 1,
            level_in_use: FIRST_LEVEL,
            access: Arc::default(),
        }
    }
}

impl Catalog {
    /// Rises with every command that changed something.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Users and rules.
    pub fn access(&self) -> &Arc<Access> {
        &self.access
    }

    /// The topic with this name.
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_name.get(name)
    }

    /// The topic with this id.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(&id)
    }

    /// Whether this id belonged to a topic that was deleted: what is left of it may be removed.
    pub fn is_deleted(&self, id: TopicId) -> bool {
        self.deleted.contains(&id)
    }

    /// All topics by name, including internal ones.
    pub fn topics(&self) -> impl ExactSizeIterator<Item = &Arc<Topic>> {
        self.by_name.values()
    }

    /// The placements of all partitions from `first` on, by id, except that of the control partition.
    pub fn placements_from(
        &self,
        first: Option<PartitionId>,
    ) -> impl Iterator<Item = (PartitionId, &PartitionPlacement)> {
        let start = first.map_or(Bound::Unbounded, |first| Bound::Included(first.topic));
        let topics = self.by_id.range((start, Bound::Unbounded)).filter(|(_, topic)| !topic.is_control());
        topics.flat_map(move |(id, topic)| {
            let skipped = first.filter(|first| first.topic == *id).map_or(0, |first| first.partition);
            topic.placements().skip(skipped as usize)
        })
    }

    pub fn placement_of(&self, id: PartitionId) -> Option<&PartitionPlacement> {
        self.topic_by_id(id.topic)?.partitions.get(usize::try_from(id.partition).ok()?)
    }

    /// The topics from this name on, by name.
    pub fn topics_from<'a>(&'a self, first: &'a str) -> impl Iterator<Item = &'a Arc<Topic>> {
        self.by_name.range::<str, _>((Bound::Included(first), Bound::Unbounded)).map(|(_, topic)| topic)
    }

    /// The number of partitions, over all topics.
    pub fn partitions(&self) -> u64 {
        self.partitions
    }

    /// The brokers, by number.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.members.values()
    }

    /// The number that the next new broker gets.
    pub fn next_node(&self) -> NodeId {
        self.next_node
    }

    /// The broker with this number.
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.members.get(&id)
    }

    /// The broker with this identity in its data folder.
    pub fn member_by_uuid(&self, uuid: Uuid) -> Option<&Member> {
        self.members.values().find(|member| member.uuid == uuid)
    }

    /// Adds a topic, or replaces the one with its id.
    fn put(&mut self, topic: Arc<Topic>) {
        self.take(topic.id);
        self.count(&topic, u64::saturating_add);
        Arc::make_mut(&mut self.by_name).insert(Arc::clone(&topic.name), Arc::clone(&topic));
        Arc::make_mut(&mut self.by_id).insert(topic.id, topic);
    }

    /// Removes a topic.
    fn take(&mut self, id: TopicId) -> Option<Arc<Topic>> {
        if !self.by_id.contains_key(&id) {
            return None;
        }
        let topic = Arc::make_mut(&mut self.by_id).remove(&id)?;
        Arc::make_mut(&mut self.by_name).remove(&topic.name);
        self.count(&topic, u64::saturating_sub);
        Some(topic)
    }

    fn count(&mut self, topic: &Topic, change: fn(u64, u64) -> u64) {
        let replicas: usize = topic.partitions.iter().map(|partition| partition.all().count()).sum();
        self.partitions = change(self.partitions, topic.partitions.len() as u64);
        self.replicas = change(self.replicas, replicas as u64);
        self.tiered_topics = change(self.tiered_topics, topic.was_tiered().into());
        self.annotation_bytes = change(self.annotation_bytes, annotations::size(&topic.annotations));
    }
}
