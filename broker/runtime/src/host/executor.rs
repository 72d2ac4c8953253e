//! Builds the async runtime of one thread, so that it keeps working when the system starts no more threads.
//!
//! Tokio's `spawn_blocking` panics if its pool is empty and cannot grow, but queues the work if the pool has a thread. So each
//! pool gets a thread at the start, and keeps it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use std::{io, thread};

use parking_lot::RwLock;
use tokio::runtime::{Builder, Runtime};

/// A thread of the pool exits after this long without work.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// One for the pool and one for the runtime. The others are a margin, because a thread counts for a moment after its exit.
const SPARE_THREADS: usize = 4;

/// # Errors
/// The process has too few threads or descriptors left.
pub fn build() -> io::Result<Runtime> {
    check_spare_threads()?;
    let runtime = Builder::new_current_thread().enable_all().thread_keep_alive(IDLE_MAX).build()?;
    // Another process may have taken the spare threads since the check.
    if catch_unwind(AssertUnwindSafe(|| drop(runtime.spawn_blocking(|| ())))).is_err() {
        runtime.shutdown_background();
        return Err(io::ErrorKind::WouldBlock.into());
    }
    runtime.spawn(async {
        loop {
            tokio::time::sleep(IDLE_MAX / 2).await;
            let _ = tokio::task::spawn_blocking(|| ()).await;
        }
    });
    Ok(runtime)
}

/// Starts threads that exist at the same time. Several kinds of limit apply, and a container cannot read all of them.
fn check_spare_threads() -> io::Result<()> {
    let gate = RwLock::new(());
    thread::scope(|scope| {
        let closed = gate.write();
        let mut threads = Vec::new();
        for _ in 0..SPARE_THREADS {
            threads.push(thread::Builder::new().spawn_scoped(scope, || drop(gate.read()))?);
        }
        drop(closed);
        // Unlike the end of the scope, this waits until they have exited.
        for thread in threads {
            let _ = thread.join();
        }
        Ok(())
    })
}
