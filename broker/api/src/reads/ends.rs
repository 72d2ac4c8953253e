//! Finds the offsets up to which a read must go to include everything that was committed before it began.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::TopicId;
use caudal_broker_state::Topic;
use caudal_proto::v1::{self, PartitionError, TransactionState};
use tokio::time::{sleep, timeout};

use super::PATIENCE;
use crate::RequestContext;
use crate::errors::{Refusal, partition_error};
use crate::limits::{COMMIT_POLL_MS, RELAY_PAUSE_MS};
use crate::topics::{locate, topic_id_bytes};

/// The end of one partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct End {
    pub log_start: i64,
    pub high_watermark: i64,
    pub last_stable: i64,
}

/// The ends of all partitions, from leaders that a majority has confirmed during this call. A leader has reported
/// `partition_count` partitions, which this broker may not know yet.
pub(super) async fn confirmed(
    context: &RequestContext,
    topic: TopicId,
    partition_count: i32,
) -> Result<Vec<End>, PartitionError> {
    let topic = with_partitions(context, topic, partition_count).await?;
    let ends = list(context, &topic).await?;
    if ends.iter().all(|end| end.last_stable >= end.high_watermark) {
        return Ok(ends);
    }

    wait_for_markers(context, topic.id).await?;
    list(context, &topic).await
}

async fn patiently<T>(wait: impl Future<Output = Result<T, PartitionError>>) -> Result<T, PartitionError> {
    timeout(PATIENCE, wait).await.map_err(|_| partition_error(&Refusal::LeaderNotReady))?
}

/// The topic, once this broker knows that it has `count` partitions.
pub(super) async fn with_partitions(
    context: &RequestContext,
    id: TopicId,
    count: i32,
) -> Result<Arc<Topic>, PartitionError> {
    patiently(poll_partitions(context, id, count)).await
}

async fn poll_partitions(
    context: &RequestContext,
    id: TopicId,
    count: i32,
) -> Result<Arc<Topic>, PartitionError> {
    loop {
        let topic = context.topic_by_id(id).map_err(|refusal| partition_error(&refusal))?;
        if topic.partition_count() >= count {
            return Ok(topic);
        }
        sleep(Duration::from_millis(RELAY_PAUSE_MS)).await;
    }
}

async fn list(context: &RequestContext, topic: &Topic) -> Result<Vec<End>, PartitionError> {
    let items = (0..topic.partition_count()).map(|partition| v1::ListOffsetsItem {
        topic: Some(locate::identified(topic.id)),
        partition: Some(partition),
        at: Some(v1::list_offsets_item::At::Anchor(v1::OffsetAnchor::End.into())),
    });
    let request = v1::ListOffsetsRequest { items: items.collect() };
    let response = context.relay_list_offsets(request, PATIENCE).await;

    let end = |result: v1::ListOffsetsResult| {
        let high_watermark = result.high_watermark;
        let last_stable = result.last_stable_offset.unwrap_or(high_watermark).max(result.log_start);
        result.error.map_or(Ok(End { log_start: result.log_start, high_watermark, last_stable }), Err)
    };
    response.map_err(|refusal| partition_error(&refusal))?.results.into_iter().map(end).collect()
}

/// Waits until every transaction that is committed now has its markers in the topic. Open transactions are not waited for.
///
/// A producer learns of its commit before the partitions do, so a transaction that looks open may be committed.
pub(super) async fn wait_for_markers(context: &RequestContext, topic: TopicId) -> Result<(), PartitionError> {
    patiently(poll_markers(context, topic)).await
}

async fn poll_markers(context: &RequestContext, topic: TopicId) -> Result<(), PartitionError> {
    // The caller needs no permission on other users' transactional ids, and learns nothing about them.
    let broker = context.as_broker();
    let request = v1::ListTransactionsRequest { unfinished_only: true, local_only: false };
    let listed = broker.list_transactions(request).await.map_err(|refusal| partition_error(&refusal))?;
    if let Some(error) = listed.errors.into_iter().next() {
        return Err(error);
    }

    let topic_id = topic_id_bytes(topic);
    for committed in listed.transactions.iter().filter(|it| it.state() == TransactionState::PrepareCommit) {
        loop {
            let transactional_id = committed.transactional_id.clone();
            let current = broker.describe_at_coordinator(v1::DescribeTransactionRequest { transactional_id });
            let current = current.await.map_err(|_| partition_error(&Refusal::LeaderNotReady))?;

            let is_same = current.state == committed.state && current.started_ms == committed.started_ms;
            if !is_same || current.partitions.iter().all(|unmarked| unmarked.topic_id != topic_id) {
                break;
            }
            sleep(Duration::from_millis(COMMIT_POLL_MS)).await;
        }
    }
    Ok(())
}
