//! Waits for conditions. The only limit is far above what a busy machine needs: it ends a test that hangs.

use std::fmt::Debug;
use std::time::{Duration, Instant};

/// The longest wait for anything.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// The longest pause between two attempts.
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// What an attempt saw instead of what it waits for. `?` converts any error to it.
pub struct Seen(String);

impl<E: Debug> From<E> for Seen {
    fn from(error: E) -> Seen {
        Seen(format!("{error:?}"))
    }
}

/// Returns `value` if it meets the condition. Otherwise a timeout will show it.
pub fn that<T: Debug>(value: T, condition: impl FnOnce(&T) -> bool) -> Result<T, Seen> {
    if condition(&value) { Ok(value) } else { Err(value.into()) }
}

/// Succeeds if both are equal. Otherwise a timeout will show them.
pub fn equal<T: PartialEq<U> + Debug, U: Debug>(found: T, expected: U) -> Result<(), Seen> {
    if found == expected { Ok(()) } else { Err(Seen(format!("{found:?}, expected {expected:?}"))) }
}

/// Returns `text` if it contains `part`. Otherwise a timeout will show it.
pub fn contains(text: String, part: &str) -> Result<String, Seen> {
    if text.contains(part) { Ok(text) } else { Err(Seen(format!("no {part:?} in:\n{text}"))) }
}

/// Repeats `attempt` until it succeeds, and returns its result.
///
/// # Panics
/// It does not succeed within [`PATIENCE`]. The message shows what the last attempt saw.
#[track_caller]
pub fn until<T>(what: &str, attempt: impl FnMut() -> Result<T, Seen>) -> T {
    until_within(PATIENCE, what, attempt)
}

#[track_caller]
pub(crate) fn until_within<T>(
    limit: Duration,
    what: &str,
    mut attempt: impl FnMut() -> Result<T, Seen>,
) -> T {
    let deadline = Deadline::after(limit);
    loop {
        match attempt() {
            Ok(found) => return found,
            Err(seen) => pause(deadline.next_pause(what, &seen)),
        }
    }
}

/// [`until`] for an attempt that awaits something. The limit also ends an attempt that hangs.
pub async fn until_async<T>(what: &str, mut attempt: impl AsyncFnMut() -> Result<T, Seen>) -> T {
    let deadline = Deadline::after(PATIENCE);
    let mut seen = Seen("nothing: the first attempt did not complete".to_owned());
    loop {
        match tokio::time::timeout(deadline.remaining(), attempt()).await {
            Ok(Ok(found)) => return found,
            Ok(Err(latest)) => seen = latest,
            Err(_elapsed) => {}
        }
        pause_async(deadline.next_pause(what, &seen)).await;
    }
}

/// The result of `future`.
///
/// # Panics
/// It does not complete within [`PATIENCE`].
pub async fn done<T>(what: &str, future: impl Future<Output = T>) -> T {
    let result = tokio::time::timeout(PATIENCE, future).await;
    result.unwrap_or_else(|_| panic!("timed out waiting for {what}"))
}

/// Lets time pass: to pace a load, to choose the moment of a fault, or to outlast a timer that the test has set. A longer
/// pause must not fail the test. To wait for something, use [`until`].
#[expect(clippy::disallowed_methods, reason = "the length of the pause decides nothing")]
pub fn pause(duration: Duration) {
    std::thread::sleep(duration);
}

/// [`pause`], while the caller's other futures continue.
pub async fn pause_async(duration: Duration) {
    tokio::time::sleep(duration).await;
}

struct Deadline {
    start: Instant,
    limit: Duration,
}

impl Deadline {
    #[expect(
        clippy::disallowed_methods,
        reason = "a wait is limited by the clock, however slow its attempts are"
    )]
    fn after(limit: Duration) -> Deadline {
        Deadline { start: Instant::now(), limit }
    }

    fn remaining(&self) -> Duration {
        self.limit.saturating_sub(self.start.elapsed())
    }

    /// Pauses grow with the wait, so that a short wait ends promptly and a long one costs little processor time.
    fn pause(&self) -> Duration {
        (self.start.elapsed() / 2).clamp(Duration::from_millis(1), PAUSE_MAX)
    }

    #[track_caller]
    fn next_pause(&self, what: &str, seen: &Seen) -> Duration {
        assert!(!self.remaining().is_zero(), "timed out waiting until {what}; last seen: {}", seen.0);
        self.pause()
    }
}

#[test]
fn a_wait_returns_the_first_success() {
    let mut numbers = 0..;
    assert_eq!(until("a number is large", || that(numbers.next(), |number| *number > Some(2))), Some(3));
}

#[test]
#[should_panic(expected = "timed out waiting until both are equal; last seen: 1, expected 2")]
fn a_timeout_shows_what_was_last_seen() {
    until_within(Duration::from_millis(5), "both are equal", || equal(1, 2));
}
