//! Downloads in progress, and the results of those that were used last.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_tiered::{Chunk, Header};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::Found;
use super::limits::{DEFECT_KEPT_MS, ENTRY_BYTES, FAILURE_KEPT_MS, PATIENCE_MS};
use crate::clock::Clock;

pub(super) trait Cached: Clone + Send + 'static {
    fn size(&self) -> usize {
        0
    }

    /// A defective value expires, because the object may be restored.
    fn is_defective(&self) -> bool {
        false
    }
}

impl Cached for Found {}

impl Cached for Arc<Header> {
    fn size(&self) -> usize {
        2 * self.own.header_bytes as usize
    }

    fn is_defective(&self) -> bool {
        self.defect.is_some()
    }
}

impl Cached for Arc<Chunk> {
    fn size(&self) -> usize {
        self.bytes()
    }

    fn is_defective(&self) -> bool {
        !self.is_intact()
    }
}

/// Why the cache has no value.
#[derive(Debug)]
pub(super) enum Miss {
    Absent,
    Running(Running),
    Failed(Refusal),
}

#[derive(Debug)]
pub(super) struct Running {
    ended: watch::Receiver<()>,
    patience_ms: u64,
}

impl Running {
    pub(super) fn is_overdue(&self) -> bool {
        self.patience_ms == 0
    }

    /// Waits until the download has ended or is overdue.
    pub(super) async fn wait(mut self) {
        let _ = tokio::time::timeout(Duration::from_millis(self.patience_ms), self.ended.changed()).await;
    }
}

pub(super) struct Cache<K, V> {
    capacity: usize,
    state: Mutex<State<(PartitionId, K), V>>,
}

struct State<K, V> {
    /// With the time at which each is overdue. Dropping the sender wakes its readers.
    running: BTreeMap<K, (watch::Sender<()>, u64)>,
    entries: BTreeMap<K, Entry<V>>,
    /// The keys of `entries` by their last use.
    order: BTreeMap<u64, K>,
    uses: u64,
    bytes: usize,
}

struct Entry<V> {
    result: Result<V, Refusal>,
    bytes: usize,
    used: u64,
    expires_ms: u64,
    /// The download failed after it was overdue. Readers get its error until the next one ends, and do not wait for that.
    has_hung: bool,
}

impl<K: Ord + Copy, V> State<K, V> {
    fn remove(&mut self, key: K) {
        if let Some(entry) = self.entries.remove(&key) {
            self.order.remove(&entry.used);
            self.bytes -= entry.bytes;
        }
    }
}

impl<K: Ord + Copy, V: Cached> Cache<K, V> {
    pub(super) fn new(capacity: usize) -> Arc<Self> {
        let (running, entries, order) = Default::default();
        Arc::new(Cache { capacity, state: Mutex::new(State { running, entries, order, uses: 0, bytes: 0 }) })
    }

    pub(super) fn bytes(&self) -> usize {
        self.state.lock().bytes
    }

    pub(super) fn get(&self, key: (PartitionId, K), now_ms: u64) -> Result<V, Miss> {
        let State { running, entries, order, uses, .. } = &mut *self.state.lock();
        match (entries.get_mut(&key), running.get(&key)) {
            (Some(entry), retry) if now_ms < entry.expires_ms || retry.is_some() => {
                *uses += 1;
                order.remove(&std::mem::replace(&mut entry.used, *uses));
                order.insert(*uses, key);
                entry.result.clone().map_err(Miss::Failed)
            }
            (_, Some((ended, due_ms))) => Err(Miss::Running(Running {
                ended: ended.subscribe(),
                patience_ms: due_ms.saturating_sub(now_ms),
            })),
            (_, None) => Err(Miss::Absent),
        }
    }

    /// Returns a slot if the key is absent. Other readers then wait for it.
    pub(super) fn claim(self: &Arc<Self>, key: (PartitionId, K), clock: Clock) -> Option<Slot<K, V>> {
        let (mut state, now_ms) = (self.state.lock(), clock.micros() / 1000);
        match state.entries.get(&key) {
            _ if state.running.contains_key(&key) => return None,
            Some(entry) if now_ms < entry.expires_ms => return None,
            Some(entry) if entry.has_hung && now_ms < entry.expires_ms + PATIENCE_MS => {}
            _ => state.remove(key),
        }
        state.running.insert(key, (watch::Sender::new(()), now_ms + PATIENCE_MS));
        Some(Slot { cache: Arc::clone(self), key, clock, result: None })
    }

    /// The newest entry stays even if it exceeds the capacity, or a very large batch could never be read.
    fn insert(&self, key: (PartitionId, K), result: Result<V, Refusal>, now_ms: u64) {
        let bytes = ENTRY_BYTES + result.as_ref().map_or(0, V::size);
        let expires_ms = match &result {
            Ok(value) if value.is_defective() => now_ms + DEFECT_KEPT_MS,
            Ok(_) => u64::MAX,
            Err(_) => now_ms + FAILURE_KEPT_MS,
        };
        let state = &mut *self.state.lock();
        state.remove(key);
        while state.bytes + bytes > self.capacity
            && let Some((_, oldest)) = state.order.pop_first()
        {
            state.remove(oldest);
        }
        let has_hung =
            state.running.remove(&key).is_some_and(|(_, due_ms)| due_ms <= now_ms) && result.is_err();
        (state.uses, state.bytes) = (state.uses + 1, state.bytes + bytes);
        state.order.insert(state.uses, key);
        state.entries.insert(key, Entry { result, bytes, used: state.uses, expires_ms, has_hung });
    }
}

/// The place of a download's result. If it is dropped without one, its readers get an error.
pub(super) struct Slot<K: Ord + Copy, V: Cached> {
    cache: Arc<Cache<K, V>>,
    key: (PartitionId, K),
    clock: Clock,
    result: Option<Result<V, Refusal>>,
}

impl<K: Ord + Copy, V: Cached> Slot<K, V> {
    pub(super) fn fill(mut self, result: Result<V, Refusal>) {
        self.result = Some(result);
    }
}

impl<K: Ord + Copy, V: Cached> Drop for Slot<K, V> {
    fn drop(&mut self) {
        let dropped = || Err(Refusal::RemoteUnavailable { why: "too many downloads are waiting".to_owned() });
        self.cache.insert(self.key, self.result.take().unwrap_or_else(dropped), self.clock.micros() / 1000);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn downloads_are_shared_and_the_least_recently_used_result_is_evicted() {
        let (cache, clock) = (Cache::<u8, Found>::new(2 * ENTRY_BYTES), Clock::start());
        let key = |number| (PartitionId::CONTROL, number);
        for number in 0..3 {
            let slot = cache.claim(key(number), clock).unwrap();
            assert!(cache.claim(key(number), clock).is_none());
            assert!(matches!(cache.get(key(number), 0), Err(Miss::Running(_))));
            slot.fill(Ok(None));
            cache.get(key(0), 0).unwrap();
        }
        assert_eq!([0, 1, 2].map(|number| cache.get(key(number), 0).is_ok()), [true, false, true]);
        drop(cache.claim(key(3), clock));
        assert!(matches!(cache.get(key(3), 0), Err(Miss::Failed(_))));
        assert!(matches!(cache.get(key(3), u64::MAX - 1), Err(Miss::Absent)));
        assert_eq!(cache.bytes(), 2 * ENTRY_BYTES);
    }
}
