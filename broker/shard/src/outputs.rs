//! Carries out the state machine's outputs on the logs.

use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset, PartitionId, Term};
use caudal_broker_base::mark;
use caudal_broker_log::{Entry, Fatal, Job, MetaChange, MetaField, PartitionMeta, Truncation, Voters};
use caudal_broker_node::{Effect, LogEvent, Now, Output};
use caudal_display::duration::show_duration;
use caudal_proto::name::GroupName;

use super::opening::{ReplicaToOpen, Successor};
use super::reading::{LogRead, Work};
use super::records::Topic;
use super::{Owner, Shard, ShardEffect, Snapshotting, Unsynced, log_config};
use crate::limits::{DISK_STALL_TICKS, TICK_MS};

impl Shard {
    pub(super) fn carry_out(&mut self, now: Now, output: Output) -> Result<(), Fatal> {
        self.sync_before_recovery(&output)?;
        match output {
            Output::Persist { partition, incarnation, ready, entries, hard_state } => {
                self.persist(now, partition, incarnation, ready, &entries, hard_state)?;
            }
            Output::Guard(partition) => self.guard(partition),
            Output::Unmark(partition) => self.change(partition, MetaField::Marked(Term(0))),
            Output::Sync(partition) => self.sync(partition),
            Output::Effect(effect) => self.pass_on(effect),
            Output::Read { partition, incarnation, from, to, can_wait } => {
                self.read(partition, from, to, Work::CatchUp { incarnation, can_wait });
            }
            Output::RepairMessage(partition, message) => self.repair_message(now, partition, *message),
            Output::Hold { partition, has_leader } => self.hold_for_recovery(now, partition, has_leader),
            Output::TailConfirmed(partition) => self.change(partition, MetaField::DoubtfulTail(false)),
            Output::Clean(partition, output) => self.clean_output(now, partition, output),
            Output::Tier(partition, output) => self.tier_output(now, partition, *output),
            Output::RestartLog { partition, term, vote, snapshot } => {
                self.restart_log(partition, term, vote, snapshot)
            }
            Output::Commit { partition, index } => self.change(partition, MetaField::Commit(index)),
            Output::Conf { partition, applied, voters } => self.keep_voters(partition, applied, voters),
            Output::Open { partition, replica, voters, only, successor, adopts, config, topic } => {
                let replica = ReplicaToOpen { replica, voters, only, successor, adopts, adopted: None };
                self.logs.assign(partition, Topic { name: topic, config });
                self.open(now, partition, replica);
            }
            Output::WasDurable(partition, index) => {
                self.change(partition, MetaField::Durable { index, term: Term(0) })
            }
            Output::Reopen { partition } => self.reopen(now, partition),
            Output::Closed { partition, why } => tracing::error!(%partition, %why, "the partition is closed"),
            Output::Configure { partition, config } => {
                self.logs.configure(&partition, &config);
                if let Some(open) = self.logs.get_mut(&partition) {
                    open.log.set_config(log_config(&config));
                    open.log.use_journal(!config.is_paced());
                    open.config = Arc::clone(&config);
                    self.tiered.note(partition, open);
                    self.look_at_segments(now, partition);
                }
                self.effects.push_back(ShardEffect::Configured { partition, config });
            }
            Output::Verify(partition) => self.verify(partition),
            Output::Delete { partition, replica, is_replaced } => {
                self.delete(partition, replica, if is_replaced { Successor::Here } else { Successor::None });
                self.logs.forget_if_absent(&partition);
            }
            Output::RemoveLeftovers(catalog) => {
                self.remove_leftovers(&catalog);
                self.report_deleted_replicas(now);
            }
            Output::SetLogStart { partition, offset, applied } => {
                self.set_log_start(partition, offset, applied)
            }
            Output::Snapshot { partition, index, term, data, cut } => {
                let before =
                    self.logs.get(&partition).map_or(Index(0), |open| Index(open.meta.snapshot_index));
                self.snapshots.insert(partition, Snapshotting { index, term, before, cut });
                self.job(Owner::Snapshot(partition), Job::Snapshot { partition, index, term, data });
            }
            Output::DiskStalled(is_stalled) => log_stall(is_stalled),
            Output::OffsetsExpired { group, offsets, retention_ms } => {
                log_expiry(&group, offsets, retention_ms)
            }
        }
        Ok(())
    }

