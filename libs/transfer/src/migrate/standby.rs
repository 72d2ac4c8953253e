//! Everything that one process copies: topics, the positions of consumers, and users.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::consumers::Consumers;
use super::copies::{Copies, SourceOffsets, TopicCopy};
use super::plan::{Status, TargetTopics, TopicPlan, import_source, target_topics};
use super::schemas::SchemaCopy;
use super::users::UserCopy;
use super::{Error, Event, Migration, Problem, ProblemKind, Progress, Summary, kinesis};

pub(super) struct Standby {
    migration: Arc<Migration>,
    pub(super) copies: Copies,
    pub(super) consumers: Consumers,
    pub(super) schemas: SchemaCopy,
    users: UserCopy,
    user_errors: Vec<Error>,
    kinesis_error: Option<Error>,
    /// The selected topics of the target that are imported from this source, whether their copies run or not.
    pub(super) importing: BTreeSet<String>,
    /// The topics that left import mode meanwhile, with their numbers of partitions.
    finished: BTreeMap<String, usize>,
    /// Why topics cannot be copied, as of the last update.
    rejected: BTreeMap<String, Error>,
    /// The copies whose topics the source no longer lists.
    pub(super) orphans: Vec<Problem>,
}

impl Standby {
    pub(super) fn new(migration: Arc<Migration>) -> Standby {
        Standby {
            migration,
            copies: Copies::default(),
            consumers: Consumers::default(),
            schemas: SchemaCopy::default(),
            users: UserCopy::default(),
            user_errors: Vec::new(),
            kinesis_error: None,
            importing: BTreeSet::new(),
            finished: BTreeMap::new(),
            rejected: BTreeMap::new(),
            orphans: Vec::new(),
        }
    }

    /// Whether a cutover or a failover has left nothing to copy.
    pub(super) fn is_finished(&self) -> bool {
        !self.finished.is_empty() && self.copies.0.values().all(TopicCopy::has_failed)
    }

    /// Whether no topic can be copied. If the source has merely deleted its topics, it may create new ones.
    pub(super) fn has_failed(&self) -> bool {
        !(self.rejected.is_empty() && self.copies.0.is_empty())
            && self.copies.0.values().all(TopicCopy::has_failed)
    }

    /// Stops copying the topics that have been finished or deleted in the target.
    pub(super) async fn read_targets(&mut self) -> Result<TargetTopics, Error> {
        let migration = &self.migration;
        // Results are collected first: if a task failed because its topic changed, the plan then shows that change.
        self.copies.0.values_mut().for_each(TopicCopy::collect);
        let targets = target_topics(&migration.target, &migration.options.selection).await?;
        for (name, topic) in &targets {
            if import_source(topic).is_none() && self.importing.contains(name) {
                migration.report(Event::Note(format!("topic {name} is finished")));
                self.finished.insert(name.clone(), topic.partitions.len());
            }
        }
        self.importing = migration.importing(&targets);
        self.copies.0.retain(|name, _| self.importing.contains(name));
        Ok(targets)
    }

    /// Starts, restarts and stops copies as the plans require.
    pub(super) async fn update_topics(
        &mut self,
        plans: &[TopicPlan],
        until: Option<&SourceOffsets>,
    ) -> Result<(), Error> {
        let exists = |name: &String| plans.binary_search_by(|plan| plan.name.cmp(name)).is_ok();
        self.copies.0.retain(|name, _| exists(name));
        self.rejected.retain(|name, _| exists(name));
        self.orphans = self.importing.iter().filter(|name| !exists(name)).map(|name| orphan(name)).collect();

        let mut starting = Vec::new();
        for plan in plans {
            match self.must_start(plan) {
                Ok(true) => starting.push(plan),
                Ok(false) => drop(self.rejected.remove(&plan.name)),
                Err(error) => drop(self.rejected.insert(plan.name.clone(), error)),
            }
        }
        self.start(&starting, until).await?;

        let copied = plans.iter().filter(|plan| self.copies.0.contains_key(&plan.name)).collect();
        self.kinesis_error = kinesis::copy(&self.migration, copied).await.err();
        Ok(())
    }

