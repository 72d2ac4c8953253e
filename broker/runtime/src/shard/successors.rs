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
use caudal_broker_state::{SuccessorReplica, TopicConfig};
use caudal_broker_tiered::Adopted;

use super::opening::{ReplicaToOpen, log_config_of};
use super::{Shard, adoption, recovered_groups};

/// A log that is being taken over.
pub(super) struct TakeOver {
    successor: SuccessorReplica,
    adopted: Option<Adopted>,
    /// The log's record: the old replica's until the successor's is written.
    meta: PartitionMeta,
    pub(super) config: Arc<TopicConfig>,
    topic: Arc<str>,
    /// The round that writes the record, once it was sent.
    recorded: Option<u64>,
}

impl Shard {
    /// The replica that is taking over the log.
    pub(super) fn successor_here(&self, partition: PartitionId) -> Option<ReplicaId> {
        self.taking_over.get(&partition).map(|taking_over| taking_over.successor.replica)
    }

    /// Opens a log whose record was lost, now that its replica is known. If no other broker relies on its votes, the replica
    /// goes on with the log. Otherwise it does not take part any more.
    pub(super) fn open_orphan(
        &mut self,
        now: Now,
        partition: PartitionId,
        (replica, only): (ReplicaId, bool),
        config: Arc<TopicConfig>,
        topic: Arc<str>,
    ) {
        let Some((mut meta, opened)) = self.recovered.remove(&partition) else { return };
        if only || meta.voters.is_some() {
            self.recovered.insert(partition, (meta, opened));
            let successor = SuccessorReplica { replica, of: None, term: Term(0), resume_at: Offset(0) };
            return self.take_over(now, partition, (successor, None), config, topic);
        }
        meta.replica_id = replica.0;
        match opened {
            Ok(recovered) => self.opened(now, partition, meta, recovered, config, topic),
            Err(error) => {
                self.open_failed(now, partition, &error);
                self.recovered.insert(partition, (meta, Err(error)));
            }
        }
    }

    /// Begins to give the log to another replica.
    pub(super) fn take_over(
        &mut self,
        now: Now,
        partition: PartitionId,
        (successor, adopted): (SuccessorReplica, Option<Adopted>),
        config: Arc<TopicConfig>,
        topic: Arc<str>,
    ) {
        let open = self.logs.remove(&partition).map(|open| open.meta);
        let closed = self.recovered.remove(&partition).map(|(meta, _)| meta);
        let moving = self.restarting.remove(&partition).map(|restarting| restarting.into_meta(partition));
        let Some(meta) = open.or(closed).or(moving) else { return };
        self.touched.remove(&partition);
        self.unmarked.remove(&partition);
        self.repairs.remove(&partition);
        self.taking_over
            .insert(partition, TakeOver { successor, adopted, meta, config, topic, recorded: None });
        if self.in_flight.is_none() {
            self.take_over_all(now);
        }
    }

    /// Reads logs that are to be taken over. Only while no round is at the disk, since that might still change their files.
    pub(super) fn take_over_all(&mut self, now: Now) {
        let waiting = self.taking_over.iter().filter(|(_, taking_over)| taking_over.recorded.is_none());
        let waiting: Vec<PartitionId> = waiting.map(|(partition, _)| *partition).collect();
        for partition in waiting {
            if let Err(why) = self.record_successor(now, partition) {
                self.taking_over.remove(&partition);
                self.log_event(now, partition, LogEvent::OpenFailed(why));
            }
        }
    }

    fn record_successor(&mut self, now: Now, partition: PartitionId) -> Result<(), String> {
        let Some(taking_over) = self.taking_over.get_mut(&partition) else { return Ok(()) };
        let config = log_config_of(partition, &taking_over.config);
        let recovered = Log::open(Arc::clone(&self.fs), &self.root, partition, &taking_over.meta, config)
            .map_err(|error| error.to_string())?;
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
        let Some(TakeOver { successor, meta, config, topic, .. }) = self.taking_over.remove(&partition)
        else {
            return;
        };
        tracing::warn!(%partition, %topic, "the surviving log is replaced by the records in the remote store");
        let survivor = ReplicaId(meta.replica_id);
        self.recovered.insert(partition, (meta, Ok(log)));
        self.delete(partition, survivor);
        let replica = ReplicaToOpen::adopter(SuccessorReplica { term, ..successor }, Some(adopted));
        self.open(now, partition, replica, config, topic);
    }

    /// Called after each round: opens the logs whose record it wrote, for their successors.
    pub(super) fn take_overs_done(&mut self, now: Now, number: u64) {
        let done = self
            .taking_over
            .iter()
            .filter(|(_, successor)| successor.recorded.is_some_and(|at| at <= number));
        let done: Vec<PartitionId> = done.map(|(partition, _)| *partition).collect();
        for partition in done {
            if let Some(TakeOver { meta, config, topic, .. }) = self.taking_over.remove(&partition) {
                self.open_again(now, partition, meta, config, topic);
            }
        }
    }

    /// Gives up taking over a log. Returns whether that was under way.
    pub(super) fn drop_take_over(&mut self, partition: PartitionId) -> bool {
        self.taking_over.remove(&partition).is_some()
    }
}

/// The record with which a successor begins.
fn inherited(successor: &SuccessorReplica, meta: &PartitionMeta, recovered: &Recovered) -> Inherited {
    let moved = recovered.control.iter().filter(|entry| entry.kind == Kind::SetLogStart);
    let starts = moved.filter_map(|entry| entry.payload.as_ref().try_into().ok().map(i64::from_le_bytes));
    let uploads = recovered.control.iter().filter(|entry| entry.kind == Kind::Tiered);
    let heads = meta.start().head.into_iter().chain(uploads.filter_map(|entry| Head::decode(&entry.payload)));
    let head = heads.reduce(|current, head| if head.follows(Some(&current)) { head } else { current });
    Inherited {
        replica: successor.replica,
        term: successor.term.max(Term(meta.term + 1)).max(Term(recovered.last_term.0 + 1)),
        last: recovered.last_index.max(Index(meta.first_index).prev()),
        last_term: recovered.last_term,
        log_start: Offset(starts.fold(meta.log_start, i64::max)).max(head.unwrap_or_default().log_start),
        head,
    }
}
