//! Finds how much background work the volume can take, from how long the syncs of producers take. It reads no clock.
//!
//! Syncs are judged in short windows, against their *baseline*: how long they take without background work. After a slow window,
//! that work pauses for one. If the syncs then recover, it was the cause, and its rate is cut. The rate rises slowly otherwise.

use std::collections::BTreeMap;

/// A window has at least this length and [`WINDOW_SYNCS_MIN`] syncs. A queue that builds up slowly is noticed while it is short.
const WINDOW_US: u64 = 50_000;

/// Fewer syncs cannot tell a queue from a sync that had more to do.
const WINDOW_SYNCS_MIN: usize = 4;

/// After this long without a sync, no producer is waiting, and nothing is limited.
const IDLE_US: u64 = 500_000;

/// Syncs are slow if they exceed their baseline by half, and by this much, which the scheduler alone can cause.
const TOLERANCE_US: u64 = 500;

/// A sync that takes four times as long as the quickest one, and this much longer, waits for the volume's limits.
const OVERLOAD_US: u64 = 20_000;

/// How often continuous background work pauses for one window, so that the baselines follow the producers' load.
const BASELINE_AGE_US: u64 = 5_000_000;

/// Those pauses are at least this many windows apart, because rare syncs make long windows.
const BASELINE_AGE_WINDOWS: u64 = 50;

/// The rate never falls below this many bytes per second, nor below one part in [`FLOOR_PARTS`] of what the volume delivered.
pub(super) const FLOOR_RATE: u64 = 2 * 1024 * 1024;
const FLOOR_PARTS: u64 = 16;

/// A backlog of writes that outlasts a pause makes syncs take at least this long.
const BACKLOG_US: u64 = WINDOW_US / 10;

/// What a cut leaves of the throughput at which syncs became slow, in percent.
const CUT_PERCENT: u64 = 85;

/// How fast the rate rises, in percent per second of what the volume delivered.
const RISE_PERCENT: u64 = 4;

/// The same if half of the windows are slow without background work. Many cuts are then mistakes, and caution gains nothing.
const NOISY_RISE_PERCENT: u64 = 100;

/// After this many seconds without a cut, the limit is probably far away, and the rise doubles every second.
const SLOW_RISE_SECONDS: u64 = 5;

/// The rate rises this many times more slowly for the scrub alone. It runs for hours and nobody waits for it, whereas each rise
/// ends with slow syncs.
const SCRUB_SLOWDOWN: u64 = 10;

/// A rate that has delayed nothing for this long is dropped.
const UNUSED_RATE_US: u64 = 2_000_000;

/// The most blocks that are read at once. It bounds the device's queue even while nothing else is limited.
pub(super) const DEPTH_MAX: usize = 8;

/// What background work may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Limit {
    /// In bytes per second.
    pub(super) rate: Option<u64>,
    /// How many blocks may be read at once. It keeps the queue short when the rate is too high.
    pub(super) depth: usize,
}

/// Only syncs of the same kind are comparable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SyncKind {
    Round,
    /// The direct sync of a segment, by the binary logarithm of its bytes.
    Direct(u32),
}

#[derive(Debug, Default)]
struct Series {
    /// The durations in the current window.
    durations_us: Vec<u64>,
    baseline_us: Option<u64>,
}

#[derive(Debug, Default)]
struct Window {
    start_us: u64,
    syncs: usize,
    /// The duration of its last sync.
    last_sync_us: u64,
    /// The same for the window before.
    earlier_sync_us: u64,
    /// Of background work.
    bytes: u64,
    /// Whether background work runs at the floor, to measure the baselines.
    is_pause: bool,
    /// Set if the pause follows a slow window: the throughput that may have caused it.
    suspect_throughput: Option<u64>,
    met_rate: bool,
    met_depth: bool,
    /// Whether a backlog was read beyond the rate. Even a pause then shows no baselines.
    exceeded_rate: bool,
    /// Whether the rate has delayed work other than the scrub.
    delayed_work: bool,
    /// How much of the window has been counted as saturated.
    saturated_us: u64,
}

#[derive(Debug)]
pub(super) struct Controller {
    series: BTreeMap<SyncKind, Series>,
    window: Window,
    /// When the producers count as idle, unless another sync completes.
    idle_at_us: u64,
    /// Whether the syncs have filled a window since they were last idle. Single syncs give nothing to adjust a limit by.
    is_regulating: bool,
    limit: Limit,
    /// The highest throughput at which syncs became slow, for as long as there is a rate.
    peak_rate: u64,
    previous_throughput: u64,
    /// How many of the recent windows without background work were slow, in percent.
    noise_percent: u64,
    cut_at_us: u64,
    met_rate_at_us: u64,
    baselines_at_us: u64,
    quickest_sync_us: u64,
    /// When the latest sync completed that had waited for the volume's limits.
    overloaded_until_us: u64,
    saturated_us: u64,
}

