//! Produce: checks a batch, appends it, and notes when its request is answered.

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{Entry, Kind, RoomFor};
use caudal_broker_state::limits::TIERED_RECOVERY_GAP;
use caudal_broker_state::{Answered, Durability, ProducerFrame, TRANSACTIONAL_PRODUCER_IDS, Verdict};
use caudal_proto::batch::{self, Header};

use super::waiters::{AppendedBatch, Awaited};
use super::{OpenReplica, Partition, ReplicaState, entry_bytes};
use crate::consensus::Proposal;
use crate::event::{Acks, Batch, DiskSpace, Now, Ticket};
use crate::limits::DEFERRED_WRITE_BYTES_MAX;
use crate::placement::ReplicaPlacement;
use crate::reply::{Receipt, Reply};
use crate::shard_state::ShardState;

impl Partition {
    /// Handles a produce request. It is answered when the batch is as durable as `acks` demand.
    pub(crate) fn produce(
        &mut self,
        now: Now,
        ticket: Ticket,
        batch: Batch,
        acks: Acks,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        // [synced] A transaction may be committed as soon as its batches are acknowledged.
        let acks = if batch.transaction.is_some() { Acks::All } else { acks };
        match self.hold_for_join(now, ticket, batch, shard) {
            Ok(Some(batch)) => self.append_batch(now, ticket, batch, acks, disk, shard),
            Ok(None) => shard.dirty.insert(self.id),
            Err(refusal) => shard.reply(ticket, Reply::Produced(Err(refusal))),
        }
    }

    /// Handles a batch that need not wait for a transaction's coordinator.
    pub(super) fn append_batch(
        &mut self,
        now: Now,
        ticket: Ticket,
        batch: Batch,
        acks: Acks,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        match self.take_batch(now, ticket, batch, acks, disk, shard).transpose() {
            Some(answer) => shard.reply(ticket, Reply::Produced(answer)),
            None if acks == Acks::All && self.can_defer_write() => shard.dirty.insert_for_next_round(self.id),
            None => shard.dirty.insert(self.id),
        }
    }

    /// Whether an earlier write would gain nothing: no follower waits for the entries, no client sees them before their sync,
    /// and they are too small for the write to be worth overlapping with the running round.
    fn can_defer_write(&self) -> bool {
        let is_small = |live: &OpenReplica| live.uncommitted.bytes() <= DEFERRED_WRITE_BYTES_MAX;
        self.config.durability == Durability::Synced
            && self.live().is_some_and(|live| live.replica.is_alone() && is_small(live))
    }

    /// Appends a batch, and notes the request that waits for it. Returns a receipt at once for a duplicate that is committed.
    fn take_batch(
        &mut self,
        now: Now,
        ticket: Ticket,
        batch: Batch,
        acks: Acks,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) -> Result<Option<Receipt>, Refusal> {
        let repeated = self.judge_batch(now, &batch, shard)?;
        let Partition {
            id,
            state: ReplicaState::OpenReplica(live),
            placement,
            config,
            rejected_batches,
            recent_writes,
            ..
        } = self
        else {
            return Err(Refusal::LeaderNotReady);
        };
        let durability = if batch.transaction.is_some() { Durability::Synced } else { config.durability };
        if let Some(appended) = repeated {
            if appended.index <= live.replica.commit() {
                return Ok(Some(appended.receipt(&live.replica, placement, |_| false)));
            }
            // The duplicate waits for the same as the original. If its answer came after later batches, those would no longer
            // be remembered.
            match (acks, durability) {
                (Acks::All, Durability::Memory) => live.waiters.await_majority(ticket, appended),
                _ => live.waiters.await_commit(ticket, appended.index, Awaited::Batch(appended)),
            }
            return Ok(None);
        }
        // Reserved only now: a refused or duplicate batch must not take disk space.
        live.reserve(*id, entry_bytes(batch.bytes.len()), RoomFor::Records, placement, disk)?;
        let Batch { mut header, mut bytes, marks, .. } = batch;
        // A version names an offset, so a power loss must not give that to another record. The receipt waits until this holds.
        if durability == Durability::Memory && marks.as_ref().is_some_and(|marks| marks.guard.is_some()) {
            live.replica.guard();
        }
        if config.append_time {
            header.max_timestamp = live.replica.append_time(now.wall_ms);
            bytes = batch::date(bytes, header.max_timestamp);
        }
        let (count, max_timestamp) = (header.count as u32, header.max_timestamp);
        let proposal =
            Proposal { kind: Kind::Batch, count, max_timestamp, payload: live.small_batches.keep(bytes) };
        let entry = live.append(proposal, live.replica.next_offset(), now, shard);
        let entry = entry.ok_or_else(|| not_leader(live, placement))?;
        let Entry { index, term, base_offset, append_time, .. } = entry;
        let appended =
            AppendedBatch { partition: *id, index, term, base_offset, count, append_time, duplicate: false };
        recent_writes.note(term, live.replica.next_offset(), marks, live.high_watermark.committed());
        if let Some(frame) = ProducerFrame::of_entry(&entry) {
            rejected_batches.forget(frame.producer_id);
            live.producers.append(frame);
        }
        match (acks, durability) {
            (Acks::Leader | Acks::None, _) => live.waiters.await_write(ticket, appended),
            (Acks::All, Durability::Memory) => live.waiters.await_majority(ticket, appended),
            (Acks::All, Durability::Synced) => {
                live.waiters.await_commit(ticket, entry.index, Awaited::Batch(appended));
            }
        }
        Ok(None)
    }