    /// While a start replays the control log, a deleted replica is skipped, because the command that deletes it follows. One that
    /// is still assigned afterwards is lost.
    fn report_deleted_replicas(&mut self, now: Now) {
        let mut lost = self.deleted.clone();
        lost.retain(|partition, deleted| {
            self.node.assigned_replica(*partition).is_some_and(|it| it <= *deleted)
        });
        for partition in lost.into_keys() {
            let why =
                "this broker has deleted the replica, but the cluster metadata still lists it".to_owned();
            self.log_event(now, partition, LogEvent::Lost { why, durable: Index(0), term: Term(0) });
        }
    }

    /// These outputs close a log, and may open it again from the disk.
    fn sync_before_recovery(&self, output: &Output) -> Result<(), Fatal> {
        match output {
            Output::Reopen { partition }
            | Output::RestartLog { partition, .. }
            | Output::Delete { partition, is_replaced: true, .. }
            | Output::Open { partition, .. } => {
                self.logs.get(partition).map_or(Ok(()), |open| open.log.sync_journaled())
            }
            _ => Ok(()),
        }
    }

    fn pass_on(&mut self, effect: Effect) {
        if let Effect::Publish { partition, view } = &effect
            && let Some(open) = self.logs.get(partition)
        {
            open.tail.publish(view.committed, view.ready);
        }
        self.effects.push_back(ShardEffect::Machine(effect));
    }

    fn guard(&mut self, partition: PartitionId) {
        let Some(open) = self.logs.get_mut(&partition) else { return };
        open.meta_round = self.rounds + 1;
        self.written_ends.begin(partition, (open.written.1, open.written.0));
        self.change(partition, MetaField::Guarded { written_ends: self.written_ends.id() });
    }

    fn sync(&mut self, partition: PartitionId) {
        if let Some(open) = self.logs.get_mut(&partition) {
            open.sync_to = open.log.last().0;
            self.touched.insert(partition);
        }
    }

    /// Stores the voters. The state machine learns of it when the round that writes them is done.
    fn keep_voters(&mut self, partition: PartitionId, applied: Index, voters: Voters) {
        self.change(partition, MetaField::Conf { applied, voters });
        if let Some(open) = self.logs.get_mut(&partition) {
            // New replicas may wait for entries that are damaged here.
            open.log.try_repairs_again();
            open.confs.push_back((self.rounds + 1, applied));
            self.touched.insert(partition);
        }
    }

    pub(super) fn work_on(&mut self, partition: PartitionId, work: Work) {
        self.read(partition, Index(0), Index(0), work);
    }

    /// Reads entries from `from` up to `to` on another thread.
    fn read(&mut self, partition: PartitionId, from: Index, to: Index, work: Work) {
        if let Some(open) = self.logs.get(&partition) {
            let reader = open.log.reader();
            self.effects.push_back(ShardEffect::Read(Box::new(LogRead {
                partition,
                from,
                to,
                reader,
                work,
                move_rate: None,
                write_credit: Arc::clone(&open.write_credit),
            })));
        }
    }

