//! Opens every log that the meta log lists, in parallel, before any partition starts.

use std::collections::BTreeMap;
use std::io;
use std::num::NonZero;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;

use parking_lot::Mutex;

use crate::ids::{Index, PartitionId};
use crate::limits::{FILES_BESIDE_LOGS_MIN, FILES_PER_RECOVERY_THREAD, RECOVERY_PROGRESS_MS};
use crate::log::{Fs, Log, LogConfig, MetaLog};
use crate::node::shard_of;
use crate::runtime::host::system_limits;
use crate::runtime::lifecycle::Lifecycle;
use crate::shard::control_rebuild::Logs;
use crate::state::TopicConfig;

/// Threads for each core: recovery waits for the disk more than it computes.
const THREADS_PER_CORE: usize = 4;

/// Opens and recovers all logs, by shard. If a log cannot be opened, its shard gets the error, and the others start.
///
/// # Errors
/// A thread cannot be started.
pub(super) fn open_logs(
    fs: &Arc<dyn Fs>,
    root: &Path,
    meta: &MetaLog,
    shards: u32,
    life: &Lifecycle,
) -> io::Result<Vec<Logs>> {
    let known: Vec<_> = meta.partitions().iter().filter(|(_, meta)| !meta.removed).collect();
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
                    let log = Log::open(Arc::clone(fs), root, partition, meta, config());
                    if let Err(error) = &log {
                        tracing::error!(%partition, "cannot open the log: {error}");
                    }
                    let shard = shard_of(partition, shards).0 as usize;
                    let mut opened = opened.lock();
                    opened[shard].insert(partition, (meta.clone(), log));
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

/// The append time of the newest entry of each log.
pub(super) fn newest_dates(logs: &[Logs]) -> Vec<i64> {
    let recovered = logs.iter().flat_map(BTreeMap::values).filter_map(|(_, log)| log.as_ref().ok());
    recovered.filter(|log| log.last_index > Index(0)).map(|log| log.append_time).collect()
}

/// Opens the control partition's log again, after its record in the meta log has changed.
pub(super) fn open_control(fs: &Arc<dyn Fs>, root: &Path, meta: &MetaLog, logs: &mut [Logs]) {
    let id = PartitionId::CONTROL;
    let Some(record) = meta.partitions().get(&id) else { return };
    let log = Log::open(Arc::clone(fs), root, id, record, config());
    let shard = shard_of(id, logs.len() as u32).0 as usize;
    logs[shard].insert(id, (record.clone(), log));
}

/// Why this broker's replica of the control partition cannot be read, although nothing says that it is lost. Without the list
/// of topics no partition can be opened.
pub(super) fn unread_control(logs: &[Logs]) -> Option<String> {
    let (_, log) = logs.iter().find_map(|logs| logs.get(&PartitionId::CONTROL))?;
    log.as_ref().err().filter(|error| error.is_unread()).map(ToString::to_string)
}

/// The configuration until the topic's own is known: the shard sets that before it writes anything.
pub(super) fn config() -> LogConfig {
    let built_in = TopicConfig::default();
    LogConfig { segment_bytes: built_in.segment_bytes, segment_ms: built_in.segment_ms }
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
