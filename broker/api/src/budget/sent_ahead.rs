//! Limits the batches that producers send before earlier ones are answered, since they lie in memory. All connections of a
//! shard share one budget for them, whatever protocol they speak. Another one bounds the unanswered batches of the whole broker.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::slots::RequestSlots;
use crate::limits;

/// The time between two checks whether other producers have left room: their answers do not wake this one.
pub const LOOK: Duration = Duration::from_millis(100);

/// The unanswered batches of one producer.
#[derive(Debug)]
pub(crate) struct SentAhead {
    slots: Arc<RequestSlots>,
    bytes: u64,
    /// The size of its last batch.
    last: u64,
}

impl SentAhead {
    /// Adds a producer to those of a shard's connections.
    pub(crate) fn new(slots: Arc<RequestSlots>) -> SentAhead {
        slots.meter.senders.fetch_add(1, Ordering::Relaxed);
        SentAhead { slots, bytes: 0, last: 0 }
    }

    /// Counts a batch that is under way.
    pub(crate) fn add(&mut self, bytes: u64) {
        self.bytes += bytes;
        self.last = bytes;
        self.slots.meter.sent_ahead_bytes.add(bytes as usize);
        self.slots.writes.add(bytes as usize);
    }

    /// Counts a batch as answered.
    pub(crate) fn remove(&mut self, bytes: u64) {
        self.bytes -= bytes;
        self.slots.meter.sent_ahead_bytes.release(bytes as usize);
        self.slots.writes.release(bytes as usize);
    }

    /// Whether it may send more.
    pub(crate) fn has_room(&self) -> bool {
        // One short batch for each producer is within the memory of its connection.
        let is_short = self.bytes == 0 && self.last <= limits::SHORT_MESSAGE_BYTES as u64;
        if !is_short && self.slots.writes.is_full() {
            return false;
        }
        let max = self.slots.clients.sizes.sent_ahead_per_shard;
        let all = self.slots.meter.sent_ahead_bytes.bytes() as u64;
        has_room((self.bytes, self.last), (all, max), self.slots.meter.senders.load(Ordering::Relaxed))
    }
}

impl Drop for SentAhead {
    fn drop(&mut self) {
        self.remove(self.bytes);
        self.slots.meter.senders.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Whether a producer with `own` unanswered bytes may send more; `all` producers together have that many of `max`. A producer without
/// any always may, because only its own answers wake it. It may too if a batch like its `last` one fits into its share: the
/// others may get no answers for long, and may wait for one of its batches.
fn has_room((own, last): (u64, u64), (all, max): (u64, u64), producers: u64) -> bool {
    let share = max / producers.max(1);
    own == 0 || (own < limits::PRODUCE_WINDOW_BYTES && (own + last <= share || all < max))
}

#[cfg(test)]
mod tests {
    use caudal_broker_config::sizing::Sizing;
    use caudal_broker_runtime::meters::ShardMeter;

    use super::*;
    use crate::budget::clients::Clients;

    fn shard(clients: &Arc<Clients>) -> Arc<RequestSlots> {
        Arc::new(RequestSlots::new(Arc::new(ShardMeter::new(&[])), Arc::clone(clients)))
    }

    #[test]
    fn large_batches_wait_for_those_of_other_shards() {
        let clients = Arc::new(Clients::new(Sizing::new(*limits::MEMORY_BYTES.start(), 2, 2)));
        let [mut large, mut short, mut others] = [(); 3].map(|()| SentAhead::new(shard(&clients)));
        for (producer, bytes) in [(&mut large, 1 << 20), (&mut short, 100)] {
            producer.add(bytes);
            producer.remove(bytes);
        }
        others.add(clients.sizes.writes as u64);
        assert!(!large.has_room() && short.has_room());
        drop(others);
        assert!(large.has_room());
    }

    #[test]
    fn many_producers_share_what_one_may_send_and_none_waits_for_others_alone() {
        let (window, all) = (limits::PRODUCE_WINDOW_BYTES, limits::STREAMED_BYTES_MAX);
        let has_room = |own, used, producers| has_room(own, (used, all), producers);
        assert!(has_room((window - 1, 1), window - 1, 1) && !has_room((window, 1), window, 1));
        let (producers, share) = (64, all / 64);
        assert!(has_room((share, 1), all - 1, producers) && !has_room((share, 1), all, producers));
        assert!(!has_room((share - 1, share - 1), all, producers), "a second batch would double its share");
        assert!(has_room((share - 1, 1), 2 * window, producers), "two that get no answers hold up no other");
        assert!(has_room((0, window), all, u64::MAX));
    }

    #[test]
    fn what_one_sends_takes_room_from_others_until_it_is_answered_or_gone() {
        let slots = shard(&Arc::new(Clients::new(Sizing::ample(1))));
        let [mut one, mut other] = [(); 2].map(|()| SentAhead::new(Arc::clone(&slots)));
        let half = limits::STREAMED_BYTES_MAX / 2;
        one.add(half);
        assert!(one.has_room());
        other.add(half);
        assert!(!one.has_room() && !other.has_room());
        other.remove(1);
        assert!(one.has_room());
        other.add(1);
        drop(other);
        assert!(one.has_room());
        drop(one);
        assert_eq!(slots.meter.sent_ahead_bytes.bytes(), 0);
    }
}
