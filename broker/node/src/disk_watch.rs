//! Detects a disk that does not complete syncs: then this broker gives up every leadership that another one can take.
//!
//! Followers can commit without the leader's disk, so writers may not notice a stall. But votes wait for the disk, and so do
//! reads from it, and majorities when another broker dies. Unsynced writes pile up in the kernel. While its syncs are stalled,
//! a shard hands over its leaderships and does not stand for election. Its messages say so, for some time after the stall too,
//! so that no leader hands a leadership to it.

use crate::limits::{DISK_CALM_TICKS, DISK_STALL_TICKS};

/// The disk as the shard's state machine sees it: pending writes, and completions.
#[derive(Debug, Default)]
pub(super) struct DiskWatch {
    /// Whether a write became durable since the last tick.
    moved: bool,
    /// Ticks in a row in which writes waited and none became durable.
    silent: u64,
    /// Ticks until the disk counts as healthy again.
    calm_in: u64,
}

impl DiskWatch {
    /// Called when a write became durable.
    pub(super) fn moved(&mut self) {
        self.moved = true;
    }

    /// Called with each tick; `waits` tells whether writes wait for the disk. Returns whether a stall began or ended.
    pub(super) fn tick(&mut self, waits: bool) -> bool {
        let before = self.is_stalled();
        let stood_still = waits && !std::mem::take(&mut self.moved);
        self.silent = if stood_still { self.silent + 1 } else { 0 };
        self.calm_in = if self.is_stalled() { DISK_CALM_TICKS } else { self.calm_in.saturating_sub(1) };
        before != self.is_stalled()
    }

    pub(super) fn is_stalled(&self) -> bool {
        self.silent >= DISK_STALL_TICKS
    }

    /// Whether other brokers should lead instead: the disk is or recently was stalled.
    pub(super) fn is_slow(&self) -> bool {
        self.calm_in > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticks(disk: &mut DiskWatch, count: u64, waits: bool) -> Vec<bool> {
        (0..count).filter(|_| disk.tick(waits)).map(|_| true).collect()
    }

    #[test]
    fn a_disk_stalls_when_something_waits_and_nothing_moves() {
        let mut disk = DiskWatch::default();
        assert!(ticks(&mut disk, 3 * DISK_STALL_TICKS, false).is_empty(), "nothing is asked of it");
        for _ in 0..3 * DISK_STALL_TICKS {
            disk.moved();
            assert!(!disk.tick(true), "it is busy");
        }
        assert!(ticks(&mut disk, DISK_STALL_TICKS - 1, true).is_empty() && !disk.is_slow());
        assert!(disk.tick(true) && disk.is_stalled() && disk.is_slow());
        assert!(!disk.tick(true), "it is said once");
        disk.moved();
        assert!(disk.tick(true) && !disk.is_stalled());
        assert!(ticks(&mut disk, DISK_CALM_TICKS - 2, false).is_empty() && disk.is_slow());
        assert!(!disk.tick(false) && !disk.is_slow());
    }
}
