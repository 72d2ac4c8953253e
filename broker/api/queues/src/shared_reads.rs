//! Lets the queues of a broker share their fetches. The cache alone cannot: the queues of a topic all miss it at the same moment.

use std::collections::BTreeMap;

use caudal_broker_api::limits::{ITEMS_PER_REQUEST_MAX, RELAY_POLL_MS_MAX};
use caudal_broker_queues::Rules;
use futures_util::future::select_all;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::chunks::{Found, Key, Read};
use super::limits::{NEARBY_OFFSETS, SHARED_ATTEMPTS};
use crate::QueueContext;

/// The results of a fetch, which are sent once.
type Results = BTreeMap<Key, Found>;

/// A fetch in progress, and the positions of the reads that wait for it.
type Awaited = (watch::Receiver<Results>, Vec<usize>);

/// The fetches in progress: first those that do not wait for records, then the long polls.
#[derive(Default)]
pub(super) struct Fetches(Mutex<[BTreeMap<Key, watch::Sender<Results>>; 2]>);

/// How a read uses the fetches of others.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sharing {
    Alone,
    /// Waits for a fetch within this many offsets, unless it is a long poll.
    Within(i64),
    /// Waits for a fetch of its offset. A long poll there shows that there are no records yet.
    Probe,
    /// Waits for any fetch of its offset, or starts a long poll.
    Poll,
}

/// A fetch in a task of its own, which ends early if nobody waits for it any more.
struct Fetch {
    context: QueueContext,
    uncommitted: bool,
    is_poll: bool,
    reads: Vec<Read>,
    results: watch::Sender<Results>,
}

impl Fetch {
    async fn run(self) {
        let (sender, wait_ms) = (self.results.clone(), if self.is_poll { RELAY_POLL_MS_MAX } else { 0 });
        let results = tokio::select! {
            results = self.context.fetch_chunks(self.uncommitted, &self.reads, wait_ms) => results,
            () = sender.closed() => return,
        };
        // Nobody may join after the results are sent.
        drop(self);
        sender.send_replace(results);
    }
}

impl Drop for Fetch {
    fn drop(&mut self) {
        let running = &mut self.context.memory.fetches.0.lock()[usize::from(self.is_poll)];
        for key in self.reads.iter().map(|read| read.key(self.uncommitted)) {
            if running.get(&key).is_some_and(|it| it.same_channel(&self.results)) {
                running.remove(&key);
            }
        }
    }
}

/// The reads of one caller.
struct Reader<'a> {
    context: &'a QueueContext,
    uncommitted: bool,
    reads: &'a [Read],
    found: Vec<Found>,
}

