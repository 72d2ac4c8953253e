//! One hour of samples, and their merging. Time is counted in steps since the epoch, so that the samples of all brokers align.

use std::collections::{BTreeMap, VecDeque};

use caudal_proto::v1::{Measure, Series};

use crate::limits::{HISTORY_SAMPLES, HISTORY_STEP_MS};

/// How much of its weight a subject keeps with each step: half of it after about ten minutes.
const DECAY: f32 = 0.99;

/// The last samples of one subject, each with `N` measures.
#[derive(Debug)]
pub(super) struct History<const N: usize> {
    last_step: i64,
    samples: VecDeque<[f32; N]>,
}

impl<const N: usize> Default for History<N> {
    fn default() -> History<N> {
        History { last_step: 0, samples: VecDeque::with_capacity(HISTORY_SAMPLES) }
    }
}

impl<const N: usize> History<N> {
    /// Steps that were skipped become gaps. If the clock was set back, the samples from `step` on are replaced.
    pub(super) fn record(&mut self, step: i64, sample: [f32; N]) {
        let skipped = usize::try_from(step - self.last_step - 1).unwrap_or(0);
        let replaced = usize::try_from(self.last_step - step + 1).unwrap_or(0);
        self.samples.truncate(self.samples.len().saturating_sub(replaced));
        let gaps = if self.samples.is_empty() { 0 } else { skipped.min(HISTORY_SAMPLES) };
        for sample in std::iter::repeat_n([f32::NAN; N], gaps).chain([sample]) {
            if self.samples.len() == HISTORY_SAMPLES {
                self.samples.pop_front();
            }
            self.samples.push_back(sample);
        }
        self.last_step = step;
    }

    /// The hour that ends with the step `end`.
    pub(super) fn series(&self, measures: [Measure; N], end: i64) -> Vec<Series> {
        let first = end - HISTORY_SAMPLES as i64 + 1;
        let sample = |step: i64| self.samples.iter().nth_back(usize::try_from(self.last_step - step).ok()?);
        let series = |(at, measure): (usize, Measure)| Series {
            measure: measure.into(),
            start_ms: first * i64::from(HISTORY_STEP_MS),
            step_ms: HISTORY_STEP_MS,
            values: (first..=end).map(|step| sample(step).map_or(f32::NAN, |sample| sample[at])).collect(),
        };
        measures.into_iter().enumerate().map(series).collect()
    }
}

/// The histories of the subjects with the highest recent weight.
#[derive(Debug)]
pub(super) struct Busiest<K, const N: usize> {
    limit: usize,
    weight: fn(&[f32; N]) -> f32,
    kept: BTreeMap<K, (f32, History<N>)>,
}

impl<K: Ord + Clone, const N: usize> Busiest<K, N> {
    pub(super) fn new(limit: usize, weight: fn(&[f32; N]) -> f32) -> Busiest<K, N> {
        Busiest { limit, weight, kept: BTreeMap::new() }
    }

