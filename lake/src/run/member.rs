//! One member of a table's consumer group: it reads, decodes and commits the partitions that the group assigns to it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use caudal_client::{Consumer, ConsumerEvent, GroupConfig, NewOffset, Record, Start};
use caudal_lake_decode::chunks;
use caudal_lake_table::{Outcome, Writer};
use tokio::time::{Interval, interval};

use super::Job;
use super::error::{Error, Gap};
use super::gaps::{empty_ranges, lost_records};
use super::topic::{self, Offsets, Topic};

const MIB: usize = 1 << 20;
/// The decoded rows of all tables. A table commits early when its share is full.
const ROW_BYTES: usize = 64 * MIB;
/// The fetched batches of all tables.
const FETCH_BYTES: usize = 8 * MIB;
/// The records of all tables that wait to be decoded. Decoding many at once gives larger batches.
const RECORD_BYTES: usize = 4 * MIB;
/// No table gets less than this fraction of each budget.
const SHARES_MAX: usize = 64;
/// The memory of a record or a header, apart from its content.
const RECORD_OVERHEAD: usize = 128;
/// How often the lag is updated and, with `--exit-at-end`, the end is looked for.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The topic and the table are checked once in each commit interval, within these bounds.
const CHECK_INTERVAL: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));
/// The steps of maintenance between two commits.
const MAINTENANCE_STEPS: usize = 4;

struct Member<'a> {
    job: &'a Job,
    topic_id: String,
    writer: Writer,
    consumer: Consumer,
    /// With `--exit-at-end`: the offsets that the table must reach.
    ends: Option<Offsets>,
    /// The records that are not decoded yet.
    records: BTreeMap<i32, Vec<Record>>,
    record_bytes: usize,
    /// The offset after the last record that was read, for each partition that this member owns.
    positions: Offsets,
    /// The positions at the last poll and at the last check.
    polled: Offsets,
    checked: Offsets,
}

/// Loads the table until it is stopped, complete, or fails. `ends` keeps the goal of `--exit-at-end` for the next attempt.
pub(super) async fn run(job: &Job, ends: &mut Option<Offsets>) -> Result<(), Error> {
    let (writer, topic) = topic::open(job).await?;
    if job.options.exit_at_end && ends.is_none() {
        let found = topic::ends(job, &topic.partitions).await?;
        if let Some((&partition, &end)) =
            found.iter().find(|&(&partition, &end)| writer.progress().offset(partition) > end)
        {
            return Err(Error::Ahead { partition, offset: writer.progress().offset(partition), end });
        }
        *ends = Some(found);
    }
    let mut group = GroupConfig::new(writer.version().group()).auto_commit(None);
    group.session_timeout = job.options.session_timeout.unwrap_or(group.session_timeout);
    let consumer = job.client.consumer().group(group).subscribe([&job.options.topic]).stop_at_unreadable();
    let mut member = Member {
        job,
        topic_id: topic.id,
        writer,
        consumer: consumer.buffer_bytes(share(job, FETCH_BYTES)).build().await?,
        ends: ends.clone(),
        records: BTreeMap::new(),
        record_bytes: 0,
        positions: Offsets::new(),
        polled: Offsets::new(),
        checked: Offsets::new(),
    };
    let result = member.work().await;
    job.counters.collect(&mut member.writer);
    job.counters.partitions.store(0, Relaxed);
    if let Err(error) = member.consumer.close().await {
        tracing::debug!("the group's offsets may be behind those of the table: {error}");
    }
    result
}

fn share(job: &Job, bytes: usize) -> usize {
    bytes / job.options.tables.clamp(1, SHARES_MAX)
}

fn timer(period: Duration) -> Interval {
    let mut timer = interval(period);
    timer.reset();
    timer
}

