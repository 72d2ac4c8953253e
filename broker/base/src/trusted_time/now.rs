//! The time, as every decision gets it.

/// The time, as an argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Milliseconds since the epoch, by most clocks: new entries get this time.
    pub wall_ms: i64,
    /// The latest time that may be right: no earlier date counts as in the future.
    pub latest_ms: i64,
    /// Milliseconds since some start; never goes back.
    pub mono_ms: u64,
    /// This broker's own clock differs from the others: another broker should lead.
    pub is_apart: bool,
    /// How much time was skipped by a clock change that no other clock confirmed,
    pub skipped_ms: i64,
    /// and the date at which the skipped time ended.
    pub skipped_until_ms: i64,
}

impl Now {
    /// A time on which all clocks agree.
    pub const fn at(wall_ms: i64, mono_ms: u64) -> Now {
        Now {
            wall_ms,
            latest_ms: wall_ms,
            mono_ms,
            is_apart: false,
            skipped_ms: 0,
            skipped_until_ms: i64::MIN,
        }
    }

    /// The date `ms` before now. Skipped time is left out: nothing existed during it.
    pub fn ago(&self, ms: i64) -> i64 {
        let date = self.wall_ms.saturating_sub(ms);
        if date < self.skipped_until_ms { date.saturating_sub(self.skipped_ms) } else { date }
    }

    /// The time by the same clocks at another moment.
    pub fn moved_to(&self, mono_ms: u64) -> Now {
        let passed = mono_ms.cast_signed().saturating_sub(self.mono_ms.cast_signed());
        let show = |ms: i64| ms.saturating_add(passed);
        Now { wall_ms: show(self.wall_ms), latest_ms: show(self.latest_ms), mono_ms, ..*self }
    }
}