    /// Whether a topic needs new tasks. Stops those of a copy that is gone.
    fn must_start(&mut self, plan: &TopicPlan) -> Result<bool, Error> {
        let is_finished = plan.status == Status::Writable && self.finished.contains_key(&plan.name);
        if is_finished || self.copies.0.get(&plan.name).is_some_and(|copy| copy.matches(plan)) {
            return Ok(false);
        }
        if plan.status != Status::Importing {
            self.copies.0.remove(&plan.name);
        }
        plan.check().map(|()| true)
    }

    /// A follower gets the first transient error, and tries those topics again. Any other error rejects its topic.
    async fn start(&mut self, plans: &[&TopicPlan], until: Option<&SourceOffsets>) -> Result<(), Error> {
        let mut outcome = Ok(());
        for (plan, result) in plans.iter().zip(self.copies.start(&self.migration, plans, until).await) {
            match result {
                Ok(()) => {
                    self.rejected.remove(&plan.name);
                    self.importing.insert(plan.name.clone());
                    self.consumers.groups.forget();
                }
                Err(error) if error.is_transient() && until.is_none() => outcome = outcome.and(Err(error)),
                Err(error) => drop(self.rejected.insert(plan.name.clone(), error)),
            }
        }
        outcome
    }

    /// Copies users and ACLs, if that is requested and due.
    pub(super) async fn update_users(&mut self) {
        if self.users.is_due(&self.migration) {
            self.user_errors = self.users.update(&self.migration, &self.importing).await;
        }
    }

    pub(super) fn progress(&self) -> Progress {
        let mut progress = self.copies.progress(&self.migration);
        let problems = &mut progress.problems;
        problems.extend(self.rejected.iter().map(|(topic, error)| Problem::stopped(topic, error)));
        problems.extend(self.orphans.iter().chain(&self.consumers.obstacle).cloned());
        for (kind, errors) in [
            (ProblemKind::Group, &self.consumers.group_errors),
            (ProblemKind::Queue, &self.consumers.queue_errors),
            (ProblemKind::User, &self.user_errors),
        ] {
            problems.extend(errors.iter().map(|error| Problem::new(kind, error)));
        }
        problems.extend(self.schemas.error.iter().map(|error| Problem::new(ProblemKind::Schema, error)));
        problems.extend(self.kinesis_error.iter().map(|error| Problem::new(ProblemKind::Request, error)));
        problems.extend(self.consumers.risks().cloned());
        problems.sort();
        problems.dedup();
        Progress { positions_ms: self.consumers.copied_ms, ..progress }
    }

    pub(super) fn into_summary(self) -> Summary {
        let (mut progress, is_finished) = (self.progress(), self.is_finished());
        progress.topics += self.finished.len();
        progress.partitions += self.finished.values().sum::<usize>();
        let mut errors: Vec<_> = self.rejected.into_values().chain(self.copies.into_errors()).collect();
        let Consumers { groups, group_errors, queue_errors, .. } = self.consumers;
        // Otherwise `finish` has resolved or reported them.
        if !is_finished {
            errors.extend(
                group_errors
                    .into_iter()
                    .chain(queue_errors)
                    .chain(self.user_errors)
                    .chain(self.schemas.error)
                    .chain(self.kinesis_error),
            );
        }
        Summary { progress, groups: groups.copied.len(), errors }
    }
}

fn orphan(topic: &str) -> Problem {
    let message = format!(
        "topic {topic} was deleted on the source, or the user may no longer describe it; its copy is kept, and may be \
         incomplete: delete it in Caudal, or pass --exclude"
    );
    Problem::stopped(topic, message)
}
