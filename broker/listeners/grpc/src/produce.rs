//! `ProduceService`: writes batches and returns receipts.

use caudal_broker_api::errors::{Refusal, invalid};
use caudal_proto::v1;
use caudal_proto::v1::produce_service_server::ProduceService;
use tonic::{Request, Response, Status, Streaming};

use super::answers::Answers;
use super::produce_stream;
use super::status::status;
use crate::call::{relay_patience, reply, split};

pub(crate) struct Produce;

#[tonic::async_trait]
impl ProduceService for Produce {
    async fn produce(
        &self,
        request: Request<v1::ProduceRequest>,
    ) -> Result<Response<v1::ProduceResponse>, Status> {
        let (patience, (context, request)) = (relay_patience(&request)?, split(request));
        reply(match patience {
            Some(patience) => context.relay_produce(request, patience).await,
            None => context.produce(request).await,
        })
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
