//! `cluster.move_bytes_per_second`, and an operator's override of it. The override is not stored, so it ends with the process.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use crate::limits::MOVE_BYTES_PER_SECOND_MIN;

/// The bytes per second that this broker sends to all new replicas together.
#[derive(Debug, Default)]
pub struct MoveRate {
    configured: AtomicU64,
    /// 0 if there is none.
    overridden: AtomicU64,
}

impl MoveRate {
    pub fn configure(&self, bytes_per_second: u64) {
        self.configured.store(bytes_per_second, Relaxed);
    }

    pub fn configured(&self) -> u64 {
        self.configured.load(Relaxed)
    }

    /// `None` returns to the configured rate.
    pub fn set_override(&self, bytes_per_second: Option<u64>) {
        self.overridden.store(bytes_per_second.unwrap_or(0), Relaxed);
    }

    pub fn current(&self) -> u64 {
        match self.overridden.load(Relaxed) {
            0 => self.configured().max(MOVE_BYTES_PER_SECOND_MIN),
            overridden => overridden,
        }
    }
}
