//! Opens, creates and deletes the logs of a shard's replicas.

use std::path::Path;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset, PartitionId, ReplicaId, Term};
use caudal_broker_log::{
    Discard, Epoch, Fs, Job, Log, LogConfig, LogStart, MARK_UNKNOWN, MetaChange, MetaField, OpenError,
    PartitionMeta, Provenance, Recovered, UncommittedTail, Voters,
};
use caudal_broker_node::consensus::{FIRST_INDEX, FOUNDING_TERM};
use caudal_broker_node::{Input, LogEvent, Now};
use caudal_broker_state::{SuccessorReplica, TopicConfig};
use caudal_broker_tiered::Adopted;

use super::adoption::{Adoption, start_after};
use super::discards::provenance_of;
use super::records::{Found, LogState, Topic};
use super::replica_start::replica_start;
use super::{Creating, OpenLog, Owner, Shard, ShardEffect, log_config};
use crate::limits::STATE_SEGMENT_BYTES;

/// A replica whose log is to be opened or created.
pub(super) struct ReplicaToOpen {
    pub(super) replica: ReplicaId,
    /// All voters of the partition when it was created; empty for a replica that starts from a leader's snapshot.
    pub(super) voters: Vec<u64>,
    /// Whether it is the only replica, so that no other broker relies on its votes and acknowledgements.
    pub(super) only: bool,
    /// Set if it takes over another replica's log, or goes on without one.
    pub(super) successor: Option<SuccessorReplica>,
    /// The epoch in which a successor has yet to adopt the partition's objects.
    pub(super) adopts: Option<Epoch>,
    pub(super) adopted: Option<Adopted>,
}

impl ReplicaToOpen {
    /// A successor after its adoption.
    pub(super) fn adopter(successor: SuccessorReplica, adopted: Option<Adopted>) -> ReplicaToOpen {
        let (replica, successor) = (successor.replica, Some(successor));
        ReplicaToOpen { replica, voters: vec![replica.0], only: false, successor, adopts: None, adopted }
    }

    /// Where its log begins if it is created.
    fn start(&self, partition: PartitionId) -> LogStart {
        match (self.successor, &self.adopted) {
            // A replica without voters waits for a leader, whose snapshot tells it where to begin.
            _ if self.voters.is_empty() => LogStart::genesis(partition, Index(1), Term(0)),
            (None, _) => LogStart::genesis(partition, FIRST_INDEX, FOUNDING_TERM),
            (Some(successor), Some(adopted)) => start_after(partition, successor.term, adopted),
            (Some(SuccessorReplica { term, resume_at, .. }), None) => LogStart {
                next_offset: resume_at,
                log_start: resume_at,
                ..LogStart::genesis(partition, FIRST_INDEX, term.max(FOUNDING_TERM))
            },
        }
    }
}

/// What follows a replica that is deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Successor {
    /// The partition has been deleted, or other brokers have verified copies of it.
    None,
    /// Another replica on this broker, which has yet to copy the records.
    Here,
}

/// A function that opens a log.
type OpenLogBy =
    fn(Arc<dyn Fs>, &Path, PartitionId, &PartitionMeta, LogConfig) -> Result<Recovered, OpenError>;

