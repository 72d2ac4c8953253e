//! The time, by more than one clock: this broker's own, and those that the other brokers report.
//!
//! A clock can be wrong by years, and corrected a moment later. So
//! * the time is what most clocks show, whatever this broker's own clock shows;
//! * if the only clock changes, or most clocks at once, the broker follows when the change has lasted for
//!   [`CLOCK_FOLLOWED_MS`];
//! * the time that such a change skips does not count as elapsed: [`Now::ago`] leaves it out, so no record expires by a jump.
//!
//! Pure: all readings are arguments.

mod now;

use std::collections::BTreeMap;

pub use now::Now;

use crate::ids::NodeId;
use crate::limits::{
    CLOCK_ALIKE_MS, CLOCK_APART_MS, CLOCK_CALM_MS, CLOCK_FOLLOWED_MS, CLOCK_HEARD_MS, STOOD_STILL_MS,
};

/// What a clock showed at the origin of the monotonic clock, in ms since the epoch. It changes when the clock is set, and not
/// while it runs.
type Origin = i64;

/// The clocks that a broker knows, and the time that follows from them.
#[derive(Debug)]
pub struct TrustedTime {
    own: Origin,
    others: BTreeMap<NodeId, ClockReading>,
    /// The clock that this broker uses.
    time: Origin,
    trust: Trust,
    /// What most clocks show, and since when.
    most: Origin,
    since_ms: u64,
    /// The newest date on the disk that is not in the future. Until the time is trusted, the clock nearest to it is preferred.
    last_ran: Option<Origin>,
    /// The newest date on the disk. Until several clocks agree on the time, no earlier date counts as in the future.
    newest: Option<Origin>,
    skipped_ms: i64,
    skipped_until_ms: i64,
    /// Until then this broker's clock counts as apart from the others.
    apart_until_ms: u64,
    looked_ms: u64,
    /// Readings that arrive before then may have been sent while this process stood still: they are ignored.
    ignore_until_ms: u64,
    /// By how much the time jumped, until that is logged.
    followed: Option<i64>,
}

#[derive(Debug)]
struct ClockReading {
    clock: Origin,
    at_ms: u64,
}

/// What supports the time that this broker uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Trust {
    /// One clock, until now only for a moment.
    None,
    /// One clock for [`CLOCK_FOLLOWED_MS`], or another broker's clock against this one's.
    Lasting,
    /// More than one clock.
    Several,
}

/// How much this broker's clock differs from the time that the broker uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Apart {
    /// How far it is ahead, in ms; negative if it is behind.
    pub ahead_ms: i64,
    /// Whether another broker's clock agrees with the time.
    pub confirmed: bool,
}

fn alike(one: Origin, other: Origin) -> bool {
    one.abs_diff(other) <= CLOCK_ALIKE_MS
}

fn origin(wall_ms: i64, mono_ms: u64) -> Origin {
    wall_ms.saturating_sub(mono_ms.cast_signed())
}

impl TrustedTime {
    /// Begins with this broker's clock alone.
    pub fn new(wall_ms: i64, mono_ms: u64) -> TrustedTime {
        let own = origin(wall_ms, mono_ms);
        TrustedTime {
            own,
            others: BTreeMap::new(),
            time: own,
            trust: Trust::None,
            most: own,
            since_ms: mono_ms,
            last_ran: None,
            newest: None,
            skipped_ms: 0,
            skipped_until_ms: i64::MIN,
            apart_until_ms: 0,
            looked_ms: mono_ms,
            ignore_until_ms: 0,
            followed: None,
        }
    }

    /// Sets when this broker last ran, by the dates on its disk. Its clock alone cannot prove that time has passed since.
    pub fn last_ran(&mut self, dates_ms: &[i64], mono_ms: u64) {
        let now_ms = self.now(mono_ms).wall_ms;
        if self.trust == Trust::Several {
            return;
        }
        // A date in the future comes from a clock that was wrong, then or now. But no clock is exact.
        let passed_ms = now_ms.saturating_add(CLOCK_ALIKE_MS.cast_signed());
        self.newest = dates_ms.iter().max().map(|date_ms| origin(*date_ms, mono_ms));
        if let Some(date_ms) = dates_ms.iter().filter(|date_ms| (1..=passed_ms).contains(date_ms)).max() {
            self.last_ran = Some(origin(*date_ms, mono_ms));
            self.skip(now_ms.saturating_sub(*date_ms), now_ms);
        }
    }

    /// Takes in the clock reading of another broker.
    pub fn heard(&mut self, from: NodeId, wall_ms: i64, mono_ms: u64) {
        self.notice_standstill(mono_ms);
        if mono_ms >= self.ignore_until_ms {
            self.others.insert(from, ClockReading { clock: origin(wall_ms, mono_ms), at_ms: mono_ms });
            self.judge(mono_ms);
        }
    }

