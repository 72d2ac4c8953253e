//! Chooses the stream for a partition: there is one for each shard of the leader's broker.
//!
//! The kernel chooses the shard for a connection. So the client opens connections until it has one to each shard that it needs,
//! but at most four times their number. If a shard was not reached, the broker forwards the batches to it internally.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use super::stream::Link;
use crate::config::PRODUCE_SILENCE_MAX;
use crate::retry;

/// The number of a stream, which is never used again in this producer.
pub(super) type StreamId = u64;

/// All brokers this producer writes to, and the streams to them.
#[derive(Default)]
pub(super) struct Brokers {
    by_address: BTreeMap<Arc<str>, Broker>,
    links: BTreeMap<StreamId, Link>,
    next_id: StreamId,
    /// Addresses to which a stream must be opened.
    to_open: Vec<Arc<str>>,
}

#[derive(Default)]
struct Broker {
    by_shard: BTreeMap<u32, StreamId>,
    shards: u32,
    /// How many streams were opened since the last one was lost.
    attempts: u32,
    /// Set while a stream is being opened: from this time on, other brokers are asked whether this one still leads.
    opening: Option<Instant>,
    retry_at: Option<Instant>,
    round: u32,
    /// The last stream that ended had batches without an answer.
    has_lost_batches: bool,
}

impl Brokers {
    /// The best existing stream to a shard of a broker. If a better one is possible, it will be opened.
    pub(super) fn choose(&mut self, address: &Arc<str>, shard: u32, now: Instant) -> Option<StreamId> {
        let broker = self.by_address.entry(address.clone()).or_default();
        let exact = broker.by_shard.get(&shard).copied();
        if exact.is_none() && broker.may_open(now) {
            broker.opening = Some(now + PRODUCE_SILENCE_MAX);
            self.to_open.push(address.clone());
        }
        exact.or_else(|| broker.by_shard.values().next().copied())
    }

    /// The addresses to which a stream must be opened, each once.
    pub(super) fn take_to_open(&mut self) -> Vec<Arc<str>> {
        std::mem::take(&mut self.to_open)
    }

    /// A stream was opened. If there is none to its shard yet, it is kept, and its number is returned.
    pub(super) fn opened(&mut self, mut link: Link, shards: u32) -> Option<StreamId> {
        let broker = self.by_address.entry(link.address.clone()).or_default();
        broker.opening = None;
        broker.retry_at = None;
        broker.round = 0;
        broker.shards = shards.max(1);
        broker.attempts = broker.attempts.saturating_add(1);
        if broker.by_shard.contains_key(&link.shard) {
            return None;
        }
        link.is_wary = broker.has_lost_batches;
        let id = self.next_id;
        self.next_id += 1;
        broker.by_shard.insert(link.shard, id);
        self.links.insert(id, link);
        Some(id)
    }

    /// A stream could not be opened. The next attempt must wait.
    pub(super) fn open_failed(&mut self, address: &Arc<str>, now: Instant, jitter: u64) {
        let broker = self.by_address.entry(address.clone()).or_default();
        broker.opening = None;
        broker.attempts = broker.attempts.saturating_add(1);
        broker.retry_at = Some(now + retry::backoff(broker.round, jitter));
        broker.round = broker.round.saturating_add(1);
    }

    /// A stream has ended.
    pub(super) fn lost(&mut self, id: StreamId, now: Instant, jitter: u64) -> Option<Link> {
        let link = self.links.remove(&id)?;
        if let Some(broker) = self.by_address.get_mut(&link.address) {
            broker.by_shard.retain(|_, stream| *stream != id);
            broker.attempts = 0;
            broker.has_lost_batches = link.in_flight() > 0;
            broker.retry_at = Some(now + retry::backoff(0, jitter));
        }
        Some(link)
    }

    /// The sending side of a stream.
    pub(super) fn link(&mut self, id: StreamId) -> Option<&mut Link> {
        self.links.get_mut(&id)
    }

    /// Streams whose brokers have not answered for a long time, with their addresses.
    pub(super) fn silent(&self, now: Instant) -> Vec<(StreamId, Arc<str>)> {
        let silent = self.links.iter().filter(|(_, link)| link.is_silent(now));
        silent.map(|(id, link)| (*id, link.address.clone())).collect()
    }

    /// When to check the next silent stream.
    pub(super) fn doubt_at(&self) -> Option<Instant> {
        self.links.values().filter_map(Link::doubt_at).min()
    }

    /// Brokers without a stream that have not opened one for a long time. They are returned again and again while that lasts.
    pub(super) fn slow_to_open(&mut self, now: Instant) -> Vec<Arc<str>> {
        let waiting = self.by_address.iter_mut().filter(|(_, broker)| broker.by_shard.is_empty());
        let slow = waiting.filter(|(_, broker)| broker.opening.is_some_and(|at| at <= now));
        let told = slow.map(|(address, broker)| {
            broker.opening = Some(now + PRODUCE_SILENCE_MAX);
            address.clone()
        });
        told.collect()
    }

    /// When to check for such brokers again.
    pub(super) fn slow_at(&self) -> Option<Instant> {
        let waiting = self.by_address.values().filter(|broker| broker.by_shard.is_empty());
        waiting.filter_map(|broker| broker.opening).min()
    }

    /// All streams.
    pub(super) fn links(&mut self) -> impl Iterator<Item = (StreamId, &mut Link)> {
        self.links.iter_mut().map(|(id, link)| (*id, link))
    }

    /// The batches without a response, on all streams.
    pub(super) fn in_flight(&self) -> usize {
        self.links.values().map(Link::in_flight).sum()
    }

    /// Closes the sending side of all streams, which tells the brokers that they have ended.
    pub(super) fn close(&mut self) {
        self.links.clear();
    }

    /// When the next attempt with a broker without a stream is due.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        let waiting =
            self.by_address.values().filter(|broker| broker.by_shard.is_empty() && broker.opening.is_none());
        waiting.filter_map(|broker| broker.retry_at).filter(|&at| at > now).min()
    }
}

impl Broker {
    fn may_open(&self, now: Instant) -> bool {
        let worth_it = self.by_shard.is_empty() || self.attempts < self.shards.saturating_mul(4);
        worth_it && self.opening.is_none() && self.retry_at.is_none_or(|at| at <= now)
    }
}
