//! Threads for bulk work that yields to live traffic (ADR 17).
//!
//! A consumer that is far behind moves to a *replay thread*, which reads, verifies and sends its batches. The bytes then pass
//! through one core's cache once, and the shard spends no time on them.

use std::cell::Cell;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::process::{getpid, getpriority_process, setpriority_process};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use crate::limits::{BACKGROUND_NICE, REPLAY_THREADS_MAX, REPLAY_THREADS_MIN};

thread_local!(static IS_REPLAY_THREAD: Cell<bool> = const { Cell::new(false) });

/// Lowers the priority of the current thread for good, and of the threads that it starts. It must hold no lock for long that a
/// shard needs.
pub fn lower_priority() {
    // Only Linux has a priority for each thread. If a sandbox rejects the call, the work is only less polite.
    if cfg!(target_os = "linux") {
        // Relative to the main thread, because this one may have inherited a lower priority already.
        let normal = getpriority_process(Some(getpid()));
        let _ = normal.and_then(|nice| setpriority_process(None, nice + BACKGROUND_NICE));
    }
}

/// Runs brief work on a new thread with the lower priority, and waits for it.
///
/// # Errors
/// The system starts no thread.
pub fn with_lower_priority<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, || {
            lower_priority();
            work()
        })?;
        Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// Whether the current thread may wait for the disk.
pub fn is_replay_thread() -> bool {
    IS_REPLAY_THREAD.get()
}

/// The replay threads of a broker. Each is started when it is first needed, and all exit when this is dropped.
pub struct ReplayThreads {
    threads: Mutex<Vec<Arc<Thread>>>,
    max: usize,
}

struct Thread {
    runtime: Handle,
    /// The thread exits when this is dropped.
    _running: oneshot::Sender<()>,
}

/// A connection's place on a replay thread.
pub struct ReplayThread(Arc<Thread>);

impl Default for ReplayThreads {
    fn default() -> ReplayThreads {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        ReplayThreads { threads: Mutex::default(), max: cores.clamp(REPLAY_THREADS_MIN, REPLAY_THREADS_MAX) }
    }
}

impl ReplayThreads {
    /// The thread with the fewest connections; `None` if the system starts none.
    pub fn choose(&self) -> Option<ReplayThread> {
        let mut threads = self.threads.lock();
        // The list has one reference to a thread, and each of its connections another.
        if threads.len() < self.max && threads.iter().all(|thread| Arc::strong_count(thread) > 1) {
            let started = Thread::start(threads.len());
            threads.extend(
                started.inspect_err(|error| tracing::debug!("cannot start a replay thread: {error}")),
            );
        }
        threads.iter().min_by_key(|thread| Arc::strong_count(thread)).cloned().map(ReplayThread)
    }
}

impl Thread {
    fn start(number: usize) -> io::Result<Arc<Thread>> {
        let (running, stopped) = oneshot::channel();
        let (started, handle) = std::sync::mpsc::sync_channel(1);
        // The thread builds its own runtime: if it cannot be started, the caller must not drop one inside its own.
        std::thread::Builder::new().name(format!("replay-{number}")).spawn(move || {
            let runtime = super::executor::build();
            let _ = started.send(runtime.as_ref().map(|it| it.handle().clone()).map_err(io::Error::kind));
            lower_priority();
            IS_REPLAY_THREAD.set(true);
            let _ = runtime.map(|runtime| runtime.block_on(stopped));
        })?;
        let runtime = handle.recv().map_err(io::Error::other)??;
        Ok(Arc::new(Thread { runtime, _running: running }))
    }
}

impl ReplayThread {
    /// Runs a task there; `None` if it panics. Dropping the future cancels the task.
    pub async fn run<T: Send + 'static>(self, task: impl Future<Output = T> + Send + 'static) -> Option<T> {
        let mut running = JoinSet::new();
        running.spawn_on(task, &self.0.runtime);
        running.join_next().await?.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn tasks_run_at_a_lower_priority_on_the_least_busy_thread() {
        let threads = ReplayThreads { threads: Mutex::default(), max: 2 };
        let priority = || getpriority_process(None).unwrap();
        let own = priority();
        let [first, second, third] = [(); 3].map(|()| threads.choose().unwrap());
        assert!(!Arc::ptr_eq(&first.0, &second.0) && Arc::ptr_eq(&first.0, &third.0));
        let there = second.run(async move { (is_replay_thread(), priority()) }).await;
        assert_eq!(there, Some((true, (own + BACKGROUND_NICE).min(19))));
        assert_eq!((is_replay_thread(), priority()), (false, own));
        let inherited = with_lower_priority(|| with_lower_priority(priority).unwrap()).unwrap();
        assert_eq!(inherited, (own + BACKGROUND_NICE).min(19), "it is lowered only once");
        assert!(!Arc::ptr_eq(&first.0, &threads.choose().unwrap().0));
        assert_eq!(first.run(async { panic!("on purpose") }).await, None::<()>);
        assert_eq!(third.run(async { 7 }).await, Some(7));
    }
}