    /// Checks everything except the budgets and this disk's space. Returns the original batch if this one is a duplicate.
    pub(super) fn judge_batch(
        &mut self,
        now: Now,
        batch: &Batch,
        shard: &ShardState,
    ) -> Result<Option<AppendedBatch>, Refusal> {
        let bytes = entry_bytes(batch.bytes.len());
        let live = self.writable()?;
        self.check_not_importing(shard)?;
        self.check_batch(now, batch)?;
        if let Some(guard) = batch.marks.as_ref().and_then(|marks| marks.guard.as_ref()) {
            self.recent_writes.check(live.replica.term(), guard)?;
        }
        match live.repeated(self.id, &batch.header) {
            Ok(None) => {}
            Err(Refusal::OutOfOrderSequence { .. } | Refusal::ProducerUnknown { .. })
                if self.rejected_batches.precede(batch) => {}
            Err(Refusal::ProducerUnknown { .. }) if self.first_batches.admit(batch) => {}
            duplicate_or_refusal => return duplicate_or_refusal,
        }
        if let Some(rejection) = &batch.rejection {
            self.rejected_batches.note(batch);
            return Err(Refusal::clone(rejection));
        }
        // The batch was admitted before the setting arrived. Its retry is checked.
        if self.config.has_key_index && batch.placed_by != Some(self.config.partitioner) {
            return Err(Refusal::LeaderNotReady);
        }
        self.check_not_overflowing(shard)?;
        self.check_accepting(bytes, shard).map(|()| None)
    }

    /// Whether a batch has to wait for the budgets of uncommitted bytes. It does not if this replica accepts none anyway.
    pub(crate) fn lacks_room(&self, batch: &Batch, shard: &ShardState) -> bool {
        let bytes = entry_bytes(batch.bytes.len());
        self.exceeds_budgets(bytes, shard) && self.check_accepting(bytes, shard).is_ok()
    }

    pub(super) fn exceeds_budgets(&self, bytes: u64, shard: &ShardState) -> bool {
        let own = self.live().map_or(0, |live| live.uncommitted.bytes());
        shard.memory.exceeds_shard(bytes, own, shard.uncommitted_bytes)
            || shard.memory.exceeds_partition(bytes, own)
    }

    /// The commit index of a leader that has uncommitted entries.
    pub(crate) fn pending_commit(&self) -> Option<Index> {
        let live = self.writable().ok()?;
        (live.uncommitted.bytes() > 0).then(|| live.replica.commit())
    }

    pub(crate) fn is_duplicate(&self, batch: &Batch) -> bool {
        self.live().is_some_and(|live| matches!(live.repeated(self.id, &batch.header), Ok(Some(_))))
    }

