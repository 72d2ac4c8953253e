//! Produces dead letters to topics of their queue's own, and stores the progress.
//!
//! # Invariants
//! * A letter counts as redriven only after its record is acknowledged, so a failure repeats records but loses none.
//! * The progress is changed by compare-and-set, so concurrent runs keep each other's changes.
//! * An unverified letter is produced only on request, and stays pending until then.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::limits::{RETRIED_MAX, STEP_BYTES, STEP_LETTERS_MAX};
use super::originals::{Origin, Originals};
use super::{Cluster, Problem, Progress, Retry, is_letter_of, letter_header};
use crate::batch::{self, INFLATE_BYTES_MAX, Record};
use crate::partitioner::Partitioner;

/// The queue whose dead letters are redriven, and how.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// The name of the queue.
    pub queue: String,
    /// The name of its dead letter topic.
    pub dead_letter_topic: String,
    /// The id of that topic, as a UUID with hyphens.
    pub topic_id: String,
    /// The value of the queue's progress annotation; empty if it has none.
    pub annotation: String,
    /// The queue's topics and their partition counts.
    pub sources: BTreeMap<String, usize>,
    /// The partitioner and partition count of each topic with a key index, among the queue's topics and its topic for redrives.
    pub indexed: BTreeMap<String, (Partitioner, i32)>,
    /// Compares each letter with its original. That is pointless if every client may write to every topic.
    pub must_verify: bool,
    /// Also produces the letters that fail this comparison.
    pub with_unverified: bool,
    /// Only counts.
    pub validate_only: bool,
}

/// The letters that a run retries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Letters {
    /// All before these offsets, by partition of the dead letter topic.
    Before(Vec<(i32, i64)>),
    /// The one at this position of the dead letter topic.
    One {
        /// Its partition.
        partition: i32,
        /// Its offset.
        offset: i64,
    },
}

/// What a run has done, or would do.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// The records that were produced, or the letters that were discarded.
    pub records: u64,
    /// Skipped letters that name no source, or that have a header name that is not UTF-8.
    pub invalid: u64,
    /// Skipped letters that do not match their originals, or whose source is not a partition of the queue.
    pub unverified: u64,
    /// The time ran out before all letters were read.
    pub is_incomplete: bool,
}

/// Retries the letters that have not been redriven.
///
/// # Errors
/// A call of the cluster fails, or there is a [`Problem`]. The progress up to there has been stored if that was possible.
pub async fn run<C: Cluster>(cluster: &C, plan: Plan, letters: Letters) -> Result<Counts, C::Error> {
    settle(cluster, plan, letters, false).await
}

/// Marks letters as done without producing them, so that no later run retries them. They need not be valid or verified.
/// [`Letters::Before`] includes the unverified letters that earlier runs have skipped.
///
/// # Errors
/// See [`run`].
pub async fn discard<C: Cluster>(cluster: &C, plan: Plan, letters: Letters) -> Result<Counts, C::Error> {
    // A run with unverified letters would otherwise go back to the first skipped one, and read the discarded ones after it.
    settle(cluster, Plan { with_unverified: true, ..plan }, letters, true).await
}

async fn settle<C: Cluster>(
    cluster: &C,
    plan: Plan,
    letters: Letters,
    discards: bool,
) -> Result<Counts, C::Error> {
    let mut run = Run {
        cluster,
        discards,
        progress: Progress::parse(plan.topic_id.clone(), &plan.annotation),
        plan,
        originals: Originals::default(),
        verified: BTreeSet::new(),
        counts: Counts::default(),
    };
    match letters {
        Letters::Before(ends) => run.all(ends).await?,
        Letters::One { partition, offset } => {
            let result = run.one(partition, offset).await;
            result.map_err(|error| run.at(error, partition, offset))?;
        }
    }
    Ok(run.counts)
}

struct Run<'a, C> {
    cluster: &'a C,
    discards: bool,
    /// Its annotation is the last value that the cluster has reported.
    plan: Plan,
    progress: Progress,
    originals: Originals,
    /// The originals of this run's letters. Each is produced once, however often its letter was copied.
    verified: BTreeSet<Origin>,
    counts: Counts,
}

/// What to do with a letter of the queue.
enum Verdict {
    Produce(Retry),
    Discard,
    AlreadyRedriven,
    Invalid,
    Unverified,
}

/// The letters of one partition between two changes of the progress.
#[derive(Default)]
struct Step {
    /// All letters before this offset have been examined.
    next: i64,
    retries: Vec<Retry>,
    /// The offsets of the letters in `retries`, and of those that are skipped.
    offsets: Vec<i64>,
    invalid: Vec<i64>,
    unverified: Vec<i64>,
    discarded: u64,
}

