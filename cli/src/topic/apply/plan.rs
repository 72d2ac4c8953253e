//! Compares the topics of a file with the cluster, and has the brokers validate every step.

use std::collections::BTreeMap;

use caudal_client::administration::topics::{
    ConfigChange, ConfigSource, CreateOptions, TopicAlteration, TopicDescription, TopicSummary,
};
use caudal_client::{Admin, Error};
use futures_util::{StreamExt, stream};

use super::report::{Item, Kind, Step};
use crate::failure::Failure;
use crate::topic::file::{self, Annotations, Declared, Errors, TopicFile};
use crate::topic::guard::CONCURRENT_TOPICS;

/// What happens to one topic of the file.
pub(super) struct TopicPlan<'a> {
    pub(super) declared: &'a Declared,
    /// `None` if it is to be created.
    pub(super) current: Option<TopicDescription>,
    pub(super) changes: Vec<ConfigChange>,
    /// The numbers that it has afterwards.
    pub(super) partitions: i32,
    pub(super) replicas: i32,
}

impl TopicPlan<'_> {
    /// The number of partitions that an existing topic has now, if it gets more.
    pub(super) fn grows_from(&self) -> Option<i32> {
        let count = i32::try_from(self.current.as_ref()?.partitions.len()).ok()?;
        (count < self.partitions).then_some(count)
    }

    pub(super) fn item(&self) -> Item {
        let mut steps = Vec::new();
        let partitions = self.partitions.to_string();
        if self.current.is_none() {
            steps.push(Step::new("create", "partitions", None, &partitions));
            steps.push(Step::new("create", "replicas", None, &self.replicas.to_string()));
            for (key, setting) in &self.declared.settings {
                steps.push(Step::new("create", key, None, &setting.value));
            }
        }
        for ConfigChange { key, before, after, .. } in &self.changes {
            let action = if self.declared.settings.contains_key(key) { "set" } else { "unset" };
            steps.push(Step::new(action, key, Some(before), after));
        }
        if let Some(from) = self.grows_from() {
            steps.push(Step::new("add-partitions", "partitions", Some(&from.to_string()), &partitions));
        }
        Item::new(Kind::Topic, &self.declared.name, self.current.is_none(), steps)
    }

    /// Sets every declared setting, and unsets the topic's other own ones. The brokers report what that changes.
    pub(super) fn alteration(&self) -> TopicAlteration {
        let set = self.declared.new_topic().configs;
        let mut unset = Vec::new();
        for entry in self.current.iter().flat_map(|topic| &topic.configs) {
            if entry.source == ConfigSource::Topic
                && !set.contains_key(&entry.key)
                && !file::is_managed_setting(&entry.key)
            {
                unset.push(entry.key.clone());
            }
        }
        let mut alteration = TopicAlteration::new(&self.declared.name);
        (alteration.set, alteration.unset) = (set, unset);
        alteration
    }
}

/// The plan for each topic, in the order of the file. It is complete only if no error is added.
pub(super) async fn create<'a>(
    admin: &Admin,
    file: &'a TopicFile,
    all: &[TopicSummary],
    annotations: &Annotations,
    errors: &mut Errors<'_>,
) -> Result<Vec<TopicPlan<'a>>, Failure> {
    let mut plans = compare(admin, file, all, annotations, errors).await?;
    validate_creations(admin, &mut plans, errors).await?;
    validate_alterations(admin, &mut plans, errors).await?;
    validate_growth(admin, &plans, errors).await;
    Ok(plans)
}

async fn compare<'a>(
    admin: &Admin,
    file: &'a TopicFile,
    all: &[TopicSummary],
    annotations: &Annotations,
    errors: &mut Errors<'_>,
) -> Result<Vec<TopicPlan<'a>>, Failure> {
    let listed: BTreeMap<&str, &TopicSummary> =
        all.iter().map(|topic| (topic.name.as_str(), topic)).collect();
    let existing: Vec<&TopicSummary> =
        file.topics.iter().filter_map(|topic| listed.get(topic.name.as_str()).copied()).collect();
    let mut descriptions = file::describe(admin, &existing).await?.into_iter();

    let mut plans = Vec::new();
    for declared in &file.topics {
        let mut plan = TopicPlan { declared, current: None, changes: Vec::new(), partitions: 0, replicas: 0 };
        if let Some(summary) = listed.get(declared.name.as_str()) {
            let described = descriptions
                .next()
                .unwrap_or_else(|| Err(Failure::refused("the broker has not described it")));
            let described = match file::owner(summary, all, annotations) {
                Some(owner) => {
                    Err(Failure::refused(format!("it belongs to {owner}: remove it from the file")))
                }
                None => described,
            };
            match described {
                Ok(topic) => plan.current = Some(topic),
                Err(failure) => {
                    errors.add_of_topic(declared, declared.line, failure);
                    continue;
                }
            }
            check_counts(declared, summary, errors);
            plan.partitions =
                declared.partitions.as_ref().map_or(summary.partitions, |partitions| partitions.value);
            plan.replicas = summary.replicas;
        }
        plans.push(plan);
    }
    Ok(plans)
}

