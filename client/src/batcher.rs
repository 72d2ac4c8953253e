//! Puts records into batches, by size and by linger time. It reads no clock: time and random numbers are arguments.
//!
//! Each partition has one open batch, which takes records, and a queue of sealed batches. The memory limit counts the bytes of
//! encoded records, from `push` until the result of their batch is known.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use caudal_proto::batch::{self, Builder, Codec};
use caudal_proto::v1::{PartitionError, Reason};

use crate::config::{INFLATE_BYTES_MAX, PRODUCER_TOPICS_MAX, ProducerConfig};
use crate::delivery::Outcome;
use crate::error::{Error, ErrorKind};
use crate::metadata::Topic;
use crate::partitioner::Sticky;
use crate::record::NewRecord;

/// A partition, with the topic's index in this batcher.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TopicPartition {
    /// The topic's index in the batcher.
    pub(crate) topic: usize,
    pub(crate) partition: i32,
}

/// The distance between the numbers of two batches. If a batch is split, a part's number is the batch's number plus the index
/// of the part's first record.
const NUMBERS_OF_A_BATCH: u64 = 1 << 32;

/// The number of the whole batch, for a batch or for a part of one.
pub(crate) fn number_of_whole(number: u64) -> u64 {
    number - number % NUMBERS_OF_A_BATCH
}

/// The index of a part's first record in the whole batch; 0 for a whole batch.
pub(crate) fn place_in_whole(number: u64) -> u32 {
    (number % NUMBERS_OF_A_BATCH) as u32
}

/// Brokers refuse a batch if one of its records is dated an hour ahead of their clock. A record that is this many ms ahead gets
/// a batch of its own, so that only that record fails.
const AHEAD_MS_MAX: i64 = 3_000_000;

/// A batch that takes no more records, and waits to be sent.
pub(crate) struct Sealed {
    pub(crate) number: u64,
    pub(crate) builder: Builder,
    pub(crate) outcome: Arc<Outcome>,
    /// When its first record arrived.
    pub(crate) opened: Instant,
    /// When it stops waiting for more records.
    due: Instant,
    /// How many bytes of the buffer limit it uses.
    pub(crate) weight: usize,
    /// It has only one record, which is dated far ahead.
    is_ahead: bool,
}

impl Sealed {
    /// Adds a record unless the batch would have more than `limit` bytes. Returns the added weight, and the record's index.
    #[inline(always)]
    fn push(
        &mut self,
        limit: usize,
        timestamp: i64,
        record: &NewRecord<'_>,
    ) -> Result<Option<(usize, u32)>, batch::Error> {
        let index = u32::try_from(self.builder.len()).unwrap_or(u32::MAX);
        let headers = record.headers.iter().map(|header| (header.key, header.value));
        let is_added = self.builder.push_within(limit, timestamp, record.key, record.value, headers)?;
        let weight = self.builder.bytes();
        Ok(is_added.then(|| (weight - std::mem::replace(&mut self.weight, weight), index)))
    }
}

/// Why a record was not accepted.
#[derive(Debug)]
pub(crate) enum PushError {
    /// The buffer is full.
    Full,
    /// The topic is not known yet.
    UnknownTopic,
    /// The record can never be accepted.
    Refused(Error),
}

struct Slot {
    topic: Arc<Topic>,
    known: bool,
    sticky: Sticky,
    queues: Vec<Queue>,
}

#[derive(Default)]
struct Queue {
    sealed: VecDeque<Sealed>,
    open: Option<Sealed>,
    /// The size of the last full batch. The next batch reserves this much memory.
    last_bytes: usize,
}

