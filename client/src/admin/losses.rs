//! Lists the records of a partition that no replica has any more, and accepts their loss.

use bytes::Bytes;
use caudal_proto::{methods, v1 as wire};

use super::Admin;
use crate::error::Error;
use crate::topic::TopicId;
use crate::topic_wire::topic_id;

/// The result of [`Admin::partition_losses`]. Each range is a first and a last offset, and the ranges are in ascending order.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionLosses {
    /// The topic's name.
    pub topic: String,
    /// The topic's id.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: i32,
    /// The lost offsets that have not been accepted.
    pub lost: Vec<(i64, i64)>,
    /// Those that have. A compacted partition lists none, because they become an ordinary gap.
    pub accepted: Vec<(i64, i64)>,
    /// Damaged offsets that may still be repaired. They cannot be accepted.
    pub repairing: Vec<(i64, i64)>,
    /// Whether the partition is or was compacted.
    pub compacted: bool,
    /// The brokers whose replicas could not be asked.
    pub silent_nodes: Vec<i32>,
    /// The transactions that an acceptance hides from readers of committed records, by first offset. Brokers of release 0.8.0
    /// list none.
    pub hidden_transactions: Vec<HiddenTransaction>,
    /// Whether every replica lacks an entry, so that an acceptance first recovers the partition: all replicas are copied again
    /// from one broker, which is the only voter until then. That may restore some of `lost`, which is empty if no record is
    /// affected.
    pub replaces_replicas: bool,
}

/// The part of a transaction in one partition, of which a batch or the marker may be lost.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct HiddenTransaction {
    /// Its producer.
    pub producer_id: i64,
    /// The offset of its first remaining record.
    pub first_offset: i64,
    /// The offset of its marker. If that is lost or not written yet, the last offset that was examined for it.
    pub last_offset: i64,
    /// Whether no marker has been found yet. The acceptance then aborts it in this partition.
    pub open: bool,
}

impl Admin {
    /// The records of a partition that no replica has any more.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if no replica responds, or if the partition is compacted and a
    /// broker that may have the records is down.
    pub async fn partition_losses(&self, topic: &str, partition: i32) -> Result<PartitionLosses, Error> {
        let request =
            wire::DescribeLossesRequest { topic: topic.to_owned(), partition, ..Default::default() };
        let response = self.client().call(methods::DESCRIBE_LOSSES, request).await?;
        Ok(PartitionLosses {
            topic: topic.to_owned(),
            topic_id: topic_id(&response.topic_id)?,
            partition,
            lost: pairs(&response.lost),
            accepted: pairs(&response.accepted),
            repairing: pairs(&response.repairing),
            compacted: response.compacted,
            silent_nodes: response.silent_node_ids,
            hidden_transactions: hidden(&response.transactions),
            replaces_replicas: response.replaces_replicas,
        })
    }

    /// Accepts the loss of the offsets in [`PartitionLosses::lost`], and of no others. Kafka consumers, queues and backups then
    /// continue after them, while this SDK's consumers still get `Damaged` with the range. Readers of
    /// committed records skip all of each transaction in [`PartitionLosses::hidden_transactions`], and get the others in full.
    ///
    /// In a compacted partition the offsets become an ordinary gap, as with [`Admin::skip_lost_offsets`].
    ///
    /// # Errors
    /// `NotFound` if the topic has been deleted or recreated; `Invalid` if the losses have changed, so that they must be listed
    /// again; `Busy` if the recovery for [`PartitionLosses::replaces_replicas`] outlasts the request timeout: call again with the
    /// same losses; `Denied`; or there is no controller.
    pub async fn accept_loss(&self, losses: &PartitionLosses) -> Result<(), Error> {
        self.accept_loss_and_list(losses).await.map(drop)
    }

    /// Like [`Admin::accept_loss`], and returns the accepted offsets, which lack those that a recovery has restored. Brokers of
    /// release 0.8.0 return none.
    ///
    /// # Errors
    /// As for [`Admin::accept_loss`].
    pub async fn accept_loss_and_list(&self, losses: &PartitionLosses) -> Result<Vec<(i64, i64)>, Error> {
        let transaction = |it: &HiddenTransaction| wire::AffectedTransaction {
            producer_id: it.producer_id,
            first_offset: it.first_offset,
            last_offset: it.last_offset,
            ..Default::default()
        };
        let range =
            |&(first_offset, last_offset): &(i64, i64)| wire::OffsetRange { first_offset, last_offset };
        let request = wire::AcceptLossRequest {
            topic: losses.topic.clone(),
            partition: losses.partition,
            topic_id: Bytes::copy_from_slice(losses.topic_id.as_bytes()),
            ranges: losses.lost.iter().map(range).collect(),
            effects: Some(wire::LossEffects {
                replaces_replicas: losses.replaces_replicas,
                hidden: losses.hidden_transactions.iter().map(transaction).collect(),
            }),
        };
        Ok(pairs(&self.client().call(methods::ACCEPT_LOSS, request).await?.accepted))
    }
}

fn pairs(ranges: &[wire::OffsetRange]) -> Vec<(i64, i64)> {
    ranges.iter().map(|range| (range.first_offset, range.last_offset)).collect()
}

/// Several replicas may describe the same transaction.
fn hidden(transactions: &[wire::AffectedTransaction]) -> Vec<HiddenTransaction> {
    let mut hidden = Vec::new();
    for transaction in transactions.iter().filter(|transaction| transaction.hidden) {
        let wire::AffectedTransaction { producer_id, first_offset, last_offset, open, .. } = *transaction;
        hidden.push(HiddenTransaction { producer_id, first_offset, last_offset, open });
    }
    hidden.sort_by_key(|transaction| (transaction.first_offset, transaction.open));
    hidden.dedup_by_key(|transaction| transaction.first_offset);
    hidden
}
