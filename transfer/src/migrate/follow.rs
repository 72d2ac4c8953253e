//! Copies the source continuously, or once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::copies::{Copies, TopicCopy};
use super::groups::GroupCopy;
use super::limits::{RECOMMIT_INTERVAL_MS, REFRESH_INTERVAL};
use super::plan::{Status, TopicPlan, import_source, target_topics};
use super::{Error, Event, Migration, Summary};

impl Migration {
    /// Copies records up to the source's present ends, and then the group offsets.
    ///
    /// # Errors
    /// A cluster is unavailable, or no topic can be copied. The errors of single topics and groups are in the summary.
    pub async fn copy_once(self: &Arc<Self>) -> Result<Summary, Error> {
        let mut plans = self.plan(&target_topics(&self.target, &self.options.selection).await?).await?;
        let mut errors = Vec::new();
        plans.retain(|plan| plan.check().map_err(|error| errors.push(error)).is_ok());
        let ends = self.source_offsets(&plans).await?;
        let mut copies = Copies::default();
        for plan in &plans {
            errors.extend(copies.start(self, plan, Some(&ends)).await.err());
        }
        if copies.0.is_empty() && errors.is_empty() {
            return Err(Error::NoTopics);
        }
        copies.wait(self).await;
        let mut groups = GroupCopy::default();
        let failed = groups.update(self, |topic, partition| copies.end(topic, partition)).await;
        let progress = copies.progress(self);
        errors.extend(copies.into_errors());
        errors.extend(failed.unwrap_or_else(|error| vec![error]));
        Ok(Summary { progress, groups: groups.copied.len(), errors })
    }

    /// Copies new records, topics, partitions, settings and group offsets until every topic has been finished or has failed.
    ///
    /// # Errors
    /// A cluster is unavailable at the start, or later rejects a request permanently. Outages after the start are retried.
    pub async fn follow(self: &Arc<Self>) -> Result<Summary, Error> {
        let mut follower = Follower::new(Arc::clone(self));
        follower.update_topics().await?;
        if follower.copies.0.is_empty() && follower.rejected.is_empty() {
            return Err(Error::NoTopics);
        }
        while !follower.is_done() {
            follower.report();
            tokio::time::sleep(REFRESH_INTERVAL).await;
            let result = match follower.update_topics().await {
                Ok(()) if !follower.is_done() => follower.update_groups().await,
                result => result,
            };
            match result {
                Ok(()) => {}
                Err(error) if error.is_transient() => self.retrying(&error),
                Err(error) => return Err(error),
            }
        }
        Ok(follower.into_summary())
    }
}

struct Follower {
    migration: Arc<Migration>,
    copies: Copies,
    groups: GroupCopy,
    recommitted_ms: i64,
    /// The topics that left import mode while this process was copying them, with their numbers of partitions.
    finished: BTreeMap<String, usize>,
    /// Why topics cannot be copied, as of the last update.
    rejected: Vec<Error>,
    group_errors: Vec<Error>,
    /// The problems that have been reported and still exist.
    reported: BTreeSet<String>,
    is_retrying: bool,
}

impl Follower {
    fn new(migration: Arc<Migration>) -> Follower {
        Follower {
            recommitted_ms: migration.now_ms(),
            migration,
            copies: Copies::default(),
            groups: GroupCopy::default(),
            finished: BTreeMap::new(),
            rejected: Vec::new(),
            group_errors: Vec::new(),
            reported: BTreeSet::new(),
            is_retrying: false,
        }
    }

    /// Whether nothing is left to copy. If the source has merely deleted its topics, it may create new ones.
    fn is_done(&self) -> bool {
        let has_result = !(self.finished.is_empty() && self.rejected.is_empty() && self.copies.0.is_empty());
        has_result && self.copies.0.values().all(TopicCopy::has_failed)
    }

    async fn update_topics(&mut self) -> Result<(), Error> {
        let migration = Arc::clone(&self.migration);
        // Results are collected first: if a task failed because its topic changed, the plan then shows that change.
        self.copies.0.values_mut().for_each(TopicCopy::collect);
        let targets = target_topics(&migration.target, &migration.options.selection).await?;
        for (name, topic) in targets.iter().filter(|(_, topic)| import_source(topic).is_none()) {
            if self.copies.0.remove(name).is_some() {
                migration.report(Event::Note(format!("topic {name} is finished")));
                self.finished.insert(name.clone(), topic.partitions.len());
            }
        }
        // After a failover, the source does not respond.
        if self.copies.0.is_empty() && !self.finished.is_empty() {
            return Ok(());
        }
        let plans = migration.plan(&targets).await?;
        self.copies.0.retain(|name, _| {
            let exists = plans.binary_search_by(|plan| plan.name.cmp(name)).is_ok();
            if !exists {
                migration.report(Event::Warning(format!(
                    "topic {name} was deleted on the source; its copy is kept"
                )));
            }
            exists
        });
        let mut rejected = Vec::new();
        for plan in &plans {
            match self.update_topic(plan).await {
                Ok(()) => {}
                Err(error) if error.is_transient() => return Err(error),
                Err(error) => rejected.push(error),
            }
        }
        self.rejected = rejected;
        Ok(())
    }

    async fn update_topic(&mut self, plan: &TopicPlan) -> Result<(), Error> {
        let is_finished = plan.status == Status::Writable && self.finished.contains_key(&plan.name);
        if is_finished || self.copies.0.get(&plan.name).is_some_and(|copy| copy.matches(plan)) {
            return Ok(());
        }
        if plan.status != Status::Importing {
            self.copies.0.remove(&plan.name);
        }
        plan.check()?;
        self.copies.start(&self.migration, plan, None).await?;
        self.groups.forget();
        Ok(())
    }

    async fn update_groups(&mut self) -> Result<(), Error> {
        let now_ms = self.migration.now_ms();
        if now_ms - self.recommitted_ms >= RECOMMIT_INTERVAL_MS {
            self.recommitted_ms = now_ms;
            self.groups.forget();
        }
        let end = |topic: &str, partition| self.copies.end(topic, partition);
        self.group_errors = self.groups.update(&self.migration, end).await?;
        Ok(())
    }

    /// Reports progress, and each problem once.
    fn report(&mut self) {
        let migration = &self.migration;
        let stopped: Vec<_> = self.copies.0.values().flat_map(|copy| &copy.errors).collect();
        let problems = self.rejected.iter().chain(stopped.iter().copied()).chain(&self.group_errors);
        let problems: BTreeSet<String> = problems.map(Error::to_string).collect();
        for problem in problems.difference(&self.reported) {
            migration.report(Event::Warning(problem.clone()));
        }
        self.reported = problems;
        let progress = self.copies.progress(migration);
        match migration.transient_error.lock().ok().and_then(|mut error| error.take()) {
            Some(error) if !self.is_retrying => {
                self.is_retrying = true;
                migration.report(Event::Warning(format!("{error}; retrying")));
            }
            None if self.is_retrying && progress.waiting == stopped.len() => {
                self.is_retrying = false;
                migration.report(Event::Note("copying has resumed".to_owned()));
            }
            _ => {}
        }
        migration.report(Event::Progress(progress));
    }

    fn into_summary(self) -> Summary {
        let mut progress = self.copies.progress(&self.migration);
        progress.topics += self.finished.len();
        progress.partitions += self.finished.values().sum::<usize>();
        let errors = self.rejected.into_iter().chain(self.copies.into_errors()).collect();
        Summary { progress, groups: self.groups.copied.len(), errors }
    }
}
