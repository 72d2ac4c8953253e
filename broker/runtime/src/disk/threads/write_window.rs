//! Finds out how many bytes the disk can have in its queue without delaying small writes.
//!
//! A volume serves requests in the order of their arrival, so the journal's sync waits for everything that was sent before it.
//! The window shrinks when that sync is delayed, and grows while it is the limit and the sync is not delayed. It bounds the direct
//! syncs that run at once, and the bytes that a round writes twice. All times are in microseconds.

use crate::limits::{
    FASTEST_ROUND_MICROS, JOURNAL_WINDOW_PART, ROUND_DELAY_MICROS, WRITE_WINDOW_BYTES,
    WRITE_WINDOW_IDLE_MICROS,
};

#[derive(Debug)]
pub(super) struct WriteWindow {
    bytes: u64,
    /// The fastest round of the current period, and of the one before.
    fastest: [u64; 2],
    period_began: u64,
    last_round: Option<u64>,
}

impl Default for WriteWindow {
    fn default() -> WriteWindow {
        WriteWindow {
            bytes: *WRITE_WINDOW_BYTES.start(),
            fastest: [u64::MAX; 2],
            period_began: 0,
            last_round: None,
        }
    }
}

impl WriteWindow {
    /// Notes a round that synced only the journal. `is_limit` says whether the window has held back a write.
    pub(super) fn observe(&mut self, now: u64, duration: u64, is_limit: bool) {
        if now - self.period_began >= FASTEST_ROUND_MICROS {
            self.fastest = [u64::MAX, self.fastest[0]];
            self.period_began = now;
        }
        self.fastest[0] = self.fastest[0].min(duration);
        self.last_round = Some(now);

        let fastest = self.fastest[0].min(self.fastest[1]);
        let is_delayed = duration > fastest + fastest.max(ROUND_DELAY_MICROS);
        if is_delayed {
            self.bytes -= self.bytes / 4;
        } else if is_limit {
            self.bytes += self.bytes / 8;
        }
        self.bytes = self.bytes.clamp(*WRITE_WINDOW_BYTES.start(), *WRITE_WINDOW_BYTES.end());
    }

    /// The bytes that direct syncs may have at the disk.
    pub(super) fn direct_bytes(&self, now: u64) -> u64 {
        let has_small_writes = self.last_round.is_some_and(|at| now - at < WRITE_WINDOW_IDLE_MICROS);
        if has_small_writes { self.bytes } else { *WRITE_WINDOW_BYTES.end() }
    }

    /// The bytes that the next round may journal.
    pub(super) fn journal_bytes(&self) -> u64 {
        self.bytes / JOURNAL_WINDOW_PART
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIN: u64 = *WRITE_WINDOW_BYTES.start();
    const MAX: u64 = *WRITE_WINDOW_BYTES.end();

    /// The window after an idle round, and a second in which direct syncs use all of it.
    fn settled(latency: u64, megabytes_per_second: u64) -> u64 {
        let mut window = WriteWindow::default();
        window.observe(latency, latency, false);
        let mut now = latency;
        while now < 1_000_000 {
            let duration = latency.max(window.direct_bytes(now) / megabytes_per_second);
            now += duration;
            window.observe(now, duration, true);
        }
        window.direct_bytes(now)
    }

    #[test]
    fn the_window_follows_the_volume() {
        assert_eq!(settled(1000, 125), MIN);
        assert!((2_000_000..3_500_000).contains(&settled(1000, 1000)), "about 3 ms of its bandwidth");
        assert!((7_000_000..12_000_000).contains(&settled(5000, 1000)), "a distant volume needs more");
        assert_eq!(settled(100, 10_000), MAX);
    }

    #[test]
    fn an_unused_window_does_not_grow_and_is_lifted_without_small_writes() {
        let mut window = WriteWindow::default();
        assert_eq!(window.direct_bytes(0), MAX);
        for round in 1..=100 {
            window.observe(round * 1000, 1000, false);
        }
        assert_eq!(window.direct_bytes(100_000), MIN);
        assert_eq!(window.direct_bytes(100_000 + WRITE_WINDOW_IDLE_MICROS), MAX);
    }

    #[test]
    fn a_volume_that_has_become_slower_is_not_delayed_for_ever() {
        let mut window = WriteWindow::default();
        window.observe(0, 100, true);
        let rounds = 3 * FASTEST_ROUND_MICROS / 5000;
        for round in 1..=rounds {
            window.observe(round * 5000, 5000, true);
        }
        assert_eq!(window.direct_bytes(rounds * 5000), MAX);
    }
}
