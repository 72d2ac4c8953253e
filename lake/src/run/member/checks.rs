//! What a member checks periodically: changes of the topic and of the table, the lag, and the end of a batch job.

use std::sync::atomic::Ordering::Relaxed;

use caudal_lake_table::Outcome;

use super::{MAINTENANCE_STEPS, Member};
use crate::run::error::Error;
use crate::run::gaps::empty_ranges;
use crate::run::topic::{Offsets, Topic};

impl Member<'_> {
    /// Fails if the topic has changed. A broker may assign a new partition before another one describes it.
    pub(super) async fn check_topic(&mut self, assigned: Option<i32>) -> Result<(), Error> {
        self.writer.refresh().await?;
        let checked = Topic::describe(self.job).await.and_then(|mut topic| {
            topic.partitions.extend(topic.partitions.len() as i32..=assigned.unwrap_or(-1));
            if topic.id != self.topic_id {
                return Err(Error::Replaced);
            }
            topic.check_partitions(&self.writer).map_err(Error::Gap)
        });
        if checked.is_err() {
            // If the topic has been deleted, the records in memory are the only copy.
            let _ = self.commit().await?;
        }
        checked
    }

    /// Notices what has happened without a record: changes of the topic and of the table, and offsets without records.
    pub(super) async fn check(&mut self) -> Result<(), Error> {
        self.check_topic(None).await?;
        if self.writer.is_stale() {
            let _ = self.commit_decoded().await?;
        }
        let checked = std::mem::replace(&mut self.checked, self.positions.clone());
        let mut quiet = self.positions.clone();
        quiet.retain(|partition, position| {
            checked.get(partition) == Some(position) && self.lag(*partition) > 0
        });
        self.skip_empty_ranges(quiet).await?;
        self.maintain(MAINTENANCE_STEPS).await;
        Ok(())
    }

    /// Moves these partitions to their ends, unless there are records before that. Otherwise the table would never reach the
    /// end, and retention could seem to have overtaken it.
    async fn skip_empty_ranges(&mut self, from: Offsets) -> Result<(), Error> {
        if from.is_empty() {
            return Ok(());
        }
        self.decode().await?;
        for (partition, end) in empty_ranges(self.job, &from).await {
            if self.positions.get(&partition) == from.get(&partition) {
                self.writer.skip(partition, end, None);
                self.positions.insert(partition, end);
            }
        }
        Ok(())
    }

    fn lag(&self, partition: i32) -> i64 {
        let end = match &self.ends {
            Some(ends) => ends.get(&partition).copied(),
            None => self.consumer.tail(&self.job.options.topic, partition).map(|tail| tail.high_watermark),
        };
        end.map_or(0, |end| (end - self.positions[&partition]).max(0))
    }

    /// Updates the gauges. Returns whether the table has reached the goal of `--exit-at-end`, through any of its writers.
    pub(super) async fn poll(&mut self) -> Result<bool, Error> {
        let mut behind = self.positions.clone();
        behind.retain(|&partition, _| self.lag(partition) > 0);
        self.job
            .counters
            .lag
            .store(behind.keys().map(|&partition| self.lag(partition).unsigned_abs()).sum(), Relaxed);
        self.job.counters.partitions.store(self.positions.len() as u64, Relaxed);
        let Some(ends) = self.ends.clone() else { return Ok(false) };
        if std::mem::replace(&mut self.polled, self.positions.clone()) == self.positions {
            self.skip_empty_ranges(behind).await?;
        }
        if self.positions.keys().any(|&partition| self.lag(partition) > 0)
            || self.commit().await? == Outcome::Stale
        {
            return Ok(false);
        }
        if ends.iter().any(|(&partition, &end)| self.writer.progress().offset(partition) < end) {
            return Ok(false);
        }
        self.writer.refresh().await?;
        Ok(!self.writer.needs_pass())
    }
}