impl Default for Controller {
    fn default() -> Controller {
        Controller {
            series: BTreeMap::new(),
            window: Window::default(),
            idle_at_us: 0,
            is_regulating: false,
            limit: Limit { rate: None, depth: 1 },
            peak_rate: 0,
            previous_throughput: 0,
            noise_percent: 0,
            cut_at_us: 0,
            met_rate_at_us: 0,
            baselines_at_us: 0,
            quickest_sync_us: u64::MAX,
            overloaded_until_us: 0,
            saturated_us: 0,
        }
    }
}

impl Controller {
    pub(super) fn limit(&self, now_us: u64) -> Limit {
        if !self.is_regulating || now_us >= self.idle_at_us {
            Limit { rate: None, depth: DEPTH_MAX }
        } else if self.window.is_pause {
            Limit { rate: Some(self.floor()), depth: 1 }
        } else {
            self.limit
        }
    }

    /// The rate that the controller has arrived at, regardless of a brief pause.
    pub(super) fn rate(&self, now_us: u64) -> Option<u64> {
        self.limit(now_us).rate.and(self.limit.rate)
    }

    /// For how long the volume has been the limit: syncs were far slower than at their best, or other work had to yield to them.
    pub(super) fn saturated_us(&self) -> u64 {
        self.saturated_us
    }

    /// Background work has begun.
    pub(super) fn note_work(&mut self, bytes: u64) {
        self.window.bytes += bytes;
    }

    /// Work waits because of the rate.
    pub(super) fn note_rate_met(&mut self, is_only_scrub: bool) {
        self.window.met_rate = true;
        self.window.delayed_work |= !is_only_scrub;
    }

    /// Work that is falling behind the producers has begun despite the rate.
    pub(super) fn note_rate_exceeded(&mut self) {
        self.window.exceeded_rate = true;
    }

    /// Work waits because of the depth.
    pub(super) fn note_depth_met(&mut self) {
        self.window.met_depth = true;
    }

    /// A sync that producers wait for has completed.
    pub(super) fn note_sync(&mut self, now_us: u64, kind: SyncKind, duration_us: u64) {
        if now_us.saturating_sub(duration_us) >= self.idle_at_us {
            self.is_regulating = false;
            self.window = Window { start_us: now_us, ..Window::default() };
            for series in self.series.values_mut() {
                series.durations_us.clear();
            }
        }
        // A sync in progress is not seen, and the next one may take as long as this one.
        self.idle_at_us = self.idle_at_us.max(now_us + IDLE_US.max(4 * duration_us));
        self.series.entry(kind).or_default().durations_us.push(duration_us);
        self.window.syncs += 1;
        self.window.last_sync_us = duration_us;
        self.count_overload(now_us, duration_us);
        if self.window.syncs >= WINDOW_SYNCS_MIN && now_us >= self.window.start_us + WINDOW_US {
            self.close_window(now_us);
        }
    }

    fn count_overload(&mut self, now_us: u64, duration_us: u64) {
        self.quickest_sync_us = self.quickest_sync_us.min(duration_us);
        if duration_us > (self.quickest_sync_us + OVERLOAD_US).max(4 * self.quickest_sync_us) {
            // Syncs overlap, and their time counts once.
            let new_us = duration_us.min(now_us - self.overloaded_until_us);
            self.overloaded_until_us = now_us;
            self.saturated_us += new_us;
            self.window.saturated_us += new_us;
        }
    }

    fn floor(&self) -> u64 {
        FLOOR_RATE.max(self.peak_rate / FLOOR_PARTS)
    }

    fn close_window(&mut self, now_us: u64) {
        let window = std::mem::take(&mut self.window);
        let length_us = now_us - window.start_us;
        let throughput = window.bytes * 1_000_000 / length_us;

        // If there was hardly any background work, it did not cause the durations, and they are the new baselines.
        let is_quiet = window.is_pause || throughput <= self.floor();
        // Busy producers need several windows to write their backlog. Until then, the pause goes on and proves nothing.
        let is_draining = window.suspect_throughput.is_some()
            && window.earlier_sync_us >= BACKLOG_US
            && window.last_sync_us < window.earlier_sync_us;
        let is_slow = self.judge(window.syncs, is_quiet && !is_draining && !window.exceeded_rate);
        if is_quiet && !(is_slow && is_draining) {
            self.baselines_at_us = now_us;
            self.noise_percent = (15 * self.noise_percent + 100 * u64::from(is_slow)) / 16;
        }
        if window.delayed_work && self.limit.rate.is_some() {
            self.saturated_us += length_us.saturating_sub(window.saturated_us);
        }

        let mut suspect_throughput = None;
        if is_slow && !is_quiet {
            // A burst of writes slows the background work too, so this window alone may understate what the volume takes.
            suspect_throughput = Some(throughput.max(self.previous_throughput));
            self.limit.depth = self.limit.depth.div_ceil(2);
        } else if is_slow && is_draining {
            suspect_throughput = window.suspect_throughput;
        } else if let Some(suspect) = window.suspect_throughput.filter(|_| !is_slow) {
            self.cut(now_us, suspect);
        } else if !is_slow && !window.is_pause {
            self.raise(now_us, &window);
        }
        assert!((1..=DEPTH_MAX).contains(&self.limit.depth), "background work can always proceed");

        self.previous_throughput = throughput;
        self.is_regulating = true;
        let is_stale = now_us - self.baselines_at_us >= BASELINE_AGE_US.max(BASELINE_AGE_WINDOWS * length_us);
        let is_pause = is_stale || suspect_throughput.is_some();
        self.window = Window {
            start_us: now_us,
            earlier_sync_us: window.last_sync_us,
            is_pause,
            suspect_throughput,
            ..Window::default()
        };
    }

