//! Runs the work of many partitions, topics or groups concurrently, and file operations on other threads.

use std::convert::Infallible;
use std::panic::resume_unwind;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::task::JoinError;

/// Small requests that are sent to a Caudal cluster at a time. A broker with the least memory accepts 512.
pub(crate) const SMALL_REQUESTS: usize = 64;

/// Runs at most `limit` tasks at a time, and returns their results in the order of the tasks. An error cancels the others.
pub(crate) async fn concurrently<T, E>(
    limit: usize,
    tasks: impl IntoIterator<Item = impl Future<Output = Result<T, E>>>,
) -> Result<Vec<T>, E> {
    let mut tasks = tasks.into_iter().enumerate();
    let mut running = FuturesUnordered::new();
    let mut results = Vec::new();
    loop {
        for (index, task) in tasks.by_ref().take(limit - running.len()) {
            running.push(async move { (index, task.await) });
        }
        let Some((index, result)) = running.next().await else { break };
        results.push((index, result?));
    }
    results.sort_by_key(|(index, _)| *index);
    Ok(results.into_iter().map(|(_, result)| result).collect())
}

/// Like [`concurrently`], but runs every task, whatever the others return.
pub(crate) async fn to_completion<T>(
    limit: usize,
    tasks: impl IntoIterator<Item = impl Future<Output = T>>,
) -> Vec<T> {
    let tasks = tasks.into_iter().map(|task| async { Ok::<_, Infallible>(task.await) });
    let Ok(results) = concurrently(limit, tasks).await;
    results
}

/// Runs file operations without blocking the runtime.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    joined(tokio::task::spawn_blocking(work).await)
}

/// The result of a task that is never cancelled. Its panic continues here.
pub(crate) fn joined<T>(result: Result<T, JoinError>) -> T {
    result.unwrap_or_else(|error| resume_unwind(error.into_panic()))
}
