//! Tiered storage of one replica: applies heads, deletes uploaded files, and orders its jobs.

use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::retention::{self, RetentionConfig};
use caudal_broker_log::{Entry, Head, Kind, RoomFor, TierProgress};
use caudal_broker_state::Tiering;

use super::remote_checks::RemoteChecks;
use super::tier_schedule::{Situation, TierSchedule};
use super::{OpenReplica, Partition, ReplicaState, entry_bytes};
use crate::consensus::Proposal;
use crate::deletions::Target;
use crate::event::{DiskSpace, Now, Output};
use crate::limits::EVICTED_SEGMENT_BYTES_MIN;
use crate::shard_state::ShardState;
use crate::tier_event::{
    TierConditions, TierDone, TierEvent, TierFailure, TierJob, TierOrder, TierOutput, TierWork,
};

impl Partition {
    /// The records below this offset are committed and written here, and their transactions have ended.
    pub(crate) fn uploadable_end(&self) -> Option<Offset> {
        let live = self.live().filter(|live| !live.replica.restarts_log())?;
        Some(live.stable().min(live.high_watermark.committed()))
    }

    pub(super) fn tier_event(
        &mut self,
        now: Now,
        event: TierEvent,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        match event {
            TierEvent::Progress { progress, conditions, is_busy } => {
                if let Some((job, done)) =
                    self.live_mut().and_then(|live| live.tier_schedule.as_mut()?.deferred.take())
                {
                    self.job_done(now, &job, Ok(done), disk, shard);
                }
                self.trim_if_disabled(now, progress.local_start, disk, shard);
                let mut order = self.tier_order(now, &progress, (conditions, is_busy), shard);
                if !conditions.is_disk_nearly_full {
                    self.keep_files_for_followers(now, &progress, &mut order, shard);
                }
                shard.outputs.push_back(Output::Tier(self.id, Box::new(TierOutput::Order(Box::new(order)))));
            }
            TierEvent::Done(job @ TierJob { work: TierWork::Check { .. }, .. }, result) => {
                self.check_done(now, &job, result);
            }
            TierEvent::Done(job, result) => self.job_done(now, &job, result, disk, shard),
        }
    }

    /// Whether this replica runs the partition's jobs.
    fn may_tier(&self, shard: &ShardState) -> bool {
        shard.is_caught_up && !shard.stopping && self.writable().is_ok()
    }

    /// A topic that has merely lost its settings lacks the consent, and keeps its records.
    fn trim_if_disabled(
        &mut self,
        now: Now,
        local_start: Offset,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        let Tiering { enabled, delete_on_disable, .. } = self.config.tiering;
        if !enabled && delete_on_disable && !self.config.importing && self.may_tier(shard) {
            self.delete_when_confirmed(now, Target::LogStart, local_start, disk, shard);
        }
    }

    pub(super) fn raise_log_start(
        &mut self,
        now: Now,
        to: Offset,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) -> Result<(), Refusal> {
        if to > self.writable()?.log_start.expected() {
            self.propose_log_start(now, to, disk, shard)?;
        }
        Ok(())
    }

