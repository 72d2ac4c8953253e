//! `ProduceService`: writes batches and returns receipts.

use std::sync::Arc;

use bytes::Bytes;
use caudal_proto::v1;
use caudal_proto::v1::produce_service_server::ProduceService;
use tonic::{Request, Response, Status, Streaming};

use super::answers::Answers;
use super::status::status;
use super::{convert, produce_stream};
use crate::api::counted::Ending;
use crate::api::forward::ForwardHeaders;
use crate::api::reasons::partition_error;
use crate::api::sent_ahead::LOOK;
use crate::api::{RequestContext, batches, locate, producers};
use crate::limits;
use crate::node::{Acks, Receipt};
use crate::refusal::Refusal;
use crate::runtime::handle::Pending;
use crate::runtime::partition_view::PartitionView;
use crate::state::Quota;

/// The service, on one shard's connections.
pub struct Produce {
    pub context: RequestContext,
}

#[tonic::async_trait]
impl ProduceService for Produce {
    async fn produce(
        &self,
        request: Request<v1::ProduceRequest>,
    ) -> Result<Response<v1::ProduceResponse>, Status> {
        let (context, request) = (self.context.serving(&request), request.into_inner());
        let acks = convert::acks(request.acks).map_err(|refusal| status(&refusal))?;
        locate::check_count("items", request.items.len(), limits::ITEMS_PER_REQUEST_MAX)
            .map_err(|refusal| status(&refusal))?;
        while let Some(delay) = context.security.delay(&context.caller, Quota::ProduceBytes) {
            tokio::time::sleep(delay.min(LOOK)).await;
        }
        let (mut items, mut results) = (request.items.into_iter(), Vec::new());
        while items.len() > 0 {
            let (mut begun, mut bytes) = (Vec::new(), 0);
            while bytes < limits::PRODUCE_CALL_BYTES_AT_ONCE
                && let Some(item) = items.next()
            {
                let item = begin(&context, item, acks).await;
                bytes += item.bytes;
                begun.push(item);
            }
            for item in begun {
                results.extend(item.finish(&context, acks).await);
            }
        }
        Ok(Response::new(v1::ProduceResponse { results }))
    }

    type ProduceStreamStream = Answers<v1::ProduceStreamResponse>;

    async fn produce_stream(
        &self,
        request: Request<Streaming<v1::ProduceStreamRequest>>,
    ) -> Result<Response<Self::ProduceStreamStream>, Status> {
        let (context, requests) = (self.context.serving(&request), request.into_inner());
        Ok(Response::new(Answers::of(move |outlet| produce_stream::serve(context, requests, outlet))))
    }

    async fn init_producer(
        &self,
        request: Request<v1::InitProducerRequest>,
    ) -> Result<Response<v1::InitProducerResponse>, Status> {
        let (context, headers) = (self.context.serving(&request), ForwardHeaders::of(&request));
        let continue_from = continue_from(request.get_ref()).map_err(|refusal| status(&refusal))?;
        let (producer_id, epoch) = producers::init(&context, headers, continue_from).await?;
        Ok(Response::new(v1::InitProducerResponse { producer_id, producer_epoch: i32::from(epoch) }))
    }
}

/// One item that is being written.
struct PendingItem {
    view: Option<Arc<PartitionView>>,
    /// The size of its batch; 0 if it has none.
    bytes: u64,
    records: u64,
    pending: Result<Pending, Refusal>,
}

impl PendingItem {
    /// Waits for its result, if the client wants one.
    async fn finish(self, context: &RequestContext, acks: Acks) -> Option<v1::ProduceResult> {
        let PendingItem { view, bytes, records, pending } = self;
        let (ending, result) = match pending {
            Ok(_) if acks == Acks::None => (Ending::taken(records), None),
            Ok(pending) => {
                let outcome = pending.outcome().await;
                let outcome = outcome.map_err(|refusal| locate::addressed(&context.views, refusal));
                (Ending::of(&outcome), Some(result(outcome)))
            }
            Err(refusal) => (Ending::refused(&refusal), Some(result(Err(refusal)))),
        };
        context.note_batch(view.as_deref(), bytes, ending);
        (acks != Acks::None).then_some(v1::ProduceResult { result })
    }
}

/// Sends one item to its partition's shard, and does not wait for its result.
async fn begin(context: &RequestContext, item: v1::ProduceItem, acks: Acks) -> PendingItem {
    match batch_of(context, item).await {
        Ok((view, admitted)) => {
            let batch = &admitted.batch;
            let (bytes, records) = (batch.bytes.len() as u64, u64::try_from(batch.header.count).unwrap_or(0));
            let pending = context.shards.produce(view.id, admitted, acks).await;
            PendingItem { view: Some(view), bytes, records, pending }
        }
        Err(refusal) => PendingItem { view: None, bytes: 0, records: 0, pending: Err(refusal) },
    }
}

async fn batch_of(
    context: &RequestContext,
    item: v1::ProduceItem,
) -> Result<(Arc<PartitionView>, batches::Admitted), Refusal> {
    let view = locate::locate(context, item.topic.as_ref(), item.partition)?;
    let now = context.clock.now();
    let bytes = match item.data {
        Some(v1::produce_item::Data::Batch(bytes)) => bytes,
        Some(v1::produce_item::Data::Records(plain)) => {
            // Checked before the records are copied.
            batches::fits(&view, plain.records.iter().map(bytes_of).sum())?;
            convert::plain_records(&plain.records, now)?
        }
        None => return Err(locate::invalid("data", "a batch or records are needed")),
    };
    let batch = batches::admitted(context, &view, bytes).await?;
    Ok((view, batch))
}

/// The size of keys and values. The batch will be a little larger.
fn bytes_of(record: &v1::Record) -> usize {
    record.key.as_ref().map_or(0, Bytes::len) + record.value.as_ref().map_or(0, Bytes::len)
}

fn result(outcome: Result<Receipt, Refusal>) -> v1::produce_result::Result {
    match outcome {
        Ok(receipt) => v1::produce_result::Result::Receipt(convert::receipt(&receipt)),
        Err(refusal) => v1::produce_result::Result::Error(partition_error(&refusal)),
    }
}

fn continue_from(request: &v1::InitProducerRequest) -> Result<Option<(i64, i16)>, Refusal> {
    match (request.producer_id, request.producer_epoch) {
        (None, None) => Ok(None),
        (Some(id), Some(epoch)) if id >= 0 => match i16::try_from(epoch) {
            Ok(epoch) if epoch >= 0 => Ok(Some((id, epoch))),
            _ => Err(locate::invalid("producer_epoch", format!("{epoch} is outside 0..=32767"))),
        },
        (Some(id), Some(_)) => Err(locate::invalid("producer_id", format!("{id} is below 0"))),
        (Some(_), None) => Err(locate::invalid("producer_epoch", "needed with producer_id")),
        (None, Some(_)) => Err(locate::invalid("producer_id", "needed with producer_epoch")),
    }
}
