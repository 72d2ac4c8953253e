//! Copies one partition. The end of the copy is the only checkpoint, so the task can be cancelled at any point.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use caudal_client::Reason;
use caudal_client::administration::storage::TopicExport;
use caudal_proto::batch::Header;
use caudal_transfer_kafka::{Fetched, Partition};

use super::fetcher::Delivery;
use super::limits::{ATTEMPTS, COMPARED_OFFSETS, IDLE_POLLS, RETRY_INTERVAL};
use super::position::SharedPosition;
use super::tail::Tail;
use super::{Error, Event, Migration};
use crate::import::{Append, Importer, Target};

/// The task of one partition.
pub(super) struct PartitionCopy {
    pub(super) migration: Arc<Migration>,
    pub(super) target: Target,
    /// Reads the copy.
    pub(super) export: TopicExport,
    pub(super) partition: Partition,
    pub(super) position: SharedPosition,
    /// Where to stop; `None` follows the source.
    pub(super) until: Option<i64>,
    /// `delete.retention.ms`, if the topic is compacted.
    pub(super) tombstone_lifetime_ms: Option<i64>,
    /// No tombstone that the copy still needs began to expire before this time: the latest of when the copy began, when it
    /// last reached the source's end, and the timestamp of its last record.
    pub(super) current_at_ms: i64,
}

/// How an attempt ended without an error.
enum Outcome {
    Complete,
    /// The source's log may have changed, and must be compared with the copy again.
    LeaderChanged,
}

/// A delivery that is being imported. It keeps its share of the fetcher's budget, which limits how many there are.
struct Pending {
    /// Without its batches.
    delivery: Delivery,
    append: Append,
    bytes: u64,
    requested_ms: i64,
}

impl Pending {
    fn send(importer: &mut Importer, mut delivery: Delivery, requested_ms: i64) -> Result<Pending, Error> {
        let batches = std::mem::take(&mut delivery.fetched.batches);
        let bytes = batches.iter().map(|batch| batch.len() as u64).sum();
        Ok(Pending { delivery, append: importer.begin_append(batches)?, bytes, requested_ms })
    }
}