    /// Checks that this leader can accept an entry of this size now, except for the budgets and this disk's space.
    pub(super) fn check_accepting(&self, bytes: u64, shard: &ShardState) -> Result<(), Refusal> {
        let live = self.writable()?;
        if shard.stopping {
            return Err(Refusal::ShuttingDown);
        }
        if shard.demotion.verdict().is_stale {
            // The topic may have been deleted, and its name given to another.
            return Err(Refusal::NotLeader {
                leader: None,
                address: None,
                epoch: live.replica.term().0 as i32,
            });
        }
        live.full_disks.check(&live.replica, &self.placement, bytes)
    }

    fn check_batch(&self, now: Now, batch: &Batch) -> Result<(), Refusal> {
        let size = batch.bytes.len() as u64;
        let limit = self.config.max_message_bytes as u64;
        if size > limit {
            return Err(Refusal::MessageTooLarge { topic: self.topic.to_string(), size, limit });
        }
        let kinds = [batch.header.is_transactional(), batch.header.producer_id >= TRANSACTIONAL_PRODUCER_IDS];
        if batch.header.is_control() || kinds != [batch.transaction.is_some(); 2] {
            return Err(Refusal::TransactionsUnsupported);
        }
        let timestamp_ms = batch.header.max_timestamp;
        if !self.config.takes_newest(timestamp_ms, now.latest_ms) {
            return Err(Refusal::InvalidTimestamp { timestamp_ms, now_ms: now.wall_ms });
        }
        Ok(())
    }

    /// Whether this replica leads and can accept entries.
    ///
    /// # Errors
    /// Why it cannot.
    pub(crate) fn check_writable(&self) -> Result<(), Refusal> {
        self.writable().map(drop)
    }

    pub(super) fn writable(&self) -> Result<&OpenReplica, Refusal> {
        match &self.state {
            ReplicaState::Opening => Err(Refusal::LeaderNotReady),
            ReplicaState::Quarantined(report) => {
                Err(Refusal::NotLeader { leader: None, address: None, epoch: report.term.0 as i32 })
            }
            ReplicaState::Closed { why } => Err(Refusal::PartitionClosed { why: why.to_string() }),
            ReplicaState::OpenReplica(live) if !live.replica.is_leader() => {
                Err(not_leader(live, &self.placement))
            }
            ReplicaState::OpenReplica(live) if !live.replica.is_ready_leader() => {
                Err(Refusal::LeaderNotReady)
            }
            ReplicaState::OpenReplica(live) if live.lost_from(&self.placement).is_some() => {
                Err(Refusal::LeaderNotReady)
            }
            ReplicaState::OpenReplica(live) if live.replica.term() < self.placement.term_floor => {
                Err(Refusal::LeaderNotReady)
            }
            ReplicaState::OpenReplica(live) => Ok(live),
        }
    }

    /// For a leader that took over the log of a replica which had lost its end. Adds an entry that skips the lost offsets, so
    /// that none of them is given again.
    pub(super) fn leave_out_lost(&mut self, now: Now, shard: &mut ShardState) {
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, .. } = self else { return };
        let Some(resume_at) = live.resume_at(placement).filter(|_| live.replica.is_ready_leader()) else {
            return;
        };
        if live.lost_from(placement).is_some() {
            live.skip_to(*id, resume_at, now, shard);
        }
    }

    /// Checks the disk space for an ordinary command of the control partition. The last space of its log is reserved for
    /// commands that free some.
    pub(crate) fn check_command_room(&self, payload: usize) -> Result<(), Refusal> {
        let Some(live) = self.live() else { return Ok(()) };
        let bytes = entry_bytes(payload);
        if live.full_disks.is_full(live.replica.id()) {
            return Err(live.full_disks.refusal(&self.placement, bytes, false));
        }
        live.full_disks.check(&live.replica, &self.placement, bytes)
    }

    /// Proposes a command.
    pub(crate) fn propose_command(
        &mut self,
        now: Now,
        payload: Bytes,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) -> Result<Index, Refusal> {
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, .. } = self else {
            return Err(Refusal::LeaderNotReady);
        };
        if !live.replica.is_ready_leader() {
            return Err(Refusal::LeaderNotReady);
        }
        live.reserve(*id, entry_bytes(payload.len()), RoomFor::Upkeep, placement, disk)?;
        let proposal = Proposal { kind: Kind::Command, count: 0, max_timestamp: -1, payload };
        let entry = live.propose(*id, proposal, now, shard).ok_or(Refusal::LeaderNotReady)?;
        Ok(entry.index)
    }

    /// Answers the request when the command is applied.
    pub(crate) fn await_command(&mut self, ticket: Ticket, index: Index, answered: Answered) {
        if let Some(live) = self.live_mut() {
            live.waiters.await_commit(ticket, index, Awaited::Command(answered));
        }
    }
}

