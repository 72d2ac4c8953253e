//! The only place in this benchmark that reads the clock.

use std::time::Instant;

/// The time.
#[expect(clippy::disallowed_methods, reason = "what is measured here is time")]
pub(crate) fn now() -> Instant {
    Instant::now()
}
