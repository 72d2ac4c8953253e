//! Keeps a large response counted and watched until its client has made room for it.
//!
//! hyper queues a frame of any size as soon as one byte of it fits into the client's window, and then asks for the next frame. If
//! that is the trailers, the response seems complete although it is still in memory. So the last byte of a large frame follows
//! separately: hyper asks for nothing more until that byte fits too.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use tonic::Status;
use tonic::body::Body;

use crate::limits::UNWATCHED_FRAME_BYTES_MAX;

/// A response body. The lower bound of its size includes a large frame that hyper still holds.
pub(crate) struct LastByte {
    body: Body,
    state: State,
}

enum State {
    Passing,
    /// hyper has a large frame except for its last byte.
    Withheld {
        last: u8,
        frame_bytes: usize,
    },
    /// hyper waits until that byte fits.
    Queued {
        frame_bytes: usize,
    },
}

impl LastByte {
    pub(crate) fn new(body: Body) -> LastByte {
        LastByte { body, state: State::Passing }
    }
}

impl HttpBody for LastByte {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        match this.state {
            State::Passing => {}
            State::Withheld { last, frame_bytes } => {
                this.state = State::Queued { frame_bytes };
                return Poll::Ready(Some(Ok(Frame::data(Bytes::from(vec![last])))));
            }
            State::Queued { .. } => {
                // The caller must see the end of this message, because it admits the next one.
                this.state = State::Passing;
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
        }
        let mut next = ready!(Pin::new(&mut this.body).poll_frame(cx));
        // If much of the message is still to come, that has the same effect.
        if let Some(Ok(frame)) = &mut next
            && let Some(data) = frame.data_mut()
            && data.len() > UNWATCHED_FRAME_BYTES_MAX
            && this.body.size_hint().lower() <= UNWATCHED_FRAME_BYTES_MAX as u64
        {
            let frame_bytes = data.len() - 1;
            this.state = State::Withheld { last: data[frame_bytes], frame_bytes };
            data.truncate(frame_bytes);
        }
        Poll::Ready(next)
    }

    fn is_end_stream(&self) -> bool {
        matches!(self.state, State::Passing) && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let held_bytes = match self.state {
            State::Passing => return self.body.size_hint(),
            State::Withheld { .. } => 1,
            State::Queued { frame_bytes } => frame_bytes as u64,
        };
        let mut hint = SizeHint::new();
        hint.set_lower(self.body.size_hint().lower() + held_bytes);
        hint
    }
}