impl Shard {
    /// Opens a log that existed at the start, or creates one.
    pub(super) fn open(&mut self, now: Now, partition: PartitionId, to_open: ReplicaToOpen) {
        let start = to_open.start(partition);
        let ReplicaToOpen { replica, voters, only, successor, adopts, adopted } = to_open;
        let held = self.logs.state(&partition).replica();
        if self.deleted.get(&partition).copied().max(held.filter(|held| *held != replica)) >= Some(replica) {
            // This is an old command of the control log: the one that deletes the replica follows.
            return;
        }
        if held == Some(ReplicaId(0)) {
            return self.open_orphan(now, partition, (replica, only));
        }
        if let Some((successor, epoch)) = successor.zip(adopts).filter(|_| held != Some(replica)) {
            return self.begin_adoption(Adoption { partition, replica, epoch }, successor);
        }
        if let Some(before) = held.filter(|held| *held < replica) {
            if let Some(successor) = successor.filter(|successor| successor.of == Some(before)) {
                return self.take_over(now, partition, (successor, adopted));
            }
            // The command that deleted it is older than the snapshot that this start began with.
            self.delete(partition, before, Successor::Here);
        }
        match self.logs.take_found(&partition).map(|Found { meta, log }| (meta, log)) {
            Some((meta, Ok(recovered))) => self.opened(now, partition, meta, recovered),
            Some((meta, Err(error))) if !matches!(error, OpenError::NotMade { .. }) => {
                self.open_failed(now, partition, &meta, &error);
                // The record stays until the replica is deleted.
                self.logs.set(partition, LogState::found(meta, Err(error)));
            }
            // Local retention may have left no entry below the durable mark, but later ones may have been acknowledged.
            Some((meta, Err(error))) if !meta.head.is_empty() => {
                let why = "the local segments of this tiered replica are missing".to_owned();
                let lost = LogEvent::Lost { why, durable: Index(meta.durable_index), term: Term(meta.term) };
                self.log_event(now, partition, lost);
                self.logs.set(partition, LogState::found(meta, Err(error)));
            }
            // Replicas that are older than this broker's records may have existed here.
            None if partition != PartitionId::CONTROL && replica < self.control => {
                let why = "this broker lost its data, including all of this replica".to_owned();
                self.log_event(now, partition, LogEvent::Lost { why, durable: Index(0), term: Term(0) });
            }
            recorded => {
                let voters = Voters { voters, ..Voters::default() };
                let recorded = recorded.map(|(meta, _)| meta);
                let creating =
                    Creating { replica, start, voters, made: false, no_room: false, told: false, recorded };
                self.logs.set(partition, LogState::Creating(Box::new(creating)));
                self.job(
                    Owner::Create(partition, replica),
                    Job::Create { partition, start, producers: Vec::new() },
                );
            }
        }
    }

    pub(super) fn open_failed(
        &mut self,
        now: Now,
        partition: PartitionId,
        meta: &PartitionMeta,
        error: &OpenError,
    ) {
        self.repairs.remove(partition);
        let why = error.to_string();
        let event = match error {
            OpenError::Missing { durable, .. }
            | OpenError::State { durable, .. }
            | OpenError::Snapshot { durable, .. } => {
                LogEvent::Lost { why, durable: *durable, term: Term(meta.term) }
            }
            _ => LogEvent::OpenFailed(why),
        };
        self.log_event(now, partition, event);
    }

    /// Opens a new log whose creation was recorded.
    pub(super) fn created(&mut self, now: Now, partition: PartitionId, replica: ReplicaId) {
        // Another replica may be created where this one was deleted.
        if self.logs.creating_mut(&partition).is_none_or(|creating| creating.replica != replica) {
            return;
        }
        let Some(creating) = self.logs.take_creating(&partition) else { return };
        let what = created_field(&creating);
        let change = MetaChange { partition, what };
        let meta = match creating.recorded.clone().map_or_else(|| PartitionMeta::after(None, &change), Ok) {
            Ok(meta) => meta,
            Err(error) => {
                return self.log_event(now, partition, LogEvent::OpenFailed(error.to_string()));
            }
        };
        // Hundreds may be created at once, and other brokers must hear from this shard meanwhile.
        self.open_by(Log::open_made, now, partition, meta);
    }

    /// Opens a log from the disk while the broker runs.
    pub(super) fn open_again(&mut self, now: Now, partition: PartitionId, meta: PartitionMeta) {
        let is_for_repair = self.repairs.is_reopening(partition);
        self.open_by(Log::open, now, partition, meta);
        if let Some(open) = self.logs.get_mut(&partition) {
            open.log.note_reopened();
        }
        if is_for_repair {
            // Requests may wait for a repair of the previous log.
            self.effects.push_back(ShardEffect::Mended { partition });
        }
    }

