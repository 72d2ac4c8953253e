//! Tiered storage in the catalog: the store id, epochs, takeovers, and deleted topics that still have objects (ADR 45).

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::{Offset, Term, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::Epoch;
use uuid::Uuid;

use super::items::Item;
use super::rebuild::{keep_records, unused};
use super::{Catalog, Delta, Takers, annotations};
use crate::balancing::MoveReason;
use crate::command::{Command, TopicSpec};
use crate::limits::TIERED_RECOVERY_GAP;
use crate::recovery::SuccessorReplica;
use crate::remote::{FoundTopic, RemoteChange, RemoteCommand, RemoteDeletion, RemoteRequest, Takeover};
use crate::request::{Answered, Plan, Reply};
use crate::topic::{PartitionPlacement, Topic};
use crate::topic_config::{ConfigSource, ConfigValue, TopicConfig, key_index};
use crate::topic_defaults::TopicDefaults;

impl Catalog {
    /// Names this cluster's file in the remote store. Unlike the cluster id, it survives a rebuild.
    pub fn store_id(&self) -> Option<Uuid> {
        self.store_id
    }

    /// Whether any topic has objects in the remote store, or may get some.
    pub fn uses_store(&self) -> bool {
        self.tiered_topics > 0 || !self.remote_deletions.is_empty()
    }

    pub fn remote_deletions(&self) -> &BTreeMap<TopicId, RemoteDeletion> {
        &self.remote_deletions
    }

    pub(super) fn plan_remote(
        &self,
        request: RemoteRequest,
        defaults: &TopicDefaults,
        takers: &Takers,
    ) -> Plan {
        let command = match request {
            RemoteChange::SetStore(id) => RemoteChange::SetStore(id),
            RemoteChange::FinishDeletion(id) => RemoteChange::FinishDeletion(id),
            RemoteChange::TakeOver(found, takeover) => {
                let validate_only = found.validate_only;
                match annotations::check(&takeover.annotations)
                    .and_then(|()| self.plan_takeover(*found, defaults, takers))
                {
                    Ok(spec) if !validate_only => RemoteChange::TakeOver(Box::new(spec), takeover),
                    checked => return Plan::Answer(Reply::Done(checked.map(drop))),
                }
            }
        };
        Plan::Propose { command: Command::Remote(command), answered: Answered::default() }
    }

    fn plan_takeover(
        &self,
        found: FoundTopic,
        defaults: &TopicDefaults,
        takers: &Takers,
    ) -> Result<TopicSpec, Refusal> {
        let FoundTopic { mut topic, values, .. } = found;
        let (name, overrides) = (topic.name.clone(), topic.configs);
        topic.configs = values.iter().map(|(key, value)| (key.clone(), value.value.clone())).collect();
        topic.configs.extend(overrides.clone());
        let defaults = TopicDefaults::default().with_private_store(defaults.has_private_store);
        let Item::Part(mut spec) = self.plan_creation(topic, false, &defaults, &mut self.room(takers))?
        else {
            return Err(Refusal::TopicExists { name });
        };
        spec.values.extend(values.into_iter().filter(|(key, _)| !overrides.contains_key(key)));
        if !TopicConfig::from_values(&spec.values)?.tiering.enabled {
            let why = format!(
                "tiered storage is disabled for {name:?}; set remote.storage.enable=true to recover what is left"
            );
            return Err(Refusal::InvalidArgument { field: "configs".to_owned(), why });
        }
        Ok(spec)
    }

    pub(super) fn apply_remote(
        &mut self,
        command: RemoteCommand,
        deltas: &mut Vec<Delta>,
    ) -> Result<(), Refusal> {
        match command {
            RemoteChange::SetStore(id) => self.store_id = self.store_id.or(Some(id)),
            RemoteChange::FinishDeletion(id) => {
                Arc::make_mut(&mut self.remote_deletions).remove(&id);
            }
            RemoteChange::TakeOver(spec, takeover) => return self.take_over(*spec, takeover, deltas),
        }
        // A cluster without objects is free to use another store.
        self.store_id = self.store_id.filter(|_| self.uses_store());
        deltas.push(Delta::Remote);
        Ok(())
    }

    fn take_over(
        &mut self,
        spec: TopicSpec,
        takeover: Takeover,
        deltas: &mut Vec<Delta>,
    ) -> Result<(), Refusal> {
        let (id, name) = (spec.id, spec.name.clone());
        self.create(spec, false, &mut Vec::new())?;
        let mut topic = Topic::clone(&*self.still(&name, id)?);
        topic.remote = Some(Epoch { takeovers: takeover.count, suffix: takeover.suffix, revision: 0 });
        (topic.annotations, topic.was_imported) = (Arc::new(takeover.annotations), takeover.was_imported);
        topic.partitions = topic
            .partitions
            .iter()
            .map(|placement| PartitionPlacement {
                term_floor: Term(takeover.term_floor),
                ..self.starting_from_store(placement, &topic.config)
            })
            .collect();
        // Producers of the lost cluster may still be running, and must not share their ids with new ones.
        self.next_producer = unused(self.next_producer.unsigned_abs(), takeover.time_ms) as i64;
        let topic = Arc::new(topic);
        self.put(Arc::clone(&topic));
        deltas.push(Delta::Created(topic));
        Ok(())
    }

    /// For replicas without logs: the first adopts the partition's objects in a new epoch, and the others join it.
    pub(super) fn starting_from_store(
        &self,
        placement: &PartitionPlacement,
        config: &TopicConfig,
    ) -> PartitionPlacement {
        let (first, has_others) = (placement.replicas[0], placement.replicas.len() > 1);
        let resume_at = Offset(if config.importing { 0 } else { TIERED_RECOVERY_GAP });
        PartitionPlacement {
            reason: if has_others { MoveReason::Repair } else { MoveReason::Manual },
            epoch: self.next_epoch(placement),
            moving: has_others.then(|| placement.replicas.clone()),
            moved: true,
            successor: Some(SuccessorReplica { replica: first.1, of: None, term: Term(0), resume_at }),
            remote_revision: self.revision,
            term_floor: placement.term_floor,
            ..PartitionPlacement::new(vec![first])
        }
    }

    pub(super) fn begin_remote_deletion(&mut self, topic: &Topic) {
        // Without a store id, this cluster has uploaded nothing.
        if let Some(epoch) = topic.remote.filter(|epoch| self.store_id.is_some() || epoch.takeovers > 0) {
            let deletion = RemoteDeletion {
                partitions: topic.partition_count(),
                epoch: Epoch { revision: self.revision, ..epoch },
            };
            Arc::make_mut(&mut self.remote_deletions).insert(topic.id, deletion);
        }
    }

    /// For a rebuild: a surviving log has a head of this epoch. The commands that led to it may be lost.
    pub(super) fn restore_epoch(&mut self, topic: &mut Topic, partition: usize, epoch: Epoch) {
        if !topic.was_tiered() {
            keep_records(topic);
            let enabled = ConfigValue { value: "true".to_owned(), source: ConfigSource::Topic };
            topic.values.insert("remote.storage.enable".to_owned(), enabled);
            Arc::make_mut(&mut topic.config).tiering.enabled = true;
            // It was turned off before the topic was tiered.
            topic.values.remove(key_index::INDEX.name);
            Arc::make_mut(&mut topic.config).has_key_index = false;
            self.assume_floor();
        }
        let takeover = Some(Epoch { revision: 0, ..epoch });
        topic.remote = topic.remote.max(takeover);
        if let Some(placement) = topic.partitions.get_mut(partition).filter(|_| topic.remote == takeover) {
            placement.remote_revision = placement.remote_revision.max(epoch.revision);
            self.revision = self.revision.max(epoch.revision.saturating_add(1));
        }
    }
}
