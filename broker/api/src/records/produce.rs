//! `Produce`: writes batches or plain records to partitions that this broker leads.

use bytes::Bytes;
use caudal_proto::v1;
use futures_util::future::join_all;

use super::{PartitionHandle, convert};
use crate::RequestContext;
use crate::errors::{Refusal, check_count, invalid, partition_error};
use crate::limits::ITEMS_PER_REQUEST_MAX;

impl RequestContext {
    /// Returns a receipt or an error for each item.
    ///
    /// # Errors
    /// There are too many items, `acks` is invalid, or too much waits for quotas.
    pub async fn produce(&self, request: v1::ProduceRequest) -> Result<v1::ProduceResponse, Refusal> {
        let acks = convert::acks(request.acks)?;
        check_count("items", request.items.len(), ITEMS_PER_REQUEST_MAX)?;
        if request.items.iter().any(|item| matches!(item.data, Some(v1::produce_item::Data::Guarded(_)))) {
            return Box::pin(produce_guarded(self, request.items)).await;
        }

        let mut unfinished = Vec::new();
        let batches = request.items.into_iter().map(|item| {
            let (partition, batch) = batch_of(self, item)?;
            unfinished.extend(self.begin_routed_write(partition.id().topic)?);
            Ok((partition, batch))
        });
        let outcomes = self.append(batches, acks, None).await?;
        Ok(v1::ProduceResponse { results: outcomes.into_iter().map(convert::result).collect() })
    }
}

/// Writes the items at the same time, so that their lookups and commits overlap.
async fn produce_guarded(
    context: &RequestContext,
    items: Vec<v1::ProduceItem>,
) -> Result<v1::ProduceResponse, Refusal> {
    context.wait_for_produce_quota().await?;
    let write = async |item: v1::ProduceItem| {
        let Some(v1::produce_item::Data::Guarded(guarded)) = item.data else {
            return Err(invalid("data", "either all items of a request are guarded, or none"));
        };
        let partition = context.partition(item.topic.as_ref(), item.partition)?;
        let _unfinished =
            context.begin_routed_write(partition.id().topic).map(|it| it.filter(|_| !guarded.lookup_only))?;
        context.append_guarded(&partition, guarded).await
    };

    let result = |outcome: Result<v1::Receipt, Refusal>| {
        let result = match outcome {
            Ok(receipt) => v1::produce_result::Result::Receipt(receipt),
            Err(refusal) => v1::produce_result::Result::Error(partition_error(&refusal)),
        };
        v1::ProduceResult { result: Some(result) }
    };
    let outcomes = join_all(items.into_iter().map(write)).await;
    Ok(v1::ProduceResponse { results: outcomes.into_iter().map(result).collect() })
}

fn batch_of(context: &RequestContext, item: v1::ProduceItem) -> Result<(PartitionHandle, Bytes), Refusal> {
    let view = context.partition(item.topic.as_ref(), item.partition)?;
    let now = context.clock().now();
    let bytes = match item.data {
        Some(v1::produce_item::Data::Batch(bytes)) => bytes,
        Some(v1::produce_item::Data::Records(plain)) => {
            // Checked before the records are copied.
            view.check_size(plain.records.iter().map(bytes_of).sum())?;
            convert::plain_records(&plain.records, now)?
        }
        Some(v1::produce_item::Data::Guarded(_)) | None => {
            return Err(invalid("data", "a batch or records are required"));
        }
    };
    Ok((view, bytes))
}

/// The size of keys and values. The batch will be a little larger.
fn bytes_of(record: &v1::Record) -> usize {
    record.key.as_ref().map_or(0, Bytes::len) + record.value.as_ref().map_or(0, Bytes::len)
}
