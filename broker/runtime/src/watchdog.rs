//! Reports threads that make no progress. A frozen or unreachable disk returns no error: its writes and syncs just block.
//!
//! The watchdog counts its own looks and not the time, so a process that was suspended as a whole is not reported.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::disk_budget::saturation::Saturation;
use super::meters::Meters;
use super::problems::{ProblemKind, Problems};
use crate::limits::{DISK_LOOK_MS, STALLED_LOOKS};

const LOOK: Duration = Duration::from_millis(DISK_LOOK_MS);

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

    /// Counts a look. Returns whether the thread is stalled.
    fn look(&self) -> bool {
        let before =
            self.0.fetch_update(Relaxed, Relaxed, |looks| (looks > 0).then(|| looks.saturating_add(1)));
        before.is_ok_and(|looks| looks > STALLED_LOOKS)
    }
}

/// Watches the threads that write to the disk and the shards for ever.
pub async fn watch(meters: &Meters, problems: &Problems) {
    let mut saturation = Saturation::default();
    loop {
        tokio::time::sleep(LOOK).await;
        let writers = meters.sync_progress.iter().chain([&meters.disk_progress, &meters.job_progress]);
        let threads = meters.shards.iter().map(|shard| &shard.progress).chain(writers);
        let stalled = threads.filter(|thread| thread.look()).count();
        let text = (stalled > 0).then(|| {
            let limit = LOOK * STALLED_LOOKS;
            format!(
                "writes have been blocked for more than {limit:?}: check the disk (dmesg), which may be \
                 frozen or unreachable"
            )
        });
        problems.note(ProblemKind::Stalled, "", text);
        let text = saturation.look(meters.disk_budget.stats().saturated_us).filter(|_| stalled == 0);
        problems.note(ProblemKind::DiskSaturated, "", text.map(str::to_owned));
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
}
