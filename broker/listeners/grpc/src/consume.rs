//! `StreamService.Consume`: connects a call to the task that serves it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use caudal_broker_api::access::ClientConnection;
use caudal_broker_api::budget::Progress;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api_consume::{ConsumeCall, serve};
use caudal_proto::v1::{self, PartitionError};
use http_body::{Body as HttpBody, Frame};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tonic::body::Body;
use tonic::codegen::http::HeaderMap;
use tonic::{Request, Status, Streaming};

use crate::call::{Reply, split, user_agent};
use crate::limits::{CONNECTION_WINDOW_BYTES, TURNS_PER_WINDOW};
use crate::own_body;
use crate::status::{for_consumer, status};

/// What the guard passes to a method that supervises its own stream.
#[derive(Clone)]
pub(crate) struct Supervision {
    pub progress: Arc<Progress>,
    pub connection: Arc<ClientConnection>,
}

pub(crate) fn consume(
    mut request: Request<Streaming<v1::ConsumeRequest>>,
) -> Reply<tokio_stream::Empty<Result<v1::ConsumeResponse, Status>>> {
    let user_agent = user_agent(&request);
    let Supervision { progress, connection } =
        request.extensions_mut().remove().expect("invariant: the row of this method is supervised");
    let (context, requests) = split(request);
    connection
        .limit_turns((context.sizing().window_bytes(CONNECTION_WINDOW_BYTES) / TURNS_PER_WINDOW) as usize);

    // One response waits here while the connection sends the one before it.
    let (responses, receiver) = mpsc::channel(1);
    let call = ConsumeCall { responses, progress, connection, user_agent };
    let body = Responses { receiver, task: Some(tokio::spawn(serve(context, requests, call))) };
    Ok(own_body::with_body(tokio_stream::empty(), Body::new(body)))
}

/// The responses of the task, and then its status. Dropping this does not cancel the task, which still commits and leaves.
struct Responses {
    receiver: mpsc::Receiver<Bytes>,
    /// `None` once the status is sent.
    task: Option<JoinHandle<Result<(), PartitionError>>>,
}

impl HttpBody for Responses {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let Some(task) = &mut this.task else { return Poll::Ready(None) };
        // Once the task has ended, the records of a waiting response belong to another member.
        let Poll::Ready(outcome) = Pin::new(task).poll(cx) else {
            return ready!(this.receiver.poll_recv(cx))
                .map_or(Poll::Pending, |it| Poll::Ready(Some(Ok(Frame::data(it)))));
        };

        this.task = None;
        let status = match outcome {
            Ok(Ok(())) => Status::ok(""),
            Ok(Err(error)) => for_consumer(error),
            Err(error) => status(&Refusal::Internal { why: error.to_string() }),
        };
        let mut trailers = HeaderMap::new();
        Poll::Ready(Some(status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))))
    }
}
