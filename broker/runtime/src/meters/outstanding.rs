//! Counts the memory that clients hold, and makes them wait at its limit.

use std::sync::Arc;
use std::sync::atomic::{AtomicIsize, Ordering};
use std::task::Waker;

use parking_lot::Mutex;

use crate::limits;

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

impl Default for Outstanding {
    /// Without a limit.
    fn default() -> Outstanding {
        Outstanding::new(isize::MAX.cast_unsigned())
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

    /// Sets the bytes of a counter that only the calling thread changes.
    pub fn set(&self, bytes: usize) {
        self.grow(bytes.cast_signed() - self.bytes.load(Ordering::SeqCst));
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
