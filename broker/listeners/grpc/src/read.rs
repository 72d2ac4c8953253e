//! `ReadService`: reads by key, and reads of whole topics, at any broker.

use caudal_proto::v1;
use tonic::{Request, Response};

use crate::answers::Answers;
use crate::call::{Reply, split};
use crate::status::for_http;

pub(crate) async fn get(request: Request<v1::GetRequest>) -> Reply<v1::GetResponse> {
    let (context, request) = split(request);
    context.get_latest(request).await.map(Response::new).map_err(for_http)
}

pub(crate) fn read(request: Request<v1::ReadRequest>) -> Reply<Answers<v1::ReadResponse>> {
    let (context, request) = split(request);
    Ok(Response::new(Answers::of(move |outlet| async move {
        let mut read = context.begin_topic_read(request).await.map_err(for_http)?;
        while !read.is_finished() {
            // Nothing is scanned for a client that does not read.
            outlet.room(1).await;
            outlet.put(read.next_response(usize::MAX).await.map_err(for_http)?);
        }
        Ok(())
    })))
}
