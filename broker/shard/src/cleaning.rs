//! Compacted logs: reports their progress to the state machine, and starts the cleaner on what that orders.
//!
//! A log has one activity at a time: a run of the cleaner, or a fetch of records that it lacks (`clean_fetches.rs`).

use std::collections::BTreeSet;
use std::ops::Bound;

use caudal_broker_base::ids::{Index, Offset, PartitionId, ReplicaId};
use caudal_broker_base::mark;
use caudal_broker_log::{CleanError, CleanPlan, CleanProgress, CleanWriter, Fatal, OffsetRange, paths};
use caudal_broker_node::{CleanOrder, CleanOutput, LogEvent, Now};
use caudal_broker_state::TopicConfig;
use caudal_proto::peer;

use super::clean_fetches::Fetch;
use super::{OpenLog, Shard, ShardEffect};
use crate::cleaner::CleanTask;
use crate::limits::{CLEAN_FILE_BYTES, CLEAN_FILES_PER_RETENTION, CLEAN_LOOKS_PER_SECOND, CLEAN_RETRY_TICKS};

/// A result of another thread's work on clean files.
#[derive(Debug)]
pub enum CleanStep {
    /// A run has completed a file, and goes on.
    Installed,
    /// A run has ended.
    Cleaned { number: u64, result: Result<(), CleanError> },
    /// The replica's own discarded logs have been searched for records that it lacks.
    Searched { own: ReplicaId, range: peer::CleanRange },
    /// Records from another replica are written.
    Stored { number: u64, result: Result<Box<CleanWriter>, CleanError> },
}

/// The compaction of a shard's logs.
#[derive(Default)]
pub(super) struct CompactedLogs {
    /// The logs that are looked at in turn. It may contain closed ones.
    pub(super) all: BTreeSet<PartitionId>,
    last_looked_at: Option<PartitionId>,
    /// The logs that are fetching records. It may contain closed ones.
    pub(super) fetching: BTreeSet<PartitionId>,
    /// The number of the last activity.
    pub(super) activities: u64,
    pub(super) fatal: Option<Fatal>,
}

/// The compaction of one log.
#[derive(Default)]
pub(super) struct Cleaning {
    pub(super) order: CleanOrder,
    /// The offset after the records that are committed, and synced here.
    durable_end: Offset,
    /// The same for an entry that is not synced yet.
    unsynced: Option<(Index, Offset)>,
    pub(super) activity: Activity,
    /// Whether the cleaner was told to take its reserve of disk space.
    has_reserved: bool,
    /// The tick until which no fetch begins.
    pub(super) retry_fetch_at: u64,
    /// Why the last activity failed, and the tick until which no run begins.
    pub(super) failure: Option<(String, u64)>,
    /// Whether the last activity failed for lack of disk space.
    pub(super) lacks_room: bool,
    /// The tick at which offsets that no replica had are requested again.
    pub(super) retry_lost_at: u64,
    /// Lost offsets that an operator has given up and that no clean file covers yet, in descending order.
    pub(super) skips: Vec<OffsetRange>,
}

#[derive(Default)]
pub(super) enum Activity {
    #[default]
    None,
    Run(u64),
    Fetch(Box<Fetch>),
}

impl OpenLog {
    pub(super) fn clean_progress(&self, now: Now) -> CleanProgress {
        let CleanOrder { tombstones_to, ids_to, .. } =
            self.cleaning.as_ref().map(|cleaning| cleaning.order).unwrap_or_default();
        self.log.clean_progress(now.ago(self.config.compaction.delete_retention_ms), tombstones_to, ids_to)
    }
}

impl Shard {
    /// Called when a log opens.
    pub(super) fn note_compacted(&mut self, partition: PartitionId, open: &OpenLog) {
        if open.config.compacts || open.log.has_clean_range() {
            self.compacted.all.insert(partition);
            // What was reported for the log that it replaces no longer holds.
            self.effects.push_back(ShardEffect::CleanerStuck { partition, text: None });
        }
    }

    pub(super) fn has_clean_files(&self, partition: PartitionId) -> bool {
        let names = self.fs.list(&paths::partition_home(&self.root, partition)).unwrap_or_default();
        names.iter().any(|name| paths::clean_number(name).is_some())
    }

    /// Called once a second. With many compacted logs, they take turns.
    pub(super) fn look_at_compacted(&mut self, now: Now) {
        let CompactedLogs { all, last_looked_at, .. } = &mut self.compacted;
        let after = last_looked_at.map_or(Bound::Unbounded, Bound::Excluded);
        let due: Vec<PartitionId> =
            all.range((after, Bound::Unbounded)).take(CLEAN_LOOKS_PER_SECOND).copied().collect();
        *last_looked_at = due.last().copied().filter(|last| Some(last) != all.last());
        for partition in due {
            self.look_at_cleaning(now, partition);
        }
        self.expire_fetches(now);
    }

