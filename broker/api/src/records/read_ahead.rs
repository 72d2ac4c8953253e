//! Reads what a consumer that is catching up will fetch next, while it handles its last answer. A client that waits for each
//! answer would otherwise wait for the disk and the checksums every time.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_log::{ReadBatches, ReadLimit, Reader, Visibility};
use caudal_broker_runtime::disk::readers::Readers;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::limits::{READ_AHEAD_KEPT_MS, REPLAY_FROM_BYTES};

/// A read of one partition.
pub(super) struct Wanted {
    pub partition: PartitionId,
    pub reader: Arc<Reader>,
    pub from: Offset,
    pub max_bytes: usize,
    pub visibility: Visibility,
}

/// What the last fetch of a connection says about its next one.
#[derive(Default)]
pub struct ReadAhead {
    begun: Mutex<BTreeMap<PartitionId, Begun>>,
    is_replaying: AtomicBool,
}

struct Begun {
    /// Weak: the connection may stay silent for long, and the files of a deleted log must go.
    reader: Weak<Reader>,
    from: Offset,
    max_bytes: usize,
    visibility: Visibility,
    /// Asks the task for its batches. It drops them when this is dropped, or after a while: they pin their segments.
    ask: oneshot::Sender<()>,
    task: JoinHandle<Option<ReadBatches>>,
}

impl ReadAhead {
    /// Whether the consumer is far behind: it has fetched old records in bulk, and has not caught up since.
    pub fn is_replaying(&self) -> bool {
        self.is_replaying.load(Ordering::Relaxed)
    }

    /// Notes how much a fetch has read of partitions that have more, and whether some of it is older than their recent tails.
    pub(super) fn note_backlog(&self, bytes: usize, is_old: bool) {
        let is_replaying = bytes >= REPLAY_FROM_BYTES && (is_old || self.is_replaying());
        self.is_replaying.store(is_replaying, Ordering::Relaxed);
    }

    /// Begins these reads, each up to its end at most, in place of all earlier ones. Only committed records that are local and
    /// not recent are read: they cannot change, and take no memory.
    pub(super) fn begin(&self, readers: &Readers, reads: Vec<(Wanted, Offset)>) {
        let begin = |(wanted, end): (Wanted, Offset)| {
            let Wanted { partition, reader, from, max_bytes, visibility } = wanted;
            let end = end.min(reader.committed());
            if from >= end || reader.is_recent(from) || from < reader.local_start() {
                return None;
            }
            // They would queue up before the reads that other consumers are waiting for.
            if readers.is_disk_busy() {
                return None;
            }
            let (readers, weak, (ask, asked)) =
                (readers.clone(), Arc::downgrade(&reader), oneshot::channel());
            let task = tokio::spawn(async move {
                // The fetch meets an error again, and handles it.
                let read = readers
                    .read(&reader, (from, end), ReadLimit::FirstOrAtMost(max_bytes), visibility)
                    .await
                    .ok()?
                    .ok()?;
                timeout(Duration::from_millis(READ_AHEAD_KEPT_MS), asked).await.ok()?.ok()?;
                Some(read).filter(|read| !read.batches.is_empty())
            });
            Some((partition, Begun { reader: weak, from, max_bytes, visibility, ask, task }))
        };
        *self.begun.lock() = reads.into_iter().filter_map(begin).collect();
    }

    /// The batches of this read, if it was begun lately and has succeeded. A single one may exceed the limit.
    pub(super) async fn take(&self, wanted: &Wanted) -> Option<ReadBatches> {
        let begun = self.begun.lock().remove(&wanted.partition)?;
        let is_same = begun.reader.as_ptr() == Arc::as_ptr(&wanted.reader)
            && (begun.from, begun.max_bytes, begun.visibility)
                == (wanted.from, wanted.max_bytes, wanted.visibility);
        if !is_same {
            return None;
        }
        begun.ask.send(()).ok()?;
        begun.task.await.ok()?
    }
}
