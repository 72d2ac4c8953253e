//! The running tasks of all topics that are being copied.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use caudal_transfer_kafka::{Offsets, Partition};
use tokio::task::JoinSet;

use super::limits::REFRESH_INTERVAL;
use super::partition::{PartitionCopy, Position};
use super::plan::{Status, TopicPlan};
use super::{Error, Event, Migration, Progress};
use crate::tasks::joined;

/// The source's offsets at one moment.
pub(super) type SourceOffsets = BTreeMap<Partition, Offsets>;

/// The tasks of one topic. Dropping it cancels them.
pub(super) struct TopicCopy {
    positions: Vec<Arc<Position>>,
    tasks: JoinSet<Result<(), Error>>,
    /// Why partitions have stopped.
    pub(super) errors: Vec<Error>,
}

impl TopicCopy {
    /// Whether these tasks still suit the topic.
    pub(super) fn matches(&self, plan: &TopicPlan) -> bool {
        plan.status == Status::Importing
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
    /// Creates or updates a topic's copy, and starts its tasks in place of any earlier ones. With `until`, they stop at the last
    /// stable offsets.
    pub(super) async fn start(
        &mut self,
        migration: &Arc<Migration>,
        plan: &TopicPlan,
        until: Option<&SourceOffsets>,
    ) -> Result<(), Error> {
        let (target, export) = migration.open(plan).await.map_err(|error| match error {
            error if error.is_transient() => error,
            error => plan.error(format!("cannot be created or updated: {error}")),
        })?;
        let mut copy = TopicCopy { positions: Vec::new(), tasks: JoinSet::new(), errors: Vec::new() };
        for partition in plan.source_partitions() {
            let position = Arc::new(Position::new());
            copy.positions.push(Arc::clone(&position));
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
        Ok(())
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

    /// The end of a partition's copy, if it is running or complete.
    pub(super) fn end(&self, topic: &str, partition: i32) -> Option<i64> {
        self.0.get(topic)?.positions.get(usize::try_from(partition).ok()?)?.end()
    }

    pub(super) fn progress(&self, migration: &Migration) -> Progress {
        let positions = || self.0.values().flat_map(|copy| &copy.positions);
        Progress {
            topics: self.0.len(),
            partitions: positions().count(),
            waiting: positions().filter(|position| position.end().is_none()).count(),
            records: migration.records.load(Relaxed),
            bytes: migration.bytes.load(Relaxed),
            lag: positions().map(|position| position.lag()).sum(),
        }
    }

    pub(super) fn into_errors(self) -> impl Iterator<Item = Error> {
        self.0.into_values().flat_map(|copy| copy.errors)
    }
}
