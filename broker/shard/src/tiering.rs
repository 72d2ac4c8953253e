//! Tiered logs: reports their progress to the state machine, and carries out its orders.

use std::collections::BTreeSet;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_log::{MetaField, Reader, UploadStatus};
use caudal_broker_node::{
    LogEvent, Now, TierConditions, TierDone, TierEvent, TierFailure, TierJob, TierOutput,
};

use super::{OpenLog, Shard, ShardEffect};

/// A job, with the log that it concerns.
pub struct TierTask {
    pub partition: PartitionId,
    pub job: TierJob,
    pub reader: Reader,
}

#[derive(Default)]
pub(super) struct TieredLogs {
    /// The logs that are or were tiered. It may contain closed ones.
    all: BTreeSet<PartitionId>,
    /// The partitions that have a job, which may outlive their replica.
    busy: BTreeSet<PartitionId>,
    conditions: Option<TierConditions>,
}

impl TieredLogs {
    /// Called when a log opens, or its configuration changes.
    pub(super) fn note(&mut self, partition: PartitionId, open: &OpenLog) {
        if open.config.tiering.enabled || open.log.start().head.is_some() {
            self.all.insert(partition);
        }
    }
}

impl Shard {
    pub fn has_tiered_logs(&self) -> bool {
        !self.tiered.all.is_empty()
    }

    /// Nothing is uploaded or deleted before the first call.
    pub fn set_tier_conditions(&mut self, conditions: TierConditions) {
        self.tiered.conditions = Some(conditions);
    }

    /// Called once a second.
    pub(super) fn look_at_tiered(&mut self, now: Now) {
        self.tiered.all.retain(|partition| self.logs.get(partition).is_some());
        for partition in Vec::from_iter(self.tiered.all.iter().copied()) {
            self.report_tier_progress(now, partition);
        }
    }

    fn report_tier_progress(&mut self, now: Now, partition: PartitionId) {
        let (Some(open), Some(mut conditions)) = (self.logs.get(&partition), self.tiered.conditions) else {
            return;
        };
        let Some(stable) = self.node.uploadable_end(partition) else {
            return open.log.set_upload_status(UploadStatus::default());
        };
        conditions.is_disk_nearly_full |= !self.full.is_empty();
        let (progress, is_busy) = (open.log.tier_progress(stable), self.tiered.busy.contains(&partition));
        self.log_event(
            now,
            partition,
            LogEvent::Tier(Box::new(TierEvent::Progress { progress, conditions, is_busy })),
        );
    }

    pub(super) fn tier_output(&mut self, now: Now, partition: PartitionId, output: TierOutput) {
        let Some(open) = self.logs.get_mut(&partition) else { return };
        match output {
            TierOutput::Head(head) => {
                if !open.log.set_head(head) {
                    return;
                }
                // At once: after a restart, entries before a recorded change of the voters are not applied again.
                self.change(partition, MetaField::Head(head));
                self.touched.insert(partition);
                self.tiered.all.insert(partition);
                self.report_tier_progress(now, partition);
            }

            TierOutput::Order(order) => {
                if order.roll {
                    open.log.request_roll();
                }
                if let Some((to, applied)) = order.evict {
                    open.log.evict(to, applied);
                }
                if order.roll || order.evict.is_some() {
                    self.touched.insert(partition);
                }
                open.log.set_upload_status(order.status);
                if let Some(job) = order.job
                    && self.tiered.busy.insert(partition)
                {
                    let task = TierTask { partition, job, reader: open.log.reader() };
                    self.effects.push_back(ShardEffect::Tier(Box::new(task)));
                }
            }
        }
    }

    pub(super) fn tier_done(
        &mut self,
        now: Now,
        partition: PartitionId,
        (job, result): (TierJob, Result<TierDone, TierFailure>),
    ) {
        self.tiered.busy.remove(&partition);
        self.log_event(now, partition, LogEvent::Tier(Box::new(TierEvent::Done(job, result))));
        self.report_tier_progress(now, partition);
    }
}