impl<C: Cluster> Run<'_, C> {
    async fn one(&mut self, partition: i32, offset: i64) -> Result<(), C::Error> {
        let fetched = self.cluster.fetch(&self.plan.dead_letter_topic, partition, offset, 1).await?;
        let found = find(&fetched.batches, offset).map_err(|error| C::error(Problem::Damaged(error)))?;
        let Some(letter) = found.filter(|letter| is_letter_of(letter, &self.plan.queue)) else {
            return Err(C::error(Problem::NoLetter(self.plan.queue.clone())));
        };
        match self.examine(partition, &letter).await? {
            Verdict::AlreadyRedriven => {}
            Verdict::Invalid => self.counts.invalid = 1,
            Verdict::Unverified => self.counts.unverified = 1,
            verdict @ (Verdict::Produce(_) | Verdict::Discard) => {
                let mark =
                    |progress: &mut Progress| progress.mark_retried(partition, offset, fetched.log_start);
                let mut marked = self.progress.clone();
                mark(&mut marked);
                if marked.retried.len() > RETRIED_MAX.max(self.progress.retried.len()) {
                    return Err(C::error(Problem::TooManyRetried));
                }
                if !self.plan.validate_only {
                    // A user who cannot store the progress would produce the record on every attempt.
                    self.cluster.check_progress(marked.text()).await?;
                    if let Verdict::Produce(retry) = verdict {
                        let (acknowledged, result) = self.cluster.produce(&[retry]).await;
                        result?;
                        assert_eq!(acknowledged, 1, "invariant: the first record is always attempted");
                    }
                    self.store(mark).await?;
                }
                self.counts.records = 1;
            }
        }
        Ok(())
    }

    async fn all(&mut self, ends: Vec<(i32, i64)>) -> Result<(), C::Error> {
        if !self.plan.validate_only {
            // A user who cannot store the progress would produce the same records on every attempt.
            self.cluster.check_progress(self.progress.text()).await?;
        }
        // The first step ignores the time, so that repeated runs always finish.
        let mut has_advanced = false;
        for (partition, end) in ends {
            let mut next = match self.plan.with_unverified {
                true => self.progress.first_pending(partition),
                false => self.progress.position(partition),
            };
            while next < end {
                if has_advanced && self.cluster.is_out_of_time() {
                    self.counts.is_incomplete = true;
                    return Ok(());
                }
                next = self.step(partition, next, end).await?;
                has_advanced = true;
            }
        }
        Ok(())
    }

    /// Redrives some letters from `start` on, and returns the offset after them.
    async fn step(&mut self, partition: i32, start: i64, end: i64) -> Result<i64, C::Error> {
        let mut step = Step { next: start, ..Step::default() };
        let mut result = self.select(partition, end, &mut step).await;
        let mut acknowledged = step.retries.len();
        if !self.plan.validate_only && !step.retries.is_empty() {
            let (count, produced) = self.cluster.produce(&step.retries).await;
            acknowledged = count;
            if let Some(first_missing) = step.offsets.get(count) {
                // The run ends here, with an error or because it is out of time.
                step.next = *first_missing;
                result = produced;
            }
        }
        let next = step.next;
        step.invalid.retain(|offset| *offset < next);
        step.unverified.retain(|offset| *offset < next);
        self.counts.records += acknowledged as u64 + step.discarded;
        self.counts.invalid += step.invalid.len() as u64;
        self.counts.unverified += step.unverified.len() as u64;
        if !self.plan.validate_only && next > start {
            let with_unverified = self.plan.with_unverified;
            let advance = |progress: &mut Progress| {
                for offset in &step.unverified {
                    progress.skip_unverified(partition, *offset);
                }
                match with_unverified {
                    true => progress.advance_with_unverified(partition, next),
                    false => progress.advance(partition, next),
                }
            };
            self.store(advance).await?;
        }
        result.map(|()| next).map_err(|error| self.at(error, partition, next))
    }

    /// Reads and examines the letters of a step. After an error, `step.next` is the record that has failed.
    async fn select(&mut self, partition: i32, end: i64, step: &mut Step) -> Result<(), C::Error> {
        let start = step.next;
        let fetched = self.cluster.fetch(&self.plan.dead_letter_topic, partition, start, STEP_BYTES).await?;
        let until = fetched.next_offset.max(fetched.log_start).min(end);
        if until <= start {
            return Err(C::error(Problem::NoRecords));
        }
        let damaged = |error| C::error(Problem::Damaged(error));
        let mut inflated_bytes = 0;
        for bytes in &fetched.batches {
            // The selected records keep their decompressed batches in memory.
            if inflated_bytes >= STEP_BYTES as usize && step.next > start {
                return Ok(());
            }
            let records = batch::records(bytes, INFLATE_BYTES_MAX).map_err(damaged)?;
            inflated_bytes += records.bytes();
            for record in records {
                let record = record.map_err(damaged)?;
                if !(step.next..until).contains(&record.offset) {
                    continue;
                }
                step.next = record.offset;
                if is_letter_of(&record, &self.plan.queue) {
                    self.add(partition, &record, step).await?;
                }
                step.next += 1;
                let letters = step.offsets.len() + step.invalid.len() + step.unverified.len();
                if letters == STEP_LETTERS_MAX || self.cluster.is_out_of_time() {
                    return Ok(());
                }
            }
        }
        step.next = until;
        Ok(())
    }

    async fn add(&mut self, partition: i32, letter: &Record, step: &mut Step) -> Result<(), C::Error> {
        match self.examine(partition, letter).await? {
            Verdict::Produce(retry) => {
                step.retries.push(retry);
                step.offsets.push(letter.offset);
            }
            Verdict::Invalid => step.invalid.push(letter.offset),
            Verdict::Unverified => step.unverified.push(letter.offset),
            Verdict::Discard => step.discarded += 1,
            Verdict::AlreadyRedriven => {}
        }
        Ok(())
    }

    async fn examine(&mut self, partition: i32, letter: &Record) -> Result<Verdict, C::Error> {
        if !self.progress.is_pending(partition, letter.offset) {
            return Ok(Verdict::AlreadyRedriven);
        }
        if self.discards {
            return Ok(Verdict::Discard);
        }

        let Some((topic, number)) = source_of(letter) else { return Ok(Verdict::Invalid) };
        let is_read = self.plan.sources.get(&topic).is_some_and(|count| (number as usize) < *count);
        let now_ms = self.cluster.now_ms();
        let Some(retry) = Retry::of(letter, &self.plan, (&topic, number), is_read, now_ms) else {
            return Ok(Verdict::Invalid);
        };
        if is_read && !self.plan.must_verify {
            return Ok(Verdict::Produce(retry));
        }

        let offset = letter_header(letter, "offset").and_then(|text| text.parse::<i64>().ok());
        let origin = offset.filter(|offset| is_read && *offset >= 0).map(|offset| (topic, number, offset));
        if let Some(origin) = origin
            && self.originals.has(self.cluster, &origin, letter).await?
        {
            let is_first = self.verified.insert(origin);
            return Ok(if is_first { Verdict::Produce(retry) } else { Verdict::AlreadyRedriven });
        }
        Ok(if self.plan.with_unverified { Verdict::Produce(retry) } else { Verdict::Unverified })
    }

    /// Applies an idempotent change to the stored progress. If another run has changed that, it is applied to the new value.
    async fn store(&mut self, change: impl Fn(&mut Progress) + Send) -> Result<(), C::Error> {
        loop {
            let mut changed = self.progress.clone();
            change(&mut changed);
            if changed == self.progress {
                return Ok(());
            }
            let stored = self.cluster.replace_progress(self.plan.annotation.clone(), changed.text()).await;
            let context = match self.discards {
                true => "cannot store the progress, so some letters may not have been discarded",
                false => "cannot store the progress, so the next redrive may repeat records",
            };
            self.plan.annotation = stored.map_err(|error| C::with_context(error, context.to_owned()))?;
            self.progress = Progress::parse(self.plan.topic_id.clone(), &self.plan.annotation);
        }
    }

    fn at(&self, error: C::Error, partition: i32, offset: i64) -> C::Error {
        let topic = &self.plan.dead_letter_topic;
        let action = if self.discards { "discard" } else { "redrive" };
        C::with_context(error, format!("cannot {action} offset {offset} of {topic}:{partition}"))
    }
}

/// The topic and partition that a letter names.
fn source_of(letter: &Record) -> Option<(String, i32)> {
    let partition = letter_header(letter, "partition")?.parse().ok().filter(|number| *number >= 0)?;
    Some((letter_header(letter, "topic")?, partition))
}

/// The record at this offset, which only the first batch of a fetch can have.
fn find(batches: &[Bytes], offset: i64) -> Result<Option<Record>, batch::Error> {
    let Some(bytes) = batches.first() else { return Ok(None) };
    for record in batch::records(bytes, INFLATE_BYTES_MAX)? {
        let record = record?;
        if record.offset == offset {
            return Ok(Some(record));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests;
