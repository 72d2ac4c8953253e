//! Checks requests, and turns them into commands or answers.

use std::collections::BTreeSet;

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_proto::name::TopicName;

use super::Catalog;
use super::apply::{altered, changes, existing};
use super::bounds::{Room, Takers, check_growth, check_partitions, check_replicas};
use super::collisions::{self, NewNames};
use super::items::{Item, Items, cut, gather, too_many, twice};
use crate::balancing::MoveReason;
use crate::command::{Alteration, Command, Growth, NewPartitions, TopicSpec};
use crate::limits::MOVE_RATE_MIN;
use crate::member::NewMember;
use crate::producer_ids::RANDOM_PRODUCER_IDS;
use crate::request::{
    Answered, ConfigChange, CreatedTopic, DeletedTopic, NewTopic, Plan, Registered, Reply, Request,
    TopicAlteration,
};
use crate::topic::Topic;
use crate::topic_config::{self, ConfigSource, ConfigValue, TopicConfig, is_import, key_index, sets_lag};
use crate::topic_defaults::TopicDefaults;

impl Catalog {
    /// Checks a request against the current catalog, and resolves every default into the command. `defaults` are those of the
    /// planning broker.
    pub fn plan(&self, request: Request, defaults: &TopicDefaults, takers: &Takers) -> Plan {
        match request {
            Request::CreateTopics { topics, if_not_exists, validate_only } => {
                let items = self.plan_creations(topics, if_not_exists, validate_only, defaults, takers);
                gather(items, Reply::CreateTopics, |topics| Command::CreateTopics { topics, if_not_exists })
            }
            Request::DeleteTopics { names, validate_only } => {
                let items = self.plan_deletions(names, validate_only);
                gather(items, Reply::DeleteTopics, |topics| Command::DeleteTopics { topics })
            }
            Request::AlterTopics { topics, validate_only } => {
                let items = self.plan_alterations(topics, validate_only, defaults);
                gather(items, Reply::AlterTopics, |topics| Command::AlterTopics { topics })
            }
            Request::AddPartitions { name, count, from, chosen, validate_only } => {
                match self.plan_growth(name, count, from, chosen, takers) {
                    Ok((growth, _)) if !validate_only => propose(Command::AddPartitions(growth)),
                    checked => Plan::Answer(Reply::AddPartitions(checked.map(|(_, sum)| sum))),
                }
            }
            Request::Remote(request) => self.plan_remote(request, defaults, takers),
            Request::Annotate(change) => self.plan_annotation(*change),
            Request::InitProducer { continue_from } => self.plan_producer(continue_from),
            Request::Access(change) => match self.access.changed((*change).clone()) {
                Ok(_) => propose(Command::Access(change)),
                Err(refusal) => Plan::Answer(Reply::Access(Err(refusal))),
            },
            Request::RegisterNode(member) => self
                .check_store_admits(&member, defaults)
                .map_or_else(refuse, |()| self.plan_registration(member)),
            Request::CreateSchemasTopic => self.plan_schemas_topic(takers),
            Request::RaiseSchemaIdFloor(floor) => propose(Command::RaiseSchemaIdFloor(floor)),
            Request::ReplaceControl { said, lost } => self.plan_control_replacement(said, lost),
            Request::MovePartition { topic, partition, to, rate, validate_only } => {
                self.plan_move(&topic, partition, to, rate, validate_only).unwrap_or_else(refuse)
            }
            Request::CancelMove { topic, partition } => {
                self.plan_cancel(&topic, partition).unwrap_or_else(refuse)
            }
            Request::Balancer(request) => {
                self.plan_balancer(request).map_or_else(refuse, |it| it.map_or_else(done, propose))
            }
            Request::Drain { node, on } => match self.known_member(node) {
                Ok(member) if member.draining == on => done(),
                Ok(_) => propose(Command::Drain { node, on }),
                Err(refusal) => refuse(refusal),
            },
            Request::RemoveNode { node, validate_only } => match self.check_removal(node) {
                Ok(()) if validate_only => done(),
                Ok(()) => propose(Command::RemoveNode { node }),
                Err(refusal) => refuse(refusal),
            },
            Request::RaiseFloor if self.has_floor() => done(),
            Request::RaiseFloor => propose(self.floor_command()),
            Request::UseLevelWithout(level, nodes) => propose(Catalog::level_command(level, nodes)),
            Request::UseLevel(level) if level <= self.level_in_use() => done(),
            Request::UseLevel(level) => {
                self.check_level(level).map_or_else(refuse, |()| propose(Command::UseLevel(level)))
            }
        }
    }