impl Member<'_> {
    async fn work(&mut self) -> Result<(), Error> {
        let job = self.job;
        let mut commit = timer(job.commit_interval());
        let mut check = timer(job.commit_interval().clamp(CHECK_INTERVAL.0, CHECK_INTERVAL.1));
        let mut poll = timer(POLL_INTERVAL);
        let mut stopped = std::pin::pin!(job.stopped());
        loop {
            // Each timer starts again after its work, so that slow work does not starve the reading.
            tokio::select! {
                biased;
                () = &mut stopped => return self.commit().await.map(drop),
                _ = commit.tick() => {
                    self.decode().await?;
                    if self.writer.has_progress() {
                        let _ = self.commit_and_maintain().await?;
                    }
                    commit.reset();
                }
                _ = check.tick() => {
                    self.check().await?;
                    check.reset();
                }
                _ = poll.tick() => {
                    if self.poll().await? {
                        self.maintain(usize::MAX).await;
                        return Ok(());
                    }
                    poll.reset();
                }
                event = self.consumer.next_event() => self.on_event(event).await?,
            }
        }
    }

    async fn on_event(
        &mut self,
        event: Result<Option<ConsumerEvent>, caudal_client::Error>,
    ) -> Result<(), Error> {
        match event {
            Ok(Some(ConsumerEvent::Record(record))) => self.on_record(record).await,
            Ok(Some(ConsumerEvent::Assigned(partitions))) => self.on_assigned(&partitions).await,
            Ok(Some(ConsumerEvent::Revoked(partitions))) => {
                let _ = self.commit().await?;
                self.release(&partitions);
                Ok(())
            }
            Ok(Some(ConsumerEvent::Lost(partitions))) => {
                self.release(&partitions);
                Ok(())
            }
            Ok(None) => Ok(()),
            Err(error) => self.on_error(error).await,
        }
    }

    async fn on_record(&mut self, record: Record) -> Result<(), Error> {
        let partition = record.partition;
        let Some(position) =
            self.positions.get_mut(&partition).filter(|position| **position <= record.offset)
        else {
            return Ok(());
        };
        *position = record.offset + 1;
        if self.ends.as_ref().is_some_and(|ends| ends.get(&partition).is_none_or(|end| *position >= *end)) {
            // This fails only if the partition has been lost, which the next event says.
            let _ = self.consumer.pause(&self.job.options.topic, partition).await;
        }
        let length = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, |bytes| bytes.len());
        let headers =
            record.headers.iter().map(|header| RECORD_OVERHEAD + header.key.len() + length(&header.value));
        self.record_bytes +=
            RECORD_OVERHEAD + length(&record.key) + length(&record.value) + headers.sum::<usize>();
        self.records.entry(partition).or_default().push(record);
        if self.record_bytes >= share(self.job, RECORD_BYTES) { self.decode().await } else { Ok(()) }
    }

    async fn on_assigned(&mut self, partitions: &[(Arc<str>, i32)]) -> Result<(), Error> {
        // The group also assigns the partitions of a new topic with the same name, and new partitions.
        self.check_topic(partitions.iter().map(|(_, partition)| *partition).max()).await?;
        for &(_, partition) in partitions {
            self.claim(partition).await;
        }
        self.commit_group_offsets();
        Ok(())
    }

    async fn on_error(&mut self, error: caudal_client::Error) -> Result<(), Error> {
        // If this member was behind the table, the error does not concern the table.
        if self.commit().await? == Outcome::Stale {
            return Ok(());
        }
        let (partition, next, gap) = lost_records(error, &self.positions)?;
        self.accept(partition, next, gap)?;
        self.seek(partition, next).await;
        Ok(())
    }

    fn accept(&mut self, partition: i32, next: i64, gap: Gap) -> Result<(), Error> {
        if !self.job.options.accept_gap {
            return Err(Error::Gap(gap));
        }
        tracing::warn!("{gap}");
        self.writer.skip(partition, next, Some(gap.to_string()));
        Ok(())
    }

    /// Reads a partition from the table's offset.
    async fn claim(&mut self, partition: i32) {
        self.records.remove(&partition);
        let offset = self.writer.claim(partition);
        self.seek(partition, offset).await;
    }

    async fn seek(&mut self, partition: i32, offset: i64) {
        self.positions.insert(partition, offset);
        // These fail only if the partition has been lost, which the next event says.
        let _ = self.consumer.seek(&self.job.options.topic, partition, Start::Offset(offset)).await;
        let _ = self.consumer.resume(&self.job.options.topic, partition).await;
    }

    fn release(&mut self, partitions: &[(Arc<str>, i32)]) {
        for (_, partition) in partitions {
            self.records.remove(partition);
            self.positions.remove(partition);
            self.writer.release(*partition);
        }
    }

    /// Moves the records that were read to the writer, and commits whenever its buffer is full.
    async fn decode(&mut self) -> Result<(), Error> {
        self.record_bytes = 0;
        while let Some((partition, records)) = self.records.pop_first() {
            self.job.counters.records_read.fetch_add(records.len() as u64, Relaxed);
            let mut rest = &records[..];
            while let Some(chunk) = chunks(rest).next() {
                let parsed = self.job.decoder.parse(chunk).await;
                let next = parsed.truncated_at.unwrap_or(chunk[chunk.len() - 1].offset + 1);
                self.writer.push(partition, &parsed, next).await?;
                let is_full = self.writer.buffered_bytes() >= share(self.job, ROW_BYTES);
                if (is_full || parsed.truncated_at.is_some())
                    && self.commit_and_maintain().await? == Outcome::Stale
                {
                    return Ok(());
                }
                if let Some(offset) = parsed.truncated_at {
                    self.accept(partition, offset + 1, Gap::Truncated { partition, offset })?;
                }
                let done = parsed
                    .truncated_at
                    .map_or(chunk.len(), |at| chunk.partition_point(|record| record.offset <= at));
                rest = &rest[done..];
            }
        }
        Ok(())
    }

    /// Commits everything that was read.
    async fn commit(&mut self) -> Result<Outcome, Error> {
        let positions = self.positions.clone();
        self.decode().await?;
        let outcome = self.commit_decoded().await?;
        Ok(if self.positions == positions { outcome } else { Outcome::Stale })
    }

    /// Commits the writer's rows. If they are stale, all partitions are read again from the table's offsets.
    async fn commit_decoded(&mut self) -> Result<Outcome, Error> {
        let outcome = self.writer.commit().await?;
        if outcome == Outcome::Stale {
            if self.writer.progress().topic_id != self.topic_id {
                let (old, new) = (self.topic_id.clone(), self.writer.progress().topic_id.clone());
                return Err(Error::Gap(Gap::Recreated { old, new }));
            }
            tracing::info!("another writer has changed the table; reading again from its offsets");
            for partition in self.writer.positions().into_keys() {
                self.claim(partition).await;
            }
        }
        self.commit_group_offsets();
        self.job.counters.collect(&mut self.writer);
        Ok(outcome)
    }

    async fn commit_and_maintain(&mut self) -> Result<Outcome, Error> {
        let outcome = self.commit_decoded().await?;
        self.maintain(MAINTENANCE_STEPS).await;
        Ok(outcome)
    }

    /// The group's offsets are never read. They only show the lag in `caudal group describe`.
    fn commit_group_offsets(&self) {
        let offset = |&partition| {
            NewOffset::new(&self.job.options.topic, partition, self.writer.progress().offset(partition))
        };
        if !self.positions.is_empty() {
            drop(self.consumer.commit_offsets(self.positions.keys().map(offset).collect()));
        }
    }

    async fn maintain(&mut self, steps: usize) {
        for _ in 0..steps {
            match self.writer.maintain(self.positions.contains_key(&0)).await {
                Ok(true) if !*self.job.stop.borrow() => {}
                Ok(_) => break,
                Err(error) => {
                    self.job.counters.failures.fetch_add(1, Relaxed);
                    tracing::warn!("maintenance has failed, and will be tried again: {error}");
                    break;
                }
            }
        }
        self.job.counters.collect(&mut self.writer);
    }

    /// Fails if the topic has changed. A broker may assign a new partition before another one describes it.
    async fn check_topic(&mut self, assigned: Option<i32>) -> Result<(), Error> {
        self.writer.refresh().await?;
        let mut topic = Topic::describe(self.job).await?;
        topic.partitions.extend(topic.partitions.len() as i32..=assigned.unwrap_or(-1));
        topic.check(&self.topic_id, &self.writer).map_err(Error::Gap)
    }

    /// Notices what has happened without a record: changes of the topic and of the table, and offsets without records.
    async fn check(&mut self) -> Result<(), Error> {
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
    async fn poll(&mut self) -> Result<bool, Error> {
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
        Ok(true)
    }
}
