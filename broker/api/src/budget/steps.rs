//! Runs slow steps of a request on a thread of the reader pool, so that the shard serves others meanwhile.

use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use caudal_broker_base::refusal::Refusal;
use tokio::runtime::Handle;

use super::inflating::Inflating;

/// Whether the next step of a request is slow. The code that notices it returns `Pending`, and marks it here.
#[derive(Debug, Default)]
pub struct Next {
    is_long: AtomicBool,
}

impl Next {
    /// Marks the next step as slow. The request is polled again without being woken.
    pub fn mark_long(&self) {
        self.is_long.store(true, Ordering::Relaxed);
    }
}

/// Runs a client's request. Its slow steps run on the reader pool when it is the client's turn.
///
/// # Errors
/// A slow step panicked.
pub(crate) async fn carry_out<F>(
    mut request: F,
    next: &Next,
    client: IpAddr,
    elsewhere: &Inflating,
) -> Result<F::Output, Refusal>
where
    F: Future<Output: Send + 'static> + Send + Unpin + 'static,
{
    loop {
        let here = poll_fn(|cx| match Pin::new(&mut request).poll(cx) {
            Poll::Ready(done) => Poll::Ready(Ok(done)),
            Poll::Pending if next.is_long.swap(false, Ordering::Relaxed) => {
                Poll::Ready(Err(cx.waker().clone()))
            }
            Poll::Pending => Poll::Pending,
        });
        let waker = match here.await {
            Ok(done) => return Ok(done),
            Err(waker) => waker,
        };
        let shard = Handle::current();
        let step = move || {
            // Tasks and timers that the request starts belong to the shard's runtime.
            let _inside = shard.enter();
            let polled = Pin::new(&mut request).poll(&mut Context::from_waker(&waker));
            (request, polled)
        };
        let (back, polled) = elsewhere.run(client, step).await?;
        if let Poll::Ready(done) = polled {
            return Ok(done);
        }
        request = back;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::thread;
    use std::time::Duration;

    use caudal_broker_runtime::clock::Clock;
    use caudal_broker_runtime::disk::readers::Readers;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_long_step_is_taken_elsewhere_and_the_others_here() {
        let elsewhere = Inflating::new(Readers::start(Clock::start()).unwrap(), 2);
        let client = IpAddr::from([10, 0, 0, 1]);
        let next = Arc::new(Next::default());
        let said = Arc::clone(&next);
        let request = Box::pin(async move {
            let mut threads = vec![thread::current().id()];
            let mut is_held = false;
            poll_fn(|_| match std::mem::replace(&mut is_held, true) {
                false => {
                    said.mark_long();
                    Poll::Pending
                }
                true => Poll::Ready(()),
            })
            .await;
            threads.push(thread::current().id());
            // A task and a timer of the shard's. The task cannot finish before this step has found it pending.
            let (release, released) = oneshot::channel::<()>();
            let timer = tokio::time::sleep(Duration::from_millis(1));
            let mut task = tokio::spawn(async { tokio::join!(timer, released) });
            let mut release = Some(release);
            let finished = poll_fn(|cx| {
                let polled = Pin::new(&mut task).poll(cx);
                drop(release.take());
                polled
            });
            assert!(finished.await.is_ok());
            threads.push(thread::current().id());
            threads
        });
        let threads = carry_out(request, &next, client, &elsewhere).await.unwrap();
        let here = thread::current().id();
        assert_eq!(threads.iter().map(|thread| *thread == here).collect::<Vec<_>>(), [true, false, true]);

        let said = Arc::clone(&next);
        let mut is_held = false;
        let broken = poll_fn(move |_| {
            assert!(!std::mem::replace(&mut is_held, true), "on purpose");
            said.mark_long();
            Poll::<()>::Pending
        });
        assert!(matches!(carry_out(broken, &next, client, &elsewhere).await, Err(Refusal::Internal { .. })));
    }
}