    fn plan_creations(
        &self,
        topics: Vec<NewTopic>,
        if_not_exists: bool,
        validate_only: bool,
        defaults: &TopicDefaults,
        takers: &Takers,
    ) -> Items<CreatedTopic, TopicSpec> {
        let twice = twice(topics.iter().map(|topic| topic.name.as_str()));
        let too_many = too_many(topics.len());
        let mut room = self.room(takers);
        let mut new_names = NewNames::default();
        let mut plan_one = |topic: NewTopic| {
            if let Some(refusal) = too_many.clone().or_else(|| twice.get(&topic.name).cloned()) {
                return Item::from(refusal);
            }
            let has_default_replicas = topic.replicas.is_none()
                && topic.chosen.is_empty()
                && !topic.id.is_managed()
                && self.level_in_use() >= crate::level::DEFAULT_REPLICAS_LEVEL;
            let checks_lags = sets_lag(&topic.configs) && !is_import(&topic.configs);
            let checks_name = collisions::is_checked(&topic);
            let rejects_collision = checks_name && self.level_in_use() >= crate::level::COLLISIONS_LEVEL;

            // These checks are not in `plan_creation`, which also recovers existing topics from the remote store.
            let planned = self.plan_creation(topic, if_not_exists, defaults, &mut room).and_then(|item| {
                let Item::Part(spec) = &item else { return Ok(item) };
                if checks_lags {
                    TopicConfig::from_values(&spec.values)?.check_lags()?;
                }
                if checks_name {
                    self.check_collision(&spec.name)?;
                    new_names.add(&spec.name)?;
                }
                Ok(item)
            });
            match planned {
                Ok(Item::Part(spec)) if validate_only => Item::Known(Ok(CreatedTopic {
                    id: spec.id,
                    partitions: spec.partitions.len() as i32,
                    replicas: spec.partitions.first().map_or(0, Vec::len) as i32,
                    existed: false,
                })),
                Ok(Item::Part(spec)) => {
                    Item::Part(TopicSpec { has_default_replicas, rejects_collision, ..spec })
                }
                Ok(item) => item,
                Err(refusal) => Item::from(refusal),
            }
        };
        topics.into_iter().map(|topic| (topic.name.clone(), plan_one(topic))).collect()
    }

    pub(super) fn plan_creation(
        &self,
        topic: NewTopic,
        if_not_exists: bool,
        defaults: &TopicDefaults,
        room: &mut Room<'_>,
    ) -> Result<Item<CreatedTopic, TopicSpec>, Refusal> {
        TopicName::new(&topic.name)
            .map_err(|error| Refusal::InvalidTopicName { name: cut(&topic.name), why: error.to_string() })?;
        if let Some(topic) = self.topic(&topic.name) {
            return existing(topic, if_not_exists).map(|topic| Item::Known(Ok(topic)));
        }
        let (partitions, replicas) = match topic.chosen.first() {
            Some(first) => {
                self.check_chosen(&topic.chosen, first.len())?;
                (topic.chosen.len() as i32, first.len() as i32)
            }
            None => (topic.partitions.unwrap_or(1), check_replicas(topic.replicas, room.sites.len())?),
        };
        let partitions = check_partitions(partitions)?;
        let values = topic_config::resolve(&topic.configs, defaults)?;
        key_index::check_level(&values, self.level_in_use())?;
        topic_config::check_against_replicas(&values, replicas)?;
        self.check_store_is_shared(&TopicConfig::from_values(&values)?, defaults)?;
        let pinned = !topic.chosen.is_empty();
        let partitions = room.take(partitions, replicas, topic.chosen)?;
        Ok(Item::Part(TopicSpec {
            id: topic.id,
            name: topic.name,
            partitions,
            pinned,
            has_default_replicas: false,
            rejects_collision: false,
            values,
        }))
    }

    fn plan_deletions(
        &self,
        names: Vec<String>,
        validate_only: bool,
    ) -> Items<DeletedTopic, (String, TopicId)> {
        let twice = twice(names.iter().map(String::as_str));
        let too_many = too_many(names.len());
        let plan_one = |name: &String| {
            if let Some(refusal) = too_many.clone().or_else(|| twice.get(name).cloned()) {
                return Item::from(refusal);
            }
            match self.changeable(name) {
                Ok(topic) if validate_only => {
                    Item::Known(Ok(DeletedTopic { id: topic.id, partitions: topic.partition_count() }))
                }
                Ok(topic) => Item::Part((name.clone(), topic.id)),
                Err(refusal) => Item::from(refusal),
            }
        };
        let items: Vec<_> = names.iter().map(plan_one).collect();
        names.into_iter().zip(items).collect()
    }

