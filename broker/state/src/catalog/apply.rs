//! Applies commands to the catalog.

use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::Epoch;

use super::bounds::{ReplicaLimit, check_growth, check_room};
use super::{Catalog, Delta};
use crate::balancing::Pin;
use crate::command::{Alteration, Command, Growth, TopicSpec};
use crate::request::{ConfigChange, CreatedTopic, DeletedTopic, Reply};
use crate::topic::{PartitionPlacement, Topic};
use crate::topic_config::{
    self, ConfigValue, TopicConfig, Values, check_against_replicas, ids, key_index, tiering,
};

impl Catalog {
    /// Applies a committed command. Deterministic. Conditions that may have changed since the command was planned are checked
    /// again. If one does not hold any more, the reply is a refusal, and nothing changes.
    #[expect(clippy::too_many_lines, reason = "one arm for each command")]
    pub fn apply(&mut self, command: Command) -> (Reply, Vec<Delta>) {
        let mut deltas = Vec::new();
        let before = self.next_producer;
        let reply = match command {
            Command::CreateTopics { topics, if_not_exists } => Reply::CreateTopics(each(topics, |spec| {
                (spec.name.clone(), self.create(spec, if_not_exists, &mut deltas))
            })),
            Command::DeleteTopics { topics } => Reply::DeleteTopics(each(topics, |(name, id)| {
                let deleted = self.delete(&name, id, &mut deltas);
                (name, deleted)
            })),
            Command::AlterTopics { topics } => Reply::AlterTopics(each(topics, |alteration| {
                (alteration.name.clone(), self.alter(alteration, &mut deltas))
            })),
            Command::RaiseSchemaIdFloor(floor) => {
                self.schema_id_floor = self.schema_id_floor.max(floor);
                Reply::Done(Ok(()))
            }
            Command::AddPartitions(growth) => Reply::AddPartitions(self.grow(growth, &mut deltas)),
            Command::Annotate(change) => Reply::Annotated(self.annotate(&change, &mut deltas)),
            Command::InitProducer => {
                self.next_producer += 1;
                Reply::InitProducer(Ok((before, 0)))
            }
            Command::Found { members } => {
                if self.members.is_empty() {
                    self.found(members, &mut deltas);
                    self.founder_announced(&mut deltas);
                }
                Reply::Done(Ok(()))
            }
            Command::RegisterNode(member) => match self.check_release(member.level) {
                Ok(()) => Reply::RegisterNode(self.register(member, &mut deltas)),
                Err(refusal) => Reply::Done(Err(refusal)),
            },
            Command::StartMove { partition, to, rate } => {
                Reply::Done(self.start_move(partition, to, rate, &mut deltas))
            }
            Command::FinishMove { partition, replicas } => {
                self.finish_move(partition, &replicas, &mut deltas);
                Reply::Done(Ok(()))
            }
            Command::Balancer(command) => Reply::Done(self.apply_balancer(command, &mut deltas)),
            Command::CancelMove { partition } => Reply::Done(self.cancel_move(partition, &mut deltas)),
            Command::Drain { node, on } => Reply::Done(self.drain(node, on, &mut deltas)),
            Command::RemoveNode { node } => Reply::Done(self.remove_node(node, &mut deltas)),
            Command::Replace { partition, replica } => {
                self.replace(partition, replica, &mut deltas);
                Reply::Done(Ok(()))
            }
            Command::Remote(command) => Reply::Done(self.apply_remote(command, &mut deltas)),
            Command::Recover(spec) => Reply::Done(self.recover(&spec, &mut deltas)),
            Command::Forget { node } => {
                self.forget(node, &mut deltas);
                Reply::Done(Ok(()))
            }
            Command::Access(change) => {
                Reply::Access(self.access.changed(*change).map(|(access, changed)| {
                    self.access = Arc::new(access);
                    deltas.push(Delta::Access);
                    (changed, self.revision + 1)
                }))
            }
            Command::UseLevel(level) => {
                self.use_level(level, &mut deltas);
                Reply::Done(self.check_level(level))
            }
        };
        if !deltas.is_empty() || self.next_producer != before {
            self.revision += 1;
        }
        (reply, deltas)
    }

