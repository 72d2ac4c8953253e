//! `ProduceService`: writes batches and returns receipts.

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Failed, Refusal, invalid};
use caudal_proto::v1;
use prost::Message;
use tonic::{Request, Response, Streaming};

use super::answers::Answers;
use super::produce_stream;
use crate::call::{Reply, relay_patience, reply, split};
use crate::status::status;

pub(crate) async fn produce(request: Request<v1::ProduceRequest>) -> Reply<v1::ProduceResponse> {
    let (patience, (context, request)) = (relay_patience(&request)?, split(request));
    if let Some(slot) = context.slot() {
        slot.expands(request.items.iter().map(encoded_bytes).sum()).map_err(|refusal| status(&refusal))?;
    }
    reply(match patience {
        Some(patience) => context.relay_produce(request, patience).await,
        None => context.produce(request).await,
    })
}

/// Plain records are copied into a batch, which is about as large as their message.
fn encoded_bytes(item: &v1::ProduceItem) -> usize {
    match &item.data {
        Some(v1::produce_item::Data::Records(records)) => records.encoded_len(),
        Some(v1::produce_item::Data::Batch(_) | v1::produce_item::Data::Guarded(_)) | None => 0,
    }
}

pub(crate) fn produce_stream(
    request: Request<Streaming<v1::ProduceStreamRequest>>,
) -> Reply<Answers<v1::ProduceStreamResponse>> {
    let (context, requests) = split(request);
    Ok(Response::new(Answers::of(move |outlet| produce_stream::serve(context, requests, outlet))))
}

pub(crate) async fn init_producer(
    context: RequestContext,
    request: v1::InitProducerRequest,
) -> Result<v1::InitProducerResponse, Failed> {
    let continue_from = continue_from(&request)?;
    let (producer_id, epoch) = context.init_producer(continue_from).await?;
    Ok(v1::InitProducerResponse { producer_id, producer_epoch: epoch.into() })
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