    fn plan_alterations(
        &self,
        topics: Vec<TopicAlteration>,
        validate_only: bool,
        defaults: &TopicDefaults,
    ) -> Items<Vec<ConfigChange>, Alteration> {
        let twice = twice(topics.iter().map(|topic| topic.name.as_str()));
        let too_many = too_many(topics.len());
        let plan_one = |alteration: TopicAlteration| {
            if let Some(refusal) = too_many.clone().or_else(|| twice.get(&alteration.name).cloned()) {
                return Item::from(refusal);
            }
            match self.plan_alteration(alteration, defaults) {
                Ok(Change { command: Some(command), .. }) if !validate_only => Item::Part(command),
                checked => Item::Known(checked.map(|change| change.told)),
            }
        };
        topics.into_iter().map(|topic| (topic.name.clone(), plan_one(topic))).collect()
    }

    fn plan_alteration(&self, wanted: TopicAlteration, defaults: &TopicDefaults) -> Result<Change, Refusal> {
        let topic = self.changeable(&wanted.name)?;
        let mut values = Vec::with_capacity(wanted.set.len());
        for (key, value) in &wanted.set {
            let value = topic_config::check_later(key, value)?;
            values.push((key.clone(), Some(ConfigValue { value, source: ConfigSource::Topic })));
        }

        // Defaults depend on whether the topic has a key index after this change.
        let mut kept = altered(&topic.values, &values);
        kept.retain(|key, _| !wanted.unset.contains(key));
        for key in wanted.unset.into_iter().collect::<BTreeSet<_>>() {
            topic_config::key(&key)?;
            if wanted.set.contains_key(&key) {
                let why = format!("{key} is both set and unset");
                return Err(Refusal::InvalidArgument { field: "unset".to_owned(), why });
            }
            let default = key_index::default_of(&key, &kept).or_else(|| defaults.resolve(&key));
            values.push((key, default));
        }

        let after = altered(&topic.values, &values);
        key_index::check_level(&after, self.level_in_use())?;
        let config = TopicConfig::from_values(&after)?;
        if sets_lag(&wanted.set) {
            config.check_lags()?;
        }
        topic_config::tiering::check_change(topic, &config)?;
        key_index::check_change(topic, &config)?;
        if !topic.config.tiering.enabled {
            self.check_store_is_shared(&config, defaults)?;
        }
        topic_config::check_against_replicas(&after, topic.replica_count())?;
        let told = changes(&topic.values, &after);
        let command = Alteration { id: topic.id, name: wanted.name, values, term_floor: Default::default() };
        Ok(Change { command: (after != topic.values).then_some(command), told })
    }

    /// The new partitions, and the total number after adding them.
    fn plan_growth(
        &self,
        name: String,
        count: i32,
        from: Option<i32>,
        chosen: NewPartitions,
        takers: &Takers,
    ) -> Result<(Growth, i32), Refusal> {
        let topic = self.changeable(&name)?;
        check_growth(topic.partition_count(), i64::from(count), from)?;
        key_index::check_growth(topic, i64::from(count))?;
        let mut room = self.room(takers);
        let replicas = check_replicas(Some(topic.replica_count()), room.sites.len())?;
        if !chosen.is_empty() {
            self.check_chosen(&chosen, replicas as usize)?;
            if chosen.len() != count as usize {
                let why = format!(
                    "{count} partitions are to be added, but replicas are assigned for {}",
                    chosen.len()
                );
                return Err(Refusal::InvalidArgument { field: "placements".to_owned(), why });
            }
        }
        let pinned = !chosen.is_empty();
        let partitions = room.take(count, replicas, chosen)?;
        Ok((Growth { id: topic.id, name, partitions, pinned, from }, topic.partition_count() + count))
    }