/// All records whose batches were not handed to the task yet.
pub(crate) struct Batcher {
    batch_bytes: usize,
    buffer_bytes: usize,
    linger: Duration,
    /// The partition whose batch began the latest linger time.
    lingering: Option<TopicPartition>,
    /// Batches are compressed, so their size on the network is not known before they are finished.
    compresses: bool,
    slots: Vec<Slot>,
    by_name: BTreeMap<Arc<str>, usize>,
    /// The topic of the last record, which is usually that of the next.
    last_slot: usize,
    /// Partitions with a batch, open or sealed.
    active: BTreeSet<TopicPartition>,
    /// Partitions in which a batch was opened or sealed since the task looked.
    changed: Vec<TopicPartition>,
    /// Batches without a result, by number, wherever they are.
    unfinished: BTreeMap<u64, Arc<Outcome>>,
    buffered: usize,
    next_number: u64,
    random: Random,
}

/// Random numbers from a seed (SplitMix64). They spread load, and are not fit for secrets.
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

impl Batcher {
    /// An empty batcher. `seed` chooses the partitions of records without a key.
    pub(crate) fn new(config: &ProducerConfig, seed: u64) -> Self {
        Batcher {
            random: Random(seed),
            batch_bytes: config.batch_bytes,
            buffer_bytes: config.buffer_bytes,
            linger: config.linger,
            lingering: None,
            compresses: config.codec != Codec::None,
            slots: Vec::new(),
            by_name: BTreeMap::new(),
            last_slot: 0,
            active: BTreeSet::new(),
            changed: Vec::new(),
            unfinished: BTreeMap::new(),
            buffered: 0,
            next_number: 0,
        }
    }

    /// Adds a topic, or updates it.
    pub(crate) fn set_topic(&mut self, topic: Arc<Topic>) {
        match self.by_name.get(&topic.name) {
            Some(&slot) => {
                let slot = &mut self.slots[slot];
                let count = topic.partitions.len().max(slot.queues.len());
                slot.queues.resize_with(count, Queue::default);
                slot.topic = topic;
                slot.known = true;
            }
            None => {
                let mut queues = Vec::new();
                queues.resize_with(topic.partitions.len(), Queue::default);
                self.by_name.insert(topic.name.clone(), self.slots.len());
                let sticky = Sticky::new(topic.count(), self.random.next());
                self.slots.push(Slot { sticky, topic, queues, known: true });
            }
        }
    }

    /// The topic with this index.
    pub(crate) fn topic(&self, key: TopicPartition) -> &Arc<Topic> {
        &self.slots[key.topic].topic
    }

