//! Counts the work of the cleaner and of the upload workers since the broker started.

use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug, Default)]
pub struct CleanerMeter {
    pub(crate) bytes_read: AtomicU64,
    pub(crate) records_removed: AtomicU64,
}

impl CleanerMeter {
    /// Bytes of batches that were read since the broker started.
    pub fn bytes_read(&self) -> u64 {
        self.bytes_read.load(Ordering::Relaxed)
    }

    /// Records that were removed since the broker started.
    pub fn records_removed(&self) -> u64 {
        self.records_removed.load(Ordering::Relaxed)
    }
}

#[derive(Debug, Default)]
pub struct UploadsMeter {
    pub(crate) bytes: AtomicU64,
    pub(crate) objects: AtomicU64,
    pub(crate) failures: AtomicU64,
}

impl UploadsMeter {
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub fn objects(&self) -> u64 {
        self.objects.load(Ordering::Relaxed)
    }

    /// Failed jobs of any kind.
    pub fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }
}
