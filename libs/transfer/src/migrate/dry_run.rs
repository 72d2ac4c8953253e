//! Finds out what a migration would copy, without changing either cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_transfer_kafka::{Group, Partition};

use super::groups::capped;
use super::limits::{COMPARISONS, FETCH_WAIT};
use super::plan::{Status, TopicPlan, target_topics};
use super::settings::Settings;
use super::users::UserCopy;
use super::{Error, Migration, SettingDifference, queues};
use crate::tasks::to_completion;
use crate::topics;

/// What would be copied.
#[derive(Debug)]
pub struct DryRun {
    /// The selected topics of the source.
    pub topics: Vec<TopicReport>,
    /// The groups with offsets in topics that can be copied.
    pub groups: Vec<GroupReport>,
    /// The users, if they are copied.
    pub users: Vec<String>,
    /// The queues, if they are copied.
    pub queues: Vec<String>,
    /// The number of schemas, if they are copied.
    pub schemas: usize,
    /// Why other queues cannot be copied.
    pub queue_errors: Vec<Error>,
    /// What can stop the source's clients from working with Caudal. It has a line for each of `broker_settings`.
    pub warnings: Vec<String>,
    /// The differences between the broker settings of both clusters that clients would notice.
    pub broker_settings: Vec<SettingDifference>,
}

/// What would happen to a topic.
#[derive(Debug)]
pub struct TopicReport {
    /// Its name.
    pub name: String,
    /// Its number of partitions.
    pub partitions: i32,
    /// The replication factor of the copy.
    pub replicas: i32,
    /// The offsets between the source's log starts and ends. Compacted and transactional topics have fewer records.
    pub offsets: i64,
    /// Whether an earlier copy would be continued.
    pub resumes: bool,
    /// The settings of the copy.
    pub settings: Settings,
    /// Why the topic cannot be copied.
    pub error: Option<Error>,
}

impl TopicReport {
    fn new(plan: &TopicPlan, offsets: i64) -> TopicReport {
        TopicReport {
            name: plan.name.clone(),
            partitions: plan.partitions,
            replicas: plan.replicas,
            offsets,
            resumes: plan.status == Status::Importing,
            settings: plan.settings.clone(),
            error: None,
        }
    }
}

/// What would happen to a group.
#[derive(Debug)]
pub struct GroupReport {
    /// Its name.
    pub name: String,
    /// The number of its committed offsets that would be copied.
    pub offsets: usize,
    /// Whether it has members on the source.
    pub is_active: bool,
    /// Why its offsets cannot be copied.
    pub error: Option<Error>,
}

impl Migration {
    /// Lists what would be copied and what cannot be. It reads the first batch of each partition.
    ///
    /// # Errors
    /// A cluster is unavailable, or no topic is selected.
    pub async fn dry_run(self: &Arc<Self>) -> Result<DryRun, Error> {
        let targets = target_topics(&self.target, &self.options.selection).await?;
        let plans = self.plan(&targets).await?;
        if plans.is_empty() {
            return Err(Error::NoTopics);
        }
        let topics = self.check_topics(&plans).await?;
        let unlimited =
            |topic: &str, _| topics.get(topic).filter(|topic| topic.error.is_none()).map(|_| i64::MAX);
        let groups = self.source.groups_with_last_commits().await?;
        let (warnings, broker_settings) = self.check_clients(&groups).await;
        let groups = self.with_offsets(groups).into_iter().map(|group| {
            let commits = capped(&group, unlimited);
            let offsets = commits.as_ref().map_or(0, BTreeMap::len);
            GroupReport { name: group.id, offsets, is_active: group.is_active, error: commits.err() }
        });
        let groups = groups.filter(|group| group.offsets > 0 || group.error.is_some()).collect();
        let (queues, queue_errors) = queues::preview(self, |topic| unlimited(topic, 0).is_some()).await?;
        let users = UserCopy::preview(self, &self.importing(&targets)).await?;
        let schemas = self.check_schemas().await?;
        Ok(DryRun {
            schemas,
            topics: topics.into_values().collect(),
            groups,
            users,
            queues,
            queue_errors,
            warnings,
            broker_settings,
        })
    }

    /// The warnings about the source's clients, and the differences of broker settings among them.
    async fn check_clients(&self, groups: &[Group]) -> (Vec<String>, Vec<SettingDifference>) {
        let source = self.source_settings().await;
        let comparison = self.compare_with_target(&source).await;
        let mut warnings = comparison.warnings();
        warnings.extend(self.obstacles(&source.unwrap_or_default(), groups).await);
        (warnings, comparison.differences)
    }

    /// Checks that the target accepts the topics, and that the source's oldest batches can be read.
    async fn check_topics(&self, plans: &[TopicPlan]) -> Result<BTreeMap<String, TopicReport>, Error> {
        let unreadable = |plan: &TopicPlan, error: Error| plan.error(format!("cannot be read: {error}"));
        let mut reports = BTreeMap::new();
        let mut readable = Vec::new();
        // The first error of each topic.
        let mut errors = BTreeMap::new();
        for (plan, offsets) in plans.iter().zip(self.offsets_by_topic(&Vec::from_iter(plans)).await) {
            let spans =
                offsets.iter().flatten().map(|(_, offsets)| offsets.high_watermark - offsets.log_start);
            reports.insert(plan.name.clone(), TopicReport::new(plan, spans.sum()));
            match offsets.map_err(|error| unreadable(plan, error)).and_then(|it| plan.check().map(|()| it)) {
                Ok(offsets) => readable.push((plan, offsets)),
                Err(error) => drop(errors.insert(plan.name.clone(), error)),
            }
        }

        let missing = readable.iter().map(|(plan, _)| *plan).filter(|plan| plan.status == Status::Missing);
        let new: Vec<_> = missing.clone().map(|plan| plan.spec().new_topic()).collect();
        for (plan, result) in missing.zip(topics::validate(&self.target.admin(), &new).await?) {
            errors.extend(
                result
                    .err()
                    .map(|error| (plan.name.clone(), plan.error(format!("cannot be created: {error}")))),
            );
        }

        let mut samples = Vec::new();
        for (plan, offsets) in readable.into_iter().filter(|(plan, _)| !errors.contains_key(&plan.name)) {
            for (partition, offsets) in offsets.into_iter().filter(|(_, it)| it.log_start < it.last_stable) {
                samples.push(async move {
                    self.sample(partition, offsets.log_start).await.err().map(|error| (plan, error))
                });
            }
        }
        for (plan, error) in to_completion(COMPARISONS, samples).await.into_iter().flatten() {
            errors.entry(plan.name.clone()).or_insert_with(|| unreadable(plan, error));
        }

        reports.iter_mut().for_each(|(name, report)| report.error = errors.remove(name));
        Ok(reports)
    }

    /// Reads the batch at an offset.
    async fn sample(&self, partition: Partition, offset: i64) -> Result<(), Error> {
        match self
            .source
            .fetch(&[(partition, offset)], 1, FETCH_WAIT)
            .await
            .pop()
            .transpose()
            .map_err(Error::from)
        {
            // Retention may have deleted the first batch meanwhile, or a leader may have changed.
            Err(error) if !error.is_transient() && !error.is_out_of_range() => Err(error),
            _ => Ok(()),
        }
    }
}
