//! Decodes and commits what a member has read.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use caudal_client::{NewOffset, Record};
use caudal_lake_decode::{Parsed, chunks};
use caudal_lake_table::{KeyChange, Outcome, now_ms};

use super::{MAINTENANCE_STEPS, Member, ROW_BYTES, YIELD_MAX, share};
use crate::run::error::{Error, Gap};
use crate::run::topic::Topic;

/// How far some records have been moved to the writer.
#[derive(PartialEq, Eq)]
pub(super) enum Pushed {
    All,
    /// All partitions are being read again from the table's offsets.
    Stale,
    /// The remaining records need an ordered pass.
    Reencoded,
}

impl Member<'_> {
    /// Moves the records that were read to the writer, and commits whenever its buffer is full.
    pub(super) async fn decode(&mut self) -> Result<(), Error> {
        self.record_bytes = 0;
        while let Some((partition, records)) = self.records.pop_first() {
            if self.push(partition, &records).await? == Pushed::Reencoded {
                return Box::pin(self.load_in_order()).await;
            }
        }
        // The writer that began the pass may have crashed.
        if self.writer.needs_pass() { Box::pin(self.load_in_order()).await } else { Ok(()) }
    }

    /// Decodes consecutive records. Either all of them are new, or an ordered pass repeats all of them.
    pub(super) async fn push(&mut self, partition: i32, mut rest: &[Record]) -> Result<Pushed, Error> {
        if Box::pin(self.job.decoder.has_new_key_subject(rest)).await {
            return Err(Error::NewKeySubject);
        }
        let mut limit = usize::MAX;
        while let Some(chunk) = chunks(&rest[..limit.min(rest.len())]).next() {
            let mut parsed = self.job.decoder.parse(chunk).await;
            match self.writer.admit_keys(partition, &parsed, self.job.options.accept_gap).await? {
                None => limit = usize::MAX,
                Some(KeyChange::Encoding) => return Ok(Pushed::Reencoded),
                Some(KeyChange::Columns(offset, _)) if offset > chunk[0].offset => {
                    limit = chunk.partition_point(|record| record.offset < offset);
                    continue;
                }
                Some(KeyChange::Columns(_, reason)) => {
                    let is_stale = self.commit_decoded().await? == Outcome::Stale;
                    return if is_stale { Ok(Pushed::Stale) } else { Err(Error::KeyColumns { reason }) };
                }
            }
            let next = parsed.truncated_at.unwrap_or(chunk[chunk.len() - 1].offset + 1);
            let decoded = &chunk[..chunk.partition_point(|record| record.offset < next)];
            rest = &rest[decoded.len() + usize::from(parsed.truncated_at.is_some())..];
            let is_new = !self.writer.contains(partition, chunk[0].offset);
            if is_new {
                self.admit(decoded, &parsed).await?;
            } else {
                (parsed.dead_letters, parsed.truncated_at) = (Vec::new(), None);
            }
            self.writer.push(partition, &parsed, next).await?;
            if let Some(last) = decoded.last().filter(|_| is_new) {
                self.writer.set_last_record(last);
            }
            let is_full = self.writer.buffered_bytes() >= share(self.job, ROW_BYTES);
            if (is_full || parsed.truncated_at.is_some())
                && self.commit_and_maintain().await? == Outcome::Stale
            {
                return Ok(Pushed::Stale);
            }
            if let Some(offset) = parsed.truncated_at {
                self.accept(partition, offset + 1, Gap::Truncated { partition, offset })?;
                self.writer.set_last_record(&chunk[decoded.len()]);
            }
        }
        Ok(Pushed::All)
    }

    /// Fails if the dead letters among these records stop the table. The records before them are committed first, unless
    /// that would also commit earlier dead letters.
    async fn admit(&mut self, records: &[Record], parsed: &Parsed) -> Result<(), Error> {
        let is_clean = !self.triage.has_pending();
        let Err(error) = self.triage.admit(self.job, records, &parsed.dead_letters) else { return Ok(()) };
        if is_clean && let Some(first) = parsed.dead_letters.first() {
            let good = &records[..records.partition_point(|record| record.offset < first.record.offset)];
            if let Some(last) = good.last() {
                self.writer
                    .push(last.partition, &self.job.decoder.parse(good).await, last.offset + 1)
                    .await?;
                self.writer.set_last_record(last);
            }
            self.triage.clear_pending();
            let _ = self.commit_decoded().await?;
        }
        Err(error)
    }

    /// Commits everything that was read.
    pub(super) async fn commit(&mut self) -> Result<Outcome, Error> {
        let positions = self.positions.clone();
        self.decode().await?;
        let outcome = self.commit_decoded().await?;
        Ok(if self.positions == positions { outcome } else { Outcome::Stale })
    }

    /// Commits the writer's rows. If they are stale, all partitions are read again from the table's offsets.
    pub(super) async fn commit_decoded(&mut self) -> Result<Outcome, Error> {
        let has_progress = self.writer.has_progress();
        self.triage.check(self.job, &self.writer).await?;
        let outcome = self.writer.commit().await?;
        self.triage.clear_pending();
        if outcome == Outcome::Stale {
            if self.writer.progress().topic_id != self.topic_id {
                let id = Topic::describe(self.job).await?.id;
                return Err(if id == self.topic_id { Error::FormerTopic { id } } else { Error::Replaced });
            }
            tracing::info!("another writer has changed the table; reading again from its offsets");
            for partition in self.writer.positions().into_keys() {
                self.claim(partition).await;
            }
        }
        if has_progress {
            self.commit_group_offsets();
        }
        self.job.counters.collect(&mut self.writer);
        Ok(outcome)
    }

    /// Commits because the interval has passed. Returns the least time until the next such commit.
    ///
    /// A writer that has lost a version must load the new one before it tries again, so it would never overtake members that commit
    /// without a pause. Together, the members therefore leave the table alone for about half of the time.
    pub(super) async fn commit_on_time(&mut self) -> Result<Duration, Error> {
        self.decode().await?;
        if !self.writer.has_progress() {
            return Ok(Duration::ZERO);
        }
        let began_ms = now_ms();
        let _ = self.commit_and_maintain().await?;
        let members = self.partitions.div_ceil(self.positions.len().max(1)) as u64;
        let took_ms = if members > 1 { began_ms.abs_diff(now_ms()) } else { 0 };
        Ok(Duration::from_millis(2 * members * took_ms).min(YIELD_MAX))
    }

    async fn commit_and_maintain(&mut self) -> Result<Outcome, Error> {
        let outcome = self.commit_decoded().await?;
        self.maintain(MAINTENANCE_STEPS).await;
        Ok(outcome)
    }

    /// The group's offsets are never read. They only show the lag in `caudal group describe`.
    pub(super) fn commit_group_offsets(&self) {
        let offset = |&partition| {
            NewOffset::new(&self.job.options.topic, partition, self.writer.progress().offset(partition))
        };
        if !self.positions.is_empty() {
            drop(self.consumer.commit_offsets(self.positions.keys().map(offset).collect()));
        }
    }

    pub(super) async fn maintain(&mut self, steps: usize) {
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
}
