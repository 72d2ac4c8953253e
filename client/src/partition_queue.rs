//! The queue of batches for one partition: it keeps their order, and decides which may be sent and what an answer means. This
//! module reads no clock: time is an argument.
//!
//! # Rules
//! * Batches are sent in the order in which they arrived, and are sent again in that order: a batch is sent only while no later
//!   one is unanswered.
//! * If it is unknown whether a batch was written, it is sent again only with its sequence number and the same producer id.
//! * Only batches that were certainly not written get new sequence numbers, and only while nothing is unanswered.

mod split;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use caudal_proto::batch::Producer;
use caudal_proto::v1::Reason;

use crate::delivery::{BatchReceipt, Outcome};
use crate::error::{Error, ErrorKind};
use crate::retry::{self, Verdict};
use crate::sequence::{self, Identity};
use crate::topic::TopicId;

/// A finished batch.
pub(crate) struct Batch {
    /// The number from the batcher. For a part of a split batch, the index of its first record is added.
    pub(crate) number: u64,
    pub(crate) bytes: Bytes,
    /// The number of its records.
    pub(crate) count: i32,
    pub(crate) outcome: Arc<Outcome>,
    /// How many bytes of the buffer limit it uses.
    pub(crate) weight: usize,
    /// It is given up after this time.
    pub(crate) deadline: Instant,
}

/// A batch that has a result.
pub(crate) struct Done {
    pub(crate) number: u64,
    pub(crate) weight: usize,
    pub(crate) outcome: Arc<Outcome>,
    pub(crate) result: Result<Arc<BatchReceipt>, Error>,
}

struct Entry {
    batch: Batch,
    sequence: i32,
    /// It was sent, and is not answered.
    sent: bool,
    /// An attempt ended without an answer, so the batch may be written.
    doubted: bool,
}

/// What must be repaired before anything is sent, as soon as nothing is unanswered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Repair {
    /// A batch was given up, and was certainly not written. The batches after this number take its sequence numbers. They
    /// cannot have been written either, because the broker never saw what came before them.
    CloseUp {
        /// The number of the first batch that was given up.
        behind: u64,
        /// Its sequence number, which the next batch gets.
        from: i32,
    },
    /// The broker has forgotten the sequence, or it is unknown what it has: start again with another producer id.
    Renew,
}

/// The finished batches of one partition that have no result yet.
pub(crate) struct PartitionQueue {
    topic_id: TopicId,
    entries: VecDeque<Entry>,
    depth: usize,
    sequences: bool,
    identity: Option<Identity>,
    /// An identity that must not be used here again.
    spent: Option<Identity>,
    /// The sequence number of the next batch.
    next: i32,
    repair: Option<Repair>,
    retry_at: Option<Instant>,
    round: u32,
    last_error: Option<Error>,
}

impl PartitionQueue {
    /// An empty queue. Up to `depth` batches may be unanswered; `sequences` says whether they have sequence numbers.
    pub(crate) fn new(topic_id: TopicId, depth: usize, sequences: bool) -> Self {
        PartitionQueue {
            topic_id,
            entries: VecDeque::new(),
            depth,
            sequences,
            identity: None,
            spent: None,
            next: 0,
            repair: None,
            retry_at: None,
            round: 0,
            last_error: None,
        }
    }

    /// Whether every batch has a result.
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether a batch was sent and is not answered.
    pub(crate) fn is_waiting(&self) -> bool {
        self.entries.iter().any(|entry| entry.sent)
    }

    /// How many times in a row its batches were refused temporarily.
    pub(crate) fn refusals(&self) -> u32 {
        self.round
    }

    /// If it needs an identity, returns the one that it cannot use any more, if any; `None` if it needs none.
    pub(crate) fn needs_identity(&self) -> Option<Option<Identity>> {
        (self.sequences && self.identity.is_none() && self.repair.is_none()).then_some(self.spent)
    }

    /// Starts a sequence with this identity.
    pub(crate) fn set_identity(&mut self, identity: Identity) {
        self.identity = Some(identity);
        self.renumber(0, 0);
    }

    /// Whether it accepts another batch.
    pub(crate) fn can_take(&self) -> bool {
        self.entries.len() < self.depth
            && self.repair.is_none()
            && self.entries.iter().all(|entry| entry.sent)
            && (!self.sequences || self.identity.is_some())
    }

