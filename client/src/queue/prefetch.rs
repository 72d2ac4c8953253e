//! How many messages to lease in advance: as many as the application has handled in its most recent busy time.
//!
//! Time spent waiting for messages does not count. So the window of a fast handler doubles with every response, whatever the
//! latency of the network, while a slow handler prefetches nothing and leaves the backlog to other workers.

use std::time::Instant;

use crate::config::QUEUE_PREFETCH_TIME;

#[derive(Default)]
pub(super) struct Prefetch {
    limit: f64,
    messages: f64,
    busy_seconds: f64,
    taken_at: Option<Instant>,
}

impl Prefetch {
    pub(super) fn new(limit: usize) -> Self {
        Prefetch { limit: limit as f64, ..Prefetch::default() }
    }

    pub(super) fn window(&self) -> usize {
        self.messages.min(self.limit) as usize
    }

    /// The application has asked for a message, and has received one or not.
    pub(super) fn observe(&mut self, now: Instant, has_taken: bool) {
        let Some(previous) = std::mem::replace(&mut self.taken_at, has_taken.then_some(now)) else { return };
        self.messages += 1.0;
        self.busy_seconds += now.saturating_duration_since(previous).as_secs_f64();
        let excess = (self.busy_seconds / QUEUE_PREFETCH_TIME.as_secs_f64()).max(1.0);
        self.messages /= excess;
        self.busy_seconds /= excess;
    }

    /// The application has not taken what was prefetched.
    pub(super) fn reset(&mut self) {
        (self.messages, self.busy_seconds) = (0.0, 0.0);
    }
}