    /// Giving a producer its next epoch needs no command: its id belongs to it alone, and partitions compare epochs.
    fn plan_producer(&self, continue_from: Option<(i64, i16)>) -> Plan {
        let Some((id, epoch)) = continue_from else { return propose(Command::InitProducer) };
        // The catalog does not record which random ids were issued.
        let may_be_issued = (1..self.next_producer).contains(&id) || RANDOM_PRODUCER_IDS.contains(&id);
        if !may_be_issued || epoch < 0 {
            return Plan::Answer(Reply::InitProducer(Err(Refusal::ProducerUnknown { producer_id: id })));
        }
        match epoch.checked_add(1) {
            // The last epoch is reserved, so that the producer can still be fenced later.
            Some(next) if next < i16::MAX => Plan::Answer(Reply::InitProducer(Ok((id, next)))),
            _ => propose(Command::InitProducer),
        }
    }

    fn plan_registration(&self, said: NewMember) -> Plan {
        if let Err(refusal) = self.check_release(said.level) {
            return refuse(refusal);
        }
        match self.member_by_uuid(said.uuid) {
            Some(member) if !self.is_outdated(&said) => {
                Plan::Answer(Reply::RegisterNode(Registered { node: member.id, replica: member.control }))
            }
            _ => propose(Command::RegisterNode(said)),
        }
    }

    /// The broker's entry is updated first.
    fn plan_control_replacement(&self, said: NewMember, lost: ReplicaId) -> Plan {
        match self.member_by_uuid(said.uuid) {
            None => {
                let why = "this node was removed from the cluster: start it with an empty data directory";
                refuse(Refusal::InvalidArgument { field: "node".to_owned(), why: why.to_owned() })
            }
            Some(member) if member.control != lost => done(),
            Some(_) if self.is_outdated(&said) => self.plan_registration(said),
            Some(_) => propose(Command::Replace { partition: PartitionId::CONTROL, replica: lost }),
        }
    }

    fn plan_move(
        &self,
        topic: &str,
        partition: i32,
        to: Vec<NodeId>,
        rate: Option<u64>,
        validate_only: bool,
    ) -> Result<Plan, Refusal> {
        if let Some(rate) = rate.filter(|rate| *rate < MOVE_RATE_MIN) {
            let why = format!("the rate limit of a move must be at least {MOVE_RATE_MIN}, but it is {rate}");
            return Err(Refusal::InvalidArgument { field: "bytes_per_second".into(), why });
        }
        let id = PartitionId { topic: self.movable(topic)?.id, partition };
        let placement = self.placement(id)?;
        let named = format!("{topic}:{partition}");
        if placement.moving.is_some() && placement.reason == MoveReason::Manual {
            return Err(Refusal::MoveUnderWay { partition: named });
        }
        self.check_targets(&placement.replicas, &to)?;
        if placement.moving.is_none()
            && placement.replicas.iter().map(|(node, _)| *node).eq(to.iter().copied())
        {
            let why = format!("the replicas of {named} are already on these brokers, in this order");
            return Err(Refusal::InvalidArgument { field: "to".into(), why });
        }
        Ok(if validate_only { done() } else { propose(Command::StartMove { partition: id, to, rate }) })
    }

    fn plan_cancel(&self, topic: &str, partition: i32) -> Result<Plan, Refusal> {
        let id = PartitionId { topic: self.movable(topic)?.id, partition };
        self.check_cancellation(&self.placement(id)?, format!("{topic}:{partition}"))?;
        Ok(propose(Command::CancelMove { partition: id }))
    }

    /// The topic of a request to move replicas.
    pub(super) fn movable(&self, name: &str) -> Result<&Topic, Refusal> {
        match self.topic(name) {
            Some(topic) if !topic.is_control() => Ok(topic),
            _ => self.changeable(name),
        }
    }

    /// The topic of a client's request to change it.
    pub(super) fn changeable(&self, name: &str) -> Result<&Topic, Refusal> {
        match self.topic(name) {
            Some(topic) if topic.internal => Err(Refusal::InternalTopic { name: name.to_owned() }),
            Some(topic) => Ok(topic),
            None => Err(Refusal::UnknownTopic { name: cut(name) }),
        }
    }
}

/// A checked change of a configuration.
struct Change {
    /// `None` if every value is set already.
    command: Option<Alteration>,
    told: Vec<ConfigChange>,
}

fn done() -> Plan {
    Plan::Answer(Reply::Done(Ok(())))
}

fn refuse(refusal: Refusal) -> Plan {
    Plan::Answer(Reply::Done(Err(refusal)))
}

fn propose(command: Command) -> Plan {
    Plan::Propose { command, answered: Answered::default() }
}
