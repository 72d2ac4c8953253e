//! Runs a job of a tiered partition, in steps between which the simulator can pause it.

use std::ops::ControlFlow::{self, Break, Continue};

use caudal_broker_log::{Head, ReadError};
use caudal_broker_node::limits::UPLOAD_BYTES;
use caudal_broker_node::{CheckCause, TierDone, TierFailure, TierJob, TierWork};
use caudal_broker_tiered::{
    Check, Checked, Confirmation, Error, Name, Object, Objects, Retention, Store, Sweep, Upload,
};

use crate::{ShardInput, TierTask};

/// What a job does next.
pub enum Stage {
    /// `random` must be new for each job.
    Begin {
        random: u64,
    },
    Put(Object),
    Confirm(Head),
    Delete(Vec<String>, TierDone),
}

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Objects(#[from] Error),
    #[error(
        "{url} is newer than this replica's upload; if this persists, another cluster has taken the topic over, or this \
         data directory is an old copy: see `caudal cluster recover TOPIC:PARTITION --accept-loss --dry-run`"
    )]
    Superseded { url: String, name: Name },
    #[error(
        "{0} shows that the topic was deleted, by another cluster or after this data directory was copied"
    )]
    Deleted(String),
    #[error("the local log has no complete batch at offset {0}")]
    NoProgress(i64),
}

impl Failure {
    fn superseded(name: Name, objects: &Objects<'_>) -> Failure {
        match name {
            Name::Tombstone(_) => Failure::Deleted(objects.url(name)),
            _ => Failure::Superseded { url: objects.url(name), name },
        }
    }
}

impl TierTask {
    /// Blocks on the store. A failed upload deletes nothing: its object may have been adopted.
    pub fn step(&self, stage: Stage, store: &dyn Store) -> ControlFlow<Result<TierDone, TierFailure>, Stage> {
        match self.try_step(stage, &Objects::new(store, self.partition)) {
            Ok(flow) => flow.map_break(Ok),
            Err(failure) => {
                let superseded_by =
                    if let Failure::Superseded { name, .. } = &failure { Some(name.rank().0) } else { None };
                Break(Err(TierFailure { message: failure.to_string(), superseded_by }))
            }
        }
    }

    /// The input that ends the job on its shard.
    pub fn done(&self, result: Result<TierDone, TierFailure>) -> ShardInput {
        ShardInput::Tier(self.partition, Box::new((self.job, result)))
    }

    fn try_step(&self, stage: Stage, objects: &Objects<'_>) -> Result<ControlFlow<TierDone, Stage>, Failure> {
        Ok(match stage {
            Stage::Begin { random } => return self.begin(random, objects),
            Stage::Put(object) => {
                objects.put(&object)?;
                Continue(Stage::Confirm(object.head))
            }
            Stage::Confirm(head) => match objects.confirm(head.link.object)? {
                Confirmation::Newest { has_sibling } => Break(TierDone::Uploaded { head, has_sibling }),
                Confirmation::Superseded { by } => return Err(Failure::superseded(by, objects)),
            },
            Stage::Delete(garbage, done) => {
                if !garbage.is_empty() {
                    objects.delete(&garbage)?;
                }
                Break(done)
            }
        })
    }

    fn begin(&self, random: u64, objects: &Objects<'_>) -> Result<ControlFlow<TierDone, Stage>, Failure> {
        let TierJob { epoch, head: parent, log_start, work, .. } = self.job;
        let head = parent.unwrap_or_default();
        Ok(match work {
            TierWork::Upload { until } => {
                // Otherwise a replica that can never confirm an upload would fill the store with orphans, and one on an
                // old data directory would replace an object that it has forgotten.
                if self.job.lists_first
                    && let Some(later) = objects.find_later(&self.reader, epoch)?
                {
                    return Err(Failure::superseded(later, objects));
                }
                let max_bytes = UPLOAD_BYTES as usize;
                let upload =
                    Upload { parent, epoch, random, log_start, until, max_bytes, accepts_loss: true };
                let object = match objects.build(&self.reader, &upload) {
                    // A trim was committed while the job waited.
                    Err(Error::Log(ReadError::BelowStart { log_start, .. })) => {
                        objects.build(&self.reader, &Upload { log_start, ..upload })?
                    }
                    built => built?,
                };
                if object.head.link.end == head.link.end && head.link.end < until {
                    return Err(Failure::NoProgress(head.link.end.0));
                }
                Continue(Stage::Put(object))
            }
            TierWork::Retention { older_than, keep_bytes } => {
                let Retention { log_start, oldest_append_time } =
                    objects.retention_point(&head, log_start, older_than, keep_bytes)?;
                Break(TierDone::Retention { log_start, oldest_append_time })
            }
            TierWork::Expire { from } => {
                Continue(Stage::Delete(objects.expired(&head, from)?, TierDone::Expired))
            }
            TierWork::Sweep => {
                let Sweep { garbage, has_sibling, defects, lacks_index } = objects.sweep(&head)?;
                Continue(Stage::Delete(garbage, TierDone::Swept { has_sibling, lacks_index, defects }))
            }
            TierWork::Check { from, to, cause, applied } => {
                let is_thorough =
                    matches!(cause, CheckCause::Evidence | CheckCause::Defect { is_missing: false, .. });
                let check =
                    Check { head, log_start: log_start.max(head.log_start), offsets: from..to, is_thorough };
                let Checked { to, defects, restored } = objects.repair(&check, &self.reader, applied)?;
                for url in restored {
                    tracing::warn!(
                        "the object {url} was missing or damaged, and was uploaded again from the local log"
                    );
                }
                Break(TierDone::Checked { to, defects })
            }
        })
    }
}
