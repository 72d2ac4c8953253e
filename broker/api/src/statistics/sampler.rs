//! Samples this broker's counters and its survey of the groups at every step, for the rates and the history.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::TopicId;
use caudal_broker_runtime::meters::Meters;
use caudal_broker_runtime::meters::groups::GroupLook;
use caudal_broker_runtime::meters::histogram::{BOUNDS_MICROS, Reading};
use caudal_broker_runtime::meters::traffic::TrafficReading;
use parking_lot::Mutex;

use super::history::{Busiest, History};
use crate::RequestContext;
use crate::limits::{HISTORY_GROUPS_MAX, HISTORY_TOPICS_MAX};

/// One for the broker.
#[derive(Debug)]
pub(crate) struct Statistics {
    pub(super) meters: Arc<Meters>,
    pub(super) samples: Mutex<Samples>,
}

/// A group with the topics that its lag is summed over, because only a caller that may describe all of them may see the sum.
type GroupKey = (Arc<str>, BTreeSet<Arc<str>>);

#[derive(Debug)]
pub(super) struct Samples {
    /// When the counters were last read, in µs of the monotonic clock.
    read_micros: u64,
    commits: Reading,
    /// The counters and the last rates of the topics that have ever had traffic here.
    pub(super) traffic: BTreeMap<TopicId, (TrafficReading, [f32; 4])>,
    pub(super) broker_rates: History<4>,
    pub(super) latencies: History<2>,
    pub(super) topics: Busiest<TopicId, 4>,
    pub(super) groups: Busiest<GroupKey, 2>,
}

impl Statistics {
    pub(crate) fn new(meters: Arc<Meters>) -> Statistics {
        let samples = Samples {
            read_micros: 0,
            commits: Reading::default(),
            traffic: BTreeMap::new(),
            broker_rates: History::default(),
            latencies: History::default(),
            topics: Busiest::new(HISTORY_TOPICS_MAX, |[_, produced, _, fetched]| produced + fetched),
            groups: Busiest::new(HISTORY_GROUPS_MAX, |[records, _]| *records),
        };
        Statistics { meters, samples: Mutex::new(samples) }
    }
}

impl Samples {
    /// The last rates of all topics together.
    pub(super) fn rates(&self) -> [f32; 4] {
        std::array::from_fn(|at| self.traffic.values().fold(0.0, |sum, (_, rates)| sum + rates[at]))
    }
}

/// The rates of the first sample count from now.
pub(crate) fn begin(context: &RequestContext) {
    context.areas.statistics.samples.lock().read_micros = context.clock.micros();
}

pub(crate) fn sample(context: &RequestContext, step: i64) {
    let Statistics { meters, samples } = &context.areas.statistics;
    let (samples, now_micros) = (&mut *samples.lock(), context.clock.micros());
    let seconds = (now_micros - std::mem::replace(&mut samples.read_micros, now_micros)).max(1) as f32 / 1e6;
    let (before, mut topics) = (std::mem::take(&mut samples.traffic), BTreeMap::new());
    let catalog = context.views.catalog();
    for (id, traffic) in context.views.all_traffic() {
        if catalog.topic_by_id(id).is_none_or(|topic| topic.internal) {
            continue;
        }
        let reading = traffic.read();
        let rates = rates(before.get(&id).map(|(reading, _)| *reading).unwrap_or_default(), reading, seconds);
        samples.traffic.extend((reading != TrafficReading::default()).then_some((id, (reading, rates))));
        topics.insert(id, rates);
    }
    samples.topics.record(step, &topics);
    samples.broker_rates.record(step, samples.rates());

    let mut commits = Reading::default();
    meters.shards.iter().for_each(|shard| commits.add(&shard.commits.read()));
    let before = std::mem::replace(&mut samples.commits, commits);
    let new: Vec<u64> =
        samples.commits.buckets.iter().zip(before.buckets).map(|(now, before)| now - before).collect();
    samples.latencies.record(step, [0.5, 0.99].map(|share| percentile_ms(&new, share)));

    let survey = meters.groups.newest().unwrap_or_default();
    // A partial sum would look like a group that is catching up, so it becomes a gap.
    let is_known = |group: &GroupLook| !group.partitions.is_empty() && group.partial_topics.is_empty();
    let surveyed = survey.groups.iter().filter(|(_, group)| is_known(group));
    samples.groups.record(step, &surveyed.map(|(name, group)| lag(name, group)).collect());
}

fn rates(before: TrafficReading, now: TrafficReading, seconds: f32) -> [f32; 4] {
    let counts =
        |of: TrafficReading| [of.produced_records, of.produced_bytes, of.fetched_records, of.fetched_bytes];
    std::array::from_fn(|at| counts(now)[at].saturating_sub(counts(before)[at]) as f32 / seconds)
}

fn lag(name: &Arc<str>, group: &GroupLook) -> (GroupKey, [f32; 2]) {
    let partitions = || group.partitions.values();
    let topics = partitions().map(|partition| Arc::clone(&partition.topic)).collect();
    let records = partitions().map(|partition| partition.lag_records as f32).sum();
    let ms = partitions().map(|partition| partition.lag_ms).max().unwrap_or(0);
    ((Arc::clone(name), topics), [records, ms as f32])
}

/// Interpolates within a bucket, as Prometheus does. NaN without observations.
fn percentile_ms(buckets: &[u64], share: f32) -> f32 {
    let (mut rank, mut lower) = (share * buckets.iter().sum::<u64>() as f32, 0.0);
    for (at, count) in buckets.iter().map(|count| *count as f32).enumerate() {
        let upper = BOUNDS_MICROS.get(at).map_or(lower, |micros| *micros as f32 / 1e3);
        if count > 0.0 && rank <= count {
            return lower + (upper - lower) * rank / count;
        }
        (rank, lower) = (rank - count, upper);
    }
    f32::NAN
}

#[cfg(test)]
mod tests {
    use caudal_broker_runtime::meters::histogram::Histogram;

    use super::*;

    #[test]
    fn a_percentile_lies_in_the_bucket_of_its_rank() {
        let histogram = Histogram::default();
        let percentile = |share| percentile_ms(&histogram.read().buckets, share);
        assert!(percentile(0.5).is_nan());
        for micros in [1_500, 1_500, 1_500, 1_500, 30_000, 30_000, 30_000, 60_000_000] {
            histogram.observe(micros);
        }
        assert_eq!([0.25, 0.5, 0.875, 0.99].map(percentile), [1.5, 2.0, 50.0, 10_000.0]);
    }

    #[test]
    fn a_rate_is_the_increase_per_second() {
        let reading = |n: u64| TrafficReading {
            produced_records: n,
            produced_bytes: 2 * n,
            fetched_records: 3 * n,
            fetched_bytes: 4 * n,
        };
        assert_eq!(rates(reading(100), reading(150), 10.0), [5.0, 10.0, 15.0, 20.0]);
    }
}
