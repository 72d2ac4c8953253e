//! Shows the watchdog whether a thread is blocked.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crate::limits::{DISK_LOOK_MS, STALLED_LOOKS};

pub(crate) const LOOK: Duration = Duration::from_millis(DISK_LOOK_MS);

/// The progress of one thread: 0 while it is idle, otherwise 1 plus the looks since its step began.
#[derive(Debug, Default)]
pub struct Progress(AtomicU32);

impl Progress {
    /// Runs a step that may block.
    pub fn during<T>(&self, step: impl FnOnce() -> T) -> T {
        self.0.store(1, Relaxed);
        let result = step();
        self.0.store(0, Relaxed);
        result
    }

    /// Shows for ever that the thread which polls this is not blocked.
    pub async fn heartbeat(&self) {
        loop {
            self.0.store(1, Relaxed);
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Whether the thread has been at its step since before the previous look.
    pub(crate) fn is_waiting(&self) -> bool {
        self.0.load(Relaxed) > 1
    }

    /// Counts a look. Returns whether the thread is stalled.
    pub(crate) fn look(&self) -> bool {
        let before =
            self.0.fetch_update(Relaxed, Relaxed, |looks| (looks > 0).then(|| looks.saturating_add(1)));
        before.is_ok_and(|looks| looks > STALLED_LOOKS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_long_step_is_a_stall() {
        let progress = Progress::default();
        let stalls_within = |looks| (0..looks).any(|_| progress.look());
        for _ in 0..3 {
            assert!(!progress.during(|| stalls_within(STALLED_LOOKS)), "busy");
        }
        assert!(progress.during(|| stalls_within(STALLED_LOOKS + 1)));
        assert!(!stalls_within(3 * STALLED_LOOKS), "idle");
    }

    #[test]
    fn only_a_step_that_spans_a_whole_look_is_waiting() {
        let progress = Progress::default();
        progress.during(|| {
            assert!(!progress.is_waiting());
            progress.look();
            assert!(progress.is_waiting());
        });
        assert!(!progress.during(|| progress.is_waiting()), "the next step");
    }
}
