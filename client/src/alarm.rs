//! The timer of a loop that computes its next deadline in every pass.

use std::pin::Pin;
use std::time::Instant;

use tokio::time::{Sleep, sleep_until};

/// A timer that is only moved forward in time when it has rung. Setting one for each record would wake the runtime's driver
/// with a system call each time.
pub(crate) struct Alarm(Pin<Box<Sleep>>);

impl Alarm {
    pub(crate) fn new(at: Instant) -> Alarm {
        Alarm(Box::pin(sleep_until(at.into())))
    }

    /// Waits until `at`, or until an earlier deadline of an earlier call. Cancel safe.
    pub(crate) async fn by(&mut self, at: Instant) {
        if self.0.is_elapsed() || self.0.deadline() > at.into() {
            self.0.as_mut().reset(at.into());
        }
        self.0.as_mut().await;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::clock;

    #[tokio::test]
    async fn an_earlier_deadline_counts_and_one_that_rang_does_not_ring_again() {
        let later = clock::now() + Duration::from_secs(3600);
        let mut alarm = Alarm::new(later);
        alarm.by(clock::now()).await;
        assert!(tokio::time::timeout(Duration::from_millis(5), alarm.by(later)).await.is_err());
    }
}
