//! Finds the partitions in which a group has read up to an unfinished transaction, and names that transaction.

use std::collections::BTreeSet;

use caudal_broker_base::ids::PartitionId;
use caudal_proto::v1;
use caudal_proto::v1::list_offsets_item::At;

use super::Before;
use super::words::{list, time};
use crate::RequestContext;
use crate::records::cluster_offsets;

/// This many unfinished transactions are looked at, the oldest first. Each costs a request to its coordinator.
const TRANSACTIONS_DESCRIBED_MAX: usize = 32;

/// Where readers of committed records wait for transactions.
#[derive(Debug, Default)]
pub(super) struct Blocked {
    pub(super) partitions: BTreeSet<PartitionId>,
    /// Empty if there are none.
    pub(super) text: String,
}

pub(super) async fn find(
    context: &RequestContext,
    now: &v1::DescribeGroupResponse,
    before: &Before,
) -> Blocked {
    let standing = now.partitions.iter().filter_map(|one| {
        let id = PartitionId::of_fields(&one.topic_id, one.partition)?;
        let mark = before.partitions.get(&id).filter(|mark| mark.committed == one.committed_offset)?;
        // A consumer that commits the offset after its last record stands before that record's marker.
        let next = one.committed_offset.unwrap_or(0).max(one.next_offset?) + 1;
        (one.committed_offset.unwrap_or(one.log_start) < mark.high_watermark).then_some((id, one, mark, next))
    });
    let standing: Vec<_> = standing.collect();
    let places: Vec<_> =
        standing.iter().map(|(id, ..)| (*id, At::Anchor(v1::OffsetAnchor::End.into()))).collect();
    let (mut partitions, mut names) = (BTreeSet::new(), Vec::new());
    for ((id, one, mark, next), end) in
        standing.into_iter().zip(cluster_offsets::find(context, &places).await)
    {
        // A transaction that began after the earlier description is too young to be a cause.
        let stable = end.ok().and_then(|end| end.last_stable_offset);
        if stable.is_some_and(|stable| stable <= next && stable < mark.high_watermark) {
            partitions.insert(id);
            names.push(format!("{}:{}", one.topic, one.partition));
        }
    }
    if partitions.is_empty() {
        return Blocked::default();
    }
    let open = transactions(context, &partitions).await;
    let which =
        if open.is_empty() { "a transaction".to_owned() } else { format!("transaction {}", list(&open)) };
    let text = format!(
        "Readers of committed records in {} are waiting for {which} to end. Check its producer, or abort it with \
         `caudal transaction abort`.",
        list(&names)
    );
    Blocked { partitions, text }
}

/// The oldest unfinished transaction of each partition, as far as the caller may describe them.
async fn transactions(context: &RequestContext, partitions: &BTreeSet<PartitionId>) -> Vec<String> {
    // These are new requests, even if the one for the explanation was forwarded.
    let mut context = context.clone();
    context.forwarding.forwarded = false;
    let request = v1::ListTransactionsRequest { unfinished_only: true, local_only: false };
    let mut unfinished = context.list_transactions(request).await.unwrap_or_default().transactions;
    unfinished.sort_by_key(|one| one.started_ms);
    let (mut unexplained, mut names) = (partitions.clone(), Vec::new());
    for listed in unfinished.into_iter().take(TRANSACTIONS_DESCRIBED_MAX) {
        let request = v1::DescribeTransactionRequest { transactional_id: listed.transactional_id };
        let Ok(described) = context.describe_at_coordinator(request).await else { continue };
        let count = unexplained.len();
        for topic in &described.partitions {
            for id in
                topic.partitions.iter().filter_map(|number| PartitionId::of_fields(&topic.topic_id, *number))
            {
                unexplained.remove(&id);
            }
        }
        if let Some(started_ms) = described.started_ms.filter(|_| unexplained.len() < count) {
            let age = time((context.clock.now().wall_ms - started_ms).max(0));
            names.push(format!("{:?} (open for {age})", described.transactional_id));
        }
        if unexplained.is_empty() {
            break;
        }
    }
    names
}
