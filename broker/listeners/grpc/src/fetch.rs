//! `FetchService`: the unary long poll. Offsets and streams have their own files.

use caudal_proto::v1;
use tonic::{Request, Status, Streaming};

use super::answers::Answers;
use super::status::status;
use super::{fetch_stream, own_body};
use crate::call::{Reply, relay_patience, reply, split};

pub(crate) async fn fetch(request: Request<v1::FetchRequest>) -> Reply<v1::FetchResponse> {
    let (patience, (context, request)) = (relay_patience(&request)?, split(request));
    let answer = match patience {
        Some(patience) => context.relay_fetch(request, patience).await,
        None => context.fetch(request).await,
    };
    let answer = answer.map_err(|refusal| status(&refusal))?;
    Ok(own_body::response(v1::FetchResponse::default(), tokio_stream::once(Ok(answer))))
}

pub(crate) fn fetch_stream(
    request: Request<Streaming<v1::FetchStreamRequest>>,
) -> Reply<tokio_stream::Empty<Result<v1::FetchStreamResponse, Status>>> {
    let (context, requests) = split(request);
    let answers = Answers::of(move |outlet| fetch_stream::serve(context, requests, outlet));
    Ok(own_body::response(tokio_stream::empty(), answers))
}

pub(crate) async fn list_offsets(request: Request<v1::ListOffsetsRequest>) -> Reply<v1::ListOffsetsResponse> {
    let (patience, (context, request)) = (relay_patience(&request)?, split(request));
    reply(match patience {
        Some(patience) => context.relay_list_offsets(request, patience).await,
        None => context.list_offsets(request).await,
    })
}