    pub(super) fn create(
        &mut self,
        spec: TopicSpec,
        if_not_exists: bool,
        deltas: &mut Vec<Delta>,
    ) -> Result<CreatedTopic, Refusal> {
        if let Some(topic) = self.topic(&spec.name) {
            return existing(topic, if_not_exists);
        }
        if self.by_id.contains_key(&spec.id) || self.deleted.contains(&spec.id) {
            let why = format!("{} is or was used by another topic: generate a new id", spec.id);
            return Err(Refusal::InvalidArgument { field: "topic id".to_owned(), why });
        }
        if spec.rejects_collision {
            self.check_collision(&spec.name)?;
        }
        let internal = spec.id.is_managed();
        if !internal {
            self.check_room(&spec.partitions)?;
        }
        self.check_nodes(&spec.partitions)?;
        let config = Arc::new(TopicConfig::from_values(&spec.values)?);
        self.check_applied_sizes(&config)?;
        let topic = Arc::new(Topic {
            id: spec.id,
            name: spec.name.into(),
            partitions: self.number(spec.partitions, spec.pinned),
            remote: config.tiering.enabled.then(Epoch::default),
            config,
            values: spec.values,
            internal,
            annotations: Arc::default(),
            was_imported: false,
            has_default_replicas: spec.has_default_replicas,
        });
        self.put(Arc::clone(&topic));
        let created = existing(&topic, true).map(|topic| CreatedTopic { existed: false, ..topic });
        deltas.push(Delta::Created(topic));
        created
    }

    fn delete(&mut self, name: &str, id: TopicId, deltas: &mut Vec<Delta>) -> Result<DeletedTopic, Refusal> {
        let topic = self.still(name, id)?;
        let deleted = DeletedTopic { id, partitions: topic.partition_count() };
        self.take(id);
        self.begin_remote_deletion(&topic);
        Arc::make_mut(&mut self.deleted).insert(id);
        deltas.push(Delta::Deleted(topic));
        Ok(deleted)
    }

    fn alter(
        &mut self,
        alteration: Alteration,
        deltas: &mut Vec<Delta>,
    ) -> Result<Vec<ConfigChange>, Refusal> {
        let topic = self.still(&alteration.name, alteration.id)?;
        let mut values = altered(&topic.values, &alteration.values);
        let config = TopicConfig::from_values(&values)?;
        if config.partitioner != topic.config.partitioner {
            ids::remember_route(&topic, &mut values);
        }
        tiering::check_change(&topic, &config)?;
        key_index::check_change(&topic, &config)?;
        self.check_applied_sizes(&config)?;
        check_against_replicas(&values, topic.replica_count())?;
        let changes = changes(&topic.values, &values);
        if values != topic.values {
            let config = Arc::new(config);
            let ends_import = topic.config.importing && !config.importing;
            let was_imported = topic.was_imported || (ends_import && self.records_imports());
            let remote = topic.remote.or(config.tiering.enabled.then(Epoch::default));
            let mut topic = Topic { config, values, was_imported, remote, ..Topic::clone(&topic) };
            for placement in &mut topic.partitions {
                placement.term_floor = placement.term_floor.max(alteration.term_floor);
            }
            let topic = Arc::new(topic);
            self.put(Arc::clone(&topic));
            deltas.push(Delta::Configured(topic));
        }
        Ok(changes)
    }

