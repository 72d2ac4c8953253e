//! Limits the batches that producers send before earlier ones are answered, since they lie in memory. All connections of a
//! shard share [`limits::STREAMED_BYTES_MAX`] for them, whatever protocol they speak.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use caudal_broker_runtime::meters::ShardMeter;

use crate::limits;

/// The time between two checks whether other producers have left room: their answers do not wake this one.
pub const LOOK: Duration = Duration::from_millis(100);

/// The unanswered batches of one producer.
#[derive(Debug)]
pub(crate) struct SentAhead {
    meter: Arc<ShardMeter>,
    bytes: u64,
    /// The size of its last batch.
    last: u64,
}

impl SentAhead {
    /// Adds a producer to those of a shard's connections.
    pub(crate) fn new(meter: Arc<ShardMeter>) -> SentAhead {
        meter.senders.fetch_add(1, Ordering::Relaxed);
        SentAhead { meter, bytes: 0, last: 0 }
    }

    /// Counts a batch that is under way.
    pub(crate) fn add(&mut self, bytes: u64) {
        self.bytes += bytes;
        self.last = bytes;
        self.meter.sent_ahead_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Counts a batch as answered.
    pub(crate) fn remove(&mut self, bytes: u64) {
        self.bytes -= bytes;
        self.meter.sent_ahead_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Whether it may send more.
    pub(crate) fn has_room(&self) -> bool {
        let all = self.meter.sent_ahead_bytes.load(Ordering::Relaxed);
        has_room((self.bytes, self.last), all, self.meter.senders.load(Ordering::Relaxed))
    }
}

impl Drop for SentAhead {
    fn drop(&mut self) {
        self.remove(self.bytes);
        self.meter.senders.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Whether a producer with `own` unanswered bytes may send more; `all` producers together have that many. A producer without
/// any always may, because only its own answers wake it. It may too if a batch like its `last` one fits into its share: the
/// others may get no answers for long, and may wait for one of its batches.
fn has_room((own, last): (u64, u64), all: u64, producers: u64) -> bool {
    let share = limits::STREAMED_BYTES_MAX / producers.max(1);
    own == 0
        || (own < limits::PRODUCE_WINDOW_BYTES && (own + last <= share || all < limits::STREAMED_BYTES_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_producers_share_what_one_may_send_and_none_waits_for_others_alone() {
        let (window, all) = (limits::PRODUCE_WINDOW_BYTES, limits::STREAMED_BYTES_MAX);
        assert!(has_room((window - 1, 1), window - 1, 1) && !has_room((window, 1), window, 1));
        let (producers, share) = (64, all / 64);
        assert!(has_room((share, 1), all - 1, producers) && !has_room((share, 1), all, producers));
        assert!(!has_room((share - 1, share - 1), all, producers), "a second batch would double its share");
        assert!(has_room((share - 1, 1), 2 * window, producers), "two that get no answers hold up no other");
        assert!(has_room((0, window), all, u64::MAX));
    }

    #[test]
    fn what_one_sends_takes_room_from_others_until_it_is_answered_or_gone() {
        let meter = Arc::new(ShardMeter::new(&[]));
        let [mut one, mut other] = [(); 2].map(|()| SentAhead::new(Arc::clone(&meter)));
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
        assert_eq!(meter.sent_ahead_bytes.load(Ordering::Relaxed), 0);
    }
}
