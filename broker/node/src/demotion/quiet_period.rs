//! Keeps a broker demoted until it has been stable for a while. A broker without leaderships often merely looks healthy.

use super::DemotionCause;
use super::limits::{QUIET_MS, QUIET_MS_MAX};

#[derive(Debug, Default)]
pub(super) struct QuietPeriod {
    cause: DemotionCause,
    length_ms: u64,
    until_ms: u64,
}

impl QuietPeriod {
    /// Called at each step in which the broker has a symptom.
    pub(super) fn restart(&mut self, now_ms: u64, cause: DemotionCause) {
        if now_ms >= self.until_ms {
            let is_relapse = now_ms - self.until_ms < QUIET_MS_MAX;
            let length_ms = if is_relapse { 2 * self.length_ms } else { 0 };
            self.length_ms = length_ms.clamp(QUIET_MS, QUIET_MS_MAX);
        }
        self.cause = cause;
        self.until_ms = now_ms + self.length_ms;
    }

    /// The last cause, until the period has ended.
    pub(super) fn cause(&self, now_ms: u64) -> Option<DemotionCause> {
        (now_ms < self.until_ms).then_some(self.cause)
    }
}
