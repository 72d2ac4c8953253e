//! Runs syncs side by side: a disk with a queue handles them together.
//!
//! Idle threads sleep at once. Those of a work-stealing pool spin first, which takes the cores from the shards.

use std::cell::RefCell;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};

use parking_lot::Mutex;

use crate::{Fatal, Fs};

/// Runs the syncs of one call until none is left.
type Work = Arc<dyn Fn() + Send + Sync>;

/// Calls that a thread may be behind. Other threads have then done the syncs of all but the last.
const CALLS_WAITING_MAX: usize = 16;

thread_local! {
    /// They stay, because starting a thread costs as much as a small sync. Each caller has its own, so that no round waits for
    /// the large sync of a memory topic.
    static SYNC_THREADS: RefCell<Vec<SyncSender<Work>>> = const { RefCell::new(Vec::new()) };
}

/// Calls `sync` for each item, for as many at a time as the file system asks for.
///
/// # Errors
/// The first failure.
pub(crate) fn each<T: Send + 'static>(
    fs: &dyn Fs,
    items: Vec<T>,
    sync: impl Fn(T) -> Result<(), Fatal> + Send + Sync + 'static,
) -> Result<(), Fatal> {
    let threads = fs.parallel_syncs().min(items.len());
    if threads <= 1 {
        return items.into_iter().try_for_each(sync);
    }
    // Each item has a sender, so the channel closes when the last sync has ended.
    let (failed, failures) = sync_channel(items.len());
    let senders = vec![failed; items.len()];
    let waiting = Mutex::new(items.into_iter().zip(senders));
    let work: Work = Arc::new(move || {
        for (item, failed) in std::iter::from_fn(|| waiting.lock().next()) {
            let panicked = |_| Err(Fatal::new("sync", "a file", io::Error::other("the thread panicked")));
            if let Err(error) = catch_unwind(AssertUnwindSafe(|| sync(item))).unwrap_or_else(panicked) {
                let _ = failed.send(error);
            }
        }
    });
    share(&work, threads - 1);
    work();
    failures.iter().reduce(|first, _| first).map_or(Ok(()), Err)
}

/// Offers the work to other threads. The caller does whatever they do not take.
fn share(work: &Work, count: usize) {
    SYNC_THREADS.with_borrow_mut(|threads| {
        threads.extend((threads.len()..count).map_while(start));
        for thread in threads.iter().take(count) {
            let _ = thread.try_send(Arc::clone(work));
        }
    });
}

/// `None` if the system starts no more threads.
fn start(number: usize) -> Option<SyncSender<Work>> {
    let (sender, calls) = sync_channel::<Work>(CALLS_WAITING_MAX);
    let thread = std::thread::Builder::new().name(format!("sync-{number}"));
    thread.spawn(move || calls.iter().for_each(|work| work())).ok().map(|_| sender)
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;
    use crate::DiskFs;

    /// Runs one item on each thread.
    fn together(sync: impl Fn(usize) -> Result<(), Fatal> + Send + Sync + 'static) -> Result<(), Fatal> {
        let barrier = Barrier::new(DiskFs.parallel_syncs());
        each(&DiskFs, (0..DiskFs.parallel_syncs()).collect(), move |number| {
            barrier.wait();
            sync(number)
        })
    }

    #[test]
    fn syncs_run_at_once_and_a_failure_on_any_thread_counts() {
        for failing in 0..=DiskFs.parallel_syncs() {
            let error = || Fatal::new("sync", "a file", io::Error::other("on purpose"));
            let done = together(move |number| if number == failing { Err(error()) } else { Ok(()) });
            assert_eq!(done.is_err(), failing < DiskFs.parallel_syncs());
        }
    }

    #[test]
    fn a_panic_on_any_thread_is_a_failure() {
        for failing in 0..DiskFs.parallel_syncs() {
            assert!(
                together(move |number| if number == failing { panic!("on purpose") } else { Ok(()) })
                    .is_err()
            );
        }
    }

    #[test]
    fn every_item_is_synced_and_released_before_the_call_returns() {
        for count in 0..100 {
            let synced = Arc::new(Mutex::new(0));
            let sync = |synced: Arc<Mutex<usize>>| {
                std::thread::park_timeout(std::time::Duration::from_micros(200));
                *synced.lock() += 1;
                Ok(())
            };
            each(&DiskFs, vec![Arc::clone(&synced); count], sync).unwrap();
            assert_eq!(Arc::into_inner(synced).map(Mutex::into_inner), Some(count));
        }
    }
}
