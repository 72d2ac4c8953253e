//! A timer for the life of a connection.
//!
//! Nearly every timeout is cancelled long before it expires. A timer for each would be inserted into the runtime's wheel and
//! removed again for every request. An alarm leaves its timer alone while that expires early enough, and sets it again only when
//! it has expired.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Sleep, sleep};

use crate::clock::Clock;

/// Waits for one deadline at a time. It belongs to the runtime on which it first waits.
pub struct Alarm {
    clock: Clock,
    timer: Option<Pin<Box<Sleep>>>,
    /// When the timer expires; `u64::MAX` if it is not running.
    expires_micros: u64,
}

impl Alarm {
    pub fn new(clock: Clock) -> Alarm {
        Alarm { clock, timer: None, expires_micros: u64::MAX }
    }

    /// The deadline that is `wait` from now.
    pub fn after(&self, wait: Duration) -> u64 {
        self.clock.micros().saturating_add(u64::try_from(wait.as_micros()).unwrap_or(u64::MAX))
    }

    /// Waits until [`Clock::micros`] has reached the deadline; for ever if that is `u64::MAX`. Safe to cancel.
    pub async fn at(&mut self, deadline_micros: u64) {
        poll_fn(|cx| self.poll_at(cx, deadline_micros)).await;
    }

    fn poll_at(&mut self, cx: &mut Context<'_>, deadline_micros: u64) -> Poll<()> {
        loop {
            if deadline_micros < self.expires_micros {
                let left = deadline_micros.saturating_sub(self.clock.micros());
                if left == 0 {
                    return Poll::Ready(());
                }
                let next = sleep(Duration::from_micros(left));
                match &mut self.timer {
                    Some(timer) => timer.set(next),
                    None => self.timer = Some(Box::pin(next)),
                }
                self.expires_micros = deadline_micros;
            }
            let running = self.timer.as_mut().filter(|_| self.expires_micros < u64::MAX);
            ready!(running.map_or(Poll::Pending, |timer| timer.as_mut().poll(cx)));
            // It may have been set for an earlier deadline, which was cancelled.
            self.expires_micros = u64::MAX;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    #[tokio::test]
    async fn it_waits_for_the_last_deadline_whether_that_is_earlier_or_later() {
        let (clock, hour) = (Clock::start(), Duration::from_secs(3600));
        let mut alarm = Alarm::new(clock);
        for cancelled in [hour, Duration::from_millis(5)] {
            let _ = alarm.poll_at(&mut Context::from_waker(Waker::noop()), alarm.after(cancelled));
            let deadline = alarm.after(Duration::from_millis(30));
            tokio::time::timeout(hour / 60, alarm.at(deadline)).await.unwrap();
            assert!(clock.micros() >= deadline);
        }
    }

    #[tokio::test]
    async fn later_deadlines_do_not_touch_the_timer() {
        let mut alarm = Alarm::new(Clock::start());
        let first = alarm.after(Duration::from_secs(3600));
        for deadline in [first, first + 1, u64::MAX] {
            assert!(alarm.poll_at(&mut Context::from_waker(Waker::noop()), deadline).is_pending());
            assert_eq!(alarm.expires_micros, first);
        }
    }
}
