//! `Publish`, with scripted responses.

use caudal_proto::v1 as wire;
use tonic::{Request, Response, Status, Streaming};
use wire::stream_service_server::{StreamService, StreamServiceServer};

use super::Broker;

pub(crate) fn service(broker: Broker) -> StreamServiceServer<Broker> {
    StreamServiceServer::new(broker)
}

#[tonic::async_trait]
impl StreamService for Broker {
    type PublishStreamStream = tokio_stream::Empty<Result<wire::PublishResponse, Status>>;
    type ConsumeStream = tokio_stream::Empty<Result<wire::ConsumeResponse, Status>>;

    async fn publish(
        &self,
        _: Request<wire::PublishRequest>,
    ) -> Result<Response<wire::PublishResponse>, Status> {
        let next = self.cluster.lock().publish_responses.pop_front();
        next.unwrap_or_else(|| Err(Status::unavailable("the script has ended"))).map(Response::new)
    }

    async fn publish_stream(
        &self,
        _: Request<Streaming<wire::PublishRequest>>,
    ) -> Result<Response<Self::PublishStreamStream>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn consume(
        &self,
        _: Request<Streaming<wire::ConsumeRequest>>,
    ) -> Result<Response<Self::ConsumeStream>, Status> {
        Err(Status::unimplemented(""))
    }
}