impl<'a> Reader<'a> {
    fn new(context: &'a QueueContext, rules: &Rules, reads: &'a [Read]) -> Reader<'a> {
        context.evict_chunks();
        Reader { context, uncommitted: rules.read_uncommitted, reads, found: vec![Ok(None); reads.len()] }
    }

    fn has_results(&self) -> bool {
        self.found.iter().any(|found| !matches!(found, Ok(None)))
    }

    /// Makes one attempt at the reads without a result. Returns whether it has relied on a fetch of another caller.
    async fn attempt(&mut self, sharing: Sharing) -> bool {
        let (mut awaited, has_joined) = self.begin(sharing);
        if sharing != Sharing::Poll {
            for (results, _) in &mut awaited {
                // A fetch that was cancelled has no results.
                let _ = results.changed().await;
            }
        } else if !awaited.is_empty() && !self.has_results() {
            let mut changes = Vec::new();
            for (results, _) in &mut awaited {
                changes.push(Box::pin(results.changed()));
            }
            drop(select_all(changes).await);
        }
        for (results, positions) in awaited {
            for at in positions {
                let (read, uncommitted) = (&self.reads[at], self.uncommitted);
                let fetched = results.borrow().get(&read.key(uncommitted)).cloned();
                self.found[at] = fetched.unwrap_or_else(|| Ok(self.context.known_chunk(uncommitted, read)));
            }
        }
        has_joined
    }

    /// Returns the fetches to wait for, and whether any is another caller's.
    fn begin(&mut self, sharing: Sharing) -> (Vec<Awaited>, bool) {
        let (context, uncommitted, is_poll) = (self.context, self.uncommitted, sharing == Sharing::Poll);
        let (mut awaited, mut own) = (Vec::<Awaited>::new(), Vec::new());
        // A fetch fills the cache before it leaves this table, so a read finds it in one of them.
        let mut running = context.memory.fetches.0.lock();
        let [immediate, polls] = &*running;
        for (at, read) in self.reads.iter().enumerate() {
            let Ok(found @ None) = &mut self.found[at] else { continue };
            *found = context.known_chunk(uncommitted, read);
            let key = |distance: i64| (uncommitted, read.partition, read.from.saturating_add(distance));
            let shared = match sharing {
                _ if found.is_some() => continue,
                Sharing::Alone => None,
                Sharing::Within(offsets) => {
                    immediate.range(key(-offsets)..=key(offsets)).next().map(|it| it.1)
                }
                Sharing::Probe if polls.contains_key(&key(0)) => continue,
                Sharing::Probe | Sharing::Poll => polls.get(&key(0)).or(immediate.get(&key(0))),
            };
            match shared.map(watch::Sender::subscribe) {
                Some(results) => match awaited.iter_mut().find(|it| it.0.same_channel(&results)) {
                    Some((_, positions)) => positions.push(at),
                    None => awaited.push((results, vec![at])),
                },
                None => own.push(at),
            }
        }
        let has_joined = !awaited.is_empty();
        if own.is_empty() || (is_poll && self.has_results()) {
            return (awaited, has_joined);
        }
        own.truncate(ITEMS_PER_REQUEST_MAX);
        let reads: Vec<Read> = own.iter().map(|at| self.reads[*at]).collect();
        let (results, receiver) = watch::channel(Results::new());
        for read in &reads {
            running[usize::from(is_poll)].entry(read.key(uncommitted)).or_insert_with(|| results.clone());
        }
        drop(running);
        awaited.push((receiver, own));
        tokio::spawn(Fetch { context: context.for_queues(), uncommitted, is_poll, reads, results }.run());
        (awaited, has_joined)
    }
}

/// These read as the broker.
impl QueueContext {
    /// Reads records that are known to exist. Another caller's fetch may have begun before they did, so it proves no absence.
    pub(super) async fn chunks(&self, rules: &Rules, reads: &[Read]) -> Vec<Found> {
        let mut reader = Reader::new(self, rules, reads);
        // Queues with filters need different records of the same batches.
        let sharing = Sharing::Within(if rules.filter.is_empty() { 0 } else { NEARBY_OFFSETS });
        for sharing in std::iter::repeat_n(sharing, SHARED_ATTEMPTS).chain([Sharing::Alone]) {
            if !reader.attempt(sharing).await || reader.found.iter().any(|it| matches!(it, Ok(Some(_)))) {
                break;
            }
        }
        reader.found
    }

    /// Looks for new records without waiting for them. It may miss the newest.
    pub(super) async fn probe_chunks(&self, rules: &Rules, reads: &[Read]) -> Vec<Found> {
        let mut reader = Reader::new(self, rules, reads);
        reader.attempt(Sharing::Probe).await;
        reader.found
    }

    /// Waits for the first records or errors, but may return without any.
    pub(super) async fn poll_chunks(&self, rules: &Rules, reads: &[Read]) -> Vec<Found> {
        let mut reader = Reader::new(self, rules, reads);
        for _ in 0..SHARED_ATTEMPTS {
            if !reader.attempt(Sharing::Poll).await || reader.has_results() {
                break;
            }
        }
        reader.found
    }
}
