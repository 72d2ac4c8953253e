//! Limits the scrub to a steady rate of bytes, and to its share of the disk budget.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_log::Pace;
use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::clock::Clock;
use crate::pacing::disk_budget::{Class, DiskBudget};
use crate::pacing::rate_limit::RateLimit;
use crate::views::Views;

/// The pace of the scrub; it also counts the bytes.
pub(super) struct Steady {
    views: Arc<Views>,
    disk_budget: Arc<DiskBudget>,
    clock: Clock,
    bytes_per_second: u64,
    state: Mutex<RateState>,
    ended: Condvar,
}

#[derive(Default)]
struct RateState {
    rate: RateLimit,
    ended: bool,
}

/// Dropping it ends the scrub at once.
pub(super) struct Ends(pub(super) Arc<Steady>);

impl Drop for Ends {
    fn drop(&mut self) {
        self.0.state().ended = true;
        self.0.ended.notify_all();
    }
}

impl Steady {
    pub(super) fn new(
        views: Arc<Views>,
        disk_budget: Arc<DiskBudget>,
        clock: Clock,
        bytes_per_second: u64,
    ) -> Steady {
        Steady { views, disk_budget, clock, bytes_per_second, state: Mutex::default(), ended: Condvar::new() }
    }

    fn state(&self) -> MutexGuard<'_, RateState> {
        self.state.lock()
    }
}

impl Pace for Steady {
    fn before(&self, bytes: usize) -> io::Result<()> {
        let mut state = self.state();
        let wait = state.rate.wait_ms(self.clock.now().mono_ms, self.bytes_per_second);
        self.ended.wait_while_for(&mut state, |state| !state.ended, Duration::from_millis(wait));
        if state.ended {
            return Err(io::ErrorKind::Interrupted.into());
        }
        state.rate.bytes += bytes as u64;
        drop(state);
        self.disk_budget.wait_for(Class::Scrub, bytes as u64);
        self.views.scrub.read(bytes);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_waits_for_its_turn_is_let_go_at_the_end() {
        let views = Arc::new(Views::new(1));
        let pace = Arc::new(Steady::new(Arc::clone(&views), Arc::default(), Clock::start(), 1));
        let ends = Ends(Arc::clone(&pace));
        pace.before(1 << 30).unwrap();
        assert_eq!(views.scrub.progress().bytes, 1 << 30);
        let waits = std::thread::spawn(move || pace.before(1));
        drop(ends);
        assert_eq!(waits.join().unwrap().unwrap_err().kind(), io::ErrorKind::Interrupted);
    }
}
