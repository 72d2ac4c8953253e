//! The body of a request, and how long the response to it is awaited.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use tokio::sync::Notify;

use crate::limits::{UPLOAD_BUFFERED_BYTES, UPLOAD_BYTES_PER_SECOND_MIN, UPLOAD_FRAME_BYTES};

/// A body that reports each frame that the connection takes.
pub(crate) struct Upload {
    /// None of the parts is empty.
    rest: VecDeque<Bytes>,
    progress: Arc<Notify>,
}

/// Sends a request with this body. `None` if it stalls: a slow upload may take any time, as long as it makes progress.
pub(crate) async fn unless_stalled<F: Future>(
    body: Vec<Bytes>,
    timeout: Duration,
    send: impl FnOnce(Upload) -> F,
) -> Option<F::Output> {
    let progress = Arc::new(Notify::new());
    let rest = body.into_iter().filter(|part| !part.is_empty()).collect();
    let upload = Upload { rest, progress: Arc::clone(&progress) };
    let buffered = UPLOAD_BUFFERED_BYTES.min(upload.size_hint().lower());
    let patience = timeout + Duration::from_secs(buffered / UPLOAD_BYTES_PER_SECOND_MIN);
    let mut response = pin!(send(upload));
    loop {
        tokio::select! {
            biased;
            response = &mut response => return Some(response),
            () = progress.notified() => {}
            () = tokio::time::sleep(patience) => return None,
        }
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.progress.notify_one();
        let Some(mut part) = self.rest.pop_front() else { return Poll::Ready(None) };
        if part.len() > UPLOAD_FRAME_BYTES {
            self.rest.push_front(part.split_off(UPLOAD_FRAME_BYTES));
        }
        Poll::Ready(Some(Ok(Frame::data(part))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.rest.iter().map(|part| part.len() as u64).sum())
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_upload_fails_after_about_a_minute_without_progress_whatever_its_size() {
        let body = Bytes::from(vec![7; 32 << 20]);
        for (pause_seconds, expected) in [(73, Some(body.len())), (75, None)] {
            let parts = vec![body.slice(..5), Bytes::new(), body.slice(5..)];
            let sent = unless_stalled(parts, Duration::from_secs(10), async |mut upload| {
                let mut bytes = 0;
                while let Some(frame) = upload.frame().await {
                    let frame = frame.unwrap().into_data().unwrap();
                    assert!(frame.len() <= UPLOAD_FRAME_BYTES);
                    bytes += frame.len();
                    tokio::time::sleep(Duration::from_secs(pause_seconds)).await;
                }
                bytes
            });
            assert_eq!(sent.await, expected);
        }
    }
}
