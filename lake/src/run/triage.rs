//! Tells stray records, which go to the error table, from an incorrect setup, which stops the table.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

use caudal_client::Record;
use caudal_lake_decode::{Cause, DeadLetter};
use caudal_lake_table::Writer;

use super::Job;
use super::error::{BadRecord, Error};
use super::ranges::Reader;
use super::topic::{self, Topic};

/// This many consecutive records in the same format are no accident.
const SERIES: usize = 3;
/// A decodable record is searched for within this many offsets of the table's offsets, and of the ends.
const SAMPLE: i64 = 1_000;

/// What a member has seen of records that cannot be decoded.
#[derive(Default)]
pub(super) struct Triage {
    /// If the last records of a partition have failed for the same cause: the first of them, and their number.
    series: BTreeMap<i32, (DeadLetter, usize)>,
    /// The number of dead letters that are not committed, and the one that says most about the setup.
    pending: u64,
    example: Option<DeadLetter>,
    has_decoded: bool,
}

impl Triage {
    pub(super) fn has_pending(&self) -> bool {
        self.pending > 0
    }

    /// Call it when the buffered records have been committed or dropped.
    pub(super) fn clear_pending(&mut self) {
        (self.pending, self.example) = (0, None);
    }

    /// Call it when a partition is released or read again.
    pub(super) fn forget(&mut self, partition: i32) {
        self.series.remove(&partition);
    }

    /// Fails if these consecutive records, with these dead letters among them, must not be committed.
    pub(super) fn admit(
        &mut self,
        job: &Job,
        records: &[Record],
        letters: &[DeadLetter],
    ) -> Result<(), Error> {
        let mut letters = letters.iter().peekable();
        for record in records {
            if let Some(letter) = letters.next_if(|letter| letter.record.offset == record.offset) {
                self.add(job, letter)?;
            } else if record.value.is_some() {
                self.has_decoded = true;
                self.forget(record.partition);
            }
        }
        Ok(())
    }

    fn add(&mut self, job: &Job, letter: &DeadLetter) -> Result<(), Error> {
        self.pending += 1;
        let total = job.counters.dead_letters.load(Relaxed) + self.pending;
        if let Some(limit) = job.options.max_errors.filter(|limit| total > *limit) {
            return Err(Error::TooManyErrors { limit, record: letter.into() });
        }
        if job.options.accept_errors {
            return Ok(());
        }
        if self.example.as_ref().is_none_or(|old| old.cause == Cause::Record && letter.cause != Cause::Record)
        {
            self.example = Some(letter.clone());
        }
        if letter.cause == Cause::Record {
            return Ok(());
        }
        let series = self.series.entry(letter.record.partition).or_insert_with(|| (letter.clone(), 0));
        if series.0.cause != letter.cause {
            *series = (letter.clone(), 0);
        }
        series.1 += 1;
        if series.1 >= SERIES || letter.cause == Cause::UnusableSchema {
            return Err(Error::Setup(BadRecord::from(&series.0)));
        }
        Ok(())
    }

    /// Fails if the pending dead letters are not among decodable records.
    pub(super) async fn check(&mut self, job: &Job, writer: &Writer) -> Result<(), Error> {
        let Some(example) = &self.example else { return Ok(()) };
        // A producer can spread a series over the partitions.
        let alike = self.series.values().filter(|(first, _)| first.cause == example.cause);
        if alike.map(|(_, count)| count).sum::<usize>() >= SERIES {
            return Err(Error::Setup(example.into()));
        }
        let is_isolated = example.cause == Cause::Record
            && job.counters.dead_letters.load(Relaxed) + self.pending < SERIES as u64;
        // Its decodable neighbours may have expired, or may be yet to come.
        let may_be_stray = writer.version().totals().rows > 0 || !job.options.exit_at_end;
        if self.has_decoded || (is_isolated && may_be_stray) {
            return Ok(());
        }
        self.has_decoded = has_decodable_record(job, writer).await?;
        if self.has_decoded { Ok(()) } else { Err(Error::Setup(example.into())) }
    }
}

async fn has_decodable_record(job: &Job, writer: &Writer) -> Result<bool, Error> {
    let logs = topic::logs(job, &Topic::describe(job).await?.partitions).await?;
    for at_end in [false, true] {
        let mut ranges = logs.clone();
        for (&partition, range) in &mut ranges {
            let middle = if at_end { range.end } else { writer.progress().offset(partition) };
            *range = middle - SAMPLE..middle + SAMPLE;
        }
        let mut reader = Reader::open(job, &logs, ranges).await?;
        while let Some(record) = reader.next().await? {
            if record.value.is_some() && job.decoder.parse(&[record]).await.dead_letters.is_empty() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
