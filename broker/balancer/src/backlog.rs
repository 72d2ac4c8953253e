//! Judges from the reported sizes whether a new replica is catching up with the producers.

use crate::limits::GAIN_PERCENT;
use crate::observations::Size;

pub(crate) struct Backlog {
    /// The fewest bytes that the replica has lacked.
    least_bytes: u64,
    /// When the current period of observation began.
    since_ms: u64,
    /// The growth rates of the partition and of the replica, summed over the passes of that period.
    written: u64,
    copied: u64,
    /// The result of the previous period.
    is_too_slow: bool,
}

impl Backlog {
    pub(crate) fn new(least_bytes: u64, since_ms: u64) -> Backlog {
        Backlog { least_bytes, since_ms, written: 0, copied: 0, is_too_slow: false }
    }

    /// Returns whether the replica has gained nothing during a whole period of writes.
    pub(crate) fn observe(&mut self, source: Size, target: Size, period_ms: u64, now_ms: u64) -> bool {
        let missing = source.bytes.saturating_sub(target.bytes);
        if missing < self.least_bytes {
            *self = Backlog::new(missing, now_ms);
        }
        // Under retention, a replica can be as large as its source long before it has caught up. So compare their growth too.
        self.written = self.written.saturating_add(source.growth);
        self.copied = self.copied.saturating_add(target.growth);
        if now_ms - self.since_ms > period_ms {
            let gain = self.copied.saturating_sub(self.written);
            let is_too_slow = gain < self.written / 100 * GAIN_PERCENT;
            *self = Backlog { is_too_slow, ..Backlog::new(self.least_bytes, now_ms) };
        }
        self.is_too_slow
    }
}