    fn tier_order(
        &mut self,
        now: Now,
        progress: &TierProgress,
        (conditions, is_busy): (TierConditions, bool),
        shard: &ShardState,
    ) -> TierOrder {
        let (mut order, leads) = (TierOrder::default(), self.may_tier(shard));
        let ReplicaState::OpenReplica(live) = &mut self.state else { return order };
        let local = local_retention(self.config.tiering, conditions);
        let evictable =
            |end| retention::log_start(&progress.files, local, first_on_disk(progress), end, &now);
        let may_delete = conditions.is_store_verified && shard.is_caught_up;
        let log_start = live.log_start.offset();
        // Local retention would delete the files below `unchecked_to` if their objects were checked.
        let mut unchecked_to = None;
        if let Some(head) = progress.head {
            let checks = live.remote_checks.get_or_insert_default();
            checks.observe(now, progress, log_start, (leads, conditions.upload_interval_ms));
            let mut end = head.link.end;
            if conditions.checks_before_delete {
                end = end.min(checks.unsuspected_to());
                unchecked_to = evictable(end);
                end = end.min(checks.checked_to());
            }
            order.evict = evictable(end).filter(|_| may_delete).map(|to| (to, live.replica.applied()));
            order.roll = may_delete && is_roll_due(progress, head.link.end, local, now);
        }
        let leadership = (self.incarnation, live.replica.term());
        live.tier_schedule.take_if(|schedule| !leads || schedule.leadership != leadership);
        let (epoch, may_begin) = (self.placement.remote_epoch, !is_busy && conditions.is_store_verified);
        let (applied, mut checks) = (live.replica.applied(), live.remote_checks.as_deref_mut());
        let next_check = |checks: &mut RemoteChecks| {
            let (work, head) = (checks.next(now, unchecked_to, applied)?, progress.head);
            Some(TierJob { leadership, epoch, head, log_start, lists_first: false, work })
        };
        // Checks and the leader's jobs take turns.
        let may_check = may_begin && may_delete;
        order.job = checks.as_deref_mut().filter(|it| may_check && !it.had_turn).and_then(next_check);
        if leads {
            let sealed_end = progress.files.last().map(|active| active.base_offset).unwrap_or_default();
            let situation = Situation {
                now,
                progress,
                config: &self.config,
                yields_to_queues: self.config.yields_to_queues(&self.topic),
                interval_ms: conditions.upload_interval_ms,
                epoch,
                log_start,
                wanted_to: evictable(progress.stable.min(sealed_end)).unwrap_or_default(),
                open_transaction: live.producers.oldest_open_producer().zip(live.producers.oldest_open_ms()),
            };
            let schedule =
                live.tier_schedule.get_or_insert_with(|| Box::new(TierSchedule::new(leadership, &situation)));
            schedule.observe(&situation, checks.as_ref().is_some_and(|checks| checks.has_missing()));
            if may_begin && order.job.is_none() {
                order.job = schedule.next(&situation);
            }
            schedule.report(now, &mut order.status);
        }
        if let Some(checks) = checks {
            order.job = order.job.or_else(|| may_check.then(|| next_check(checks))?);
            checks.had_turn =
                order.job.map_or(checks.had_turn, |job| matches!(job.work, TierWork::Check { .. }));
            checks.report(conditions.checks_before_delete, &mut order.status);
        }
        order
    }

    /// Limits a leader's eviction to the files that its followers have copied.
    fn keep_files_for_followers(
        &mut self,
        now: Now,
        progress: &TierProgress,
        order: &mut TierOrder,
        shard: &ShardState,
    ) {
        let Partition { state: ReplicaState::OpenReplica(live), placement, .. } = self else { return };
        let mut followers = live.followers();
        followers.retain(|follower| {
            let is_up = placement.nodes.get(&follower.replica).is_some_and(|node| !shard.down.contains(node));
            // A follower that waits for a damaged entry can start a new log after it, once the leader has evicted that file.
            is_up && !live.full_disks.is_full(follower.replica) && !live.replica.is_blocked(follower.replica)
        });
        let Some(schedule) = &mut live.tier_schedule else { return };
        schedule.eviction_hold.observe(now.mono_ms, &followers);
        if let Some((wanted, applied)) = order.evict {
            let allowed = schedule.eviction_hold.limit(&progress.files, wanted);
            order.evict = (allowed > first_on_disk(progress)).then_some((allowed, applied));
        }
    }

    /// A check says something about the bucket, so its result outlasts elections.
    fn check_done(&mut self, now: Now, job: &TierJob, result: Result<TierDone, TierFailure>) {
        let incarnation = self.incarnation;
        let Some(live) = self.live_mut().filter(|_| job.leadership.0 == incarnation) else { return };
        let Some(checks) = &mut live.remote_checks else { return };
        match (job.work, result) {
            (TierWork::Check { from, to: wanted_to, cause, .. }, Ok(TierDone::Checked { to, defects })) => {
                // One missing object suggests more, which a sweep finds.
                if checks.finish(now, cause, (from..to, to < wanted_to), defects) {
                    live.tier_schedule.iter_mut().for_each(|schedule| schedule.sweep_within(now, 0));
                }
            }
            (_, Err(failure)) => checks.fail(now, failure),
            (work, Ok(done)) => unreachable!("{work:?} has ended with {done:?}"),
        }
    }

