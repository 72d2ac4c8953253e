//! Reads and sends the bodies of REST calls within the client's memory budgets. A client that stalls loses its connection.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf, Bytes};
use caudal_broker_api::RequestContext;
use caudal_broker_api::budget::{Progress, RequestSlot};
use caudal_broker_api::errors::{Refusal, check_count, invalid};
use caudal_proto::body::PREFIX_BYTES;
use http_body::{Body as HttpBody, Frame, SizeHint};
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;

use crate::gzip;
use crate::limits::{DISCARD_MS, REST_PIECE_BYTES};

async fn next_frame(body: &mut Body) -> Option<Result<Frame<Bytes>, Status>> {
    poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await
}

pub(super) async fn read(
    body: &mut Body,
    bytes_max: usize,
    slot: &RequestSlot,
    progress: Arc<Progress>,
) -> Result<Vec<u8>, Refusal> {
    let mut bytes = Vec::new();
    loop {
        let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        let whole = announced.saturating_add(bytes.len());
        check_count("request size in bytes", whole, bytes_max)?;
        progress.expects();
        let Some(frame) = next_frame(body).await else { break };
        progress.asked(Waker::noop());
        if let Some(data) = frame.map_err(|_| invalid("request", "its body is incomplete"))?.data_ref() {
            let arrived = bytes.len() + data.len();
            slot.receives(arrived, whole.max(arrived))?;
            bytes.extend_from_slice(data);
        }
    }
    slot.used();
    Ok(bytes)
}

pub(super) async fn decompress(
    context: &RequestContext,
    encoding: &str,
    body: Vec<u8>,
    bytes_max: usize,
) -> Result<Vec<u8>, Refusal> {
    match encoding {
        "" | "identity" => Ok(body),
        "gzip" => {
            let inflate = move || {
                let mut message = gzip::inflate(&body, bytes_max)?;
                message.advance(PREFIX_BYTES);
                Ok(Vec::from(message))
            };
            context.offload(inflate).await?
        }
        _ => Err(invalid("Content-Encoding", "only gzip is supported")),
    }
}

pub(super) async fn discard(mut body: Body) {
    let reading = async { while let Some(Ok(_)) = next_frame(&mut body).await {} };
    let _ = timeout(Duration::from_millis(DISCARD_MS), reading).await;
}

/// A response, which counts against its client until its last piece is sent.
pub(super) struct Pieces {
    unsent: Bytes,
    progress: Arc<Progress>,
    _slot: Arc<RequestSlot>,
}

impl Pieces {
    pub(super) fn new(unsent: Bytes, slot: Arc<RequestSlot>, progress: Arc<Progress>) -> Pieces {
        slot.built(unsent.len());
        progress.expects();
        Pieces { unsent, progress, _slot: slot }
    }
}

impl HttpBody for Pieces {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        // A slice would keep the whole response in memory after it has stopped counting.
        let piece = Bytes::copy_from_slice(&this.unsent.split_to(this.unsent.len().min(REST_PIECE_BYTES)));
        this.progress.asked(Waker::noop());
        this.progress.handed_out(piece.len());
        Poll::Ready((!piece.is_empty()).then(|| Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.unsent.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.unsent.len() as u64)
    }
}
