//! The planned cutover: checks that both sides agree, and makes the copies writable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use caudal_client::administration::groups::{SeekTo, TopicPartitions};
use caudal_client::administration::topics::OffsetSpec;

use super::copies::{Copies, Ends, SourceOffsets};
use super::groups::{Difference, commit_all, differences, in_use};
use super::plan::{Status, TargetTopics, TopicPlan, migration_source, target_topics};
use super::queues::{self, QueueCopy};
use super::schemas::{self, SchemaCopy};
use super::snapshot::Snapshot;
use super::users::{self, UserCopy};
use super::{Error, Event, LeftBehind, Migration, Problem, kinesis, saved};
use crate::import::{self, Target};
use crate::tasks::{SMALL_REQUESTS, concurrently, to_completion};

/// The result of a cutover.
#[derive(Debug)]
pub struct Cutover {
    /// The topics that are now writable.
    pub topics: Vec<FinishedTopic>,
    /// The groups whose offsets were compared.
    pub groups: Vec<String>,
    /// The copied queues that are now active.
    pub queues: Vec<String>,
    /// A topic that must be finished before the registry accepts new schemas.
    pub registry_waits_for: Option<String>,
}

/// A topic that has left import mode.
#[derive(Debug)]
pub struct FinishedTopic {
    /// Its name.
    pub name: String,
    /// The offset of the next record in each partition.
    pub ends: Vec<i64>,
    /// It has at least the records that the source had at this time, in milliseconds since the epoch.
    pub complete_ms: Option<i64>,
}

impl Migration {
    /// Waits up to `wait` for the source's clients to stop, copies the remainder, compares both sides, and makes the topics
    /// writable. It can be repeated after an interruption. Without a `quiet_period`, the recent traffic determines one.
    ///
    /// # Errors
    /// The source is still in use, the two sides differ, schemas or queues would be left behind, or a cluster is unavailable.
    pub async fn finish(
        self: &Arc<Self>,
        wait: Duration,
        quiet_period: Option<Duration>,
        left_behind: LeftBehind,
    ) -> Result<Cutover, Error> {
        let targets = target_topics(&self.target, &self.options.selection).await?;
        let mut plans = self.plan(&targets).await?;
        self.check_plans(&plans, &targets).await?;
        let names: Vec<String> = plans.iter().map(|plan| plan.name.clone()).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let is_finished = |topic: &str| names.binary_search(&topic).is_ok();
        plans.retain(|plan| plan.status == Status::Importing);
        let importing = self.importing(&targets);
        self.check_options(&importing, is_finished).await?;
        self.check_left_behind(&plans, left_behind).await?;
        let period = self.quiet_period(&plans, wait, quiet_period).await?;
        let before = self.quiet_snapshot(&plans, wait, period).await?;
        let complete_ms = Some(self.now_ms());

        let ends = self.copy_remainder(&plans, &before).await?;
        let mut errors = in_use(&self.target, &before.groups).await?;
        errors.extend(
            commit_all(&self.target, before.groups.clone())
                .await
                .into_iter()
                .filter_map(|(_, result)| result.err()),
        );
        errors.extend(self.copy_queues(&before, &ends).await);
        errors.extend(kinesis::copy(self, plans.iter().collect()).await.err());
        errors.extend(SchemaCopy::default().copy(self).await.err());
        errors.extend(UserCopy::default().update(self, &importing).await);
        self.fail_with(errors)?;
        self.compare(&plans, &before, &names).await?;

        import::finish(&self.target, &names).await?;
        // A follower may have imported an older offset after the comparison. From now on it cannot.
        for Difference { group, topic, partition, offset } in
            differences(&self.target, &before.groups).await?
        {
            let partitions = vec![TopicPartitions::new(topic, vec![partition])];
            self.target.admin().seek_group(&group, SeekTo::Offset(offset), partitions, false).await?;
        }
        let errors = self.copy_queues(&before, &ends).await;
        let queues = queues::activate(&self.target, is_finished).await?;
        saved::remove(&self.target, &names).await;
        let registry_waits_for = schemas::release(&self.target).await?;
        self.fail_with(errors)?;
        let topics = plans.iter().map(|plan| FinishedTopic {
            complete_ms,
            name: plan.name.clone(),
            ends: plan
                .source_partitions()
                .map(|partition| before.offsets[&partition].high_watermark)
                .collect(),
        });
        Ok(Cutover {
            topics: topics.collect(),
            groups: before.groups.keys().cloned().collect(),
            queues,
            registry_waits_for,
        })
    }

    /// Fails with the last error, and reports the others.
    fn fail_with(&self, mut errors: Vec<Error>) -> Result<(), Error> {
        let last = errors.pop();
        for error in errors {
            self.report(Event::Warning(error.to_string()));
        }
        last.map_or(Ok(()), Err)
    }

    /// An operator may respond to a rejected cutover with a failover, which must name the same topics.
    async fn save_problems(&self, problems: Vec<Problem>) {
        if let Err(error) = saved::add(&self.target, problems).await {
            self.report(Event::Warning(error.to_string()));
        }
    }

    async fn copy_remainder(self: &Arc<Self>, plans: &[TopicPlan], source: &Snapshot) -> Result<Ends, Error> {
        let mut copies = Copies::default();
        let started = copies.start(self, &Vec::from_iter(plans), Some(&source.offsets)).await;
        started.into_iter().collect::<Result<(), _>>()?;
        copies.wait(self).await;
        self.save_problems(copies.progress(self).problems).await;
        let ends = copies.ends(|_| true);
        self.fail_with(copies.into_errors().collect()).map(|()| ends)
    }

