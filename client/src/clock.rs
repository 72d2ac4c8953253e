//! The only place in the client that reads clocks and random numbers.
//!
//! The modules that make decisions get both as arguments.

use std::sync::OnceLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The monotonic clock.
#[expect(
    clippy::disallowed_methods,
    reason = "the one place that reads the clock; policy gets it as an argument"
)]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Like [`now`], but it continues while the machine sleeps, as the sessions of groups do at their coordinators. Timers do not
/// use it.
pub(crate) fn session_now() -> Instant {
    static BEGAN: OnceLock<(Instant, Duration)> = OnceLock::new();
    let (began, then) = *BEGAN.get_or_init(|| (now(), awake_or_asleep()));
    began + awake_or_asleep().saturating_sub(then)
}

/// The time since some start, including the time in which the machine slept.
#[cfg(unix)]
fn awake_or_asleep() -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    #[cfg(target_os = "linux")]
    const CLOCK: ClockId = ClockId::Boottime;
    // On other systems the monotonic clock continues, or there is no such clock.
    #[cfg(not(target_os = "linux"))]
    const CLOCK: ClockId = ClockId::Monotonic;
    clock_gettime(CLOCK).try_into().unwrap_or_default()
}

/// Here the monotonic clock is the best that there is.
#[cfg(not(unix))]
fn awake_or_asleep() -> Duration {
    static BEGAN: OnceLock<Instant> = OnceLock::new();
    now().saturating_duration_since(*BEGAN.get_or_init(now))
}

/// The time of day in ms since the epoch, for records without a timestamp.
#[expect(
    clippy::disallowed_methods,
    reason = "the one place that reads the clock; policy gets it as an argument"
)]
pub(crate) fn wall_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// An id that no other record has.
pub(crate) fn unique_id() -> String {
    uuid::Uuid::new_v4().to_string()
}

/// A random number for the spread of waiting times and for the choice of a partition. Never use it for secrets: if the system
/// has no random numbers, it comes from the clock.
pub(crate) fn random() -> u64 {
    getrandom::u64().unwrap_or_else(|_| u64::try_from(wall_ms()).unwrap_or(0))
}
