//! Limits incoming requests: the memory of incompletely received messages, and the memory that a message will take when it is
//! decoded ([`Weight`]).
//!
//! A request that exceeds a limit ends. If a message stops arriving, its connection is closed, as if the client did not read a
//! response.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use caudal_broker_api::budget::{Next, Progress, RequestSlot};
use caudal_broker_api::errors::Refusal;
use caudal_proto::body::PREFIX_BYTES;
use http_body::{Body as HttpBody, Frame, SizeHint};
use tonic::Status;
use tonic::body::Body;

use super::status::status;
use super::weight::Weight;

/// The position of a request's bytes within its messages.
#[derive(Debug)]
struct Framing {
    prefix: [u8; PREFIX_BYTES],
    prefixed: usize,
    /// Bytes of the current message that have not arrived.
    missing: usize,
    /// Bytes of the current message that have arrived.
    partial: usize,
    /// The size of the last complete message.
    last: usize,
    /// How many messages are complete.
    messages: u64,
    /// The size of a complete message that takes long to decode.
    long: usize,
    /// The memory that complete messages keep until the response.
    served: usize,
    weight: Weight,
}

impl Framing {
    fn new(weight: Weight) -> Framing {
        Framing {
            prefix: [0; PREFIX_BYTES],
            prefixed: 0,
            missing: 0,
            partial: 0,
            last: 0,
            messages: 0,
            long: 0,
            served: 0,
            weight,
        }
    }

    fn feed(&mut self, mut data: &[u8]) -> Result<(), Refusal> {
        while !data.is_empty() {
            let wanted = if self.missing > 0 { self.missing } else { PREFIX_BYTES - self.prefixed };
            let (some, rest) = data.split_at(wanted.min(data.len()));
            data = rest;
            self.partial += some.len();
            if self.missing > 0 {
                self.missing -= some.len();
                self.weight.add(some)?;
            } else {
                self.prefix[self.prefixed..][..some.len()].copy_from_slice(some);
                self.prefixed += some.len();
                if self.prefixed < PREFIX_BYTES {
                    continue;
                }
                let [_, length @ ..] = self.prefix;
                (self.prefixed, self.missing) = (0, u32::from_be_bytes(length) as usize);
                self.weight.check_length(self.missing)?;
                self.weight.begin(self.missing);
            }
            if self.missing == 0 {
                self.long += if self.weight.is_long() { self.partial } else { 0 };
                self.served += self.weight.served_bytes();
                self.last = self.partial;
                self.partial = 0;
                self.messages += 1;
            }
        }
        Ok(())
    }
}

/// A request's body, which is measured while it arrives.
pub(crate) struct Measured {
    body: Body,
    framing: Framing,
    slot: Arc<RequestSlot>,
    progress: Arc<Progress>,
    next: Arc<Next>,
    /// The end of a message that takes long to decode. It is returned only on a thread of the reader pool.
    held: Option<Frame<Bytes>>,
}

impl Measured {
    /// Measures the body of a request. `progress` watches for messages that stop arriving. `next` is marked for messages that
    /// take long to decode.
    pub(crate) fn new(
        body: Body,
        weight: Weight,
        slot: Arc<RequestSlot>,
        progress: Arc<Progress>,
        next: Arc<Next>,
    ) -> Measured {
        Measured { body, framing: Framing::new(weight), slot, progress, next, held: None }
    }

    /// Counts bytes that have arrived.
    fn count(&mut self, data: &Bytes) -> Result<(), Refusal> {
        self.framing.feed(data)?;
        // The first message of a stream only opens it.
        if self.framing.messages > 1 {
            self.slot.used();
        }
        // The decoder reuses the buffer of the last message, whose pages are in memory before they are filled.
        let Framing { partial, missing, last, .. } = self.framing;
        let whole = partial + missing;
        self.slot.receives(partial.max(last.min(whole)), whole)?;
        self.slot.serves(self.framing.served)
    }
}

impl Drop for Measured {
    fn drop(&mut self) {
        // Nothing more arrives.
        self.slot.used();
        let _ = self.slot.holds(0);
    }
}

impl HttpBody for Measured {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        if let Some(frame) = this.held.take() {
            this.framing.long = 0;
            return Poll::Ready(Some(Ok(frame)));
        }
        let frame = Pin::new(&mut this.body).poll_frame(cx);
        if frame.is_pending() {
            if this.framing.partial > 0 {
                this.progress.expects();
            }
            return frame;
        }
        // The broker handles what has arrived: the client is not late meanwhile.
        this.progress.asked(Waker::noop());
        match frame {
            Poll::Ready(Some(Ok(frame))) => match frame.data_ref().map(|data| this.count(data)) {
                Some(Err(refusal)) => Poll::Ready(Some(Err(status(&refusal)))),
                _ if this.framing.long > 0 => {
                    this.held = Some(frame);
                    this.next.mark_long();
                    Poll::Pending
                }
                _ => Poll::Ready(Some(Ok(frame))),
            },
            frame => {
                this.slot.used();
                frame
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.held.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partial_after(pieces: &[&[u8]]) -> usize {
        let mut framing = Framing::new(Weight::of("/"));
        pieces.iter().for_each(|piece| framing.feed(piece).unwrap());
        framing.partial
    }

    #[test]
    fn only_what_is_not_whole_counts_however_it_is_cut() {
        let two: &[u8] = &[0, 0, 0, 0, 2, 7, 7, 0, 0, 0, 0, 0];
        assert_eq!(partial_after(&[two]), 0);
        for at in 0..two.len() {
            assert_eq!(partial_after(&[&two[..at], &two[at..]]), 0, "{at}");
        }
        assert_eq!(partial_after(&[&two[..3]]), 3);
        assert_eq!(partial_after(&[&two[..6]]), 6);
        assert_eq!(partial_after(&[&two[..7]]), 0);
        assert_eq!(partial_after(&[&two[..8]]), 1);
    }
}