    /// The names of all topics that were added.
    pub(crate) fn topic_names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.slots.iter().filter(|slot| slot.known).map(|slot| &slot.topic.name)
    }

    /// The topic was deleted: its records are refused until it is added again.
    pub(crate) fn forget_topic(&mut self, name: &str) {
        if let Some(&slot) = self.by_name.get(name) {
            self.slots[slot].known = false;
        }
    }

    /// Adds a record. Its bytes are copied.
    ///
    /// `now_ms` is the time of day. A record without a timestamp gets it; any other timestamp is compared with it. `now` is
    /// only read for the first record of a batch. `deliver` gets the outcome of the record's batch, and its index there.
    #[inline]
    pub(crate) fn push<T>(
        &mut self,
        now: impl FnOnce() -> Instant,
        now_ms: i64,
        record: &NewRecord<'_>,
        deliver: impl FnOnce(&Arc<Outcome>, u32) -> T,
    ) -> Result<T, PushError> {
        if !self.slots.get(self.last_slot).is_some_and(|slot| slot.known && *slot.topic.name == *record.topic)
        {
            self.last_slot = self.slot(record.topic)?;
        }
        let topic = self.last_slot;
        let slot = &mut self.slots[topic];
        if record.key.is_none() && slot.topic.compacted {
            // The broker would reject the other records of its batch too.
            return Err(PushError::Refused(key_required(&slot.topic)));
        }
        let limit = self.batch_bytes.min(slot.topic.max_message_bytes);
        let timestamp = record.timestamp_ms.unwrap_or(now_ms);
        let is_ahead = timestamp.saturating_sub(now_ms) > AHEAD_MS_MAX;
        let partition = slot.choose(record)?;
        // The usual case: the record joins the open batch, which stays below its limit.
        if let Some(open) =
            slot.queues[at(partition)].open.as_mut().filter(|open| !is_ahead && !open.is_ahead)
        {
            let room = open.weight.saturating_add(self.buffer_bytes.saturating_sub(self.buffered));
            if let Ok(Some((added, index))) = open.push(room.min(limit.saturating_sub(1)), timestamp, record)
            {
                self.buffered += added;
                return Ok(deliver(&open.outcome, index));
            }
        }
        let key = TopicPartition { topic, partition };
        let (outcome, index) = self.push_at_limit(key, limit, (timestamp, is_ahead), record, now)?;
        Ok(deliver(&outcome, index))
    }

    /// Adds a record that opens a batch or fills one, or refuses it. Returns the batch's outcome and the record's index there.
    #[inline(never)]
    fn push_at_limit(
        &mut self,
        mut key: TopicPartition,
        limit: usize,
        (timestamp, is_ahead): (i64, bool),
        record: &NewRecord<'_>,
        now: impl FnOnce() -> Instant,
    ) -> Result<(Arc<Outcome>, u32), PushError> {
        let slot = &mut self.slots[key.topic];
        let mut joined = slot.joined(key.partition, timestamp, is_ahead, record, limit);
        if joined.is_none() && record.partition.is_none() && record.key.is_none() {
            // The batch for records without a key is full: this record goes to another partition.
            if slot.seal(key.partition, &mut self.random) {
                self.changed.push(key);
            }
            key.partition = slot.choose(record)?;
            joined = slot.joined(key.partition, timestamp, is_ahead, record, limit);
        }
        let (after, before) = joined.unwrap_or_else(|| (size(&Builder::new(), timestamp, record), 0));
        let most = if self.compresses { INFLATE_BYTES_MAX } else { slot.topic.max_message_bytes };
        if after > most {
            return Err(PushError::Refused(too_large(&slot.topic, key.partition, after)));
        }
        if self.buffered > 0 && self.buffered + after - before > self.buffer_bytes {
            return Err(PushError::Full);
        }
        if joined.is_none() {
            slot.seal(key.partition, &mut self.random);
            self.open(key, is_ahead, now());
        }
        let slot = &mut self.slots[key.topic];
        let Some(open) = slot.queues[at(key.partition)].open.as_mut() else { return Err(PushError::Full) };
        let pushed = open.push(usize::MAX, timestamp, record);
        let pushed =
            pushed.map_err(|error| PushError::Refused(refused(&slot.topic, key.partition, error)))?;
        let (added, index) = pushed.ok_or(PushError::Full)?;
        let outcome = open.outcome.clone();
        self.buffered += added;
        if after >= limit {
            slot.seal(key.partition, &mut self.random);
        }
        if joined.is_none() || after >= limit {
            self.changed.push(key);
        }
        Ok((outcome, index))
    }

    /// Whether a record for this topic would have to wait for its metadata.
    pub(crate) fn lacks(&self, topic: &str) -> bool {
        matches!(self.slot(topic), Err(PushError::UnknownTopic))
    }

    /// How many more topics can be added.
    pub(crate) fn free_slots(&self) -> usize {
        PRODUCER_TOPICS_MAX.saturating_sub(self.by_name.len())
    }

    /// The index of a topic.
    fn slot(&self, topic: &str) -> Result<usize, PushError> {
        match self.by_name.get(topic) {
            Some(&slot) if self.slots[slot].known => Ok(slot),
            Some(_) => Err(PushError::UnknownTopic),
            None if self.by_name.len() < PRODUCER_TOPICS_MAX => Err(PushError::UnknownTopic),
            None => Err(PushError::Refused(Error::new(
                ErrorKind::Invalid,
                format!("a producer can write to at most {PRODUCER_TOPICS_MAX} topics"),
            ))),
        }
    }

    /// When a new batch is due. Batches that linger at the same time are sent together, so that they share a broker's
    /// wake-ups, replication messages and syncs.
    fn linger_end(&mut self, key: TopicPartition, now: Instant) -> Instant {
        let first = self.lingering.and_then(|first| self.queue(first)?.open.as_ref());
        if let Some(first) = first.filter(|first| first.due > now) {
            return first.due.min(now + self.linger);
        }
        self.lingering = Some(key);
        now + self.linger
    }

    /// Opens a batch.
    fn open(&mut self, key: TopicPartition, is_ahead: bool, now: Instant) {
        let due = self.linger_end(key, now);
        let slot = &mut self.slots[key.topic];
        let queue = &mut slot.queues[at(key.partition)];
        let number = self.next_number;
        self.next_number += NUMBERS_OF_A_BATCH;
        let outcome = Outcome::new(slot.topic.name.clone(), key.partition);
        self.unfinished.insert(number, outcome.clone());
        self.active.insert(key);
        let builder = Builder::with_capacity(queue.last_bytes);
        queue.open = Some(Sealed { number, builder, outcome, opened: now, due, weight: 0, is_ahead });
    }

    /// Partitions with a batch, open or sealed.
    pub(crate) fn active(&self) -> impl Iterator<Item = TopicPartition> + '_ {
        self.active.iter().copied()
    }

    /// Whether [`Batcher::take_changed`] would return something.
    pub(crate) fn has_changed(&self) -> bool {
        !self.changed.is_empty()
    }

    /// The partitions in which a batch was opened or sealed since the last call.
    pub(crate) fn take_changed(&mut self) -> impl Iterator<Item = TopicPartition> + '_ {
        self.changed.drain(..)
    }

    /// When the next batch of a partition may be sent: now if one is sealed, otherwise when its linger time is over.
    pub(crate) fn due(&self, key: TopicPartition) -> Option<Instant> {
        let queue = self.queue(key)?;
        let first = queue.sealed.front();
        first.map(|batch| batch.opened).or_else(|| queue.open.as_ref().map(|open| open.due))
    }

    /// Takes the next batch of a partition that may be sent now.
    pub(crate) fn take(&mut self, key: TopicPartition, now: Instant) -> Option<Sealed> {
        let slot = self.slots.get_mut(key.topic)?;
        let queue = slot.queues.get(at(key.partition))?;
        if queue.sealed.is_empty() && queue.open.as_ref().is_some_and(|open| open.due <= now) {
            slot.seal(key.partition, &mut self.random);
        }
        let queue = slot.queues.get_mut(at(key.partition))?;
        let batch = queue.sealed.pop_front();
        if queue.sealed.is_empty() && queue.open.is_none() {
            self.active.remove(&key);
        }
        batch
    }

    /// Whether a batch of a partition is full or was flushed.
    pub(crate) fn has_sealed(&self, key: TopicPartition) -> bool {
        self.queue(key).is_some_and(|queue| !queue.sealed.is_empty())
    }

    /// When the first record of a partition's oldest batch arrived.
    pub(crate) fn oldest(&self, key: TopicPartition) -> Option<Instant> {
        let queue = self.queue(key)?;
        queue.sealed.front().or(queue.open.as_ref()).map(|batch| batch.opened)
    }

    /// Takes the next batch of a partition, even if it could still wait.
    pub(crate) fn take_any(&mut self, key: TopicPartition) -> Option<Sealed> {
        let oldest = self.oldest(key)?;
        self.take(key, oldest + self.linger)
    }

    /// Seals every open batch, so that it does not wait for its linger time.
    pub(crate) fn seal_all(&mut self) {
        for key in &self.active {
            if self.slots[key.topic].seal(key.partition, &mut self.random) {
                self.changed.push(*key);
            }
        }
    }

    /// The result of a batch is known, and its memory is free again.
    pub(crate) fn finish(&mut self, number: u64, weight: usize) {
        if self.unfinished.remove(&number).is_some() {
            self.buffered = self.buffered.saturating_sub(weight);
        }
    }

    /// The outcomes of all batches without a result.
    pub(crate) fn unfinished(&self) -> impl Iterator<Item = &Arc<Outcome>> {
        self.unfinished.values()
    }

    /// The size of all records in the buffer.
    pub(crate) fn buffered(&self) -> usize {
        self.buffered
    }

    fn queue(&self, key: TopicPartition) -> Option<&Queue> {
        self.slots.get(key.topic)?.queues.get(at(key.partition))
    }
}