    async fn copy_queues(&self, source: &Snapshot, ends: &Ends) -> Vec<Error> {
        match &source.queues {
            Some(queues) => QueueCopy::default().update(self, queues, ends).await,
            None => Vec::new(),
        }
    }

    /// Checks that this cutover also updates the schemas, queues and users that have been copied before.
    async fn check_options(
        &self,
        importing: &BTreeSet<String>,
        is_finished: impl Fn(&str) -> bool,
    ) -> Result<(), Error> {
        if !self.copies_schemas() && schemas::state(&self.target).await?.following {
            return Err(Error::RegistryOmitted);
        }
        self.check_schemas().await?;
        if !self.copies_queues()
            && let Some(copy) = queues::inactive(&self.target, is_finished).await?.pop()
        {
            let problem =
                "is a copy whose position may be out of date: pass --queues, or delete it in Caudal";
            return Err(Error::Queue { queue: copy.queue.name, problem: problem.to_owned() });
        }
        if self.options.caudal.as_ref().is_none_or(|source| !source.users)
            && !users::saved_names(self, importing).await?.is_empty()
        {
            self.report(Event::Warning(
                "without --users, the latest changes of users and ACLs are not copied".to_owned(),
            ));
        }
        Ok(())
    }

    /// Requires a copy of a topic. A writable one must look like the result of an interrupted cutover, and only it has
    /// the offsets of its `source`.
    async fn check_plan(
        &self,
        plan: &TopicPlan,
        source: Option<Result<SourceOffsets, Error>>,
    ) -> Result<(), Error> {
        if plan.status == Status::Missing {
            return Err(plan.error("has not been copied: run `caudal migrate` first, or pass --exclude"));
        }
        let Some(source) = source.transpose()? else { return plan.check() };
        let admin = self.target.admin();
        let partitions = admin.partitions(&plan.name).await?;
        let ends = admin.list_offsets(&plan.name, &partitions, OffsetSpec::End).await?;
        let ends: BTreeMap<_, _> =
            ends.into_iter().map(|(index, end)| Ok((index, end?.offset))).collect::<Result<_, Error>>()?;
        if !ends.into_values().eq(source.values().map(|offsets| Some(offsets.high_watermark))) {
            return Err(
                plan.error("is already writable in Caudal, and differs from the source: pass --exclude")
            );
        }
        Ok(())
    }

    /// Names every selected topic that cannot be finished.
    async fn check_plans(&self, plans: &[TopicPlan], targets: &TargetTopics) -> Result<(), Error> {
        let (importing, mut errors, mut problems) = (self.importing(targets), Vec::new(), Vec::new());
        let is_writable = |plan: &TopicPlan| plan.status == Status::Writable;
        let writable: Vec<_> = plans.iter().filter(|plan| is_writable(plan)).collect();
        let mut offsets = self.offsets_by_topic(&writable).await.into_iter();
        let checks = plans
            .iter()
            .map(|plan| self.check_plan(plan, is_writable(plan).then(|| offsets.next()).flatten()));

        for (plan, result) in plans.iter().zip(to_completion(SMALL_REQUESTS, checks).await) {
            if let Err(error) = result {
                problems.extend(importing.get(&plan.name).map(|topic| Problem::stopped(topic, &error)));
                errors.push(error);
            } else if is_writable(plan) {
                self.report(Event::Note(format!("topic {} is already writable", plan.name)));
            }
        }
        self.save_problems(problems).await;
        for (name, topic) in targets {
            if migration_source(topic).is_some()
                && plans.binary_search_by(|plan| plan.name.cmp(name)).is_err()
            {
                self.report(Event::Warning(format!(
                    "topic {name} is not on this source, and stays in import mode; finish it with --force, or delete it"
                )));
            }
        }
        if plans.is_empty() { Err(Error::NoTopics) } else { self.fail_with(errors) }
    }

    /// Checks that the target has the snapshot's offsets, and that the source has not changed since it had the topics `names`.
    async fn compare(&self, plans: &[TopicPlan], before: &Snapshot, names: &[&str]) -> Result<(), Error> {
        let requests = plans.iter().map(|plan| async move {
            let target = Target::attach(&self.target, &plan.name, &plan.origin.to_string()).await;
            target.map(|target| (target, plan.partitions))
        });
        let targets = concurrently(SMALL_REQUESTS, requests).await?;
        let bounds = import::each_partition(&targets, async |copy| Ok(copy.start()..copy.end())).await?;
        let copies = plans.iter().flat_map(TopicPlan::source_partitions).zip(bounds.into_iter().flatten());

        let different = differences(&self.target, &before.groups).await?;
        let after = self.snapshot(plans).await?;
        before.check_unchanged(&after)?;
        let partitions: BTreeMap<_, _> =
            self.source_topics().await?.into_iter().map(|topic| (topic.name, topic.partitions)).collect();
        if let Some(topic) = partitions.keys().find(|topic| names.binary_search(&topic.as_str()).is_err()) {
            let problem =
                "was created on the source during the cutover: run finish again when it has been copied";
            return Err(Error::Topic { topic: topic.clone(), problem: problem.to_owned() });
        }
        if let Some(plan) = plans.iter().find(|plan| partitions.get(&plan.name) != Some(&plan.partitions)) {
            return Err(plan.error("has changed on the source during the cutover: run finish again"));
        }
        for (partition, copy) in copies {
            let (first, last) = (before.offsets[&partition], after.offsets[&partition]);
            // The copy may start later: after a crash, Kafka can return to an older log start and serve deleted records again.
            if copy.end != last.high_watermark || copy.start < first.log_start.min(last.log_start) {
                return Err(Error::OffsetsDiffer {
                    partition,
                    original: last.log_start..last.high_watermark,
                    copy,
                });
            }
        }
        self.fail_with(different.into_iter().map(Error::from).collect())
    }
}