impl PartitionCopy {
    pub(super) async fn run(mut self) -> Result<(), Error> {
        let (mut failures, mut end_at_failure) = (0, -1);
        loop {
            let error = match self.attempt().await {
                Ok(Outcome::Complete) => return Ok(()),
                Ok(Outcome::LeaderChanged) => continue,
                // The topic has been finished or replaced. The follower's next update finds out which.
                Err(Error::Target(error))
                    if error.reason() == Some(Reason::NotImporting) && self.until.is_none() =>
                {
                    return Ok(());
                }
                Err(error) => error,
            };
            let end = self.position.update(|position| position.end.take()).unwrap_or(-1);
            failures = if end > end_at_failure { 1 } else { failures + 1 };
            end_at_failure = end_at_failure.max(end);
            // The next attempt finds out whether retention or a truncation is the cause.
            let is_out_of_range = error.is_out_of_range();
            if !(is_out_of_range || error.is_transient()) || (self.until.is_some() && failures >= ATTEMPTS) {
                return Err(error);
            }
            if !is_out_of_range {
                self.migration.retrying(&error);
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    async fn attempt(&mut self) -> Result<Outcome, Error> {
        let mut importer = self.resume().await?;
        let mut offset = importer.end();
        let mut leader_epoch = None;
        let mut idle_polls = 0;
        let mut pending = VecDeque::new();
        while self.until.is_none_or(|until| offset < until) {
            let requested_ms = self.migration.now_ms();
            let delivery = self.fetch_while_storing(&mut importer, &mut pending, offset).await?;
            let fetched = &delivery.fetched;
            if *leader_epoch.get_or_insert(fetched.leader_epoch) != fetched.leader_epoch {
                self.store_all(&mut importer, &mut pending).await?;
                return Ok(Outcome::LeaderChanged);
            }
            let next_offset = fetched.next_offset;
            let checked = self.check_tombstones(&importer, offset, fetched, requested_ms);
            match checked.and_then(|()| Pending::send(&mut importer, delivery, requested_ms)) {
                Ok(sent) => pending.push_back(sent),
                Err(error) => {
                    self.store_all(&mut importer, &mut pending).await?;
                    return Err(error);
                }
            }
            if next_offset > offset {
                (offset, idle_polls) = (next_offset, 0);
            } else {
                self.store_all(&mut importer, &mut pending).await?;
                idle_polls = IDLE_POLLS.min(idle_polls + 1);
                if idle_polls == IDLE_POLLS {
                    if self.until.is_some() {
                        return Err(Error::Stalled { partition: self.partition.clone(), offset });
                    }
                    importer.advance_to(offset).await?;
                }
                self.migration.fetcher.next_poll().await;
            }
            // Another process may be importing the same partition.
            offset = offset.max(importer.end());
        }
        self.store_all(&mut importer, &mut pending).await?;
        importer.advance_to(offset).await?;
        self.position.update(|position| (position.end, position.copied) = (Some(importer.end()), offset));
        Ok(Outcome::Complete)
    }

    /// Fetches at an offset, and meanwhile completes pending deliveries: the fetch may need their share of the memory budget.
    /// Returns when the new delivery may be sent.
    async fn fetch_while_storing(
        &self,
        importer: &mut Importer,
        pending: &mut VecDeque<Pending>,
        offset: i64,
    ) -> Result<Delivery, Error> {
        let mut fetch = std::pin::pin!(self.migration.fetcher.fetch(&self.partition, offset));
        let delivery = loop {
            let Some(oldest) = pending.front_mut() else { break fetch.await };
            tokio::select! {
                delivery = &mut fetch => break delivery,
                () = oldest.append.wait_for_response() => self.store_oldest(importer, pending).await?,
            }
        };
        if delivery.is_err() || !importer.may_overlap() {
            self.store_all(importer, pending).await?;
        }
        delivery
    }

    /// Finds the end of the copy, checks that the source still continues it, and moves its start to the source's.
    async fn resume(&mut self) -> Result<Importer, Error> {
        let (migration, partition) = (Arc::clone(&self.migration), self.partition.clone());
        let turn = migration.lookups.acquire().await;
        let importers = self.target.importers(partition.index..partition.index + 1).await?;
        let mut importer = importers.into_iter().next().expect("invariant: one importer for each partition");
        drop(turn);
        let requested_ms = migration.now_ms();
        let source = migration.fetcher.offsets(&partition).await?;
        let end = importer.end();
        if end > source.high_watermark {
            return Err(Error::Truncated { partition, source_end: source.high_watermark, target_end: end });
        }
        let compared = (end - COMPARED_OFFSETS).max(importer.start()).max(source.log_start)..end;
        if !compared.is_empty() {
            let turn = migration.comparisons.acquire().await;
            let copy = Tail::of_target(&self.export, partition.index, compared.clone()).await?;
            drop(turn);
            let original = Tail::of_source(&migration.fetcher, &partition, compared).await?;
            if let Some(offset) = original.first_difference(&copy, self.tombstone_lifetime_ms.is_some()) {
                return Err(Error::Diverged { partition, offset });
            }
            self.reached(copy.last_timestamp_ms());
        }
        let turn = migration.lookups.acquire().await;
        importer.trim_to(source.log_start).await?;
        drop(turn);
        if 0 < end && end < source.log_start {
            migration.skipped.fetch_add(source.log_start.abs_diff(end), Relaxed);
            let last = source.log_start - 1;
            migration.report(Event::Warning(format!(
                "the source deleted offsets {end} to {last} of {partition} before they were copied"
            )));
        }
        self.position.update(|position| position.observe(importer.end(), source, requested_ms));
        Ok(importer)
    }

    async fn store_all(&self, importer: &mut Importer, pending: &mut VecDeque<Pending>) -> Result<(), Error> {
        while !pending.is_empty() {
            self.store_oldest(importer, pending).await?;
        }
        Ok(())
    }

    /// Completes the import of the oldest pending delivery, and follows the source's log start.
    async fn store_oldest(
        &self,
        importer: &mut Importer,
        pending: &mut VecDeque<Pending>,
    ) -> Result<(), Error> {
        let Some(Pending { delivery, append, bytes, requested_ms }) = pending.pop_front() else {
            return Ok(());
        };
        let Fetched { next_offset, offsets, .. } = delivery.fetched;
        self.migration.records.fetch_add(importer.finish_append(append).await?, Relaxed);
        self.migration.bytes.fetch_add(bytes, Relaxed);
        drop(delivery);
        importer.trim_to(offsets.log_start.min(next_offset)).await?;
        self.position.update(|position| {
            position.end = Some(importer.end());
            position.observe(next_offset.max(importer.end()), offsets, requested_ms);
        });
        Ok(())
    }

    /// Fails if the source may have removed a tombstone for a key that the copy contains.
    fn check_tombstones(
        &mut self,
        importer: &Importer,
        offset: i64,
        fetched: &Fetched,
        requested_ms: i64,
    ) -> Result<(), Error> {
        let Some(lifetime_ms) = self.tombstone_lifetime_ms else { return Ok(()) };
        if importer.start() == importer.expected_end() {
            self.reached(Some(requested_ms));
        } else if fetched.holes
            && self.migration.now_ms().saturating_sub(self.current_at_ms) > lifetime_ms
            && !self.migration.options.allow_stale_keys
        {
            return Err(Error::ExpiredTombstones { partition: self.partition.clone(), offset });
        }
        if fetched.next_offset >= fetched.offsets.high_watermark {
            self.reached(Some(requested_ms));
        }
        let last = fetched.batches.last().and_then(|batch| Header::parse(batch).ok());
        self.reached(last.map(|header| header.max_timestamp));
        Ok(())
    }

    /// Records that the copy has everything that was written before a time. Timestamps in the future prove nothing.
    fn reached(&mut self, time_ms: Option<i64>) {
        if let Some(time_ms) = time_ms.filter(|time_ms| *time_ms <= self.migration.now_ms()) {
            self.current_at_ms = self.current_at_ms.max(time_ms);
        }
    }
}
