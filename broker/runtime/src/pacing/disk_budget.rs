//! One budget for the disk work that no producer waits for: replays, catch-up, uploads, compaction and the scrub (ADR 63).
//!
//! A reader first finds the blocks that the page cache lacks. *Loader* threads read those when the budget allows, and the
//! reader then finds them in the cache. So a cached read is never charged, and no shared thread waits for the budget.

mod backlogs;
mod controller;
pub(crate) mod saturation;
mod schedule;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use caudal_broker_log::{Loader, Uncached};
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::mpsc;

use self::controller::{DEPTH_MAX, SyncKind};
use self::schedule::{Next, Schedule};
use crate::clock::Clock;
use crate::host::background::lower_priority;

/// A loader thread exits after this long without work.
const LOADER_IDLE: Duration = Duration::from_secs(10);

/// A loader that waits for the rate checks this often whether it has risen.
const RATE_CHECK_US: u64 = 20_000;

/// Who the work is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// A consumer that keeps up with a log whose last pages were evicted.
    Tail,
    /// The catch-up of a voting replica, and uploads from a nearly full disk.
    Urgent,
    /// The catch-up of a new replica.
    CatchUp,
    Upload,
    Replay,
    Compaction,
    Scrub,
}

impl Class {
    pub const ALL: [Class; 7] = [
        Class::Tail,
        Class::Urgent,
        Class::CatchUp,
        Class::Upload,
        Class::Replay,
        Class::Compaction,
        Class::Scrub,
    ];

    /// Its label in the metrics.
    pub fn name(self) -> &'static str {
        match self {
            Class::Tail => "tail",
            Class::Urgent => "urgent",
            Class::CatchUp => "catch_up",
            Class::Upload => "upload",
            Class::Replay => "replay",
            Class::Compaction => "compaction",
            Class::Scrub => "scrub",
        }
    }

    /// Its share of the budget, relative to the other classes that have work.
    fn weight(self) -> u64 {
        match self {
            Class::Tail | Class::Urgent => 16,
            Class::CatchUp | Class::Upload => 8,
            Class::Replay => 4,
            Class::Compaction => 2,
            Class::Scrub => 1,
        }
    }

    /// Whether it is limited only in how much it reads at once, and does not wait for the rate.
    fn is_urgent(self) -> bool {
        matches!(self, Class::Tail | Class::Urgent)
    }
}

/// The counters of a class since the broker started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClassStats {
    pub bytes: u64,
    /// For how long any of its work was waiting for its turn.
    pub waited_us: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BudgetStats {
    /// In the order of [`Class::ALL`].
    pub classes: [ClassStats; Class::ALL.len()],
    /// In bytes per second.
    pub rate: Option<u64>,
    /// For how long the volume was the limit.
    pub saturated_us: u64,
}

/// The budget of one data directory.
pub struct DiskBudget {
    clock: Clock,
    state: Mutex<State>,
    has_work: Condvar,
    /// Written bytes that the schedule has not counted yet.
    written_bytes: AtomicU64,
}

#[derive(Default)]
struct State {
    schedule: Schedule,
    loaders: usize,
}

/// Work that was submitted. Dropping it cancels what has not begun, except for read-ahead.
pub struct Loading(mpsc::Receiver<()>);

impl Loading {
    pub async fn done(mut self) {
        self.0.recv().await;
    }
}

impl Default for DiskBudget {
    fn default() -> DiskBudget {
        DiskBudget {
            clock: Clock::start(),
            state: Mutex::default(),
            has_work: Condvar::new(),
            written_bytes: AtomicU64::new(0),
        }
    }
}

impl fmt::Debug for DiskBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiskBudget").finish_non_exhaustive()
    }
}

