//! `FetchService`: the unary long poll. Offsets and streams have their own files.

use caudal_proto::v1;
use caudal_proto::v1::fetch_service_server::FetchService;
use tonic::{Request, Response, Status, Streaming};

use super::answers::Answers;
use super::status::status;
use super::{fetch_stream, own_body};
use crate::call::{relay_patience, reply, split};

pub(crate) struct Fetch;

#[tonic::async_trait]
impl FetchService for Fetch {
    async fn fetch(&self, request: Request<v1::FetchRequest>) -> Result<Response<v1::FetchResponse>, Status> {
        let (patience, (context, request)) = (relay_patience(&request)?, split(request));
        let answer = match patience {
            Some(patience) => context.relay_fetch(request, patience).await,
            None => context.fetch(request).await,
        };
        let answer = answer.map_err(|refusal| status(&refusal))?;
        Ok(own_body::response(v1::FetchResponse::default(), tokio_stream::once(Ok(answer))))
    }

    type FetchStreamStream = tokio_stream::Empty<Result<v1::FetchStreamResponse, Status>>;

    async fn fetch_stream(
        &self,
        request: Request<Streaming<v1::FetchStreamRequest>>,
    ) -> Result<Response<Self::FetchStreamStream>, Status> {
        let (context, requests) = split(request);
        let answers = Answers::of(move |outlet| fetch_stream::serve(context, requests, outlet));
        Ok(own_body::response(tokio_stream::empty(), answers))
    }

    async fn list_offsets(
        &self,
        request: Request<v1::ListOffsetsRequest>,
    ) -> Result<Response<v1::ListOffsetsResponse>, Status> {
        let (patience, (context, request)) = (relay_patience(&request)?, split(request));
        reply(match patience {
            Some(patience) => context.relay_list_offsets(request, patience).await,
            None => context.list_offsets(request).await,
        })
    }
}
