//! Compares the topics of the source with those of the target, and creates or updates the copies.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::Client;
use caudal_client::administration::storage::{IMPORT_SOURCE, TopicExport};
use caudal_client::administration::topics::{ConfigSource, TopicAlteration, TopicDescription};
use caudal_transfer_kafka::{self as kafka, Partition, Uuid};

use super::origin::Origin;
use super::settings::{COPIED_IF_SET, Settings, is_current, replication_factor};
use super::{Error, Migration, Selection};
use crate::import::{self, Target, TargetSpec};
use crate::{schemas, topics};

/// Every secured Caudal cluster has its own audit log, which Kafka clients see as an ordinary topic.
const AUDIT_TOPIC: &str = "__audit";

/// The selected topics of the target, by name.
pub(super) type TargetTopics = BTreeMap<String, TopicDescription>;

/// The state of a source topic's copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Status {
    Missing,
    Importing,
    /// The target has an ordinary topic with this name.
    Writable,
    /// The text completes a sentence that begins with the topic's name.
    Blocked(String),
}

/// How one topic is copied.
#[derive(Debug, Clone)]
pub(super) struct TopicPlan {
    pub(super) name: String,
    pub(super) id: Uuid,
    pub(super) partitions: i32,
    pub(super) replicas: i32,
    pub(super) settings: Settings,
    pub(super) origin: Origin,
    pub(super) status: Status,
    /// Whether the source has settings for schemas that the copy lacks.
    pub(super) omits_schemas: bool,
    /// What the settings of an existing copy lack.
    alteration: Option<TopicAlteration>,
}

/// Describes the selected topics of the target.
pub(super) async fn target_topics(target: &Client, selection: &Selection) -> Result<TargetTopics, Error> {
    let admin = target.admin();
    let listed = admin.list_topics(false).await?;
    let names: Vec<&str> =
        listed.iter().map(|topic| topic.name.as_str()).filter(|name| selection(name)).collect();
    let described = topics::describe(&admin, &names, |topic| (topic.name.clone(), topic)).await?;
    Ok(described.into_iter().filter_map(Result::transpose).collect::<Result<_, _>>()?)
}

/// The value of `import.source`, if the topic is in import mode.
pub(super) fn import_source(topic: &TopicDescription) -> Option<&str> {
    let entry = topic.configs.iter().find(|entry| entry.key == IMPORT_SOURCE)?;
    Some(entry.value.as_str()).filter(|value| !value.is_empty())
}

/// The same, if a migration has set it.
pub(super) fn migration_source(topic: &TopicDescription) -> Option<&str> {
    import_source(topic).filter(|value| Origin::parse(value).is_some())
}

impl Migration {
    /// The selected topics of the source, in the order of their names.
    pub(super) async fn source_topics(&self) -> Result<Vec<kafka::Topic>, Error> {
        let mut topics = self.source.cluster().await?.topics;
        topics.retain(|topic| topic.name != AUDIT_TOPIC && (self.options.selection)(&topic.name));
        Ok(topics)
    }

    /// The topics that are imported from this source.
    pub(super) fn importing(&self, targets: &TargetTopics) -> BTreeSet<String> {
        let origin = |topic| import_source(topic).and_then(Origin::parse);
        let own =
            targets.values().filter(|topic| origin(topic).is_some_and(|it| it.cluster == self.source_id));
        own.map(|topic| topic.name.clone()).collect()
    }

    /// Plans every selected topic of the source, in the order of their names.
    pub(super) async fn plan(&self, targets: &TargetTopics) -> Result<Vec<TopicPlan>, Error> {
        let topics = self.source_topics().await?;
        let target = self.target.admin().describe_cluster().await?;
        if self.source_id == target.cluster_id {
            return Err(Error::SameCluster);
        }
        let names: Vec<String> = topics.iter().map(|topic| topic.name.clone()).collect();
        let configs = if names.is_empty() { Vec::new() } else { self.source.configs(&names).await? };
        if let Some(error) =
            configs.iter().filter_map(|configs| configs.as_ref().err()).find(|error| error.is_retriable())
        {
            return Err(error.clone().into());
        }
        let brokers = self.target.admin().broker_addresses().await?.len();
        let plans = topics.into_iter().zip(configs).map(|(topic, configs)| {
            let copy = targets.get(&topic.name);
            let replicas = copy.map(|copy| copy.replicas).or(self.options.replicas);
            let replicas = replicas.unwrap_or_else(|| replication_factor(topic.replication_factor, brokers));
            let origin =
                Origin { cluster: self.source_id.clone(), topic: topic.id, started_ms: self.now_ms() };
            let mut plan = TopicPlan::new(topic, configs, replicas, origin);
            plan.settings
                .changes
                .extend(crate::tiering::select(&mut plan.settings.values, self.options.tiered_storage));
            if !self.copies_schemas() {
                let omitted = schemas::omit_settings(&mut plan.settings.values);
                plan.omits_schemas = !omitted.is_empty();
                plan.settings.changes.extend(omitted);
            }
            if let Some(copy) = copy {
                plan.compare(copy, self.copies_schemas());
            }
            plan
        });
        Ok(plans.collect())
    }

    /// Creates the copies of topics, or updates their partitions and settings. Returns the writer and the reader of each.
    pub(super) async fn open(
        &self,
        plans: &[&TopicPlan],
    ) -> Vec<Result<(Target, TopicExport), import::Error>> {
        self.try_open(plans).await.unwrap_or_else(|error| vec![Err(error); plans.len()])
    }

