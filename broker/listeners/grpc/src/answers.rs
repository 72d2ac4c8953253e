//! The answers of a stream, which are made when the client reads them.
//!
//! A stream is an ordinary async function that puts its answers into an [`Outlet`]. It runs inside the poll of the response's
//! body. So it needs no task and no wake-up of its own, and it does not run while the client's flow-control window is closed. A
//! client that does not read makes the broker hold only the last answers.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use parking_lot::Mutex;
use tokio_stream::Stream;
use tonic::Status;

use super::status::understood;

/// Where a stream's function puts its answers.
#[derive(Debug)]
pub(crate) struct Outlet<T> {
    queue: Arc<Mutex<VecDeque<T>>>,
}

impl<T> Outlet<T> {
    /// Adds an answer, even if the queue is full: await [`Outlet::room`] before making more.
    pub(crate) fn put(&self, answer: T) {
        self.queue.lock().push_back(answer);
    }

    /// Waits until the queue has fewer than `max` answers.
    pub(crate) async fn room(&self, max: usize) {
        // No task is woken: the function is polled again whenever the queue has been emptied.
        std::future::poll_fn(|_| if self.waiting() < max { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    /// How many answers the client has not read.
    pub(crate) fn waiting(&self) -> usize {
        self.queue.lock().len()
    }
}

/// The function behind a stream.
type Work = Pin<Box<dyn Future<Output = Result<(), Status>> + Send>>;

/// The response stream: runs the function and returns its answers.
pub(crate) struct Answers<T> {
    queue: Arc<Mutex<VecDeque<T>>>,
    work: Option<Work>,
}

impl<T: Send + 'static> Answers<T> {
    /// A stream of the answers that `work` puts into its outlet. It ends when `work` ends, with its status.
    pub(crate) fn of<F>(work: impl FnOnce(Outlet<T>) -> F) -> Answers<T>
    where
        F: Future<Output = Result<(), Status>> + Send + 'static,
    {
        let queue = Arc::default();
        let work = work(Outlet { queue: Arc::clone(&queue) });
        Answers { queue, work: Some(Box::pin(work)) }
    }

    fn pop(&self) -> Option<T> {
        self.queue.lock().pop_front()
    }
}

impl<T: Send + 'static> Stream for Answers<T> {
    type Item = Result<T, Status>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<T, Status>>> {
        let this = self.get_mut();
        if let Some(answer) = this.pop() {
            return Poll::Ready(Some(Ok(answer)));
        }
        let Some(work) = &mut this.work else { return Poll::Ready(None) };
        let ended = work.as_mut().poll(cx);
        if ended.is_ready() {
            this.work = None;
        }
        match (this.pop(), ended) {
            (Some(answer), Poll::Ready(Err(status))) => {
                // The last answers first, then the status.
                this.work = Some(Box::pin(std::future::ready(Err(status))));
                Poll::Ready(Some(Ok(answer)))
            }
            (Some(answer), _) => Poll::Ready(Some(Ok(answer))),
            (None, Poll::Ready(Err(status))) => Poll::Ready(Some(Err(understood(&status).unwrap_or(status)))),
            (None, Poll::Ready(Ok(()))) => Poll::Ready(None),
            (None, Poll::Pending) => Poll::Pending,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio_stream::StreamExt;

    use super::*;

    #[tokio::test]
    async fn every_answer_comes_before_the_end() {
        let mut answers = Answers::of(|outlet| async move {
            for n in 0..5 {
                outlet.room(1).await;
                outlet.put(n);
            }
            outlet.put(5);
            Err(Status::unavailable("over"))
        });
        for n in 0..6 {
            assert_eq!(answers.next().await.unwrap().unwrap(), n);
        }
        assert_eq!(answers.next().await.unwrap().unwrap_err().message(), "over");
        assert!(answers.next().await.is_none());
    }

    #[tokio::test]
    async fn nothing_is_made_before_it_is_taken() {
        let made = Arc::new(Mutex::new(0));
        let count = Arc::clone(&made);
        let mut answers = Answers::of(|outlet| async move {
            loop {
                outlet.room(2).await;
                *count.lock() += 1;
                outlet.put(());
            }
        });
        answers.next().await.unwrap().unwrap();
        assert_eq!(*made.lock(), 2);
    }
}