    fn open_by(&mut self, open: OpenLogBy, now: Now, partition: PartitionId, meta: PartitionMeta) {
        let of_log = log_config_of(partition, &self.logs.topic(&partition).config);
        match open(Arc::clone(&self.fs), &self.root, partition, &meta, of_log) {
            Ok(recovered) => self.opened(now, partition, meta, recovered),
            Err(error) => {
                self.open_failed(now, partition, &meta, &error);
                self.logs.set(partition, LogState::found(meta, Err(error)));
            }
        }
    }

    pub(super) fn opened(
        &mut self,
        now: Now,
        partition: PartitionId,
        mut meta: PartitionMeta,
        mut recovered: Recovered,
    ) {
        let Topic { name: topic, config } = self.logs.topic(&partition);
        let snapshot = match recovered.state(&*self.fs, &self.root, partition, &meta) {
            Ok(snapshot) => snapshot,
            // If the partition has a majority elsewhere, another replica will replace this one.
            Err(error) => {
                self.open_failed(now, partition, &meta, &error);
                self.logs.set(partition, LogState::found(meta, Err(error)));
                return;
            }
        };
        for range in recovered.damage.iter() {
            tracing::error!(%partition, first = %range.first, last = %range.last, "stored records are damaged and cannot be read; other records are still served");
        }
        if meta.guarded && self.written_ends.is_behind(partition, (recovered.last_term, recovered.last_index))
        {
            // It was closed between a truncation and the write of the new entries.
            meta.marked_term = meta.term;
            self.change(partition, MetaField::Marked(Term(meta.term)));
        }
        if meta.guarded && meta.marked_term > 0 {
            tracing::warn!(%partition, %topic, "unsynced records may have been lost on this broker: the next leader may skip offsets");
        }
        self.quarantine_if_damaged(partition, &mut meta, &mut recovered);
        self.restore_losses(partition, &recovered.log);
        self.verifications.cancel(partition);
        recovered.log.set_config(log_config_of(partition, &config));
        recovered.log.use_journal(!config.is_paced());
        let mut replica_start = match replica_start(partition, &meta, &mut recovered, snapshot) {
            Ok(replica_start) => Box::new(replica_start),
            Err(why) => return self.log_event(now, partition, LogEvent::OpenFailed(why)),
        };
        // The only replica waits for its disk: the missing end may become readable again.
        let may_come_back = recovered.unread_end && meta.is_alone();
        let log = recovered.log;
        // Readers may still have the high watermark of the replica that ran before.
        let tail = UncommittedTail::new(Offset(if meta.guarded { 0 } else { i64::MAX }));
        self.effects.push_back(ShardEffect::Opened {
            partition,
            topic: Arc::clone(&topic),
            config: Arc::clone(&config),
            reader: tail.protect(log.reader()),
        });
        let (written, sequence, start) = (log.last_written(), log.sequence(), log.start());
        let (unsynced, meta_round, sync_to, stage, confs) = Default::default();
        let open = OpenLog {
            log,
            config,
            topic,
            meta,
            unsynced,
            meta_round,
            sync_to,
            stage,
            tail,
            write_credit: Arc::default(),
            confs,
            written,
            sequence,
            start,
            cleaning: None,
        };
        replica_start.clean = open.log.has_clean_range().then(|| open.clean_progress(now));
        self.note_compacted(partition, &open);
        self.tiered.note(partition, &open);
        self.indexing.count_again();
        let missed = replica_start.lost_end && !may_come_back && open.meta.durable_index <= open.written.0.0;
        self.logs.set(partition, LogState::Open(Box::new(open)));
        if missed {
            // The next start may not notice any more that entries are missing.
            self.change(partition, MetaField::Durable { index: Index(MARK_UNKNOWN), term: Term(0) });
        }
        self.tell(now, Input::Opened(partition, replica_start));
        self.tell_damage(partition);
    }