    /// Reports the state of a log's clean files. The state machine responds with an order if the partition is compacted.
    pub(super) fn look_at_cleaning(&mut self, now: Now, partition: PartitionId) {
        let Some(open) = self.logs.get_mut(&partition) else {
            self.compacted.all.remove(&partition);
            return;
        };
        if open.config.compacts {
            open.log.roll_if_old(&now);
            if open.log.has_work() {
                self.touched.insert(partition);
            }
        }
        let progress = open.clean_progress(now);
        if self.is_closed_sole_replica(partition) {
            progress.missing.iter().for_each(|range| self.give_up_missing(partition, *range, true));
        }
        self.log_event(now, partition, LogEvent::Cleaning(Box::new(progress)));
    }

    pub(super) fn clean_output(&mut self, now: Now, partition: PartitionId, output: CleanOutput) {
        match output {
            CleanOutput::Order(order) => self.follow_order(now, partition, order),
            CleanOutput::Requested(source) => self.fetch_requested(now, partition, source),
            CleanOutput::Read { to, first, next, can_wait } => {
                self.read_clean_range(now, partition, to, (first, next), can_wait);
            }
            CleanOutput::Received { from, range } => self.fetch_received(now, partition, from, range),
            CleanOutput::Skip(ranges) => self.skip_lost(now, partition, ranges),
        }
    }

    fn follow_order(&mut self, now: Now, partition: PartitionId, order: CleanOrder) {
        let Some(open) = self.logs.get_mut(&partition) else { return };
        self.compacted.all.insert(partition);
        let cleaning = open.cleaning.get_or_insert_default();
        cleaning.order = order;
        for pending in [cleaning.unsynced.take(), Some((order.applied, order.committed))] {
            match pending {
                Some((index, end)) if index <= open.log.synced() => cleaning.durable_end = end,
                _ => cleaning.unsynced = cleaning.unsynced.or(pending),
            }
        }
        open.log.set_compacted();
        if order.differs {
            mark!("cleaner: the records differ from those of the majority");
            tracing::error!(%partition, "the compacted records on this broker differ from those of a majority of the replicas; fetching them again");
            open.log.distrust_clean_files();
        }
        open.log.remove_cleaned(order.remove_to, order.applied);
        if open.log.has_work() {
            self.touched.insert(partition);
        }
        let progress = open.clean_progress(now);
        if !progress.lost.is_empty() {
            open.log.set_abandoned(self.node.repair_peers(partition).abandoned);
        }
        match progress.missing.is_empty() {
            true => self.begin_run(now, partition, &progress),
            false => self.begin_fetch(now, partition, &progress),
        }
        self.report_stuck(partition, &progress);
    }

    fn begin_run(&mut self, now: Now, partition: PartitionId, progress: &CleanProgress) {
        let Some(open) = self.logs.get_mut(&partition) else { return };
        let Some(cleaning) = open.cleaning.as_mut().filter(|it| matches!(it.activity, Activity::None)) else {
            return;
        };
        let clean_to = cleaning.order.clean_to.max(progress.clean_to).max(progress.clean_end);
        // Cleaning that was ordered before the topic became tiered may need records that are no longer local.
        let has_work = progress.has_work(clean_to) && open.log.start().head.is_none();
        if !has_work {
            cleaning.failure = None;
            if std::mem::replace(&mut cleaning.has_reserved, true) {
                return;
            }
        }
        let is_paused = cleaning.failure.as_ref().is_some_and(|(_, until)| self.ticks < *until);
        // A power failure must not take a record after it has replaced older ones.
        if has_work && (is_paused || clean_to > cleaning.durable_end.max(progress.clean_end)) {
            return;
        }
        self.compacted.activities += 1;
        cleaning.activity = Activity::Run(self.compacted.activities);
        let reserve = Some(paths::clean_reserve_path(&self.root));
        let plan = CleanPlan { clean_to, reserve, ..plan(&open.config, progress, now) };
        let parts = (open.log.reader(), open.log.clean_writer(progress.log_start, plan));
        let dirty_percent =
            dirty_percent(&open.config, progress, now) + 100 * u64::from(self.full.contains_key(&partition));
        let task =
            CleanTask::new((partition, self.compacted.activities), parts, progress.map_from(), dirty_percent);
        let task = if has_work { task } else { task.only_reserving() };
        self.effects.push_back(ShardEffect::Clean(Box::new(task)));
    }