    /// The outer error means that an entire request failed.
    async fn try_open(
        &self,
        plans: &[&TopicPlan],
    ) -> Result<Vec<Result<(Target, TopicExport), import::Error>>, import::Error> {
        let admin = self.target.admin();
        let specs: Vec<_> = plans.iter().map(|plan| plan.spec()).collect();
        let mut results = Target::open_all(&self.target, &specs).await?;

        let opened = plans.iter().zip(&mut results).filter(|(_, result)| result.is_ok());
        let (alterations, altered): (Vec<_>, Vec<_>) =
            opened.filter_map(|(plan, result)| Some((plan.alteration.clone()?, result))).unzip();
        for (result, outcome) in altered.into_iter().zip(topics::alter(&admin, &alterations).await?) {
            if let Err(error) = outcome {
                *result = Err(error.into());
            }
        }

        let ids = plans
            .iter()
            .zip(&results)
            .filter_map(|(plan, it)| Some((plan.name.as_str(), it.as_ref().ok()?.id)));
        let mut exports = admin.export_from_each(&ids.collect::<Vec<_>>()).await?.into_iter();
        let mut next_export = || exports.next().expect("invariant: one reader for each open topic");
        Ok(results.into_iter().map(|result| result.map(|opened| (opened.target, next_export()))).collect())
    }
}

impl TopicPlan {
    fn new(
        topic: kafka::Topic,
        configs: Result<Vec<kafka::Config>, kafka::Error>,
        replicas: i32,
        origin: Origin,
    ) -> TopicPlan {
        let (mut settings, status) = match configs {
            Ok(configs) => (Settings::translate(&configs), Status::Missing),
            Err(error) => (Settings::default(), Status::Blocked(format!("has unreadable settings: {error}"))),
        };
        if usize::try_from(replicas) != Ok(topic.replication_factor) {
            settings
                .changes
                .push(format!("replication factor {} becomes {replicas}", topic.replication_factor));
        }
        let kafka::Topic { name, id, partitions, .. } = topic;
        TopicPlan {
            name,
            id,
            partitions,
            replicas,
            settings,
            origin,
            status,
            omits_schemas: false,
            alteration: None,
        }
    }

    /// Takes the target's topic of the same name into account.
    fn compare(&mut self, copy: &TopicDescription, with_schemas: bool) {
        let blocked =
            |problem: &str| Status::Blocked(format!("{problem}: delete it in Caudal, or pass --exclude"));
        let Some(value) = import_source(copy) else {
            self.status = Status::Writable;
            return;
        };
        match Origin::parse(value).filter(|origin| origin.cluster == self.origin.cluster) {
            None => self.status = blocked(&format!("is being imported from another source ({value})")),
            Some(origin)
                if !origin.has_topic(self.id) || copy.partitions.len() > self.partitions as usize =>
            {
                self.status = blocked("was recreated on the source after it was copied");
            }
            Some(origin) if self.status == Status::Missing => {
                (self.origin, self.status) = (origin, Status::Importing);
                self.alteration = self.alteration_of(copy, with_schemas);
            }
            Some(_) => {}
        }
    }

    fn alteration_of(&self, copy: &TopicDescription, with_schemas: bool) -> Option<TopicAlteration> {
        let mut alteration = TopicAlteration::new(&self.name);
        alteration.set = self.settings.values.clone();
        for entry in &copy.configs {
            match self.settings.values.get(&entry.key) {
                Some(value) if is_current(&entry.key, value, &entry.value) => {
                    drop(alteration.set.remove(&entry.key))
                }
                None if entry.source == ConfigSource::Topic
                    && (COPIED_IF_SET.contains(&entry.key.as_str())
                        || (with_schemas && schemas::is_setting(&entry.key))) =>
                {
                    alteration.unset.push(entry.key.clone());
                }
                _ => {}
            }
        }
        (!alteration.set.is_empty() || !alteration.unset.is_empty()).then_some(alteration)
    }

    /// The topic that the copy needs.
    pub(super) fn spec(&self) -> TargetSpec {
        TargetSpec {
            name: self.name.clone(),
            source: self.origin.to_string(),
            partitions: self.partitions,
            replicas: Some(self.replicas),
            config: self.settings.values.clone(),
        }
    }

    /// Whether the settings of the existing copy differ from the source's.
    pub(super) fn has_stale_settings(&self) -> bool {
        self.alteration.is_some()
    }

    /// Fails if the topic cannot be copied.
    pub(super) fn check(&self) -> Result<(), Error> {
        let problem = match &self.status {
            Status::Missing | Status::Importing => return Ok(()),
            Status::Writable => {
                "already exists in Caudal and is not in import mode, so it is left unchanged: pass --exclude, or \
                 delete it in Caudal if its records are not needed"
            }
            Status::Blocked(problem) => problem,
        };
        Err(self.error(problem))
    }

    pub(super) fn error(&self, problem: impl Into<String>) -> Error {
        Error::Topic { topic: self.name.clone(), problem: problem.into() }
    }

    /// The partitions on the source.
    pub(super) fn source_partitions(&self) -> impl Iterator<Item = Partition> {
        (0..self.partitions).map(|index| Partition { topic: self.name.clone(), topic_id: self.id, index })
    }
}
