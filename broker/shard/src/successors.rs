//! Lets another replica id take over a log: entries that its Raft group lost are given up, the others stay.
//!
//! 1. the log is read from the disk, and files that do not follow it are set aside;
//! 2. a round writes the record that gives the log to the successor, with its id, term, voters, and end;
//! 3. the log is opened, and everything after its end is cut off like a torn tail.
//!
//! A crash before the record is durable leaves the old replica, which is closed or has no leader; after that the successor
//! counts.

use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset, PartitionId, ReplicaId, Term, TopicId};
use caudal_broker_log::{Head, Inherited, Kind, Log, MetaChange, MetaField, PartitionMeta, Recovered};
use caudal_broker_node::{LogEvent, Now};
use caudal_broker_state::SuccessorReplica;
use caudal_broker_tiered::Adopted;

use super::opening::{ReplicaToOpen, Successor, log_config_of};
use super::records::{Found, LogState};
use super::{Shard, adoption, recovered_groups};

/// A log that is being taken over.
pub(super) struct TakeOver {
    successor: SuccessorReplica,
    adopted: Option<Adopted>,
    /// The log's record: the old replica's until the successor's is written.
    meta: PartitionMeta,
    /// The round that writes the record, once it was sent.
    recorded: Option<u64>,
}

impl TakeOver {
    /// The replica that is taking over the log.
    pub(super) fn replica(&self) -> ReplicaId {
        self.successor.replica
    }
}

impl Shard {
    /// Opens a log whose record was lost, now that its replica is known. If no other broker relies on its votes, the replica
    /// goes on with the log. Otherwise it does not take part any more.
    pub(super) fn open_orphan(
        &mut self,
        now: Now,
        partition: PartitionId,
        (replica, only): (ReplicaId, bool),
    ) {
        let Some(Found { mut meta, log: opened }) = self.logs.take_found(&partition) else { return };
        if only || meta.voters.is_some() {
            self.logs.set(partition, LogState::found(meta, opened));
            let successor = SuccessorReplica { replica, of: None, term: Term(0), resume_at: Offset(0) };
            return self.take_over(now, partition, (successor, None));
        }
        meta.replica_id = replica.0;
        match opened {
            Ok(recovered) => self.opened(now, partition, meta, recovered),
            Err(error) => {
                self.open_failed(now, partition, &meta, &error);
                self.logs.set(partition, LogState::found(meta, Err(error)));
            }
        }
    }

    /// Begins to give the log to another replica.
    pub(super) fn take_over(
        &mut self,
        now: Now,
        partition: PartitionId,
        (successor, adopted): (SuccessorReplica, Option<Adopted>),
    ) {
        self.hand_over_damage(partition);
        let open = self.logs.take_open(&partition).map(|open| open.meta);
        let closed = self.logs.take_found(&partition).map(|found| found.meta);
        let moving = self.logs.take_restarting(&partition).map(|restarting| restarting.into_meta(partition));
        let reopening = self.logs.take_reopening(&partition);
        let Some(meta) = open.or(closed).or(moving).or(reopening) else {
            return self.repairs.remove(partition);
        };
        self.touched.remove(&partition);
        self.unmarked.remove(&partition);
        let taking_over = TakeOver { successor, adopted, meta, recorded: None };
        self.logs.set(partition, LogState::TakingOver(Box::new(taking_over)));
        self.continue_take_over(now, partition);
    }

    /// Reads a log that is to be taken over, unless a round or a job might still change its files.
    pub(super) fn continue_take_over(&mut self, now: Now, partition: PartitionId) {
        if self.logs.taking_over_mut(&partition).is_none() || self.has_pending_work(partition) {
            return;
        }
        if let Err(why) = self.record_successor(now, partition) {
            self.logs.take_taking_over(&partition);
            self.repairs.remove(partition);
            self.log_event(now, partition, LogEvent::OpenFailed(why));
        }
    }