impl Slot {
    /// Chooses the partition of a record.
    #[inline]
    fn choose(&self, record: &NewRecord<'_>) -> Result<i32, PushError> {
        let count = self.topic.count();
        match (record.partition, record.key) {
            (Some(partition), _) if self.topic.has(partition) => Ok(partition),
            (Some(partition), _) => Err(PushError::Refused(self.topic.unknown_partition(partition))),
            (None, Some(key)) => {
                Ok(self.topic.partitioner().map_err(PushError::Refused)?.partition(key, count))
            }
            (None, None) => Ok(self.sticky.partition(count)),
        }
    }

    /// The size of a partition's open batch with the record and without it; `None` if there is no open batch, or the record
    /// cannot join it.
    fn joined(
        &self,
        partition: i32,
        timestamp: i64,
        is_ahead: bool,
        record: &NewRecord<'_>,
        limit: usize,
    ) -> Option<(usize, usize)> {
        let fits = |open: &&Sealed| !is_ahead && !open.is_ahead;
        let open = &self.queues[at(partition)].open.as_ref().filter(fits)?.builder;
        let after = size(open, timestamp, record);
        (after <= limit).then(|| (after, open.bytes()))
    }

    /// Seals the open batch of a partition. Records without a key go to another partition from now on. Returns whether there was one.
    fn seal(&mut self, partition: i32, random: &mut Random) -> bool {
        let queue = &mut self.queues[at(partition)];
        let Some(open) = queue.open.take() else { return false };
        queue.last_bytes = open.builder.bytes();
        open.outcome.set_records(open.builder.len());
        queue.sealed.push_back(open);
        let count = self.topic.count();
        if self.sticky.partition(count) == partition {
            self.sticky.turn(count, random.next());
        }
        true
    }
}

