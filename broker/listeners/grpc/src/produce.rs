//! `ProduceService`: writes batches and returns receipts.

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, check_count, invalid, partition_error};
use caudal_broker_api::records::{PartitionHandle, Receipt};
use caudal_proto::v1;
use caudal_proto::v1::produce_service_server::ProduceService;
use tonic::{Request, Response, Status, Streaming};

use super::answers::Answers;
use super::status::status;
use super::{convert, produce_stream};
use crate::call::{reply, split};
use crate::limits;

pub(crate) struct Produce;

#[tonic::async_trait]
impl ProduceService for Produce {
    async fn produce(
        &self,
        request: Request<v1::ProduceRequest>,
    ) -> Result<Response<v1::ProduceResponse>, Status> {
        let (context, request) = split(request);
        let acks = convert::acks(request.acks).map_err(|refusal| status(&refusal))?;
        check_count("items", request.items.len(), limits::ITEMS_PER_REQUEST_MAX)
            .map_err(|refusal| status(&refusal))?;
        let outcomes =
            context.append(request.items.into_iter().map(|item| batch_of(&context, item)), acks, None).await;
        let results = outcomes.into_iter().map(|outcome| v1::ProduceResult { result: Some(result(outcome)) });
        Ok(Response::new(v1::ProduceResponse { results: results.collect() }))
    }

    type ProduceStreamStream = Answers<v1::ProduceStreamResponse>;

    async fn produce_stream(
        &self,
        request: Request<Streaming<v1::ProduceStreamRequest>>,
    ) -> Result<Response<Self::ProduceStreamStream>, Status> {
        let (context, requests) = split(request);
        Ok(Response::new(Answers::of(move |outlet| produce_stream::serve(context, requests, outlet))))
    }

    async fn init_producer(
        &self,
        request: Request<v1::InitProducerRequest>,
    ) -> Result<Response<v1::InitProducerResponse>, Status> {
        let (context, request) = split(request);
        let continue_from = continue_from(&request).map_err(|refusal| status(&refusal))?;
        let given = context.init_producer(continue_from).await;
        reply(given.map(|(producer_id, epoch)| v1::InitProducerResponse {
            producer_id,
            producer_epoch: epoch.into(),
        }))
    }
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
        None => return Err(invalid("data", "a batch or records are required")),
    };
    Ok((view, bytes))
}

/// The size of keys and values. The batch will be a little larger.
fn bytes_of(record: &v1::Record) -> usize {
    record.key.as_ref().map_or(0, Bytes::len) + record.value.as_ref().map_or(0, Bytes::len)
}

pub(crate) fn result(outcome: Result<Receipt, Refusal>) -> v1::produce_result::Result {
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
            _ => Err(invalid("producer_epoch", format!("{epoch} is out of range: expected 0 to 32767"))),
        },
        (Some(id), Some(_)) => Err(invalid("producer_id", format!("{id} must not be negative"))),
        (Some(_), None) => Err(invalid("producer_epoch", "required with producer_id")),
        (None, Some(_)) => Err(invalid("producer_id", "required with producer_epoch")),
    }
}
