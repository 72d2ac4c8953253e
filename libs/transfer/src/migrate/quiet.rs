//! How long the source must stay unchanged before a cutover concludes that its producers have stopped.
//!
//! Pauses between writes are found by searching for timestamps. The last records would show nothing of a producer that writes
//! in bursts.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_display::duration::show_duration;

use super::limits::{QUIET_PERIOD, QUIET_POLL_INTERVAL, RECENT_PAUSE_MS, TRAFFIC_WINDOW_MS};
use super::plan::TopicPlan;
use super::{Error, Event, Migration};

impl Migration {
    /// The quiet period, unless one is `requested`. Warns of each topic for which it is too short.
    pub(super) async fn quiet_period(
        &self,
        plans: &[TopicPlan],
        wait: Duration,
        requested: Option<Duration>,
    ) -> Result<Duration, Error> {
        let traffic = self.traffic(plans).await?;
        let needed = traffic.values().map(Traffic::quiet_period).max().unwrap_or_default();
        let period = requested.unwrap_or(needed.max(QUIET_PERIOD).min(wait / 2).max(QUIET_POLL_INTERVAL));
        let shown = show_duration(i64::try_from(period.as_millis()).unwrap_or(i64::MAX));
        for (topic, traffic) in traffic.iter().filter(|(_, traffic)| traffic.quiet_period() > period) {
            self.report(Event::Warning(format!(
                "topic {topic} has recently paused for about {} between records, so a quiet period of {shown} does not \
                 show that its producers have stopped: check them, or raise --quiet-period",
                show_duration(traffic.pause_ms)
            )));
        }
        self.report(Event::Note(format!("the source must stay unchanged for {shown}")));
        Ok(period)
    }

    async fn traffic(&self, plans: &[TopicPlan]) -> Result<BTreeMap<String, Traffic>, Error> {
        let mut partitions: Vec<_> = plans.iter().flat_map(TopicPlan::source_partitions).collect();
        let (now_ms, mut traffic) = (self.now_ms(), BTreeMap::<String, Traffic>::new());
        for age_ms in searched_ages() {
            let found = self.source.next_timestamps(&partitions, now_ms - age_ms).await;
            let mut next_ages = BTreeMap::new();
            // A partition without a record since this time is not searched again.
            for (partition, timestamp_ms) in std::mem::take(&mut partitions).into_iter().zip(found) {
                let Some(timestamp_ms) = timestamp_ms? else { continue };
                let oldest = next_ages.entry(partition.topic.clone()).or_insert(0);
                *oldest = (now_ms - timestamp_ms).max(*oldest);
                partitions.push(partition);
            }
            for (topic, next_age_ms) in next_ages {
                traffic.entry(topic).or_default().add(age_ms, next_age_ms);
            }
        }
        Ok(traffic)
    }
}

/// From the oldest to the newest, in steps of a fifth.
fn searched_ages() -> impl Iterator<Item = i64> {
    std::iter::successors(Some(TRAFFIC_WINDOW_MS), |age_ms| Some(age_ms * 4 / 5))
        .take_while(|age_ms| *age_ms >= 1000)
}

/// The recent writes to a topic.
#[derive(Default)]
struct Traffic {
    oldest_age_ms: i64,
    /// A lower bound of the longest recent pause between two records.
    pause_ms: i64,
}

impl Traffic {
    /// Adds the result of a search: the first record after the time `age_ms` ago was written `next_age_ms` ago.
    fn add(&mut self, age_ms: i64, next_age_ms: i64) {
        self.oldest_age_ms = self.oldest_age_ms.max(next_age_ms);
        let pause_ms = age_ms - next_age_ms;
        // If an older pause were regular, it would have occurred again.
        if age_ms < self.oldest_age_ms && next_age_ms <= RECENT_PAUSE_MS.max(3 * pause_ms) {
            self.pause_ms = self.pause_ms.max(pause_ms);
        }
    }

    fn quiet_period(&self) -> Duration {
        Duration::from_millis(2 * self.pause_ms.unsigned_abs())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn period_ms(ages: impl Iterator<Item = i64> + Clone) -> i64 {
        let mut traffic = Traffic::default();
        for age_ms in searched_ages() {
            if let Some(next_age_ms) = ages.clone().filter(|it| *it <= age_ms).max() {
                traffic.add(age_ms, next_age_ms);
            }
        }
        traffic.quiet_period().as_millis() as i64
    }

    #[test]
    fn the_quiet_period_outlasts_the_interval_of_a_regular_producer_in_every_phase() {
        for (interval, records) in [(4000, 2), (4000, 100), (17_000, 3), (300_000, 50), (3_600_000, 9)] {
            for phase in (0..100).map(|percent| interval * percent / 100) {
                let period = period_ms((0..records).map(|number| phase + number * interval));
                assert!(interval < period && period <= 2 * interval, "{interval} {phase}: {period}");
            }
        }
    }

    #[test]
    fn the_times_before_the_first_record_and_after_the_last_are_not_pauses() {
        assert!(period_ms((20_000..30_000).step_by(100)) <= 200);
        assert_eq!(period_ms((3_000_000..4_000_000).step_by(20_000)), 0);
    }
}