    /// Records the samples of one step. A subject that is not kept yet replaces one with a lower weight.
    pub(super) fn record(&mut self, step: i64, samples: &BTreeMap<K, [f32; N]>) {
        self.kept.retain(|_, (_, history)| (step - history.last_step).abs() < HISTORY_SAMPLES as i64);
        for (subject, (weight, _)) in &mut self.kept {
            // One that has no samples any more makes way even for an idle one.
            *weight = samples.get(subject).map_or(-1.0, |sample| (self.weight)(sample).max(*weight * DECAY));
        }
        let kept = self.kept.iter().map(|(subject, (weight, _))| (*weight, subject));
        let new = samples.iter().filter(|(subject, _)| !self.kept.contains_key(subject));
        let mut ranked: Vec<_> =
            kept.chain(new.map(|(subject, sample)| ((self.weight)(sample), subject))).collect();
        // The sort is stable: of equals, the one that is kept stays.
        ranked.sort_by(|(one, _), (other, _)| other.total_cmp(one));
        let chosen: BTreeMap<K, f32> =
            ranked.into_iter().take(self.limit).map(|(weight, subject)| (subject.clone(), weight)).collect();
        self.kept.retain(|subject, _| chosen.contains_key(subject));
        for (subject, weight) in chosen {
            if let Some(sample) = samples.get(&subject) {
                self.kept
                    .entry(subject)
                    .or_insert_with(|| (weight, History::default()))
                    .1
                    .record(step, *sample);
            }
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &History<N>)> {
        self.kept.iter().map(|(subject, (_, history))| (subject, history))
    }
}

/// Merges series of the same hour. Rates are added. Of the others the highest counts: a group's lag is known to two brokers
/// while its coordinator changes.
pub(super) fn merge(all: &mut Vec<Series>, more: Vec<Series>) {
    for series in more {
        let Some(known) = all.iter_mut().find(|known| known.measure == series.measure) else {
            all.push(series);
            continue;
        };
        let is_rate = super::RATES.contains(&series.measure());
        for (known, value) in known.values.iter_mut().zip(series.values) {
            // `max` ignores NaN.
            *known = if is_rate && !(*known + value).is_nan() { *known + value } else { known.max(value) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The last values of a series, with -1 for a gap.
    fn tail<const N: usize>(series: &Series) -> [f32; N] {
        series.values.last_chunk().unwrap().map(|value| if value.is_nan() { -1.0 } else { value })
    }

    fn history(samples: &[(i64, f32)]) -> History<1> {
        let mut history = History::default();
        samples.iter().for_each(|(step, value)| history.record(*step, [*value]));
        history
    }

    #[test]
    fn samples_keep_their_time_through_pauses_and_changes_of_the_clock() {
        let at = |samples: &[(i64, f32)], end| tail::<5>(&history(samples).series([Measure::LagMs], end)[0]);
        assert_eq!(at(&[(1000, 1.0), (1002, 2.0)], 1003), [-1.0, 1.0, -1.0, 2.0, -1.0]);
        assert_eq!(
            at(&[(1000, 1.0), (1001, 2.0), (1002, 3.0), (1001, 4.0)], 1002),
            [-1.0, -1.0, 1.0, 4.0, -1.0]
        );
        assert_eq!(at(&[(1000, 1.0), (1 << 40, 2.0)], 1 << 40), [-1.0, -1.0, -1.0, -1.0, 2.0]);
        assert_eq!(at(&[(1 << 40, 1.0), (1000, 2.0)], 1000), [-1.0, -1.0, -1.0, -1.0, 2.0]);
    }

    #[test]
    fn a_history_holds_one_hour_and_never_grows() {
        let history = history(&Vec::from_iter((1..=1000_u16).map(|step| (step.into(), step.into()))));
        let series = history.series([Measure::LagMs], 1000).remove(0);
        assert_eq!((series.start_ms, series.values[0], series.values.len()), (6_410_000, 641.0, 360));
        assert_eq!(history.samples.capacity(), HISTORY_SAMPLES);
    }

    #[test]
    fn the_busiest_are_kept_also_through_a_pause() {
        let mut busiest = Busiest::new(2, |[value]| *value);
        let mut kept = |step, samples: &[(char, f32)]| {
            busiest.record(step, &samples.iter().map(|(subject, value)| (*subject, [*value])).collect());
            busiest.iter().map(|(subject, _)| *subject).collect::<String>()
        };
        assert_eq!(kept(1, &[('b', 0.0), ('c', 0.0), ('d', 9.0)]), "bd");
        assert_eq!(kept(2, &[('a', 0.0), ('b', 0.0), ('d', 0.0)]), "bd", "an equal one replaces none");
        assert_eq!(kept(3, &[('a', 5.0), ('b', 0.0), ('c', 4.0), ('d', 0.0)]), "ad");
        assert_eq!(kept(4, &[('a', 5.0), ('b', 0.0)]), "ab", "one is deleted");
        assert_eq!(kept(5, &[]), "ab");
        assert_eq!(kept(400, &[]), "");
    }

    #[test]
    fn rates_are_added_and_a_gap_hides_no_other_broker() {
        for (measure, both) in [(Measure::ProducedBytes, 5.0), (Measure::CommitP99Ms, 3.0)] {
            let mut all = history(&[(1, 1.0), (2, 2.0)]).series([measure], 4);
            merge(&mut all, history(&[(2, 3.0), (3, 4.0)]).series([measure], 4));
            assert_eq!((all.len(), tail(&all[0])), (1, [1.0, both, 4.0, -1.0]));
        }
    }
}
