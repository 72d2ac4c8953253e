//! Runs blocking requests on other threads.

use std::fmt::Display;
use std::panic::resume_unwind;
use std::thread;

use crate::limits::REQUESTS_MAX;

/// Runs `work` on a thread of its own, so that a store that hangs delays neither other work nor a shutdown.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, String> {
    let (done, result) = tokio::sync::oneshot::channel();
    let started =
        thread::Builder::new().name("remote-request".to_owned()).spawn(move || drop(done.send(work())));
    started.map_err(|error| format!("cannot start a thread: {error}"))?;
    result.await.map_err(|_| "a request to the remote store panicked: see the broker's log".to_owned())
}

/// The results for all items, in order, or the first error.
pub(crate) fn map<T: Sync, R: Send, E: Display>(
    items: &[T],
    request: impl Fn(&T) -> Result<R, E> + Sync,
) -> Result<Vec<R>, String> {
    let run = &|share: &[T]| {
        share.iter().map(&request).collect::<Result<Vec<R>, E>>().map_err(|error| error.to_string())
    };
    thread::scope(|scope| {
        let shares = items.chunks(items.len().div_ceil(REQUESTS_MAX).max(1));
        let mut threads = Vec::new();
        for share in shares {
            let started = thread::Builder::new().spawn_scoped(scope, move || run(share));
            threads.push(started.map_err(|error| format!("cannot start a thread: {error}"))?);
        }
        let mut results = Vec::with_capacity(items.len());
        for thread in threads {
            results.extend(thread.join().unwrap_or_else(|panic| resume_unwind(panic))?);
        }
        Ok(results)
    })
}