impl DiskBudget {
    /// Called with the size of the records that a round has made durable.
    pub fn note_written(&self, bytes: u64) {
        self.written_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Called after each round of the disk thread.
    pub fn note_round(&self, duration_us: u64) {
        self.note_sync(SyncKind::Round, duration_us);
    }

    /// Called after a sync outside the rounds that producers wait for. `bytes` is about how much it had to write.
    pub fn note_direct_sync(&self, bytes: u64, duration_us: u64) {
        self.note_written(bytes);
        self.note_sync(SyncKind::Direct(bytes.max(1).ilog2()), duration_us);
    }

    fn note_sync(&self, kind: SyncKind, duration_us: u64) {
        // A producer must not wait for a thread with a lower priority, and one measurement does not matter.
        if let Some(mut state) = self.state.try_lock() {
            let now_us = self.clock.micros();
            state.schedule.controller.note_sync(now_us, kind, duration_us);
            state.schedule.note_written(now_us, self.written_bytes.swap(0, Ordering::Relaxed));
        }
    }

    /// Begins to load what a read lacks. Returns `None` if the read need not wait.
    pub fn load(self: &Arc<Self>, class: Class, Uncached { needed, ahead, .. }: Uncached) -> Option<Loading> {
        if needed.is_empty() && ahead.is_empty() {
            return None;
        }
        let (waiter, loading) = (!needed.is_empty()).then(|| mpsc::channel(1)).unzip();
        let mut state = self.state.lock();
        let now_us = self.clock.micros();
        for block in needed {
            state.schedule.add_block(now_us, class, block, waiter.as_ref());
        }
        for block in ahead {
            state.schedule.add_block(now_us, class, block, None);
        }
        self.find_loader(&mut state);
        loading.map(Loading)
    }

    /// Blocks until the caller may read or write this much by itself.
    pub fn wait_for(self: &Arc<Self>, class: Class, bytes: u64) {
        let (waiter, mut granted) = mpsc::channel(1);
        let mut state = self.state.lock();
        state.schedule.add_permit(self.clock.micros(), class, bytes, &waiter);
        self.find_loader(&mut state);
        drop((state, waiter));
        granted.blocking_recv();
    }

    /// For the [reader](caudal_broker_log::Reader::with_loader) of a thread that may block.
    pub fn loader(self: &Arc<Self>, class: Class) -> Arc<dyn Loader> {
        Arc::new(BlockingLoader { budget: Arc::clone(self), class })
    }

    /// Whether reads of this class wait for their turn at the disk.
    pub fn has_backlog(&self, class: Class) -> bool {
        self.state.lock().schedule.has_backlog(class)
    }

    pub fn stats(&self) -> BudgetStats {
        let schedule = &self.state.lock().schedule;
        let now_us = self.clock.micros();
        BudgetStats {
            classes: Class::ALL.map(|class| schedule.stats(now_us, class)),
            rate: schedule.controller.rate(now_us),
            saturated_us: schedule.controller.saturated_us(),
        }
    }

    /// Wakes or starts a loader thread if it would have something to do.
    fn find_loader(self: &Arc<Self>, state: &mut State) {
        let now_us = self.clock.micros();
        if !state.schedule.wants_thread(now_us) || self.has_work.notify_one() || state.loaders == DEPTH_MAX {
            return;
        }
        let budget = Arc::clone(self);
        match std::thread::Builder::new().name("loader".to_owned()).spawn(move || budget.serve()) {
            Ok(_) => state.loaders += 1,
            // The readers then wait for the disk themselves.
            Err(_) if state.loaders == 0 => state.schedule.abandon(now_us),
            Err(error) => tracing::debug!("cannot start another loader thread: {error}"),
        }
    }

    fn serve(self: &Arc<Self>) {
        lower_priority();
        let mut state = self.state.lock();
        let mut is_idle = false;
        loop {
            match state.schedule.next(self.clock.micros()) {
                Next::Start(key, block) => {
                    is_idle = false;
                    if let Some(block) = &block {
                        self.find_loader(&mut state);
                        // The read meets an error again, and handles it.
                        let _ =
                            MutexGuard::unlocked(&mut state, || block.map.load(block.position, block.length));
                    }
                    let waiters = state.schedule.finish(key);
                    // Waking a reader and unmapping a deleted file take time.
                    MutexGuard::unlocked(&mut state, || drop((waiters, block)));
                }
                Next::WaitUs(us) => {
                    self.has_work.wait_for(&mut state, Duration::from_micros(us.min(RATE_CHECK_US)));
                }
                // Either nothing waits, or a loader that is reading will take it.
                Next::Nothing if is_idle => break,
                Next::Nothing => is_idle = self.has_work.wait_for(&mut state, LOADER_IDLE).timed_out(),
            }
        }
        state.loaders -= 1;
    }
}

struct BlockingLoader {
    budget: Arc<DiskBudget>,
    class: Class,
}

impl Loader for BlockingLoader {
    fn load(&self, uncached: Uncached) {
        if let Some(Loading(mut done)) = self.budget.load(self.class, uncached) {
            done.blocking_recv();
        }
    }
}
