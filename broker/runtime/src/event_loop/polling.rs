//! While requests follow each other closely, a shard polls for a moment before it sleeps: waking a thread on an idle core takes
//! a large part of a small request's time (`docs/internals/adr/0015-shards-poll.md`).

use std::convert::Infallible;

use crate::clock::Clock;
use crate::limits::{POLL_PAUSE_FACTOR, POLL_PAUSE_MICROS_MAX};

/// The last four waits, one bit each.
const RECENT: u8 = 0b1111;

/// Decides when a shard polls. All times are microseconds.
#[derive(Debug)]
pub struct Polling {
    /// How long it polls; 0 for never.
    window: u64,
    /// Which of the recent waits ended within the window.
    short: u8,
    paused_until: u64,
}

impl Polling {
    /// `window` is the configuration's `poll_us`.
    pub fn new(window: u64) -> Polling {
        Polling { window, short: 0, paused_until: 0 }
    }

    /// A request has come after the shard had waited this long.
    pub(super) fn asked_after(&mut self, wait: u64) {
        self.short = (self.short << 1 | u8::from(wait < self.window)) & RECENT;
    }

    /// A tick has come, and no request. So a shard that has become idle stops polling.
    pub(super) fn ticked(&mut self) {
        self.asked_after(u64::MAX);
    }

    /// Keeps the thread awake for the window from `since`, if that is likely to help. It never ends: whatever the shard waits
    /// for ends the wait.
    pub(super) async fn run(&mut self, clock: Clock, since: u64) -> Infallible {
        let mut now = since;
        while self.polls(since, now) {
            // The runtime looks at its sockets without waiting, and runs the tasks that are ready.
            tokio::task::yield_now().await;
            let before = clock.micros();
            std::thread::yield_now();
            now = clock.micros();
            self.yielded(before, now);
        }
        std::future::pending().await
    }

    fn polls(&self, since: u64, now: u64) -> bool {
        self.short.count_ones() >= 3 && now >= self.paused_until && now - since < self.window
    }

    /// Other threads had the core from `before` to `now`. A sleeping thread would have interrupted them for a request, and a
    /// polling one cannot. So polling pauses if they kept it for long.
    fn yielded(&mut self, before: u64, now: u64) {
        let lost = now - before;
        if lost >= self.window {
            self.paused_until = now + lost.saturating_mul(POLL_PAUSE_FACTOR).min(POLL_PAUSE_MICROS_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(window: u64, waits: &[u64]) -> Polling {
        let mut polling = Polling::new(window);
        waits.iter().for_each(|wait| polling.asked_after(*wait));
        polling
    }

    #[test]
    fn it_polls_for_its_window_while_most_requests_come_within_it() {
        let polling = after(200, &[50, 900, 50, 199]);
        assert!(polling.polls(1000, 1199) && !polling.polls(1000, 1200));
        assert!(!after(200, &[50, 50, 50, 200, 50, 200]).polls(0, 0), "every other one comes later");
        assert!(!after(0, &[0; 4]).polls(0, 0), "it is turned off");
    }

    #[test]
    fn an_idle_shard_does_not_poll() {
        let mut polling = after(200, &[50; 4]);
        polling.ticked();
        assert!(polling.polls(0, 0), "ticks come under load too");
        polling.ticked();
        assert!(!polling.polls(0, 0));
    }

    #[test]
    fn it_pauses_when_other_threads_need_the_core() {
        let mut polling = after(200, &[50; 4]);
        polling.yielded(0, 199);
        assert!(polling.polls(199, 199));
        polling.yielded(1000, 4000);
        let end = 4000 + 3000 * POLL_PAUSE_FACTOR;
        assert!(!polling.polls(end - 1, end - 1) && polling.polls(end, end));
        let frozen = 60_000_000;
        polling.yielded(end, frozen);
        assert!(polling.polls(frozen + POLL_PAUSE_MICROS_MAX, frozen + POLL_PAUSE_MICROS_MAX));
    }
}
