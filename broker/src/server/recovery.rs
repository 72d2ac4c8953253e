//! Opens every log that the meta log lists, in parallel, before any partition starts.

use std::collections::BTreeMap;
use std::io;
use std::num::NonZero;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::ids::{Index, PartitionId};
use crate::log::{Fs, Log, LogConfig, MetaLog};
use crate::node::shard_of;
use crate::runtime::control_rebuild::Logs;
use crate::state::TopicConfig;

/// Threads for each core: recovery waits for the disk more than it computes.
const THREADS_PER_CORE: usize = 4;

/// Opens and recovers all logs, by shard. If a log cannot be opened, its shard gets the error, and the others start.
///
/// # Errors
/// A thread cannot be started.
pub(super) fn open_logs(fs: &Arc<dyn Fs>, root: &Path, meta: &MetaLog, shards: u32) -> io::Result<Vec<Logs>> {
    let known: Vec<_> = meta.partitions().iter().filter(|(_, meta)| !meta.removed).collect();
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    let threads = (cores * THREADS_PER_CORE).min(known.len());
    let next = Mutex::new(known.into_iter());
    let opened = Mutex::new((0..shards).map(|_| Logs::new()).collect::<Vec<_>>());
    std::thread::scope(|scope| {
        for number in 0..threads {
            let work = || {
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
                }
            };
            std::thread::Builder::new().name(format!("recovery-{number}")).spawn_scoped(scope, work)?;
        }
        io::Result::Ok(())
    })?;
    Ok(opened.into_inner())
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