/// The index of a partition in a list that is ordered by number. The partition was checked before.
fn at(partition: i32) -> usize {
    partition.unsigned_abs() as usize
}

/// The exact size of a batch with one more record.
fn size(builder: &Builder, timestamp: i64, record: &NewRecord<'_>) -> usize {
    let headers = record.headers.iter().map(|header| (header.key, header.value));
    builder.size_after(timestamp, record.key, record.value, headers)
}

/// The error for a record that is too large for its topic. `size` is the size of a batch with only this record.
pub(crate) fn too_large(topic: &Topic, partition: i32, size: usize) -> Error {
    let limit = topic.max_message_bytes;
    let message = format!(
        "a record of {size} bytes with its batch header exceeds max.message.bytes={limit} of topic {:?}",
        topic.name
    );
    let reason = Reason::MessageTooLarge as i32;
    Error::refused(PartitionError { reason, message, ..PartitionError::default() })
        .with("topic", &topic.name)
        .with("partition", partition)
        .with("size", size)
        .with("limit", limit)
}

#[cold]
fn key_required(topic: &Topic) -> Error {
    let message = format!("topic {:?} is compacted, so every record needs a key", topic.name);
    let reason = Reason::KeyRequired as i32;
    Error::refused(PartitionError { reason, message, ..PartitionError::default() }).with("topic", &topic.name)
}

fn refused(topic: &Topic, partition: i32, error: batch::Error) -> Error {
    Error::new(ErrorKind::Invalid, format!("the record does not fit in a batch: {error}"))
        .with("topic", &topic.name)
        .with("partition", partition)
        .caused_by(error)
}

#[cfg(test)]
mod tests;
