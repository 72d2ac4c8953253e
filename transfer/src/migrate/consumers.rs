//! Copies the positions of groups and queues, one checkpoint after another.

use super::checkpoint::Checkpoint;
use super::copies::Copies;
use super::groups::GroupCopy;
use super::queues::QueueCopy;
use super::{Error, Migration, Problem};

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
        } else if let Some(pending) = &mut self.pending {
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

    /// Returns whether the copies have reached the checkpoint.
    async fn copy(&mut self, migration: &Migration, copies: &Copies, checkpoint: &Checkpoint) -> bool {
        let Some(ends) = checkpoint.reached_by(copies) else { return false };
        self.group_errors = self.groups.update(migration, &checkpoint.groups, &ends).await;
        if let Some(queues) = &checkpoint.queues {
            self.queue_errors = self.queues.update(migration, queues, &ends).await;
        }
        (self.copied_ms, self.obstacle) = (Some(checkpoint.read_ms), None);
        true
    }
}