    fn persist(
        &mut self,
        now: Now,
        partition: PartitionId,
        incarnation: u64,
        ready: u64,
        entries: &[Entry],
        hard_state: Option<(Term, u64)>,
    ) -> Result<(), Fatal> {
        if let Some((term, vote)) = hard_state {
            self.change(partition, MetaField::HardState { term, vote });
        }
        let Some(open) = self.logs.get_mut(&partition) else { return Ok(()) };
        if self.repairs.is_reopening(partition) {
            return Ok(());
        }
        if hard_state.is_some() {
            open.meta_round = self.rounds + 1;
        }
        if let Some(first) = entries.first().filter(|first| first.index <= open.log.last().0) {
            open.tail.withdraw();
            // Entries that a later leader truncates are no longer waited for.
            for unsynced in &mut open.unsynced {
                unsynced.last = unsynced.last.min(first.index.prev());
            }
            // Any other entry proves that those which it replaces were never committed.
            let keeps_records = first.replaces_damage() && !partition.topic.holds_state();
            let must_be_intact = open.meta.can_be_quarantined(partition);
            if !open.log.truncate(first.index, Truncation { must_be_intact, keeps_records })? {
                mark!("quarantine: a truncation finds damage");
                self.begin_quarantine(now, partition);
                return Ok(());
            }
        }
        open.log.append(entries)?;
        open.write_credit.earn(entries.iter().map(|entry| entry.payload.len() as u64).sum());
        self.indexing.add(entries);
        let last = entries.last().map_or(Index(0), |entry| entry.index);
        open.unsynced.push_back(Unsynced { incarnation, ready, last, meta_round: open.meta_round });
        if open.meta_round > self.rounds || open.has_unwritten() {
            self.touched.insert(partition);
        }
        if open.log.is_keeping_records() {
            mark!("discarded: loss entries truncate records that may have been acknowledged");
            self.forget_discarded(partition);
        }
        self.tell_written(now, partition);
        self.tell_of_full(now, partition);
        Ok(())
    }

    /// Reports to the state machine how far the log is written, if that has changed.
    pub(super) fn tell_written(&mut self, now: Now, partition: PartitionId) {
        let Some(open) = self.logs.get_mut(&partition) else { return };
        let (index, term) = open.log.last_written();
        if (index, term) != open.written {
            open.written = (index, term);
            if open.meta.guarded {
                self.written_ends.note(partition, (term, index));
            }
            self.log_event(now, partition, LogEvent::Written { index, term });
        }
    }

    pub(super) fn set_log_start(&mut self, partition: PartitionId, offset: Offset, applied: Index) {
        if let Some(open) = self.logs.get_mut(&partition) {
            open.log.set_log_start(offset, applied);
            self.touched.insert(partition);
        }
    }

    /// Adds a change to the next round, and to this shard's copy of the record.
    pub(super) fn change(&mut self, partition: PartitionId, what: MetaField) {
        let change = MetaChange { partition, what };
        if let Some(open) = self.logs.get_mut(&partition) {
            note(&mut open.meta, &change);
        }
        self.gathering.meta.push(change);
    }

    pub(super) fn job(&mut self, owner: Owner, job: Job) {
        self.gathering.jobs.push(job);
        self.owners.push(owner);
    }
}

fn log_expiry(group: &GroupName, offsets: usize, retention_ms: Option<i64>) {
    let Some(retention_ms) = retention_ms else {
        return tracing::warn!(
            %group,
            offsets,
            "the offsets of a group have expired, because it was unused for over a week, and other groups need the space: \
             raise max_group_bytes to keep more"
        );
    };
    tracing::info!(
        %group,
        offsets,
        "the offsets of a group have expired, because it was unused for {}: raise offset_retention to keep them longer",
        show_duration(retention_ms)
    );
}

fn log_stall(is_stalled: bool) {
    if !is_stalled {
        return tracing::info!("the disk is completing writes again");
    }
    tracing::warn!(
        "the disk has not finished a write for {} ms: handing leadership over to other brokers where possible",
        DISK_STALL_TICKS * TICK_MS
    );
}

/// Applies a change that is sent to the meta log to the shard's copy of the record.
pub(super) fn note(meta: &mut PartitionMeta, change: &MetaChange) {
    match PartitionMeta::after(Some(meta.clone()), change) {
        Ok(changed) => *meta = changed,
        Err(error) => tracing::error!(%error, "a change that the meta log will reject"),
    }
}
