//! Appends the batches of one request: checks permissions, charges the quota and counts the outcomes.

use bytes::Bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_node::{Acks, Marks, Receipt};
use caudal_broker_runtime::mail::handle::Pending;

use super::batches;
use super::counted::Ending;
use super::partition::PartitionHandle;
use crate::RequestContext;
use crate::limits::PRODUCE_CALL_BYTES_AT_ONCE;
use crate::topics::locate;

/// The transaction that the batches of a request belong to.
#[derive(Debug, Clone, Copy)]
pub struct Transaction<'a> {
    pub id: &'a str,
    /// Whether partitions join the transaction, as in KIP-890. Otherwise the client must have added them.
    pub adds: bool,
}

impl RequestContext {
    /// Waits for the caller's quota, and appends batches in their order. Returns the outcome of each, or nothing with
    /// [`Acks::None`]. An item that is an error already is counted, and becomes its own outcome.
    ///
    /// # Errors
    /// `Throttled`: the request cannot wait for the quota. Nothing was written.
    pub async fn append(
        &self,
        mut batches: impl ExactSizeIterator<Item = Result<(PartitionHandle, Bytes), Refusal>>,
        acks: Acks,
        transaction: Option<Transaction<'_>>,
    ) -> Result<Vec<Result<Receipt, Refusal>>, Refusal> {
        self.wait_for_produce_quota().await?;
        let mut outcomes = Vec::new();
        while batches.len() > 0 {
            let (mut begun, mut bytes) = (Vec::new(), 0);
            while bytes < PRODUCE_CALL_BYTES_AT_ONCE
                && let Some(batch) = batches.next()
            {
                let batch = self.begin_append(batch, acks, transaction, None).await;
                bytes += batch.as_ref().map_or(0, |batch| batch.bytes);
                begun.push(batch);
            }
            for batch in begun {
                outcomes.extend(self.finish_append(batch, acks).await);
            }
        }
        Ok(outcomes)
    }

    /// Counts a batch that the listener rejects before it reaches a partition.
    pub fn count_rejected_batch(&self, refusal: &Refusal) {
        self.note_batch(None, 0, Ending::refused(refusal));
    }

    /// `guarded` has the guard of the batch, and the hashes of its ids.
    pub(super) async fn begin_append(
        &self,
        batch: Result<(PartitionHandle, Bytes), Refusal>,
        acks: Acks,
        transaction: Option<Transaction<'_>>,
        guarded: Option<Marks>,
    ) -> Result<Begun, Refusal> {
        let (partition, batch) = batch?;
        let bytes = batch.len() as u64;
        let mut admitted = batches::admitted(self, &partition.0, batch, None, transaction).await?;
        if let Some(Marks { hashes, guard, .. }) = guarded {
            let marks = admitted.batch.marks.get_or_insert_default();
            marks.hashes.extend(hashes);
            marks.hashes.sort_unstable();
            marks.guard = guard;
        }
        let records = u64::try_from(admitted.batch.header.count).unwrap_or(0);
        let pending = self.shards.produce(partition.id(), admitted, acks).await?;
        Ok(Begun { partition, bytes, records, pending })
    }

    pub(super) async fn finish_append(
        &self,
        begun: Result<Begun, Refusal>,
        acks: Acks,
    ) -> Option<Result<Receipt, Refusal>> {
        let Begun { partition, bytes, records, pending } = match begun {
            Ok(begun) => begun,
            Err(refusal) => {
                self.count_rejected_batch(&refusal);
                return (acks != Acks::None).then_some(Err(refusal));
            }
        };
        // Once the request ends, no listener counts its batches. So it must not run ahead of partitions that are full.
        if acks == Acks::None && self.meter.waiting_batches.bytes() == 0 {
            self.note_batch(Some(&partition.0), bytes, Ending::taken(records));
            return None;
        }
        let outcome = pending.outcome().await.map_err(|refusal| locate::addressed(&self.views, refusal));
        // Such a batch is sent again at once.
        if !matches!(outcome, Err(Refusal::Overtaken { .. })) {
            self.note_batch(Some(&partition.0), bytes, Ending::of(&outcome));
        }
        (acks != Acks::None).then_some(outcome)
    }
}

/// A batch of a request that its shard has.
pub(super) struct Begun {
    partition: PartitionHandle,
    bytes: u64,
    records: u64,
    pending: Pending,
}
