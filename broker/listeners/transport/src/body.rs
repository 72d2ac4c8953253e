//! Reads and sends bodies within the client's memory budgets. A client that stalls loses its connection.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use caudal_broker_api::budget::{Progress, RequestSlot};
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::listener::Task;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::time::timeout;

use crate::limits::{BUFFER_BYTES, DISCARD_TIME};

#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    #[error("the request body exceeds the limit of {max} bytes")]
    TooLarge { max: usize },
    #[error("incomplete request: {0}")]
    Incomplete(#[from] hyper::Error),
    #[error(transparent)]
    Rejected(#[from] Refusal),
}

pub async fn read(
    body: &mut Incoming,
    max: usize,
    slot: &RequestSlot,
    progress: Arc<Progress>,
) -> Result<Vec<u8>, BodyError> {
    let mut bytes = Vec::new();
    loop {
        let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        let whole = announced.saturating_add(bytes.len());
        if whole > max {
            return Err(BodyError::TooLarge { max });
        }
        progress.expects();
        let Some(frame) = body.frame().await else { break };
        progress.asked(Waker::noop());
        if let Some(data) = frame?.data_ref() {
            let arrived = bytes.len() + data.len();
            slot.receives(arrived, whole.max(arrived))?;
            bytes.extend_from_slice(data);
        }
    }
    slot.used();
    Ok(bytes)
}

pub async fn discard(mut body: Incoming) {
    let _ = timeout(DISCARD_TIME, async { while let Some(Ok(_)) = body.frame().await {} }).await;
}

/// A response, or the next message of an event stream.
pub struct Reply {
    pub bytes: Vec<u8>,
    pub next: Option<NextPart>,
}

/// Runs only when the client has read the previous part.
pub type NextPart = Task<Reply>;

pub struct ResponseBody {
    unsent: Bytes,
    next: Option<NextPart>,
    /// Errors are short, and are not counted.
    budget: Option<(Arc<RequestSlot>, Arc<Progress>)>,
}

impl ResponseBody {
    pub fn new(reply: Reply, budget: Option<(Arc<RequestSlot>, Arc<Progress>)>) -> ResponseBody {
        if let Some((slot, progress)) = &budget {
            slot.built(reply.bytes.len());
            progress.expects();
        }
        ResponseBody { unsent: reply.bytes.into(), next: reply.next, budget }
    }

    pub fn is_event_stream(&self) -> bool {
        self.next.is_some()
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let this = self.get_mut();
        if this.unsent.is_empty() {
            if let Some((slot, progress)) = &this.budget {
                slot.sent();
                progress.asked(Waker::noop());
            }
            let Some(next) = &mut this.next else { return Poll::Ready(None) };
            *this = ResponseBody::new(ready!(next.as_mut().poll(cx)), this.budget.take());
        }
        // The last piece is copied, so that it does not keep a large response in memory that is no longer counted.
        let piece = match this.unsent.len() > BUFFER_BYTES {
            true => this.unsent.split_to(BUFFER_BYTES),
            false => Bytes::copy_from_slice(&std::mem::take(&mut this.unsent)),
        };
        if let Some((slot, progress)) = &this.budget {
            progress.asked(Waker::noop());
            progress.handed_out(piece.len());
            if this.unsent.is_empty() {
                slot.handed_out(piece.len());
            }
        }
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.unsent.is_empty() && self.next.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        if self.is_event_stream() { SizeHint::new() } else { SizeHint::with_exact(self.unsent.len() as u64) }
    }
}
