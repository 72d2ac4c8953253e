//! Starts writing a file to disk before its sync is due, so that the sync has little left to wait for.
//!
//! This is only a hint. It does not wait for the disk, so a write error is still reported to the next sync.
#![expect(unsafe_code, reason = "rustix has no sync_file_range")]

use std::fs;
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, LazyLock, Weak};

/// Writeback starts after this many bytes without a sync. Synced topics seldom reach it, and would gain nothing.
const STEP_BYTES: u64 = 4 * 1024 * 1024;

/// Further hints are dropped.
const WAITING_MAX: usize = 64;

/// A thread of its own makes the calls, because they block while the disk's queue is full.
static HINTS: LazyLock<SyncSender<Weak<fs::File>>> = LazyLock::new(|| {
    let (hints, files) = sync_channel::<Weak<fs::File>>(WAITING_MAX);
    // Without the thread, the channel is closed.
    let _ = std::thread::Builder::new().name("writeback".to_owned()).spawn(move || {
        for file in files.iter().filter_map(|file| file.upgrade()) {
            // SAFETY: the descriptor is open, and the call accesses no memory.
            unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, libc::SYNC_FILE_RANGE_WRITE) };
        }
    });
    hints
});

/// The bytes written to a file since its last sync or hint.
#[derive(Default)]
pub(super) struct Writeback(AtomicU64);

impl Writeback {
    pub(super) fn wrote(&self, file: &Arc<fs::File>, bytes: u64) {
        if self.0.fetch_add(bytes, Ordering::Relaxed) + bytes >= STEP_BYTES {
            self.reset();
            let _ = HINTS.try_send(Arc::downgrade(file));
        }
    }

    pub(super) fn reset(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}
