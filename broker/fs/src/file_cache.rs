//! Bounds the files that all logs of a broker keep open only for their readers: sealed segments and clean files.
//!
//! The cache owns the open files, and a log has a [`Cached`] handle for each. A hit therefore takes no shared lock, and the cache
//! can close any file without locking its log. A read that is in progress keeps its file until it ends.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Weak};

use parking_lot::Mutex;

/// Descriptors, maps or indexes. Dropping the last reference closes them, which takes long for a large map.
pub type OpenResources = Arc<dyn Send + Sync>;

/// Passes evicted files to another thread, or else drops them.
type Closer = Arc<dyn Fn(OpenResources) + Send + Sync>;

/// The system limits descriptors and maps for each process.
static OF_PROCESS: LazyLock<Arc<FileCache>> = LazyLock::new(Arc::default);

/// How many files the cache may hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileCacheLimit {
    /// Descriptors that are meant for active segments. The cache borrows those that no log uses.
    pub shared: usize,
    /// Descriptors that only the cache uses.
    pub own: usize,
}

/// Has no limit until [`FileCache::set_limit`] is called.
#[derive(Default)]
pub struct FileCache {
    state: Mutex<State>,
    ran_out: AtomicBool,
}

#[derive(Default)]
struct State {
    entries: BTreeMap<u64, Entry>,
    next_id: u64,
    /// The search for a file to evict continues at this id, as in the clock algorithm.
    hand: u64,
    active_segments: usize,
    limit: Option<FileCacheLimit>,
    closer: Option<Closer>,
}

struct Entry {
    resources: OpenResources,
    usage: Arc<Usage>,
}

/// Whether a file has been used since each kind of eviction last looked at it.
struct Usage {
    since_hand: AtomicBool,
    since_sweep: AtomicBool,
}

/// A file in the cache. Dropping the handle closes the file.
pub struct Cached<T> {
    cache: Arc<FileCache>,
    id: u64,
    file: Weak<T>,
    usage: Arc<Usage>,
}

/// Counts one active segment against the limit for as long as it exists.
pub struct ActiveSlot(Arc<FileCache>);

impl FileCache {
    /// The cache for the files of the real file system.
    pub fn of_process() -> &'static Arc<FileCache> {
        &OF_PROCESS
    }

    /// Takes effect with the next file that is added.
    pub fn set_limit(&self, limit: FileCacheLimit) {
        self.state.lock().limit = Some(limit);
    }

    /// From now on, evicted files are passed to `closer`. Otherwise the thread that evicts a file also unmaps it.
    pub fn set_closer(&self, closer: impl Fn(OpenResources) + Send + Sync + 'static) {
        self.state.lock().closer = Some(Arc::new(closer));
    }

    /// Keeps a file open, and evicts others if the cache is full.
    pub fn insert<T: Send + Sync + 'static>(self: &Arc<Self>, file: &Arc<T>) -> Cached<T> {
        let usage =
            Arc::new(Usage { since_hand: AtomicBool::new(false), since_sweep: AtomicBool::new(true) });
        let mut state = self.state.lock();
        let evicted = state.evict_for(1);
        let id = state.next_id;
        state.next_id += 1;
        state.entries.insert(id, Entry { resources: file.clone(), usage: Arc::clone(&usage) });
        drop(state);
        self.close(evicted);
        Cached { cache: Arc::clone(self), id, file: Arc::downgrade(file), usage }
    }

    /// Takes back a descriptor that the cache may have borrowed.
    pub fn add_active_segment(self: &Arc<Self>) -> ActiveSlot {
        let mut state = self.state.lock();
        state.active_segments += 1;
        let evicted = state.evict_for(0);
        drop(state);
        self.close(evicted);
        ActiveSlot(Arc::clone(self))
    }

    /// Closes, on this thread, the files that have not been used since the previous call.
    pub fn close_idle(&self) {
        let is_idle = |_: &u64, entry: &mut Entry| !entry.usage.since_sweep.swap(false, Ordering::Relaxed);
        let idle: Vec<_> = self.state.lock().entries.extract_if(.., is_idle).collect();
        drop(idle);
    }

    /// Closes all files on this thread, because the process has no descriptor left.
    pub(crate) fn give_up_descriptors(&self) {
        self.ran_out.store(true, Ordering::Relaxed);
        let all = std::mem::take(&mut self.state.lock().entries);
        drop(all);
    }

    /// Whether the process has run out of descriptors since the previous call.
    pub fn has_run_out(&self) -> bool {
        self.ran_out.swap(false, Ordering::Relaxed)
    }

    /// The number of files in the cache.
    pub fn open_files(&self) -> usize {
        self.state.lock().entries.len()
    }

    fn close(&self, evicted: impl IntoIterator<Item = Entry>) {
        for entry in evicted {
            let closer = self.state.lock().closer.clone();
            if let Some(closer) = closer {
                closer(entry.resources);
            }
        }
    }
}

