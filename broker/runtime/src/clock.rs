//! The only file of the broker that reads a clock; all other code takes the time as an argument.

pub mod alarm;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use arc_swap::ArcSwap;
use caudal_broker_base::ids::NodeId;
use caudal_broker_base::trusted_time::{Apart, TrustedTime};
use caudal_broker_node::Now;
use parking_lot::{Mutex, MutexGuard};
use rustix::time::{ClockId, clock_gettime};

use crate::limits::CLOCK_LOOK_MS;

/// It includes the time that the machine sleeps, if the system has such a clock.
#[cfg(target_os = "linux")]
const STEADY: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const STEADY: ClockId = ClockId::Monotonic;

/// The system's clocks, and the clock readings of the other brokers.
///
/// It lives as long as the process: every request reads it on every core, and counting references would cost more than reading
/// the time.
#[derive(Debug, Clone, Copy)]
pub struct Clock(&'static Shared);

#[derive(Debug)]
struct Shared {
    /// When it began, by the monotonic clock.
    start: Duration,
    time: Mutex<TrustedTime>,
    /// The time at the last reading of the system's clock.
    now: ArcSwap<Now>,
    /// When the system's clock is to be read again.
    look_at_ms: AtomicU64,
}

impl Clock {
    /// A clock whose monotonic time begins now.
    pub fn start() -> Clock {
        let wall = wall();
        // Both count whole milliseconds, and advance at the same moment.
        let start = steady().saturating_sub(Duration::from_nanos(u64::from(wall.subsec_nanos() % 1_000_000)));
        let time = TrustedTime::new(millis(wall), 0);
        let now = ArcSwap::from_pointee(time.now(0));
        let shared = Shared { start, time: Mutex::new(time), now, look_at_ms: AtomicU64::new(CLOCK_LOOK_MS) };
        Clock(Box::leak(Box::new(shared)))
    }

    /// The time. The first caller after [`CLOCK_LOOK_MS`] also reads the system's clock.
    pub fn now(&self) -> Now {
        let mono_ms = self.mono_ms();
        let look_at_ms = &self.0.look_at_ms;
        if mono_ms >= look_at_ms.load(Ordering::Relaxed)
            && mono_ms >= look_at_ms.fetch_max(mono_ms + CLOCK_LOOK_MS, Ordering::Relaxed)
        {
            self.change(|time, mono_ms| time.look(self.wall_ms(), mono_ms));
        }
        self.0.now.load().moved_to(mono_ms)
    }

    /// What the system's clock shows, right or wrong: for the other brokers.
    pub fn wall_ms(&self) -> i64 {
        millis(wall())
    }

    /// Takes in the clock reading of another broker.
    pub fn heard(&self, from: NodeId, wall_ms: i64) {
        self.change(|time, mono_ms| time.heard(from, wall_ms, mono_ms));
    }

    /// Takes in the newest dates on the disk, at a start.
    pub fn last_ran(&self, dates_ms: &[i64]) {
        self.change(|time, mono_ms| time.last_ran(dates_ms, mono_ms));
    }

    /// How far each clock is ahead of the time, in ms (negative if behind). `None` is the system's clock.
    pub fn ahead(&self) -> Vec<(Option<NodeId>, i64)> {
        self.time().ahead()
    }

    /// How far the system's clock is off; `None` if it agrees with the time.
    pub fn apart(&self) -> Option<Apart> {
        self.time().apart()
    }

    /// By how many ms the time jumped since the last call, because it followed the system's clock.
    pub fn take_followed(&self) -> Option<i64> {
        self.time().take_followed()
    }

    /// Microseconds since the clock began: for measurements and polling, never for decisions about records.
    pub fn micros(&self) -> u64 {
        u64::try_from(steady().saturating_sub(self.0.start).as_micros()).unwrap_or(u64::MAX)
    }

    fn mono_ms(&self) -> u64 {
        self.micros() / 1000
    }

    fn time(&self) -> MutexGuard<'_, TrustedTime> {
        self.0.time.lock()
    }

    fn change(&self, change: impl FnOnce(&mut TrustedTime, u64)) {
        let mut time = self.time();
        // Read under the lock: otherwise another thread's later reading might come first.
        let mono_ms = self.mono_ms();
        change(&mut time, mono_ms);
        self.0.now.store(Arc::new(time.now(mono_ms)));
    }
}

fn steady() -> Duration {
    clock_gettime(STEADY).try_into().unwrap_or_default()
}

#[allow(clippy::disallowed_methods, reason = "this is the file that reads the time")]
fn wall() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_goes_by_the_others_where_they_differ_from_it() {
        let clock = Clock::start();
        let wall_ms = clock.wall_ms();
        assert!(clock.now().wall_ms.abs_diff(wall_ms) < 60_000 && clock.apart().is_none());
        let hour_ms = 60 * 60 * 1000;
        for node in [2, 3] {
            clock.heard(NodeId(node), clock.wall_ms() + hour_ms);
        }
        let now = clock.now();
        assert!(now.is_apart && now.wall_ms >= wall_ms + hour_ms);
        assert!(clock.apart().is_some_and(|apart| apart.confirmed && apart.ahead_ms < 0));
        assert_eq!(clock.ahead().len(), 3);
    }
}
