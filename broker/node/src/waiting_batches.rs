//! Batches that wait until their partition's budget for uncommitted bytes has room (ADR 75).
//!
//! A listener has admitted them, so they already occupy memory. If one were rejected, its producer's next batch could overtake
//! the retry.
//!
//! # Invariants
//! * A producer's batches for a partition leave in the order in which they arrived, and before a later marker of that producer.
//! * If one is rejected for lack of room, so are all others of its partition, until that has committed again.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use caudal_broker_base::ids::{Index, PartitionId};
use caudal_broker_base::refusal::Refusal;

use crate::Node;
use crate::event::{Acks, Batch, DiskSpace, Now, Ticket};
use crate::limits::{BATCH_WAIT_TICKS, COPY_BELOW_BYTES, QUORUM_WAIT_TICKS};
use crate::partition::Partition;
use crate::reply::Reply;

#[derive(Default)]
pub(crate) struct WaitingBatches {
    queues: BTreeMap<PartitionId, Queue>,
    /// The keys of `queues`, in the order in which they get the shard's next free bytes.
    turns: VecDeque<PartitionId>,
    bytes: usize,
    is_broker_full: bool,
}

#[derive(Default)]
struct Queue {
    batches: VecDeque<ProduceCall>,
    /// The commit index at which the partition began to wait. `None` if it has nothing to commit.
    commit: Option<Index>,
    /// For how many ticks since then it has waited only for other replicas.
    quorum_ticks: u64,
    is_rejecting: bool,
}

pub(crate) struct ProduceCall {
    pub(crate) ticket: Ticket,
    pub(crate) batch: Batch,
    pub(crate) acks: Acks,
    pub(crate) arrival_tick: u64,
}

impl ProduceCall {
    fn memory_bytes(&self) -> usize {
        size_of::<ProduceCall>() + self.batch.bytes.len()
    }
}

impl Queue {
    fn note_commit(&mut self, commit: Option<Index>) {
        if commit.is_none() || commit != self.commit {
            self.commit = commit;
            self.quorum_ticks = 0;
            self.is_rejecting = false;
        }
    }
}

impl WaitingBatches {
    fn queue(&mut self, id: PartitionId) -> &mut Queue {
        self.queues.get_mut(&id).expect("invariant: a partition has a queue until its turn removes that")
    }
}

impl Node {
    /// The memory of the batches that wait on this shard.
    pub fn waiting_bytes(&self) -> usize {
        self.waiting.bytes
    }

    /// Sets whether further batches may wait. The listeners do not count those whose producers have disconnected.
    pub fn allow_waiting(&mut self, is_allowed: bool) {
        self.waiting.is_broker_full = !is_allowed;
    }

    /// Passes a batch to its partition, or queues it behind those that wait.
    pub(crate) fn produce(
        &mut self,
        now: Now,
        id: PartitionId,
        mut call: ProduceCall,
        disk: &mut dyn DiskSpace,
    ) {
        let has_queue = self.waiting.queues.contains_key(&id);
        let (partition, shard) = match self.find(id) {
            Ok(found) => found,
            Err(refusal) => return self.shard.reply(call.ticket, Reply::Produced(Err(refusal))),
        };
        if !has_queue && !partition.lacks_room(&call.batch, shard) {
            return partition.produce(now, call.ticket, call.batch, call.acks, disk, shard);
        }
        if !has_queue {
            let queue = Queue { commit: partition.pending_commit(), ..Queue::default() };
            self.waiting.queues.insert(id, queue);
            self.waiting.turns.push_back(id);
        }
        if call.batch.bytes.len() < COPY_BELOW_BYTES {
            call.batch.bytes = Bytes::copy_from_slice(&call.batch.bytes);
        }
        self.waiting.bytes += call.memory_bytes();
        let queue = self.waiting.queue(id);
        queue.batches.push_back(call);
        if queue.is_rejecting || self.waiting.is_broker_full {
            self.reject_waiting(now, id, disk);
        }
    }

    /// Passes on the batches that fit now. The partitions take turns, so that a busy one does not get all free bytes.
    pub(crate) fn admit_waiting(&mut self, now: Now, disk: &mut dyn DiskSpace) {
        let mut turns = std::mem::take(&mut self.waiting.turns);
        while let Some(id) = turns.pop_front() {
            let partition = self.partitions.get(&id);
            let queue = self.waiting.queue(id);
            queue.note_commit(partition.and_then(Partition::pending_commit));
            let fits = |call: &mut ProduceCall| {
                !partition.is_some_and(|partition| partition.lacks_room(&call.batch, &self.shard))
            };
            if let Some(call) = queue.batches.pop_front_if(fits) {
                self.end_wait(now, id, call, disk);
                turns.push_back(id);
            } else if queue.batches.is_empty() && !queue.is_rejecting {
                self.waiting.queues.remove(&id);
            } else {
                self.waiting.turns.push_back(id);
            }
        }
    }

    /// Passes on a producer's batches at once. Behind its marker, they could become part of its next transaction.
    pub(crate) fn admit_before_marker(
        &mut self,
        now: Now,
        id: PartitionId,
        producer_id: i64,
        disk: &mut dyn DiskSpace,
    ) {
        let Some(queue) = self.waiting.queues.get_mut(&id) else { return };
        for call in std::mem::take(&mut queue.batches) {
            if call.batch.header.producer_id == producer_id {
                self.end_wait(now, id, call, disk);
            } else {
                self.waiting.queue(id).batches.push_back(call);
            }
        }
    }

    /// Called with each tick. Frees the memory that a partition without a quorum takes from the producers of other partitions.
    pub(crate) fn expire_waiting(&mut self, now: Now, disk: &mut dyn DiskSpace) {
        self.admit_waiting(now, disk);
        for id in self.waiting.turns.clone() {
            let queue = self.waiting.queue(id);
            // If this broker's own disk is slow, all partitions wait, and a rejection would help none.
            let replica = self.partitions.get(&id).and_then(Partition::replica);
            if replica.is_some_and(|replica| replica.persisted_index() > replica.commit()) {
                queue.quorum_ticks += 1;
            }
            let waited_ticks = queue.batches.front().map_or(0, |call| self.shard.ticks - call.arrival_tick);
            if queue.quorum_ticks >= QUORUM_WAIT_TICKS || waited_ticks >= BATCH_WAIT_TICKS {
                self.reject_waiting(now, id, disk);
            }
        }
    }

    fn reject_waiting(&mut self, now: Now, id: PartitionId, disk: &mut dyn DiskSpace) {
        let queue = self.waiting.queue(id);
        queue.is_rejecting = true;
        for call in std::mem::take(&mut queue.batches) {
            // A duplicate needs no room, and the rejection would claim that it was not written.
            if self.partitions.get(&id).is_some_and(|partition| partition.is_duplicate(&call.batch)) {
                self.end_wait(now, id, call, disk);
                continue;
            }
            self.waiting.bytes -= call.memory_bytes();
            let refusal = Refusal::Throttled { limit: "the partition's budget for uncommitted bytes" };
            self.shard.reply(call.ticket, Reply::Produced(Err(refusal)));
        }
    }

    fn end_wait(&mut self, now: Now, id: PartitionId, call: ProduceCall, disk: &mut dyn DiskSpace) {
        self.waiting.bytes -= call.memory_bytes();
        match self.find(id) {
            Ok((partition, shard)) => partition.produce(now, call.ticket, call.batch, call.acks, disk, shard),
            Err(refusal) => self.shard.reply(call.ticket, Reply::Produced(Err(refusal))),
        }
    }
}