    pub(super) fn clean_step(&mut self, now: Now, partition: PartitionId, step: CleanStep) {
        match step {
            CleanStep::Installed => {}
            CleanStep::Searched { own, range } => {
                return self.own_discarded_scanned(now, partition, own, range);
            }
            CleanStep::Cleaned { result: Err(CleanError::Fatal(fatal)), .. }
            | CleanStep::Stored { result: Err(CleanError::Fatal(fatal)), .. } => {
                return self.compacted.fatal = Some(fatal);
            }
            CleanStep::Cleaned { number, result } => {
                let Some(cleaning) = self.cleaning(partition) else { return };
                if matches!(cleaning.activity, Activity::Run(current) if current == number) {
                    self.end_activity(partition, result);
                }
            }
            CleanStep::Stored { number, result } => {
                if self.fetch_stored(now, partition, number, result) {
                    return;
                }
            }
        }
        self.effects.push_back(ShardEffect::Mended { partition });
        self.look_at_cleaning(now, partition);
    }

    pub(super) fn cleaning(&mut self, partition: PartitionId) -> Option<&mut Cleaning> {
        self.logs.get_mut(&partition)?.cleaning.as_deref_mut()
    }

    pub(super) fn end_activity(&mut self, partition: PartitionId, result: Result<(), CleanError>) {
        let until = self.ticks + CLEAN_RETRY_TICKS;
        self.compacted.fetching.remove(&partition);
        if let Some(cleaning) = self.cleaning(partition) {
            cleaning.activity = Activity::None;
            // A fetch is what repairs the damage that a run has met.
            cleaning.retry_fetch_at =
                if matches!(result, Ok(()) | Err(CleanError::Read(_))) { 0 } else { until };
            cleaning.lacks_room = matches!(result, Err(CleanError::NoSpace));
            cleaning.failure = result.err().map(|error| (error.to_string(), until));
        }
    }

    /// Tells operators why a log is not being cleaned, if that has changed.
    fn report_stuck(&mut self, partition: PartitionId, progress: &CleanProgress) {
        let Some(open) = self.logs.get(&partition) else { return };
        let unconfirmed = progress.unconfirmed.first().map(|range| {
            format!(
                "offsets {} to {} are damaged or missing here, and a replica that may have them has not responded: the \
                 request is retried; start any broker that is down",
                range.first, range.last
            )
        });
        let exception = if progress.abandoned.is_empty() {
            ""
        } else {
            ", except perhaps on a stopped broker that is leaving"
        };
        let lost = progress.lost.first().map(|range| {
            format!(
                "offsets {} to {} are damaged or missing on every replica{exception}: give these records up with {}{}",
                range.first, range.last, open.accept_loss_command(partition), self.discarded_advice(partition)
            )
        });
        let failure = || open.cleaning.as_ref()?.failure.as_ref().map(|(why, _)| why.clone());
        let text = unconfirmed.or(lost).or_else(failure);
        if open.log.set_stuck(text.as_deref()) {
            self.effects.push_back(ShardEffect::CleanerStuck { partition, text });
        }
    }
}

/// The plan for the clean files of a topic, without anything that depends on the activity.
pub(super) fn plan(config: &TopicConfig, progress: &CleanProgress, now: Now) -> CleanPlan {
    let retention_ms = config.retention_ms.filter(|_| config.deletes);
    // A file ends when the next batch might not fit. On a full disk, the one file in the reserve must still replace a segment.
    let batch_bytes = config.max_message_bytes as u64;
    let has_large_batches = batch_bytes > TopicConfig::message_bytes_limit(config.segment_bytes);
    CleanPlan {
        file_bytes: config.segment_bytes.min(CLEAN_FILE_BYTES)
            + if has_large_batches { batch_bytes } else { 0 },
        file_ms: retention_ms.map_or(i64::MAX, |ms| (ms / CLEAN_FILES_PER_RETENTION).max(1000)),
        held_ms: config.compaction.held_ms(config.id_window_ms()),
        ids_expired_ms: now.ago(config.id_window_ms()),
        ids_to: progress.ids_to,
        clean_to: progress.clean_to,
        tombstones_to: progress.tombstones_to,
        ..CleanPlan::default()
    }
}

/// The dirty share of a log, plus 100 if its maximum lag has passed.
fn dirty_percent(config: &TopicConfig, progress: &CleanProgress, now: Now) -> u64 {
    let dirty: u64 = progress.dirty.iter().map(|segment| segment.bytes).sum();
    let oldest = progress.dirty.first().and_then(|segment| segment.first_append_time);
    let is_overdue = oldest.is_some_and(|time| time <= now.ago(config.compaction.max_lag_ms));
    dirty * 100 / (dirty + progress.clean_bytes).max(1) + 100 * u64::from(is_overdue)
}
