//! One member of a table's consumer group: it reads, decodes and commits the partitions that the group assigns to it.

mod checks;
mod commits;
mod ordered;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use caudal_client::{Consumer, ConsumerEvent, GroupConfig, Record, Start};

use caudal_lake_table::{Outcome, Writer};
use tokio::time::{Interval, interval};

use super::Job;
use super::error::{Error, Gap};
use super::gaps::lost_records;
use super::topic::{self, Offsets};
use super::triage::Triage;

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
/// The longest pause that leaves the table to other members.
const YIELD_MAX: Duration = Duration::from_secs(5);
/// The steps of maintenance between two commits.
const MAINTENANCE_STEPS: usize = 4;

struct Member<'a> {
    job: &'a Job,
    topic_id: String,
    /// The number of partitions that the topic had at the start.
    partitions: usize,
    writer: Writer,
    consumer: Consumer,
    triage: Triage,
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

/// Loads the table until it is stopped, complete, or fails. `goal` keeps the ends of `--exit-at-end` for the next attempt.
pub(super) async fn run(job: &Job, goal: &mut Option<topic::Goal>) -> Result<(), Error> {
    let (writer, topic) = job.unless_registry_fails(Box::pin(topic::open(job))).await?;
    if job.options.exit_at_end && goal.is_none() {
        let found = tokio::select! {
            found = topic::Goal::find(job, &topic.partitions) => found?,
            () = job.stopped() => return Ok(()),
        };
        if let Some((&partition, &end)) =
            found.ends.iter().find(|&(&partition, &end)| writer.progress().offset(partition) > end)
        {
            return Err(Error::Ahead { partition, offset: writer.progress().offset(partition), end });
        }
        *goal = Some(found);
    }
    let mut group = GroupConfig::new(writer.version().group()).auto_commit(None);
    group.session_timeout = job.options.session_timeout.unwrap_or(group.session_timeout);
    let consumer = job.client.consumer().group(group).subscribe([&job.options.topic]);
    let mut member = Member {
        job,
        topic_id: topic.id,
        partitions: topic.partitions.len(),
        writer,
        consumer: consumer.buffer_bytes(share(job, FETCH_BYTES)).build().await?,
        triage: Triage::default(),
        ends: goal.as_ref().map(|goal| goal.ends.clone()),
        records: BTreeMap::new(),
        record_bytes: 0,
        positions: Offsets::new(),
        polled: Offsets::new(),
        checked: Offsets::new(),
    };
    job.counters.collect(&mut member.writer);
    let result = job.unless_registry_fails(Box::pin(member.work())).await;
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

fn record_bytes(record: &Record) -> usize {
    let length = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, |bytes| bytes.len());
    let headers =
        record.headers.iter().map(|header| RECORD_OVERHEAD + header.key.len() + length(&header.value));
    RECORD_OVERHEAD + length(&record.key) + length(&record.value) + headers.sum::<usize>()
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
                    let pause = self.commit_on_time().await?;
                    commit.reset_after(pause.max(job.commit_interval()));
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
        self.job.counters.records_read.fetch_add(1, Relaxed);
        if self.ends.as_ref().is_some_and(|ends| ends.get(&partition).is_none_or(|end| *position >= *end)) {
            // This fails only if the partition has been lost, which the next event says.
            let _ = self.consumer.pause(&self.job.options.topic, partition).await;
        }
        self.record_bytes += record_bytes(&record);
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
        self.triage.forget(partition);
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
            self.triage.forget(*partition);
            self.positions.remove(partition);
            self.writer.release(*partition);
        }
    }
}