    /// Opens a log again after the partition's state machine has panicked or has found entries lost, or for a repair.
    pub(super) fn reopen(&mut self, now: Now, partition: PartitionId) {
        let Some(open) = self.logs.take_open(&partition) else { return };
        drop((open.tail, open.log));
        self.repairs.cancel(partition);
        self.logs.set(partition, LogState::Reopening(Box::new(open.meta)));
        self.finish_reopening(now, partition);
    }

    fn finish_reopening(&mut self, now: Now, partition: PartitionId) {
        if self.logs.reopening_mut(&partition).is_some()
            && !self.has_pending_work(partition)
            && let Some(meta) = self.logs.take_reopening(&partition)
        {
            self.open_again(now, partition, meta);
        }
    }

    /// Recovers the logs that wait to be reopened or taken over, if nothing can change their files any more.
    pub(super) fn recover_waiting_logs(&mut self, now: Now) {
        for partition in self.logs.changing() {
            self.finish_reopening(now, partition);
            self.continue_take_over(now, partition);
        }
    }

    pub(super) fn delete(&mut self, partition: PartitionId, replica: ReplicaId, successor: Successor) {
        let creating = self.logs.creating_mut(&partition).map(|creating| creating.replica);
        if self.logs.state(&partition).replica().max(creating) > Some(replica) {
            // An old command of the control log, applied again at a start: this replica is newer.
            return;
        }
        if self.logs.adopting_mut(&partition).is_some_and(|adopting| adopting.task.replica <= replica) {
            self.logs.set_adopting(partition, None);
        }
        let deleted = self.deleted.entry(partition).or_insert(replica);
        *deleted = replica.max(*deleted);
        let in_flight =
            self.in_flight.as_ref().is_some_and(|round| round.created.iter().any(|(id, _)| *id == partition));
        let state = self.logs.set(partition, LogState::Absent);
        let provenance = self.provenance(partition, &state);
        let recorded = match state {
            LogState::Creating(creating) => in_flight || creating.recorded.is_some(),
            state => state.replica().is_some(),
        };
        if recorded {
            self.change(partition, MetaField::Removed);
        }
        self.touched.remove(&partition);
        self.unmarked.remove(&partition);
        self.repairs.remove(partition);

        // A state machine's successor gets the whole state from the leader's memory.
        let has_successor = successor == Successor::Here && !partition.topic.holds_state();
        if has_successor || provenance == Provenance::Unreadable {
            self.discard(partition, Discard::Log, provenance);
        } else {
            self.job(Owner::Nobody, Job::RemoveLog { partition });
        }
        self.effects.push_back(ShardEffect::Deleted { partition });
    }

    /// What is known about the log of a replica that is deleted.
    fn provenance(&self, partition: PartitionId, state: &LogState) -> Provenance {
        match state {
            LogState::Found(found) => match &found.log {
                Err(error) if error.is_unread() => Provenance::Unreadable,
                // Without its segments, the clean files of the only replica still hold records that exist nowhere else.
                Err(_) if found.meta.is_alone() && self.has_clean_files(partition) => Provenance::Unreadable,
                Ok(_) | Err(_) => provenance_of(&found.meta),
            },
            LogState::Open(open) => provenance_of(&open.meta),
            LogState::Reopening(meta) => provenance_of(meta),
            LogState::Restarting(restarting) => restarting.provenance(),
            LogState::Absent | LogState::Creating(_) | LogState::TakingOver(_) => Provenance::UNKNOWN,
        }
    }
}

pub(super) fn created_field(creating: &Creating) -> MetaField {
    MetaField::Created {
        replica: creating.replica,
        start: creating.start,
        voters: creating.voters.clone(),
        term: creating.start.prev_term,
    }
}

/// The log of a state machine is cut often, so its segments are small.
pub(super) fn log_config_of(partition: PartitionId, config: &TopicConfig) -> LogConfig {
    if partition.topic.holds_state() {
        return LogConfig { segment_bytes: STATE_SEGMENT_BYTES, ..log_config(config) };
    }
    log_config(config)
}
