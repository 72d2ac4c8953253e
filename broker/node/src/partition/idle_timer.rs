//! Lets idle partitions skip ticks. Handling thousands of them ten times a second would cost more than all other work of an
//! idle broker. So an idle partition is left alone until a heartbeat is due, and then gets the ticks that it missed. Ticks
//! during a rest (`rest.rs`) are never given.

#[derive(Debug, Default)]
pub(super) struct IdleTimer {
    /// The last tick that the partition got.
    given: u64,
    /// The partition can be skipped before this tick.
    until: u64,
    /// Ticks up to this one do not count.
    rest_until: u64,
    /// The check of each second has seen the partition at rest, and nothing has happened since.
    looked_after: bool,
}

impl IdleTimer {
    /// For a replica that starts now.
    pub(super) fn new(ticks: u64) -> IdleTimer {
        IdleTimer { given: ticks, ..IdleTimer::default() }
    }

    /// Whether the partition can be skipped.
    pub(super) fn is_idle(&self, ticks: u64) -> bool {
        ticks < self.until
    }

    /// Skips the partition until `count` ticks that count have passed.
    pub(super) fn sleep(&mut self, ticks: u64, count: u64) {
        self.until = ticks.max(self.rest_until) + count;
    }

    pub(super) fn wake(&mut self) {
        self.until = 0;
    }

    pub(super) fn rest_until(&mut self, tick: u64) {
        self.rest_until = tick;
    }

    pub(super) fn rests(&self, ticks: u64) -> bool {
        ticks < self.rest_until
    }

    /// Ticks count again from now on.
    pub(super) fn end_rest(&mut self, ticks: u64) {
        self.looked_after = false;
        if self.rests(ticks) {
            (self.rest_until, self.until) = (ticks, 0);
        }
    }

    pub(super) fn note_look(&mut self, ticks: u64) {
        self.looked_after = self.rests(ticks);
    }

    pub(super) fn is_looked_after(&self) -> bool {
        self.looked_after
    }

    /// How many ticks the partition has missed; those of a rest too unless it `may_rest`. From now on they count as given.
    pub(super) fn take_missed(&mut self, ticks: u64, may_rest: bool) -> usize {
        let from = if may_rest { self.given.max(self.rest_until) } else { self.given };
        self.given = ticks;
        usize::try_from(ticks.saturating_sub(from)).unwrap_or(usize::MAX)
    }
}
