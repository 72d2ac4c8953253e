//! Lets a long poll or a stream wait for any of several partitions, without a lost wake-up.
//!
//! A waiter registers, checks the partition *again*, and only then sleeps. The publisher stores the new state, and only then
//! looks for waiters. Both sides are sequentially consistent, so at least one of them sees the other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

/// A request that waits for partitions. It numbers them itself.
#[derive(Debug, Default)]
pub struct Watcher {
    woken: Notify,
    hits: Mutex<Vec<u32>>,
}

impl Watcher {
    /// A watcher without partitions.
    pub fn new() -> Arc<Watcher> {
        Arc::default()
    }

    /// Waits until a watched partition has changed since the last wait ended.
    pub async fn woken(&self) {
        self.woken.notified().await;
    }

    /// Moves the numbers of the partitions that changed into `hits`.
    pub fn take(&self, hits: &mut Vec<u32>) {
        hits.append(&mut self.hits.lock());
    }

    /// Forgets earlier changes, so that the watcher can serve another request. None of its watches may be left.
    pub fn clear(&self) {
        self.hits.lock().clear();
        // This takes the stored notification, if there is one.
        std::pin::pin!(self.woken.notified()).enable();
    }

    fn hit(&self, number: u32) {
        self.hits.lock().push(number);
        self.woken.notify_one();
    }
}

/// The watchers of one partition on one shard. Each is woken once and then forgotten.
#[derive(Debug, Default)]
pub struct Watchers {
    count: AtomicUsize,
    list: Mutex<List>,
}

#[derive(Debug, Default)]
struct List {
    next: u64,
    /// Most partitions have one watcher, which then needs no memory of its own.
    first: Option<(u64, (Arc<Watcher>, u32))>,
    others: BTreeMap<u64, (Arc<Watcher>, u32)>,
}

impl List {
    fn len(&self) -> usize {
        usize::from(self.first.is_some()) + self.others.len()
    }
}

impl Watchers {
    /// Adds a watcher. The returned key removes it. Check the partition after this call and before waiting.
    pub fn add(&self, watcher: &Arc<Watcher>, number: u32) -> u64 {
        let mut list = self.list.lock();
        let key = list.next;
        list.next += 1;
        let waiting = (Arc::clone(watcher), number);
        if list.first.is_none() {
            list.first = Some((key, waiting));
        } else {
            list.others.insert(key, waiting);
        }
        self.count.store(list.len(), Ordering::SeqCst);
        key
    }

    /// Removes a watcher, if it has not been woken.
    pub fn remove(&self, key: u64) {
        let mut list = self.list.lock();
        if list.first.take_if(|(first, _)| *first == key).is_none() {
            list.others.remove(&key);
        }
        self.count.store(list.len(), Ordering::SeqCst);
    }

    /// Whether no request waits. To be called after the change has been stored.
    pub fn is_empty(&self) -> bool {
        self.count.load(Ordering::SeqCst) == 0
    }

    /// Wakes all of them.
    pub fn wake(&self) {
        let mut list = self.list.lock();
        self.count.store(0, Ordering::SeqCst);
        // One by one, so that the map keeps its memory for the next watcher.
        while let Some((_, (watcher, number))) = list.first.take().or_else(|| list.others.pop_first()) {
            watcher.hit(number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_change_before_the_wait_is_not_lost() {
        let (watchers, watcher) = (Watchers::default(), Watcher::new());
        watchers.add(&watcher, 7);
        watchers.wake();
        watcher.woken().await;
        let mut hits = Vec::new();
        watcher.take(&mut hits);
        assert_eq!(hits, [7]);
        assert!(watchers.is_empty());
    }

    #[test]
    fn a_late_removal_does_not_affect_later_watchers() {
        let (watchers, watcher, mut hits) = (Watchers::default(), Watcher::new(), Vec::new());
        let woken = watchers.add(&watcher, 0);
        watchers.wake();
        let keys = [1, 2, 3].map(|number| watchers.add(&watcher, number));
        watchers.remove(woken);
        watchers.remove(keys[1]);
        watchers.wake();
        watcher.take(&mut hits);
        assert_eq!(hits, [0, 1, 3]);
    }

    #[test]
    fn a_removed_watcher_leaves_nothing_behind() {
        let (watchers, watcher) = (Watchers::default(), Watcher::new());
        let first = watchers.add(&watcher, 1);
        watchers.add(&watcher, 2);
        watchers.remove(first);
        watchers.wake();
        watchers.remove(first);
        let mut hits = Vec::new();
        watcher.take(&mut hits);
        assert_eq!(hits, [2]);
        assert_eq!(Arc::strong_count(&watcher), 1);
    }
}
