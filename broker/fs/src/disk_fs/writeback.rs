//! Starts writing a file to disk before its sync is due, so that the sync has little left to wait for.
//!
//! This is only a hint. It does not wait for the disk, so a write error is still reported to the next sync.

use std::fs;
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, LazyLock, Weak};

/// Writeback starts after this many bytes without a sync. Synced topics seldom reach it, and would gain nothing.
const STEP_BYTES: u64 = 4 * 1024 * 1024;

/// It starts after this many if they came in many writes, as those of a journaled segment do. Otherwise megabytes gather in each
/// segment, and the round or checkpoint that syncs them stalls every partition.
const SMALL_STEP_BYTES: u64 = 96 * 1024;

/// That takes this many writes, or up to twice as many, so that equally busy files are not all due at once.
const SMALL_STEP_WRITES: u64 = 20;

/// A few medium writes are journaled too. If their writeback were left to the checkpoint, it would come in bursts above the
/// volume's bandwidth.
const MEDIUM_STEP_BYTES: u64 = 128 * 1024;

/// The largest mean size of such writes.
const MEDIUM_WRITE_BYTES_MAX: u64 = 32 * 1024;

/// Further hints are dropped.
const WAITING_MAX: usize = 64;

/// A thread of its own makes the calls, because they block while the disk's queue is full.
static HINTS: LazyLock<SyncSender<Weak<fs::File>>> = LazyLock::new(|| {
    let (hints, files) = sync_channel::<Weak<fs::File>>(WAITING_MAX);
    // Without the thread, the channel is closed.
    let _ = std::thread::Builder::new().name("writeback".to_owned()).spawn(move || {
        for file in files.iter().filter_map(|file| file.upgrade()) {
            let _ = crate::platform::start_writeback(&file);
        }
    });
    hints
});

/// What was written to a file since its last sync or hint.
#[derive(Default)]
pub(super) struct Writeback {
    bytes: AtomicU64,
    writes: AtomicU64,
}

impl Writeback {
    pub(super) fn wrote(&self, file: &Arc<fs::File>, bytes: u64) {
        if self.count(bytes, file.as_raw_fd().unsigned_abs().into()) {
            self.reset();
            let _ = HINTS.try_send(Arc::downgrade(file));
        }
    }

    pub(super) fn reset(&self) {
        self.bytes.store(0, Ordering::Relaxed);
        self.writes.store(0, Ordering::Relaxed);
    }

    /// Counts a write, and returns whether a hint is due. `stagger` is any number that differs between files.
    fn count(&self, bytes: u64, stagger: u64) -> bool {
        let bytes = self.bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let writes = self.writes.fetch_add(1, Ordering::Relaxed) + 1;
        let are_many = writes >= SMALL_STEP_WRITES + stagger % SMALL_STEP_WRITES;
        let are_medium = bytes <= writes * MEDIUM_WRITE_BYTES_MAX;
        bytes >= STEP_BYTES
            || are_many && bytes >= SMALL_STEP_BYTES
            || are_medium && bytes >= MEDIUM_STEP_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_small_writes_start_writeback_early_and_at_different_times() {
        let writeback = Writeback::default();
        for (kib, stagger, writes) in
            [(1024, 0, 4), (64, 0, 20), (64, 27, 27), (16, 0, 8), (4, 27, 27), (1, 0, 96)]
        {
            writeback.reset();
            assert_eq!((1..10_000).find(|_| writeback.count(kib * 1024, stagger)), Some(writes));
        }
    }
}