    /// Returns whether most syncs of the window were slow.
    fn judge(&mut self, syncs: usize, is_quiet: bool) -> bool {
        let mut slow_syncs = 0;
        let mut smaller_baseline_us = None;
        for (kind, series) in &mut self.series {
            // Slow syncs collect more bytes, so a size that is new during background work may be a result of that work.
            let assumed_us = smaller_baseline_us.filter(|_| !is_quiet);
            if *kind != SyncKind::Round {
                smaller_baseline_us = series.baseline_us.or(smaller_baseline_us);
            }
            if series.durations_us.is_empty() {
                continue;
            }

            let count = series.durations_us.len();
            let typical_us = interquartile_mean(&mut series.durations_us);
            series.durations_us.clear();

            let baseline_us = *series.baseline_us.get_or_insert(assumed_us.unwrap_or(typical_us));
            if typical_us > baseline_us + TOLERANCE_US.max(baseline_us / 2) {
                slow_syncs += count;
            }
            if is_quiet {
                series.baseline_us = Some(next_baseline(baseline_us, typical_us));
            }
        }
        2 * slow_syncs > syncs
    }

    fn cut(&mut self, now_us: u64, throughput: u64) {
        let reached = throughput.min(self.limit.rate.unwrap_or(u64::MAX));
        self.peak_rate = self.peak_rate.max(reached);
        self.limit.rate = Some(self.floor().max(reached * CUT_PERCENT / 100));
        self.cut_at_us = now_us;
        self.met_rate_at_us = now_us;
    }

    /// Raises the part of the limit that held the work back. One that is not used says nothing about the volume.
    fn raise(&mut self, now_us: u64, window: &Window) {
        match self.limit.rate {
            Some(rate) if window.met_rate => {
                self.limit.rate = Some(self.higher_rate(rate, now_us, window));
                self.met_rate_at_us = now_us;
            }
            Some(_) if now_us - self.met_rate_at_us >= UNUSED_RATE_US => {
                self.limit.rate = None;
                self.peak_rate = 0;
            }
            Some(_) if window.met_depth => self.limit.depth = (self.limit.depth + 1).min(DEPTH_MAX),
            None if window.met_depth => self.limit.depth = (self.limit.depth * 2).min(DEPTH_MAX),
            // Otherwise the next replay would begin with a depth that nothing has tested lately.
            Some(_) | None => self.limit.depth = (self.limit.depth - 1).max(1),
        }
    }

    fn higher_rate(&self, rate: u64, now_us: u64, window: &Window) -> u64 {
        let slowdown = if window.delayed_work { 1 } else { SCRUB_SLOWDOWN };
        let length_us = (now_us - window.start_us) / slowdown;
        let calm_seconds = (now_us - self.cut_at_us) / slowdown / 1_000_000;
        let doublings = calm_seconds.saturating_sub(SLOW_RISE_SECONDS - 1).min(10);
        let percent = (RISE_PERCENT << doublings) + NOISY_RISE_PERCENT * self.noise_percent / 50;
        let step = self.peak_rate * percent / 100 * length_us.min(1_000_000) / 1_000_000;
        rate + step.min(rate / 4)
    }
}

/// It ignores outliers. Unlike a quantile, it does not jump when syncs of one and of two device writes alternate.
fn interquartile_mean(durations_us: &mut [u64]) -> u64 {
    durations_us.sort_unstable();
    let quarter = durations_us.len() / 4;
    let middle = &durations_us[quarter..durations_us.len() - quarter];
    middle.iter().sum::<u64>() / middle.len() as u64
}

/// After one bad window the effect of background work must still show, and after one lucky window the next must not look slow.
fn next_baseline(baseline_us: u64, typical_us: u64) -> u64 {
    if typical_us < baseline_us / 2 {
        // The producers' load has fallen.
        return typical_us;
    }
    (3 * baseline_us + typical_us.min(2 * baseline_us + 1)).div_ceil(4)
}
