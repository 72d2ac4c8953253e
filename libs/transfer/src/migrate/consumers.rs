//! Copies the positions of groups and queues, one checkpoint after another.

use super::checkpoint::Checkpoint;
use super::copies::Copies;
use super::groups::GroupCopy;
use super::queues::QueueCopy;
use super::{Error, Migration, Problem, ProblemKind, inherited};

#[derive(Default)]
pub(super) struct Consumers {
    pub(super) groups: GroupCopy,
    queues: QueueCopy,
    /// The checkpoint that waits for records. A newer one does not replace it, or none would be reached under constant load.
    pending: Option<Checkpoint>,
    /// When the last copied checkpoint was read.
    pub(super) copied_ms: Option<i64>,
    pub(super) obstacle: Option<Problem>,
    pub(super) group_errors: Vec<Error>,
    pub(super) queue_errors: Vec<Error>,
    /// Why groups and queues that are held back have no safe position.
    start_problems: Vec<Problem>,
    /// The groups that release 0.3.0 may have left ahead of the records; `None` until that is known.
    inherited: Option<Vec<Problem>>,
}

impl Consumers {
    /// Copies the pending checkpoint if its records have arrived. This works without the source.
    pub(super) async fn advance(&mut self, migration: &Migration, copies: &Copies) {
        if let Some(pending) = self.pending.take()
            && !self.copy(migration, copies, &pending).await
        {
            self.pending = Some(pending);
        }
    }

    /// Copies a new checkpoint, or else keeps it unless another one is pending.
    pub(super) async fn offer(&mut self, migration: &Migration, copies: &Copies, latest: Checkpoint) {
        if self.copy(migration, copies, &latest).await {
            self.pending = None;
            self.start_problems.clear();
            return;
        }
        self.hold(migration, copies, &latest).await;
        if let Some(pending) = &mut self.pending {
            pending.limit_to(&latest);
            self.obstacle = pending.obstacle(migration, copies).await;
        } else {
            // Under load, every checkpoint waits until the next update.
            if self.copied_ms.is_none() {
                self.obstacle = latest.obstacle(migration, copies).await;
            }
            self.pending = Some(latest);
        }
    }

    /// The groups and queues that could skip records after a failover.
    pub(super) fn risks(&self) -> impl Iterator<Item = &Problem> {
        self.start_problems.iter().chain(self.inherited.iter().flatten())
    }

    /// Gives the groups and queues of a checkpoint that must wait a safe position, where they have none.
    async fn hold(&mut self, migration: &Migration, copies: &Copies, latest: &Checkpoint) {
        let (starts, mut errors) = (latest.starts(copies), Vec::new());
        if self.inherited.is_none() {
            match inherited::groups_ahead(&migration.target, copies.0.keys().cloned().collect()).await {
                Ok(problems) => self.inherited = Some(problems),
                Err(error) => errors.push(error),
            }
        }
        errors.extend(self.groups.start(migration, &latest.groups, &starts).await);
        self.start_problems = errors.iter().map(|error| Problem::new(ProblemKind::Group, error)).collect();
        if let Some(queues) = &latest.queues {
            let errors = self.queues.start(migration, queues, &starts).await;
            self.start_problems.extend(errors.iter().map(|error| Problem::new(ProblemKind::Queue, error)));
        }
    }

    /// Returns whether the copies have reached the checkpoint.
    async fn copy(&mut self, migration: &Migration, copies: &Copies, checkpoint: &Checkpoint) -> bool {
        let Some(ends) = checkpoint.reached_by(copies) else { return false };
        self.group_errors = self.groups.update(migration, &checkpoint.groups, &ends).await;
        if let Some(queues) = &checkpoint.queues {
            self.queue_errors = self.queues.update(migration, queues, &ends).await;
        }
        (self.copied_ms, self.obstacle) = (Some(checkpoint.read_ms), None);
        self.inherited = Some(Vec::new());
        true
    }
}