    /// The producer fields of the next batch; `None` without sequence numbers.
    pub(crate) fn next_producer(&self) -> Option<Producer> {
        self.identity.map(|identity| identity.at(self.next))
    }

    /// Adds a batch that was finished with [`PartitionQueue::next_producer`].
    pub(crate) fn push(&mut self, batch: Batch) {
        let sequence = self.next;
        self.next = sequence::advance(self.next, batch.count);
        self.entries.push_back(Entry { batch, sequence, sent: false, doubted: false });
    }

    /// The next batch to send, if any may be sent now.
    pub(crate) fn next_to_send(&self, now: Instant) -> Option<&Batch> {
        if self.repair.is_some() || self.retry_at.is_some_and(|at| at > now) {
            return None;
        }
        if self.sequences && self.identity.is_none() {
            return None;
        }
        let first = self.entries.iter().position(|entry| !entry.sent)?;
        let behind = self.entries.range(first..).all(|entry| !entry.sent);
        (behind && first < self.depth).then(|| &self.entries[first].batch)
    }

    /// A batch was sent.
    pub(crate) fn sent(&mut self, number: u64) {
        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.batch.number == number) {
            entry.sent = true;
        }
    }

    /// When the queue must be checked even if no answer arrives: for a retry, or because the oldest batch expires.
    pub(crate) fn wake_at(&self) -> Option<Instant> {
        let retry = self.retry_at.filter(|_| !self.is_waiting());
        let expiry = self.entries.front().map(|entry| entry.batch.deadline);
        [retry, expiry].into_iter().flatten().min()
    }

    /// The transport has taken a batch that will get no answer.
    pub(crate) fn handed_over(&mut self, number: u64, done: &mut Vec<Done>) {
        if let Some(at) = self.sent_at(number) {
            let entry = self.remove(at);
            let unknown = self.unknown_receipt(&entry.batch, false);
            done.push(entry.batch.done(Ok(unknown)));
        }
    }

    /// A batch was acknowledged.
    pub(crate) fn acknowledged(&mut self, number: u64, receipt: BatchReceipt, done: &mut Vec<Done>) {
        if let Some(at) = self.sent_at(number) {
            let entry = self.remove(at);
            self.round = 0;
            self.retry_at = None;
            self.last_error = None;
            done.push(entry.batch.done(Ok(Arc::new(receipt))));
            self.settle(done);
        }
    }

    /// A batch was refused. Returns whether the leader should be looked up.
    pub(crate) fn refused(
        &mut self,
        number: u64,
        error: Error,
        now: Instant,
        jitter: u64,
        done: &mut Vec<Done>,
    ) -> bool {
        let Some(at) = self.sent_at(number) else { return false };
        let verdict = retry::judge(&error);
        // The topic was deleted, has become compacted, or assigns keys to other partitions.
        let topic_changed = error.kind() == ErrorKind::NotFound
            || matches!(error.reason(), Some(Reason::KeyRequired | Reason::MisplacedKey));
        // After a batch has failed, even if it was given up already, all later ones are refused as out of order. Such an error
        // does not tell the cause.
        let follows = verdict == Verdict::Sequence && (at > 0 || self.repair.is_some());
        match verdict {
            Verdict::Retry { .. } => self.again(at, &error, now, jitter),
            Verdict::InDoubt if self.sequences => {
                self.entries[at].doubted = true;
                self.again(at, &error, now, jitter);
            }
            Verdict::InDoubt => {
                let entry = self.remove(at);
                done.push(entry.batch.in_doubt(&error));
            }
            Verdict::Duplicate if self.sequences => {
                let entry = self.remove(at);
                let unknown = self.unknown_receipt(&entry.batch, true);
                done.push(entry.batch.done(Ok(unknown)));
            }
            Verdict::Sequence if self.sequences => self.out_of_order(at, &error, now, jitter, done),
            Verdict::TooLarge if self.split(at, &error) => {}
            Verdict::Refused | Verdict::TooLarge | Verdict::Duplicate | Verdict::Sequence => {
                self.give_up(at, &error, done);
            }
        }
        if !follows {
            self.last_error = Some(error);
        }
        self.settle(done);
        matches!(verdict, Verdict::Retry { refresh: true } | Verdict::InDoubt | Verdict::TooLarge)
            || topic_changed
    }

    /// The stream with its batches has ended, so their answers will not arrive.
    pub(crate) fn stream_lost(&mut self, error: &Error, now: Instant, jitter: u64, done: &mut Vec<Done>) {
        while let Some(at) = self.entries.iter().rposition(|entry| entry.sent) {
            if self.sequences {
                self.entries[at].doubted = true;
                self.entries[at].sent = false;
                self.last_error = Some(error.clone());
            } else {
                let entry = self.remove(at);
                done.push(entry.batch.in_doubt(error));
            }
        }
        if !self.entries.is_empty() {
            self.back_off(error, now, jitter);
        }
        self.settle(done);
    }

    /// Gives up expired batches. `trouble` is the reason why none could be sent, if it is known.
    pub(crate) fn expire(&mut self, now: Instant, trouble: Option<&Error>, done: &mut Vec<Done>) {
        while self.entries.front().is_some_and(|entry| entry.batch.deadline <= now) {
            let cause = self.last_error.clone().or_else(|| trouble.cloned());
            let entry = &mut self.entries[0];
            // It was sent and not answered, so it is unknown whether it is written.
            entry.doubted |= entry.sent;
            let late = entry.batch.late(cause);
            self.give_up(0, &late, done);
        }
        self.settle(done);
    }

    /// Gives up every batch that is not sent: the topic was deleted, or there is no identity.
    pub(crate) fn fail(&mut self, error: &Error, done: &mut Vec<Done>) {
        while let Some(at) = self.entries.iter().position(|entry| !entry.sent) {
            self.give_up(at, error, done);
        }
        self.settle(done);
    }

    /// The topic was deleted and created again: the sequence starts from the beginning.
    pub(crate) fn set_topic(&mut self, topic_id: TopicId, done: &mut Vec<Done>) {
        if self.topic_id != topic_id && !self.is_waiting() {
            self.topic_id = topic_id;
            self.repair = self.sequences.then_some(Repair::Renew);
            self.settle(done);
        }
    }

    /// The topic of its batches.
    pub(crate) fn topic_id(&self) -> TopicId {
        self.topic_id
    }

    /// The broker says that this batch is out of order.
    fn out_of_order(&mut self, at: usize, error: &Error, now: Instant, jitter: u64, done: &mut Vec<Done>) {
        if at > 0 || self.repair.is_some() {
            // A batch before it has failed, so this one must wait.
            self.entries[at].sent = false;
            return;
        }
        self.repair = Some(Repair::Renew);
        if self.entries[0].doubted {
            let entry = self.remove(0);
            done.push(entry.batch.in_doubt(error));
        } else {
            self.again(0, error, now, jitter);
        }
    }

    /// Replaces a batch that has become too large for its topic by smaller parts. Returns whether that is possible.
    fn split(&mut self, at: usize, error: &Error) -> bool {
        let limit = error.metadata().get("limit").and_then(|limit| limit.parse().ok());
        // If the batch may be written, its sequence number belongs to the whole batch.
        let Some(limit) = limit.filter(|_| !self.entries[at].doubted) else { return false };
        let Some(parts) = split::parts(&self.entries[at].batch.bytes, limit) else { return false };
        let Entry { batch, mut sequence, .. } = self.remove(at);
        batch.outcome.split(parts.len());
        for (place, part) in parts.into_iter().enumerate() {
            let bytes = match self.identity {
                Some(identity) => sequence::restamp(&part.bytes, identity.at(sequence)),
                None => part.bytes,
            };
            let (number, outcome) = (batch.number + u64::from(part.first), batch.outcome.clone());
            let batch = Batch { number, bytes, count: part.count, outcome, ..batch };
            self.entries.insert(at + place, Entry { batch, sequence, sent: false, doubted: false });
            sequence = sequence::advance(sequence, part.count);
        }
        true
    }

    /// The batch is sent again after a wait.
    fn again(&mut self, at: usize, error: &Error, now: Instant, jitter: u64) {
        self.entries[at].sent = false;
        self.back_off(error, now, jitter);
    }

    fn back_off(&mut self, error: &Error, now: Instant, jitter: u64) {
        let wait = retry::backoff(self.round, jitter);
        let wait = error.retry_after().map_or(wait, |advice| advice.max(wait));
        let at = now + wait;
        // Batches that fail together count as one failed round.
        if self.retry_at.is_none_or(|before| before <= now) {
            self.round = self.round.saturating_add(1);
        }
        self.retry_at = Some(self.retry_at.map_or(at, |before| before.max(at)));
    }

    /// Gives up a batch. The later ones take its sequence numbers; if it may be written, the sequence starts again instead.
    fn give_up(&mut self, at: usize, error: &Error, done: &mut Vec<Done>) {
        let entry = self.remove(at);
        if self.sequences && self.identity.is_some() {
            self.repair = Some(match self.repair {
                _ if entry.doubted => Repair::Renew,
                Some(repair @ Repair::CloseUp { behind, .. }) if behind < entry.batch.number => repair,
                Some(Repair::Renew) => Repair::Renew,
                _ => Repair::CloseUp { behind: entry.batch.number, from: entry.sequence },
            });
        }
        done.push(match entry.doubted {
            true => entry.batch.in_doubt(error),
            false => entry.batch.done(Err(error.clone())),
        });
    }

    /// Does the pending repair if nothing is unanswered.
    fn settle(&mut self, done: &mut Vec<Done>) {
        if self.is_waiting() {
            return;
        }
        match self.repair.take() {
            None => {}
            Some(Repair::CloseUp { behind, from }) => self.renumber(behind + 1, from),
            Some(Repair::Renew) => {
                while let Some(at) = self.entries.iter().position(|entry| entry.doubted) {
                    let entry = self.remove(at);
                    let cause = self.last_error.clone().unwrap_or_else(|| entry.batch.late(None));
                    done.push(entry.batch.in_doubt(&cause));
                }
                self.spent = self.identity.take().or(self.spent);
            }
        }
    }

    /// Gives new sequence numbers, beginning with `next`, to the batches from this number on, which are certainly not written.
    fn renumber(&mut self, number: u64, next: i32) {
        self.next = next;
        let Some(identity) = self.identity else { return };
        for entry in self.entries.iter_mut().filter(|entry| entry.batch.number >= number) {
            entry.doubted = false;
            entry.sequence = self.next;
            entry.batch.bytes = sequence::restamp(&entry.batch.bytes, identity.at(self.next));
            self.next = sequence::advance(self.next, entry.batch.count);
        }
    }

    fn sent_at(&self, number: u64) -> Option<usize> {
        self.entries.iter().position(|entry| entry.sent && entry.batch.number == number)
    }

    fn remove(&mut self, at: usize) -> Entry {
        self.entries.remove(at).expect("invariant: the place was found in the same call")
    }

    fn unknown_receipt(&self, batch: &Batch, duplicate: bool) -> Arc<BatchReceipt> {
        let (topic, partition) = (batch.outcome.topic().clone(), batch.outcome.partition());
        Arc::new(BatchReceipt::unknown(topic, self.topic_id, partition, duplicate))
    }
}