    fn record_successor(&mut self, now: Now, partition: PartitionId) -> Result<(), String> {
        let config = log_config_of(partition, &self.logs.topic(&partition).config);
        let waiting = self.logs.taking_over_mut(&partition).filter(|it| it.recorded.is_none());
        let Some(taking_over) = waiting else { return Ok(()) };
        let recovered =
            match Log::open(Arc::clone(&self.fs), &self.root, partition, &taking_over.meta, config) {
                Ok(recovered) => recovered,
                Err(error) => {
                    // The next recovery must know that the files could not be read.
                    let why = error.to_string();
                    let state = LogState::found(taking_over.meta.clone(), Err(error));
                    self.logs.set(partition, state);
                    return Err(why);
                }
            };
        recovered.end_here(&*self.fs).map_err(|error| error.to_string())?;
        let mut inherited = inherited(&taking_over.successor, &taking_over.meta, &recovered);
        if let Some(adopted) = adoption::merge(taking_over.adopted, &mut inherited, &recovered)
            .map_err(|error| error.to_string())?
        {
            self.replace_survivor(now, partition, recovered, inherited.term, adopted);
            return Ok(());
        }
        let mut changes = vec![MetaField::Inherited(Box::new(inherited))];
        if partition.topic == TopicId::GROUPS && taking_over.successor.of.is_some() {
            let log = (partition, &taking_over.meta, &recovered);
            let written =
                recovered_groups::write_snapshot((&*self.fs, &self.root), log, &inherited, now.wall_ms);
            changes.push(written.map_err(|error| error.to_string())?);
        }
        self.gathering.releases.push(partition);
        // The changes of one round become one record.
        for change in changes.into_iter().map(|what| MetaChange { partition, what }) {
            taking_over.meta = PartitionMeta::after(Some(taking_over.meta.clone()), &change)
                .map_err(|error| error.to_string())?;
            self.gathering.meta.push(change);
        }
        taking_over.recorded = Some(self.rounds + 1);
        Ok(())
    }

    /// Deletes a log that ends before the partition's objects or contradicts them, and creates one that continues them.
    fn replace_survivor(
        &mut self,
        now: Now,
        partition: PartitionId,
        log: Recovered,
        term: Term,
        adopted: Adopted,
    ) {
        let Some(TakeOver { successor, meta, .. }) = self.logs.take_taking_over(&partition) else { return };
        let topic = self.logs.topic(&partition).name;
        tracing::warn!(%partition, %topic, "the surviving log is replaced by the records in the remote store");
        let survivor = ReplicaId(meta.replica_id);
        self.logs.set(partition, LogState::found(meta, Ok(log)));
        self.delete(partition, survivor, Successor::Here);
        let replica = ReplicaToOpen::adopter(SuccessorReplica { term, ..successor }, Some(adopted));
        self.open(now, partition, replica);
    }

    /// Called after each round: opens the logs whose record it wrote, for their successors.
    pub(super) fn take_overs_done(&mut self, now: Now, number: u64) {
        for partition in self.logs.changing() {
            if self
                .logs
                .taking_over_mut(&partition)
                .is_some_and(|it| it.recorded.is_some_and(|at| at <= number))
                && let Some(TakeOver { meta, .. }) = self.logs.take_taking_over(&partition)
            {
                self.open_again(now, partition, meta);
            }
        }
    }
}

/// The record with which a successor begins.
fn inherited(successor: &SuccessorReplica, meta: &PartitionMeta, recovered: &Recovered) -> Inherited {
    let moved = recovered.control.iter().filter(|entry| entry.kind == Kind::SetLogStart);
    let starts = moved.filter_map(|entry| entry.payload.as_ref().try_into().ok().map(i64::from_le_bytes));
    let head = newest_head(meta, recovered);
    Inherited {
        replica: successor.replica,
        term: successor.term.max(Term(meta.term + 1)).max(Term(recovered.last_term.0 + 1)),
        last: recovered.last_index.max(Index(meta.first_index).prev()),
        last_term: recovered.last_term,
        log_start: Offset(starts.fold(meta.log_start, i64::max)).max(head.unwrap_or_default().log_start),
        head,
    }
}

/// The head of a tiered log if all its entries count as committed. A record that was lost and created again may have none.
pub(crate) fn newest_head(meta: &PartitionMeta, recovered: &Recovered) -> Option<Head> {
    let uploads = recovered.control.iter().filter(|entry| entry.kind == Kind::Tiered);
    let heads = meta.start().head.into_iter().chain(uploads.filter_map(|entry| Head::decode(&entry.payload)));
    heads.reduce(|current, head| if head.follows(Some(&current)) { head } else { current })
}
