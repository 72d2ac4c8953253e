//! Finds clients that do not read their responses, or stop in the middle of a request, and closes their connections.
//!
//! A response is asked for its next bytes when the client has opened its flow-control window. It is stalled if it was not asked
//! for `stall_timeout_ms` after its last bytes, whatever the socket does.

use std::sync::atomic::{AtomicIsize, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::task::Waker;
use std::time::Duration;

use parking_lot::Mutex;

use super::connections::Closer;
use crate::limits;

/// Checks within the time after which a response counts as stalled.
const SWEEPS: u32 = 4;

/// The client has read everything.
const TAKEN: u32 = u32::MAX;

/// The responses and requests of one shard that are watched.
#[derive(Debug)]
pub struct Stalls {
    timeout: Duration,
    watched: Mutex<Vec<Weak<Progress>>>,
    closed: AtomicU64,
    /// Bytes of the responses of all listeners that clients have not read.
    pub unread: Outstanding,
}

/// The memory of one connection or one client: unread answers, or incompletely received messages.
#[derive(Debug)]
pub struct Outstanding {
    /// From this many bytes on, others wait.
    max: usize,
    /// The sum over all shards may be negative for a moment, because two threads of one shard may report in any order.
    bytes: AtomicIsize,
    waiting: Mutex<Vec<Waker>>,
    /// Set for a client's bytes on one shard: those on all shards.
    all: Option<Arc<Outstanding>>,
}

/// The progress of one response or request.
#[derive(Debug)]
pub struct Progress {
    sweeps: AtomicU32,
    bytes: AtomicUsize,
    connection: Arc<Outstanding>,
    closer: Arc<Closer>,
}

impl Default for Stalls {
    fn default() -> Stalls {
        Stalls::new(Duration::from_millis(limits::STALLED_CONNECTION_MS))
    }
}

impl Stalls {
    /// Closes connections that make no progress for `timeout`.
    pub fn new(timeout: Duration) -> Stalls {
        let unread = Outstanding::new(isize::MAX.cast_unsigned());
        Stalls { timeout, watched: Mutex::default(), closed: AtomicU64::new(0), unread }
    }

    /// How long a client may leave a response unread, or a request incomplete.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Watches a response or a request. `connection` has the unread responses of its connection.
    pub fn watch(&self, connection: Arc<Outstanding>, closer: Arc<Closer>) -> Arc<Progress> {
        let (sweeps, bytes) = (AtomicU32::new(TAKEN), AtomicUsize::new(0));
        let progress = Arc::new(Progress { sweeps, bytes, connection, closer });
        let mut watched = self.watched.lock();
        if watched.len() == watched.capacity() {
            // A finished entry keeps its allocation, so it must not wait for the next sweep.
            watched.retain(|entry| entry.strong_count() > 0);
            let live = watched.len();
            watched.reserve(live);
        }
        watched.push(Arc::downgrade(&progress));
        progress
    }

    /// How many responses were found stalled.
    pub fn closed(&self) -> u64 {
        self.closed.load(Ordering::Relaxed)
    }

    /// Checks for ever.
    pub async fn run(&self) {
        let pause = self.timeout / SWEEPS;
        loop {
            tokio::time::sleep(pause).await;
            self.sweep();
        }
    }

    /// Closes the connections of stalled responses, and forgets finished ones.
    fn sweep(&self) {
        self.watched.lock().retain(|watched| {
            let Some(progress) = watched.upgrade() else { return false };
            let sweeps = progress.sweeps.load(Ordering::Relaxed);
            if sweeps == TAKEN {
                return true;
            }
            progress.sweeps.store(sweeps + 1, Ordering::Relaxed);
            if sweeps >= SWEEPS {
                self.closed.fetch_add(1, Ordering::Relaxed);
                progress.closer.close();
            }
            sweeps < SWEEPS
        });
    }
}

impl Progress {
    /// The client has read everything so far and asks for more. Returns whether it may get more; if not, the waker is woken
    /// when it may.
    pub fn asked(&self, waker: &Waker) -> bool {
        self.sweeps.store(TAKEN, Ordering::Relaxed);
        let taken = self.bytes.swap(0, Ordering::Relaxed);
        self.connection.release(taken);
        self.connection.has_room(waker)
    }

    /// The client has to send or read something from now on.
    pub fn expects(&self) {
        // If it had to before, its time is already running.
        let _ = self.sweeps.compare_exchange(TAKEN, 0, Ordering::Relaxed, Ordering::Relaxed);
    }

    /// Bytes were handed to the client's connection.
    pub fn handed_out(&self, bytes: usize) {
        self.sweeps.store(0, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.connection.add(bytes);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        let bytes = *self.bytes.get_mut();
        self.connection.release(bytes);
    }
}

impl Outstanding {
    /// From `max` bytes on, others wait.
    pub fn new(max: usize) -> Outstanding {
        Outstanding { max, bytes: AtomicIsize::new(0), waiting: Mutex::default(), all: None }
    }

    /// A client's bytes on one shard. They are added to `all` in whole steps of [`limits::CLIENT_STEP_BYTES`], so that small
    /// requests do not write to shared memory.
    pub fn on_one_shard(all: Arc<Outstanding>) -> Outstanding {
        Outstanding { max: all.max, bytes: AtomicIsize::new(0), waiting: Mutex::default(), all: Some(all) }
    }

    /// The number of bytes; those on other shards are counted in whole steps.
    pub fn bytes(&self) -> usize {
        let own = self.bytes.load(Ordering::SeqCst).max(0).cast_unsigned();
        self.all.as_ref().map_or(own, |all| all.bytes() + own % limits::CLIENT_STEP_BYTES)
    }

    /// Whether [`Outstanding::has_room`] would have to wait.
    pub fn is_full(&self) -> bool {
        self.all.as_deref().unwrap_or(self).bytes() >= self.max
    }

    /// Wakes the tasks that wait in [`Outstanding::has_room`].
    pub fn wake_all(&self) {
        let waiting = std::mem::take(&mut *self.all.as_deref().unwrap_or(self).waiting.lock());
        waiting.into_iter().for_each(Waker::wake);
    }

    /// Wakes the task with the others that wait, although there may be room.
    pub fn register(&self, waker: &Waker) {
        self.all.as_deref().unwrap_or(self).waiting.lock().push(waker.clone());
    }

    /// Whether there is room for more; if not, the waker is woken when there is.
    pub fn has_room(&self, waker: &Waker) -> bool {
        if let Some(all) = &self.all {
            return all.has_room(waker);
        }
        if self.bytes() < self.max {
            return true;
        }
        self.waiting.lock().push(waker.clone());
        // Bytes released before the waker was in the list would not wake it.
        self.bytes() < self.max
    }

    /// Adds bytes.
    pub fn add(&self, bytes: usize) {
        self.grow(bytes.cast_signed());
    }

    /// Subtracts bytes.
    pub fn release(&self, bytes: usize) {
        self.grow(-bytes.cast_signed());
    }

    /// Replaces one part of the sum.
    pub fn change(&self, from: usize, to: usize) {
        self.grow(to.cast_signed() - from.cast_signed());
    }

    fn grow(&self, by: isize) {
        if by == 0 {
            return;
        }
        let before = self.bytes.fetch_add(by, Ordering::SeqCst);
        if let Some(all) = &self.all {
            let whole = |bytes: isize| bytes - bytes.rem_euclid(limits::CLIENT_STEP_BYTES.cast_signed());
            all.grow(whole(before + by) - whole(before));
        } else if by < 0 && before >= self.max.cast_signed() {
            self.wake_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outstanding() -> Arc<Outstanding> {
        Arc::new(Outstanding::new(limits::RESPONSE_BYTES_MAX))
    }

    #[test]
    fn only_a_response_that_is_not_asked_again_is_stalled() {
        let stalls = Stalls::default();
        let (stalled, idle) = (Arc::<Closer>::default(), Arc::<Closer>::default());
        let slow = stalls.watch(outstanding(), Arc::clone(&stalled));
        let quiet = stalls.watch(outstanding(), Arc::clone(&idle));
        slow.handed_out(10);
        quiet.handed_out(10);
        quiet.asked(Waker::noop());
        for _ in 0..SWEEPS {
            stalls.sweep();
        }
        assert!(!stalled.is_closed());
        assert_eq!(stalls.closed(), 0);
        stalls.sweep();
        assert!(stalled.is_closed() && !idle.is_closed());
        assert_eq!(stalls.closed(), 1);
        drop(quiet);
        stalls.sweep();
        assert!(stalls.watched.lock().is_empty());
    }

    #[test]
    fn finished_responses_do_not_accumulate_between_sweeps() {
        let stalls = Stalls::default();
        let watch = || stalls.watch(outstanding(), Arc::default());
        let open: Vec<_> = (0..10).map(|_| watch()).collect();
        open.iter().for_each(|response| response.handed_out(1));
        (0..10_000).for_each(|_| drop(watch()));
        assert!(stalls.watched.lock().len() <= 4 * open.len());
        (0..=SWEEPS).for_each(|_| stalls.sweep());
        assert_eq!(stalls.closed(), open.len() as u64);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_connection_is_closed_after_the_configured_timeout() {
        let (stalls, closer) = (Stalls::new(Duration::from_secs(400)), Arc::<Closer>::default());
        let response = stalls.watch(outstanding(), Arc::clone(&closer));
        response.handed_out(10);
        let mut running = Box::pin(stalls.run());
        for (seconds, is_closed) in [(399, false), (102, true)] {
            assert!(tokio::time::timeout(Duration::from_secs(seconds), &mut running).await.is_err());
            assert_eq!(closer.is_closed(), is_closed);
        }
    }

    #[test]
    fn a_connection_hands_out_no_more_than_its_share() {
        let (stalls, outstanding) = (Stalls::default(), outstanding());
        let first = stalls.watch(Arc::clone(&outstanding), Arc::default());
        let second = stalls.watch(outstanding, Arc::default());
        first.handed_out(limits::RESPONSE_BYTES_MAX);
        assert!(!second.asked(Waker::noop()));
        assert!(first.asked(Waker::noop()) && second.asked(Waker::noop()));
        second.handed_out(limits::RESPONSE_BYTES_MAX + 1);
        assert!(!first.asked(Waker::noop()));
        drop(second);
        assert!(first.asked(Waker::noop()));
    }

    #[test]
    fn what_a_client_has_on_all_shards_is_one_sum_that_hears_of_steps() {
        let step = limits::CLIENT_STEP_BYTES;
        let all = Arc::new(Outstanding::new(3 * step));
        let [one, other] = [(); 2].map(|()| Outstanding::on_one_shard(Arc::clone(&all)));
        one.add(step - 1);
        assert_eq!((all.bytes(), one.bytes(), other.bytes()), (0, step - 1, 0), "no other shard is told");
        one.add(2);
        other.change(0, 2 * step);
        assert_eq!((all.bytes(), one.bytes()), (3 * step, 3 * step + 1));
        assert!(!one.has_room(Waker::noop()) && !other.has_room(Waker::noop()));
        one.release(2);
        assert!(one.has_room(Waker::noop()) && other.has_room(Waker::noop()));
        one.release(step - 1);
        other.change(2 * step, 0);
        assert_eq!((all.bytes(), one.bytes()), (0, 0));
    }
}
