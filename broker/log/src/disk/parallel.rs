//! Runs syncs side by side: a disk with a queue handles them together.

use std::cell::OnceCell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use rayon_core::{ThreadPool, ThreadPoolBuilder};

use crate::{Fatal, Fs};

thread_local! {
    /// They stay, because starting a thread costs as much as a small sync. Each caller has its own, so that no round waits for
    /// the large sync of a memory topic. `None` if the system starts no more threads.
    static SYNC_THREADS: OnceCell<Option<ThreadPool>> = const { OnceCell::new() };
}

/// Calls `sync` for each item, for as many at a time as the file system asks for.
///
/// # Errors
/// The first failure.
pub(super) fn each<T: Sync>(
    fs: &dyn Fs,
    things: &[T],
    sync: impl Fn(&T) -> Result<(), Fatal> + Sync,
) -> Result<(), Fatal> {
    let threads = fs.parallel_syncs().min(things.len());
    if threads <= 1 {
        return things.iter().try_for_each(sync);
    }
    let (next, failed) = (AtomicUsize::new(0), OnceLock::new());
    let work = || {
        while let Some(thing) = things.get(next.fetch_add(1, Ordering::Relaxed)) {
            if let Err(error) = sync(thing) {
                failed.get_or_init(|| error);
            }
        }
    };
    SYNC_THREADS.with(|pool| {
        let others = ThreadPoolBuilder::new().num_threads(fs.parallel_syncs() - 1);
        match pool.get_or_init(|| others.thread_name(|number| format!("sync-{number}")).build().ok()) {
            Some(pool) => pool.in_place_scope(|scope| {
                (1..threads).for_each(|_| scope.spawn(|_| work()));
                work();
            }),
            None => work(),
        }
    });
    failed.into_inner().map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;
    use crate::DiskFs;

    #[test]
    fn syncs_run_at_once_and_a_failure_on_any_thread_counts() {
        let numbers: Vec<usize> = (0..DiskFs.parallel_syncs()).collect();
        let together = Barrier::new(numbers.len());
        for failing in 0..=numbers.len() {
            let done = each(&DiskFs, &numbers, |number| {
                together.wait();
                let error = || Fatal::new("sync", "a file", std::io::Error::other("on purpose"));
                if *number == failing { Err(error()) } else { Ok(()) }
            });
            assert_eq!(done.is_err(), failing < numbers.len());
        }
    }
}
