//! Counts memory that all indexes of a broker share: that of the runs which are not in files, or that of the filters.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A budget. Indexes write files when half of the one for runs is used, and stop indexing when all of it is.
pub struct Memory {
    used_bytes: AtomicUsize,
    bytes_max: usize,
}

/// Memory that is counted until this is dropped.
pub(crate) struct Reservation {
    memory: Arc<Memory>,
    bytes: usize,
}

impl Memory {
    /// Each thread that indexes may exceed `bytes_max` by one step.
    pub fn new(bytes_max: usize) -> Arc<Memory> {
        Arc::new(Memory { used_bytes: AtomicUsize::new(0), bytes_max })
    }

    pub(crate) fn is_scarce(&self) -> bool {
        self.used_bytes.load(Ordering::Relaxed) >= self.bytes_max / 2
    }

    pub(crate) fn is_full(&self) -> bool {
        self.used_bytes.load(Ordering::Relaxed) >= self.bytes_max
    }

    pub(crate) fn try_reserve(self: &Arc<Self>, bytes: usize) -> Option<Reservation> {
        (self.used_bytes.load(Ordering::Relaxed) + bytes <= self.bytes_max).then(|| self.reserve(bytes))
    }

    pub(crate) fn reserve(self: &Arc<Self>, bytes: usize) -> Reservation {
        self.used_bytes.fetch_add(bytes, Ordering::Relaxed);
        Reservation { memory: Arc::clone(self), bytes }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.memory.used_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
