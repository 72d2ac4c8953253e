//! The running tasks of all topics that are being copied.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use caudal_client::administration::storage::TopicExport;
use caudal_display::counted::counted;
use caudal_transfer_kafka::{Offsets, Partition, Uuid};
use tokio::task::JoinSet;

use super::limits::{BEHIND_AFTER, REFRESH_INTERVAL};
use super::partition::PartitionCopy;
use super::plan::{Status, TopicPlan};
use super::position::{Position, SharedPosition};
use super::{Error, Event, Migration, Problem, Progress, TopicProgress};
use crate::import::Target;
use crate::tasks::joined;

/// The source's offsets at one moment.
pub(super) type SourceOffsets = BTreeMap<Partition, Offsets>;

/// The ends of copies, by topic and partition. A partition has none while it is not running.
pub(super) struct Ends(pub(super) BTreeMap<String, Vec<Option<i64>>>);

impl Ends {
    pub(super) fn contains(&self, topic: &str) -> bool {
        self.0.contains_key(topic)
    }

    pub(super) fn get(&self, topic: &str, partition: i32) -> Option<i64> {
        *self.0.get(topic)?.get(usize::try_from(partition).ok()?)?
    }
}

/// The tasks of one topic. Dropping it cancels them.
pub(super) struct TopicCopy {
    source_id: Uuid,
    started_ms: i64,
    positions: Vec<SharedPosition>,
    tasks: JoinSet<Result<(), Error>>,
    /// Why partitions have stopped.
    pub(super) errors: Vec<Error>,
}

impl TopicCopy {
    /// Whether these tasks still suit the topic.
    pub(super) fn matches(&self, plan: &TopicPlan) -> bool {
        plan.status == Status::Importing
            && self.source_id == plan.id
            && self.positions.len() == plan.partitions as usize
            && self.tasks.len() + self.errors.len() == self.positions.len()
            && !plan.has_stale_settings()
    }

    /// Whether every partition has stopped with an error.
    pub(super) fn has_failed(&self) -> bool {
        self.errors.len() == self.positions.len()
    }

    /// Collects the results of the tasks that have ended.
    pub(super) fn collect(&mut self) {
        while let Some(result) = self.tasks.try_join_next() {
            self.errors.extend(joined(result).err());
        }
    }
}

/// The copies by topic.
#[derive(Default)]
pub(super) struct Copies(pub(super) BTreeMap<String, TopicCopy>);

impl Copies {
    /// Creates or updates the copies of topics, and starts their tasks in place of any earlier ones. With `until`, they stop at the
    /// last stable offsets. Returns one result for each topic.
    pub(super) async fn start(
        &mut self,
        migration: &Arc<Migration>,
        plans: &[&TopicPlan],
        until: Option<&SourceOffsets>,
    ) -> Vec<Result<(), Error>> {
        let opened = plans.iter().zip(migration.open(plans).await);
        let results = opened.map(|(plan, opened)| {
            let (target, export) = opened.map_err(|error| match Error::from(error) {
                error if error.is_transient() => error,
                error => plan.error(format!("cannot be created or updated: {error}")),
            })?;
            self.spawn(migration, plan, &target, &export, until);
            Ok(())
        });
        results.collect()
    }

    fn spawn(
        &mut self,
        migration: &Arc<Migration>,
        plan: &TopicPlan,
        target: &Target,
        export: &TopicExport,
        until: Option<&SourceOffsets>,
    ) {
        let mut copy = TopicCopy {
            source_id: plan.id,
            started_ms: migration.now_ms(),
            positions: Vec::new(),
            tasks: JoinSet::new(),
            errors: Vec::new(),
        };
        for partition in plan.source_partitions() {
            let position = SharedPosition::default();
            copy.positions.push(position.clone());
            let task = PartitionCopy {
                migration: Arc::clone(migration),
                target: target.clone(),
                export: export.clone(),
                until: until.map(|offsets| offsets[&partition].last_stable),
                partition,
                position,
                tombstone_lifetime_ms: plan.settings.tombstone_lifetime_ms(),
                current_at_ms: plan.origin.started_ms,
            };
            copy.tasks.spawn(task.run());
        }
        self.0.insert(plan.name.clone(), copy);
        if plan.status == Status::Missing {
            for change in &plan.settings.changes {
                migration.report(Event::Warning(format!("topic {}: {change}", plan.name)));
            }
        }
    }

    /// Waits until all tasks have ended, and reports progress meanwhile.
    pub(super) async fn wait(&mut self, migration: &Migration) {
        while tokio::time::timeout(REFRESH_INTERVAL, self.join()).await.is_err() {
            migration.report(Event::Progress(self.progress(migration)));
        }
    }

    async fn join(&mut self) {
        for copy in self.0.values_mut() {
            while let Some(result) = copy.tasks.join_next().await {
                copy.errors.extend(joined(result).err());
            }
        }
    }

    /// How far a partition is copied, if its copy is running or complete.
    pub(super) fn position(&self, partition: &Partition) -> Option<Position> {
        let copy = self.0.get(&partition.topic).filter(|copy| copy.source_id == partition.topic_id)?;
        Some(copy.positions.get(usize::try_from(partition.index).ok()?)?.get()).filter(|it| it.end.is_some())
    }

    pub(super) fn is_stopped(&self, topic: &str) -> bool {
        self.0.get(topic).is_none_or(|copy| !copy.errors.is_empty())
    }

    pub(super) fn ends(&self, is_wanted: impl Fn(&str) -> bool) -> Ends {
        let ends = |copy: &TopicCopy| copy.positions.iter().map(|position| position.get().end).collect();
        Ends(
            self.0
                .iter()
                .filter(|(name, _)| is_wanted(name))
                .map(|(name, copy)| (name.clone(), ends(copy)))
                .collect(),
        )
    }

    pub(super) fn progress(&self, migration: &Migration) -> Progress {
        let mut progress = Progress {
            topics: self.0.len(),
            records: migration.records.load(Relaxed),
            bytes: migration.bytes.load(Relaxed),
            skipped: migration.skipped.load(Relaxed),
            ..Progress::default()
        };
        for (name, copy) in &self.0 {
            let positions: Vec<Position> = copy.positions.iter().map(SharedPosition::get).collect();
            progress.partitions += positions.len();
            progress.waiting += positions.iter().filter(|position| position.end.is_none()).count();
            progress.readable_lag += positions.iter().map(|position| position.readable_lag).sum::<i64>();
            let lag: i64 = positions.iter().map(|position| position.lag).sum();
            let complete_ms = positions.iter().map(|position| position.complete_ms).min().flatten();
            progress.problems.extend(copy.errors.iter().map(|error| Problem::stopped(name, error)));
            if lag > 0 && complete_ms.is_none_or(|ms| migration.since(ms) > BEHIND_AFTER) {
                let message = format!(
                    "topic {name} was last seen {} behind the source",
                    counted(lag.unsigned_abs(), "offset")
                );
                progress.problems.push(Problem::behind(name, message));
            }
            progress.by_topic.push(TopicProgress {
                name: name.clone(),
                lag,
                started_ms: copy.started_ms,
                complete_ms,
            });
        }
        progress
    }

    pub(super) fn into_errors(self) -> impl Iterator<Item = Error> {
        self.0.into_values().flat_map(|copy| copy.errors)
    }
}