impl Batch {
    /// The batch has a result.
    pub(crate) fn done(self, result: Result<Arc<BatchReceipt>, Error>) -> Done {
        Done { number: self.number, weight: self.weight, outcome: self.outcome, result }
    }

    fn in_doubt(self, cause: &Error) -> Done {
        let (topic, partition, count) = (self.outcome.topic(), self.outcome.partition(), self.count);
        let error = Error::new(
            ErrorKind::UnknownOutcome,
            format!(
                "{count} records for partition {partition} of topic {topic:?} may or may not have been written: {cause}"
            ),
        )
        .with("topic", topic)
        .with("partition", partition)
        .caused_by(cause.clone());
        self.done(Err(error))
    }

    fn late(&self, cause: Option<Error>) -> Error {
        late(self.outcome.topic(), self.outcome.partition(), cause)
    }
}

/// The error for records that were not acknowledged in time.
pub(crate) fn late(topic: &str, partition: i32, cause: Option<Error>) -> Error {
    let why = cause.as_ref().map_or_else(String::new, |cause| format!(": {cause}"));
    let error = Error::new(
        ErrorKind::TimedOut,
        format!("records for partition {partition} of topic {topic:?} were not acknowledged in time{why}"),
    )
    .with("topic", topic)
    .with("partition", partition);
    match cause {
        Some(cause) => error.caused_by(cause),
        None => error,
    }
}

#[cfg(test)]
mod tests;