    fn job_done(
        &mut self,
        now: Now,
        job: &TierJob,
        result: Result<TierDone, TierFailure>,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        let Some(live) = self.live().filter(|live| job.leadership == (self.incarnation, live.replica.term()))
        else {
            return;
        };
        let Some(schedule) = live.tier_schedule.as_ref().filter(|_| self.writable().is_ok()) else { return };
        let mut expired_to = None;
        let proposed = match result {
            Ok(TierDone::Uploaded { head, .. }) => self.propose_head(now, &head, disk, shard),
            // Retention may have been extended while the job ran.
            Ok(TierDone::Retention { log_start, .. }) if schedule.has_retention_of(&self.config) => {
                expired_to = Some(log_start);
                Ok(())
            }
            _ => Ok(()),
        };
        let Some(live) = self.live_mut() else { return };
        if let (Ok(TierDone::Swept { defects, .. }), Some(checks)) = (&result, &mut live.remote_checks) {
            checks.swept(defects.clone());
        }
        if let Some(schedule) = &mut live.tier_schedule {
            match result {
                Ok(done) if proposed.is_err() => schedule.deferred = Some((*job, done)),
                result => schedule.finish(now, job, result),
            }
        }
        let Some(to) = expired_to else { return };
        let is_by_time = matches!(job.work, TierWork::Retention { older_than: Some(_), .. });
        if is_by_time && self.yields_to_queues() {
            self.hold_expired(to, None);
            if self.expired().is_some()
                && let Some(schedule) = self.live_mut().and_then(|live| live.tier_schedule.as_mut())
            {
                schedule.search_again();
            }
        } else {
            self.delete_when_confirmed(now, Target::LogStart, to, disk, shard);
        }
    }

    fn propose_head(
        &mut self,
        now: Now,
        head: &Head,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) -> Result<(), Refusal> {
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, .. } = self else {
            return Err(Refusal::LeaderNotReady);
        };
        live.reserve(*id, entry_bytes(Head::BYTES), RoomFor::Upkeep, placement, disk)?;
        let proposal = Proposal { kind: Kind::Tiered, count: 0, max_timestamp: -1, payload: head.encode() };
        // It repeats the append time of the entry before, so that an upload does not make its segment younger.
        live.propose(*id, proposal, Now { wall_ms: 0, ..now }, shard).map(drop).ok_or(Refusal::LeaderNotReady)
    }
}

impl OpenReplica {
    /// Applies a committed entry of kind `Tiered`.
    pub(super) fn apply_head(
        &mut self,
        id: PartitionId,
        entry: &Entry,
        shard: &mut ShardState,
    ) -> Result<(), String> {
        let head = Head::decode(&entry.payload)
            .ok_or_else(|| format!("entry {} has an invalid head", entry.index))?;
        shard.outputs.push_back(Output::Tier(id, Box::new(TierOutput::Head(head))));
        if head.log_start > self.log_start.offset() {
            // The entry that moved it is damaged here, and the objects below it are about to be deleted.
            let offset = self.log_start.apply(head.log_start);
            shard.outputs.push_back(Output::SetLogStart { partition: id, offset, applied: entry.index });
        }
        Ok(())
    }
}

fn local_retention(tiering: Tiering, conditions: TierConditions) -> RetentionConfig {
    if !tiering.uploads() {
        return RetentionConfig { retention_ms: -1, retention_bytes: -1 };
    }
    let retention_bytes = if conditions.is_disk_nearly_full { 0 } else { tiering.local_retention_bytes };
    RetentionConfig { retention_ms: tiering.local_retention_ms, retention_bytes }
}

/// After an adoption, this may be below the local start.
pub(super) fn first_on_disk(progress: &TierProgress) -> Offset {
    progress.files.first().map_or(progress.local_start, |file| file.base_offset)
}

/// Whether the active segment holds uploaded records beyond local retention. This seals at most one segment per upload.
fn is_roll_due(progress: &TierProgress, uploaded_to: Offset, local: RetentionConfig, now: Now) -> bool {
    let active = progress
        .files
        .last()
        .filter(|file| !file.sealed && file.base_offset < uploaded_to.min(file.next_offset));
    active.is_some_and(|active| {
        let is_old = local.retention_ms >= 0
            && active.first_append_time.is_some_and(|time| time < now.ago(local.retention_ms));
        let limit = u64::try_from(local.retention_bytes).unwrap_or(u64::MAX);
        is_old || active.bytes > limit.max(EVICTED_SEGMENT_BYTES_MIN)
    })
}