impl OpenReplica {
    /// Reserves disk space for an entry here, before it is proposed.
    ///
    /// # Errors
    /// The disk has no room; nothing has changed.
    pub(super) fn reserve(
        &mut self,
        id: PartitionId,
        bytes: u64,
        what: RoomFor,
        placement: &ReplicaPlacement,
        disk: &mut dyn DiskSpace,
    ) -> Result<(), Refusal> {
        if disk.reserve(id, bytes, what) {
            return Ok(());
        }
        if what == RoomFor::Records {
            self.full_disks.note(self.replica.id(), false);
        }
        Err(self.full_disks.refusal(placement, bytes, false))
    }

    /// The original of a duplicate batch; `None` if the batch is new or has no producer.
    fn repeated(&self, id: PartitionId, header: &Header) -> Result<Option<AppendedBatch>, Refusal> {
        if !header.has_producer() {
            return Ok(None);
        }
        let count = header.count as u32;
        match self.producers.check(header.producer_id, header.producer_epoch, header.base_sequence, count) {
            Verdict::Accept => Ok(None),
            Verdict::Refuse(refusal) => Err(refusal),
            Verdict::DuplicatePending(frame) => {
                Ok(Some(AppendedBatch { duplicate: true, ..appended_batch(id, &frame) }))
            }
            Verdict::DuplicateCommitted { index, term, base_offset, append_time } => {
                Ok(Some(AppendedBatch {
                    partition: id,
                    index,
                    term,
                    base_offset,
                    count,
                    append_time,
                    duplicate: true,
                }))
            }
        }
    }

    /// The first of the lost offsets that the log must skip before it accepts records; `None` if there are none left.
    pub(super) fn lost_from(&self, placement: &ReplicaPlacement) -> Option<Offset> {
        let resume_at = self.resume_at(placement)?;
        Some(self.replica.next_offset()).filter(|next| *next < resume_at)
    }

    /// The first offset for a new record, if this replica took over another one's log. Clean files may know of more lost records
    /// than any report did, and would hide new records at their offsets.
    fn resume_at(&self, placement: &ReplicaPlacement) -> Option<Offset> {
        let clean_to = self.clean_targets.as_ref().map(|targets| targets.own().clean_to).unwrap_or_default();
        let planned = placement.successor?.resume_at;
        // So may the remote store. An import skips nothing.
        let adopted = self.start.head.map(|head| head.adopted_end.0).filter(|end| *end > 0 && planned.0 > 0);
        Some(
            planned
                .max(clean_to)
                .max(Offset(adopted.map_or(0, |end| end.saturating_add(TIERED_RECOVERY_GAP)))),
        )
    }
}

pub(super) fn appended_batch(partition: PartitionId, frame: &ProducerFrame) -> AppendedBatch {
    AppendedBatch {
        partition,
        index: frame.index,
        term: frame.term,
        base_offset: frame.base_offset,
        count: frame.count.max(1),
        append_time: frame.append_time,
        duplicate: false,
    }
}

fn not_leader(live: &OpenReplica, placement: &ReplicaPlacement) -> Refusal {
    let leader = live.replica.leader().and_then(|leader| placement.nodes.get(&leader).copied());
    Refusal::NotLeader { leader, address: None, epoch: live.replica.term().0 as i32 }
}
