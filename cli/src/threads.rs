//! Threads with their own single-threaded runtimes, like the broker's shards.

use std::future::Future;
use std::thread;

use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use crate::failure::Failure;

/// A runtime for this thread.
pub(crate) fn runtime() -> Result<Runtime, Failure> {
    Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::io("cannot start the async runtime", error))
}

/// The result of a thread. It can be awaited.
pub(crate) struct Running<T>(oneshot::Receiver<Result<T, Failure>>);

impl<T> Running<T> {
    /// Waits for the thread.
    pub(crate) async fn result(self) -> Result<T, Failure> {
        self.0.await.unwrap_or_else(|_| Err(panicked()))
    }
}

fn panicked() -> Failure {
    Failure::refused("internal error: a worker thread panicked")
}

/// Runs a future on a new thread.
pub(crate) fn spawn<F, Fut, T>(name: String, work: F) -> Result<Running<T>, Failure>
where
    F: FnOnce() -> Fut + Send + 'static,
    Fut: Future<Output = Result<T, Failure>> + Send + 'static,
    T: Send + 'static,
{
    let (tell, result) = oneshot::channel();
    let run = move || {
        let outcome = runtime().and_then(|runtime| {
            // As a task: waking the runtime's root future costs a system call, even from its own thread.
            let outcome = runtime.block_on(runtime.spawn(work())).unwrap_or_else(|_| Err(panicked()));
            runtime.shutdown_background();
            outcome
        });
        // If the command was interrupted, nothing waits for the result.
        let _ = tell.send(outcome);
    };
    thread::Builder::new()
        .name(name)
        .spawn(run)
        .map_err(|error| Failure::io("cannot start a thread", error))?;
    Ok(Running(result))
}

/// Runs blocking work on a thread that nothing joins.
pub(crate) fn detach(name: &str, work: impl FnOnce() + Send + 'static) -> Result<(), Failure> {
    let spawned = thread::Builder::new().name(name.to_owned()).spawn(work);
    spawned.map(drop).map_err(|error| Failure::io("cannot start a thread", error))
}
