//! Opens every log that the meta log lists, in parallel, before any partition starts.

use std::io;
use std::num::NonZero;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;

use parking_lot::Mutex;

use crate::limits::{FILES_BESIDE_LOGS_MIN, FILES_PER_RECOVERY_THREAD, RECOVERY_PROGRESS_MS};
use crate::log::MetaLog;
use crate::runtime::host::system_limits;
use crate::runtime::lifecycle::Lifecycle;
use crate::shard::control_rebuild::Logs;
use crate::shard::start::{Start, listed_logs};

/// Threads for each core: recovery waits for the disk more than it computes.
const THREADS_PER_CORE: usize = 4;

/// Opens and recovers all logs, by shard. If a log cannot be opened, its shard gets the error, and the others start.
///
/// # Errors
/// A thread cannot be started.
pub(super) fn open_logs(
    start: &Start,
    meta: &MetaLog,
    shards: u32,
    life: &Lifecycle,
) -> io::Result<Vec<Logs>> {
    let known: Vec<_> = listed_logs(meta).collect();
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    let total = known.len();
    let threads = thread_count(cores, total, system_limits::files());
    let finished = AtomicUsize::new(0);
    let next = Mutex::new(known.into_iter());
    let opened = Mutex::new((0..shards).map(|_| Logs::new()).collect::<Vec<_>>());
    std::thread::scope(|scope| {
        let (running, ended) = sync_channel::<()>(0);
        for number in 0..threads {
            let running = running.clone();
            let work = || {
                let _running = running;
                loop {
                    let one = next.lock().next();
                    let Some((&partition, meta)) = one else { return };
                    let log = start.open_log(partition, meta);
                    log.add_to(&mut opened.lock());
                    finished.fetch_add(1, Ordering::Relaxed);
                }
            };
            std::thread::Builder::new().name(format!("recovery-{number}")).spawn_scoped(scope, work)?;
        }
        drop(running);
        report_progress(&ended, Duration::from_millis(RECOVERY_PROGRESS_MS), (&finished, total), life);
        io::Result::Ok(())
    })?;
    Ok(opened.into_inner())
}

/// As many threads as are useful, and as have descriptors once every log is open.
fn thread_count(cores: usize, logs: usize, files: u64) -> usize {
    let spare_files = files.saturating_sub(logs as u64 + FILES_BESIDE_LOGS_MIN);
    let by_files = usize::try_from(spare_files / FILES_PER_RECOVERY_THREAD).unwrap_or(usize::MAX);
    (cores * THREADS_PER_CORE).min(by_files.max(1)).min(logs)
}

/// Reports to the broker's log and to the readiness probe, until every thread has dropped its sender.
fn report_progress(
    ended: &Receiver<()>,
    interval: Duration,
    (finished, total): (&AtomicUsize, usize),
    life: &Lifecycle,
) {
    while ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
        let progress = format!("recovering logs: {} of {total} done", finished.load(Ordering::Relaxed));
        tracing::info!("{progress}");
        life.wait_for(progress);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_start_reports_how_many_logs_are_done() {
        let life = Lifecycle::default();
        let (running, ended) = sync_channel(0);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let _running = running;
                while !life.waits_for().starts_with("recovering") {
                    std::thread::yield_now();
                }
            });
            report_progress(&ended, Duration::from_millis(1), (&AtomicUsize::new(3), 40), &life);
        });
        assert_eq!(life.waits_for(), "recovering logs: 3 of 40 done");
    }

    #[test]
    fn many_cores_do_not_use_up_the_descriptors() {
        assert_eq!(thread_count(64, 4000, 1 << 20), 256);
        assert_eq!(thread_count(64, 256, 1024), 90);
        assert_eq!(thread_count(64, 100, 148), 1);
        assert_eq!(thread_count(64, 0, 1024), 0);
    }
}