impl State {
    /// Removes entries until `new_files` more fit. A file that was used since the hand last passed it gets a second chance.
    fn evict_for(&mut self, new_files: usize) -> Vec<Entry> {
        let mut evicted = Vec::new();
        let Some(limit) = self.limit else { return evicted };
        let capacity = limit.shared.saturating_sub(self.active_segments).saturating_add(limit.own);
        // Readers may keep marking the entries as used, so the hand goes around only once.
        let mut second_chances = self.entries.len();
        while self.entries.len() + new_files > capacity {
            let next = self.entries.range(self.hand..).next().or_else(|| self.entries.first_key_value());
            let Some((&id, entry)) = next else { break };
            self.hand = id + 1;
            if second_chances > 0 && entry.usage.since_hand.swap(false, Ordering::Relaxed) {
                second_chances -= 1;
            } else {
                evicted.extend(self.entries.remove(&id));
            }
        }
        evicted
    }
}

impl<T> Cached<T> {
    /// The file, unless it has been closed. This counts as a use.
    pub fn get(&self) -> Option<Arc<T>> {
        self.usage.since_hand.store(true, Ordering::Relaxed);
        self.usage.since_sweep.store(true, Ordering::Relaxed);
        self.file.upgrade()
    }
}

impl<T> Drop for Cached<T> {
    fn drop(&mut self) {
        let entry = self.cache.state.lock().entries.remove(&self.id);
        self.cache.close(entry);
    }
}

impl Drop for ActiveSlot {
    fn drop(&mut self) {
        self.0.state.lock().active_segments -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cache(shared: usize, own: usize) -> Arc<FileCache> {
        let cache = Arc::new(FileCache::default());
        cache.set_limit(FileCacheLimit { shared, own });
        cache
    }

    #[test]
    fn a_full_cache_evicts_a_file_that_is_not_in_use() {
        let cache = cache(0, 3);
        let busy = cache.insert(&Arc::new(0));
        let mut others = Vec::new();
        for number in 1..20 {
            assert_eq!(busy.get().as_deref(), Some(&0));
            others.push(cache.insert(&Arc::new(number)));
            assert!(cache.open_files() <= 3);
        }
        assert_eq!(others.iter().filter_map(Cached::get).count(), 2);
    }

    #[test]
    fn active_segments_take_back_what_the_cache_has_borrowed() {
        let cache = cache(4, 2);
        let files: Vec<_> = (0..10).map(|number| cache.insert(&Arc::new(number))).collect();
        assert_eq!(cache.open_files(), 6);
        let slots: Vec<_> = (0..9).map(|_| cache.add_active_segment()).collect();
        assert_eq!(files.iter().filter_map(Cached::get).count(), 2);
        drop(slots);
        let _more: Vec<_> = (0..10).map(|number| cache.insert(&Arc::new(number))).collect();
        assert_eq!(cache.open_files(), 6);
    }

    #[test]
    fn a_file_is_closed_after_a_whole_interval_without_a_read() {
        let cache = cache(0, 10);
        let idle = cache.insert(&Arc::new("idle"));
        let busy = cache.insert(&Arc::new("busy"));
        cache.close_idle();
        assert_eq!(cache.open_files(), 2);
        assert!(busy.get().is_some());
        cache.close_idle();
        assert!(idle.get().is_none() && busy.get().is_some());
    }

    #[test]
    fn the_closer_gets_evicted_and_dropped_files() {
        let cache = cache(0, 1);
        let closing = Arc::new(Mutex::new(Vec::new()));
        let queue = Arc::clone(&closing);
        cache.set_closer(move |file| queue.lock().push(file));
        let evicted = cache.insert(&Arc::new(1));
        drop(cache.insert(&Arc::new(2)));
        assert_eq!((closing.lock().len(), cache.open_files()), (2, 0));
        assert!(evicted.get().is_some(), "the thread that evicted it has not closed it");
        closing.lock().clear();
        assert!(evicted.get().is_none());
    }
}
