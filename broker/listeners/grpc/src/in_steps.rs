//! Passes on the body of a large request in steps, between which other clients are served.

use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use caudal_broker_api::budget::Turns;
use http_body::{Body as HttpBody, Frame};
use tonic::Status;
use tonic::body::Body;

use crate::limits::STEP_BYTES;

/// A request's body.
pub(super) struct InSteps {
    body: Body,
    turns: Turns,
    client: IpAddr,
    /// Bytes that have arrived, and are not passed on yet.
    rest: Bytes,
    /// How many bytes the current step may still pass on.
    left: usize,
    turn: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl InSteps {
    pub(super) fn new(body: Body, turns: &Turns, client: IpAddr) -> InSteps {
        InSteps { body, turns: turns.clone(), client, rest: Bytes::new(), left: STEP_BYTES, turn: None }
    }
}

impl HttpBody for InSteps {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        while this.rest.is_empty() {
            match ready!(Pin::new(&mut this.body).poll_frame(cx)?).map(Frame::into_data) {
                Some(Ok(data)) => this.rest = data,
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            }
        }
        if this.left == 0 {
            let turn = this.turn.get_or_insert_with(|| Box::pin(this.turns.clone().next(this.client)));
            ready!(turn.as_mut().poll(cx));
            (this.turn, this.left) = (None, STEP_BYTES);
        }
        let piece = this.rest.split_to(this.left.min(this.rest.len()));
        this.left -= piece.len();
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_api::listener::Clock;
    use std::collections::BTreeSet;
    use std::future::poll_fn;

    use super::*;

    #[tokio::test]
    async fn a_large_body_arrives_whole_with_a_wait_between_steps() {
        let text: String = (0..2 * STEP_BYTES + 1).map(|at| char::from(b'a' + (at % 26) as u8)).collect();
        let mut body = InSteps::new(
            Body::new(text.clone()),
            &Turns::lasting(0, Clock::start()),
            IpAddr::from([10, 0, 0, 1]),
        );
        let (mut read, mut waits_at) = (Vec::new(), BTreeSet::new());
        while !body.is_end_stream() {
            let frame = poll_fn(|cx| {
                let frame = Pin::new(&mut body).poll_frame(cx);
                waits_at.extend(frame.is_pending().then_some(read.len()));
                frame
            });
            let piece = frame.await.unwrap().unwrap().into_data().unwrap();
            read.extend_from_slice(&piece);
        }
        assert_eq!(waits_at.into_iter().collect::<Vec<_>>(), [STEP_BYTES, 2 * STEP_BYTES]);
        assert!(read == text.as_bytes());
    }
}
