//! Runs the work of many partitions concurrently, and file operations on other threads.

use std::panic::resume_unwind;

use tokio::task::{JoinError, JoinSet};

/// Runs at most `limit` tasks at a time, and returns their results in the order of the tasks. An error cancels the others.
pub(crate) async fn concurrently<T: Send + 'static, E: Send + 'static>(
    limit: usize,
    tasks: impl IntoIterator<Item = impl Future<Output = Result<T, E>> + Send + 'static>,
) -> Result<Vec<T>, E> {
    let (mut tasks, mut running, mut results) = (tasks.into_iter().enumerate(), JoinSet::new(), Vec::new());
    loop {
        for (index, task) in tasks.by_ref().take(limit - running.len()) {
            running.spawn(async move { (index, task.await) });
        }
        let Some((index, result)) = running.join_next().await.map(joined) else { break };
        results.push((index, result?));
    }
    results.sort_by_key(|(index, _)| *index);
    Ok(results.into_iter().map(|(_, result)| result).collect())
}

/// Runs file operations without blocking the runtime.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    joined(tokio::task::spawn_blocking(work).await)
}

/// The result of a task that is never cancelled. Its panic continues here.
pub(crate) fn joined<T>(result: Result<T, JoinError>) -> T {
    result.unwrap_or_else(|error| resume_unwind(error.into_panic()))
}