    /// Takes in a reading of this broker's clock; to be called several times a second.
    pub fn look(&mut self, wall_ms: i64, mono_ms: u64) {
        self.notice_standstill(mono_ms);
        self.own = origin(wall_ms, mono_ms);
        self.others.retain(|_, heard| heard.at_ms + CLOCK_HEARD_MS >= mono_ms);
        self.judge(mono_ms);
    }

    fn notice_standstill(&mut self, mono_ms: u64) {
        if mono_ms.saturating_sub(self.looked_ms) > STOOD_STILL_MS {
            self.ignore_until_ms = mono_ms + STOOD_STILL_MS;
        }
        self.looked_ms = mono_ms;
    }

    fn judge(&mut self, mono_ms: u64) {
        let most = self.most_say();
        if !alike(most, self.most) {
            self.since_ms = mono_ms;
        }
        self.most = most;
        let several = self.clocks().filter(|(_, clock)| alike(*clock, most)).count() > 1;
        let lasts = mono_ms.saturating_sub(self.since_ms) >= CLOCK_FOLLOWED_MS;
        let trust = match (several, lasts || most != self.own) {
            (true, _) => Trust::Several,
            (false, true) => Trust::Lasting,
            (false, false) => Trust::None,
        };
        if alike(most, self.time) {
            self.go_by(most, self.trust.max(trust), mono_ms);
        } else if lasts || trust > self.trust || self.trust == Trust::None {
            self.go_by(most, trust, mono_ms);
        }
        if self.own.abs_diff(self.time) > CLOCK_APART_MS {
            self.apart_until_ms = mono_ms + CLOCK_CALM_MS;
        }
    }

    /// The median of all clocks. If two are in the middle and differ, the one nearer to the time so far wins; a broker that
    /// never ran before prefers another broker's.
    fn most_say(&self) -> Origin {
        let mut all: Vec<Origin> = self.clocks().map(|(_, clock)| clock).collect();
        all.sort_unstable();
        let middle = [all[(all.len() - 1) / 2], all[all.len() / 2]];
        let another = self.others.values().next().map(|heard| heard.clock);
        let so_far = match self.trust {
            Trust::None => self.last_ran.or(another).unwrap_or(self.own),
            Trust::Lasting | Trust::Several => self.time,
        };
        let [low, high] = middle;
        let most = if low.abs_diff(so_far) <= high.abs_diff(so_far) { low } else { high };
        // This broker's clock is read without a network delay.
        if alike(self.own, most) { self.own } else { most }
    }

    fn clocks(&self) -> impl Iterator<Item = (Option<NodeId>, Origin)> {
        let others = self.others.iter().map(|(node, heard)| (Some(*node), heard.clock));
        [(None, self.own)].into_iter().chain(others)
    }

    fn go_by(&mut self, time: Origin, trust: Trust, mono_ms: u64) {
        let step_ms = time.saturating_sub(self.time);
        let confirmed = self.trust < Trust::Several && trust == Trust::Several;
        (self.time, self.trust) = (time, trust);
        if confirmed {
            // Another clock confirms the time that was skipped.
            self.skipped_ms = 0;
        } else if step_ms.unsigned_abs() > CLOCK_ALIKE_MS {
            self.skip(step_ms, self.now(mono_ms).wall_ms);
        }
        if step_ms.unsigned_abs() > CLOCK_APART_MS && alike(self.own, time) {
            self.followed = Some(step_ms);
        }
    }

    /// Counts time as skipped; a negative `ms` takes some of it back.
    fn skip(&mut self, ms: i64, now_ms: i64) {
        if ms > 0 {
            self.skipped_until_ms = now_ms;
        }
        self.skipped_ms = self.skipped_ms.saturating_add(ms).max(0);
    }

    pub fn now(&self, mono_ms: u64) -> Now {
        let show = |clock: Origin| clock.saturating_add(mono_ms.cast_signed());
        let newest = self.newest.filter(|_| self.trust < Trust::Several).unwrap_or(self.time);
        Now {
            wall_ms: show(self.time),
            latest_ms: show(self.time.max(self.most).max(newest)),
            mono_ms,
            is_apart: mono_ms < self.apart_until_ms,
            skipped_ms: self.skipped_ms,
            skipped_until_ms: self.skipped_until_ms,
        }
    }

    /// How far each clock is ahead of the time, in ms (negative if behind). `None` is this broker's clock.
    pub fn ahead(&self) -> Vec<(Option<NodeId>, i64)> {
        self.clocks().map(|(node, clock)| (node, clock.saturating_sub(self.time))).collect()
    }

    /// How far this broker's clock is off; `None` if it agrees with the time.
    pub fn apart(&self) -> Option<Apart> {
        let ahead_ms = self.own.saturating_sub(self.time);
        let confirmed = self.others.values().any(|heard| alike(heard.clock, self.time));
        (ahead_ms.unsigned_abs() > CLOCK_APART_MS).then_some(Apart { ahead_ms, confirmed })
    }

    /// By how many ms the time jumped since the last call, because it followed this broker's clock.
    pub fn take_followed(&mut self) -> Option<i64> {
        self.followed.take()
    }
}

#[cfg(test)]
mod tests;