    fn grow(&mut self, growth: Growth, deltas: &mut Vec<Delta>) -> Result<i32, Refusal> {
        let topic = self.still(&growth.name, growth.id)?;
        let first = topic.partition_count();
        check_growth(first, growth.partitions.len() as i64, growth.from)?;
        key_index::check_growth(&topic, growth.partitions.len() as i64)?;
        self.check_room(&growth.partitions)?;
        self.check_nodes(&growth.partitions)?;
        let mut grown = Topic::clone(&topic);
        ids::remember_route(&topic, &mut grown.values);
        grown.partitions.extend(self.number(growth.partitions, growth.pinned));
        let grown = Arc::new(grown);
        self.put(Arc::clone(&grown));
        let count = grown.partition_count();
        deltas.push(Delta::Grown { topic: grown, first });
        Ok(count)
    }

    /// The topic, if it still has this name and id.
    pub(super) fn still(&self, name: &str, id: TopicId) -> Result<Arc<Topic>, Refusal> {
        match self.topic_by_id(id) {
            Some(topic) if topic.internal => Err(Refusal::InternalTopic { name: name.to_owned() }),
            Some(topic) => Ok(Arc::clone(topic)),
            None => Err(Refusal::UnknownTopic { name: name.to_owned() }),
        }
    }

    fn check_room(&self, partitions: &[Vec<NodeId>]) -> Result<(), Refusal> {
        let replicas: usize = partitions.iter().map(Vec::len).sum();
        // The limit is the same on every broker, whatever the system of one of them allows.
        let limit = ReplicaLimit::default();
        check_room(self.replicas, replicas as u64, partitions.len() as i64, self.members.len(), &limit)
    }

    /// Refuses partitions on a broker that was removed since they were planned: they would never have a leader. If a broker is
    /// being removed, its partitions are moved away later.
    fn check_nodes(&self, partitions: &[Vec<NodeId>]) -> Result<(), Refusal> {
        partitions.iter().flatten().try_for_each(|node| self.known_member(*node).map(drop))
    }

    /// Gives each replica an id.
    fn number(&mut self, partitions: Vec<Vec<NodeId>>, pinned: bool) -> Vec<PartitionPlacement> {
        let pin = if pinned { Pin::Replicas } else { Pin::Nothing };
        let mut placed = |nodes: Vec<NodeId>| {
            let replicas = nodes.into_iter().map(|node| (node, self.new_replica())).collect();
            PartitionPlacement { pin, ..PartitionPlacement::new(replicas) }
        };
        partitions.into_iter().map(&mut placed).collect()
    }
}

/// The answer for a topic that exists already.
pub(super) fn existing(topic: &Topic, if_not_exists: bool) -> Result<CreatedTopic, Refusal> {
    if !if_not_exists {
        return Err(Refusal::TopicExists { name: topic.name.to_string() });
    }
    Ok(CreatedTopic {
        id: topic.id,
        partitions: topic.partition_count(),
        replicas: topic.replica_count(),
        existed: true,
    })
}

/// The values after an alteration.
pub(super) fn altered(values: &Values, changes: &[(String, Option<ConfigValue>)]) -> Values {
    let mut altered = values.clone();
    for (key, value) in changes {
        if ids::is_maintained_setting(key) {
            value.iter().for_each(|value| ids::set_maintained(&mut altered, key, value));
            continue;
        }
        match value {
            Some(value) => altered.insert(key.clone(), value.clone()),
            None => altered.remove(key),
        };
    }
    altered
}

/// The differences between the effective values, by key.
pub(super) fn changes(before: &Values, after: &Values) -> Vec<ConfigChange> {
    let text = |values: &Values, name: &str| match values.get(name) {
        Some(value) => value.value.clone(),
        None => topic_config::key(name).map_or("", |key| key.default).to_owned(),
    };
    let mut changed: Vec<ConfigChange> = after
        .keys()
        .chain(before.keys().filter(|key| !after.contains_key(*key)))
        .map(|key| ConfigChange { key: key.clone(), before: text(before, key), after: text(after, key) })
        .filter(|change| change.before != change.after)
        .collect();
    changed.sort_by(|a, b| a.key.cmp(&b.key));
    changed
}

fn each<T, R>(items: Vec<T>, apply: impl FnMut(T) -> R) -> Vec<R> {
    items.into_iter().map(apply).collect()
}
