//! Work that a stream runs in the background. It has its own task, so it never waits for the stream to poll it.

use std::future::pending;
use std::panic::resume_unwind;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::FutureExt;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// Dropping it cancels the work.
pub(super) struct Job<T>(JoinHandle<T>);

impl<T: Send + 'static> Job<T> {
    pub(super) fn spawn(pause: Duration, work: impl Future<Output = T> + Send + 'static) -> Job<T> {
        Job(tokio::spawn(async move {
            if !pause.is_zero() {
                sleep(pause).await;
            }
            work.await
        }))
    }

    /// Not to be called again after it has returned the result.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<T> {
        match ready!(self.0.poll_unpin(cx)) {
            Ok(result) => Poll::Ready(result),
            Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
            // The runtime is shutting down.
            Err(_) => Poll::Pending,
        }
    }
}

impl<T> Drop for Job<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Waits for the result, and removes the job. Without a job it waits for ever. Safe to cancel.
pub(super) async fn result_of<T: Send + 'static>(job: &mut Option<Job<T>>) -> T {
    let Some(running) = job else { return pending().await };
    let result = std::future::poll_fn(|cx| running.poll(cx)).await;
    *job = None;
    result
}