fn check_counts(declared: &Declared, topic: &TopicSummary, errors: &mut Errors<'_>) {
    if let Some(partitions) =
        declared.partitions.as_ref().filter(|partitions| partitions.value < topic.partitions)
    {
        let why = format!(
            "it has {0} partitions, and partitions cannot be removed: declare {0}, or use a new topic",
            topic.partitions
        );
        errors.add_of_topic(declared, partitions.line, Failure::refused(why));
    }
    if let Some(replicas) = declared.replicas.as_ref().filter(|replicas| replicas.value != topic.replicas) {
        let command = match replicas.value > topic.replicas {
            true => format!("caudal topic replicate {} -r {}", topic.name, replicas.value),
            false => "caudal cluster move".to_owned(),
        };
        let why = format!(
            "its replication factor is {}, and this command moves no replicas: run `{command}`, or remove this line",
            topic.replicas
        );
        errors.add_of_topic(declared, replicas.line, Failure::refused(why));
    }
}

/// One request has all new topics, so that the limit of replicas is checked for their sum.
async fn validate_creations(
    admin: &Admin,
    plans: &mut [TopicPlan<'_>],
    errors: &mut Errors<'_>,
) -> Result<(), Error> {
    let new: Vec<_> = plans.iter_mut().filter(|plan| plan.current.is_none()).collect();
    if new.is_empty() {
        return Ok(());
    }

    let topics = new.iter().map(|plan| plan.declared.new_topic()).collect();
    let results = admin.create_topics(topics, CreateOptions::default().validate_only(true)).await?;
    for (plan, (_, result)) in new.into_iter().zip(results) {
        match result {
            Ok(created) => {
                plan.partitions = created.partitions;
                plan.replicas = created.replicas;
            }
            Err(error) => errors.add_rejection(plan.declared, error),
        }
    }
    Ok(())
}

/// Only topics that differ are sent, so that `--check` needs no permission to alter the others.
async fn validate_alterations(
    admin: &Admin,
    plans: &mut [TopicPlan<'_>],
    errors: &mut Errors<'_>,
) -> Result<(), Error> {
    let mut differing = Vec::new();
    let mut alterations = Vec::new();
    for plan in plans {
        let Some(current) = &plan.current else { continue };
        let alteration = plan.alteration();
        let is_set = |(key, value): (&String, &String)| {
            current.configs.iter().any(|entry| entry.key == *key && entry.value == *value)
        };
        if !alteration.unset.is_empty() || !alteration.set.iter().all(is_set) {
            alterations.push(alteration);
            differing.push(plan);
        }
    }
    if differing.is_empty() {
        return Ok(());
    }

    for (plan, (_, result)) in differing.into_iter().zip(admin.alter_topics(alterations, true).await?) {
        match result {
            Ok(changes) => plan.changes = changes,
            Err(error) => errors.add_rejection(plan.declared, error),
        }
    }
    Ok(())
}

async fn validate_growth(admin: &Admin, plans: &[TopicPlan<'_>], errors: &mut Errors<'_>) {
    let mut requests = Vec::new();
    for plan in plans {
        if let Some(from) = plan.grows_from() {
            requests.push(async move {
                (plan.declared, admin.add_partitions(&plan.declared.name, plan.partitions - from, true).await)
            });
        }
    }

    let mut results = stream::iter(requests).buffered(CONCURRENT_TOPICS);
    while let Some((declared, result)) = results.next().await {
        if let Err(error) = result {
            let line = declared.partitions.as_ref().map_or(declared.line, |partitions| partitions.line);
            errors.add_of_topic(declared, line, error.into());
        }
    }
}
