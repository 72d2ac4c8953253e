//! The counter behind every budget for the memory that clients hold. It makes them wait at its limit.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicIsize, Ordering};
use std::task::{Poll, Waker};

use parking_lot::Mutex;

use crate::limits;

/// The bytes that a connection, a client, a user or the whole broker holds for one purpose.
#[derive(Debug)]
pub struct Outstanding {
    /// From this many bytes on, others wait.
    max: usize,
    /// The sum over all shards may be negative for a moment, because two threads of one shard may report in any order.
    bytes: AtomicIsize,
    /// By the address of their task, so that one which is woken for other reasons does not grow this.
    waiting: Mutex<BTreeMap<usize, Waker>>,
    has_waiting: AtomicBool,
    /// Orders the callers of [`Outstanding::charge`], so that small charges cannot keep a large one waiting.
    turn: tokio::sync::Mutex<()>,
    /// Set for a client's bytes on one shard: those on all shards.
    all: Option<Arc<Outstanding>>,
}

/// Bytes that count until this is dropped.
#[derive(Debug)]
pub struct Charge {
    counter: Arc<Outstanding>,
    bytes: usize,
}

impl Charge {
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.counter.release(self.bytes);
    }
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
        Outstanding {
            max,
            bytes: AtomicIsize::new(0),
            waiting: Mutex::default(),
            has_waiting: AtomicBool::new(false),
            turn: tokio::sync::Mutex::default(),
            all: None,
        }
    }

    /// A client's bytes on one shard. They are added to `all` in whole steps of [`limits::CLIENT_STEP_BYTES`], so that small
    /// requests do not write to shared memory.
    pub fn on_one_shard(all: Arc<Outstanding>) -> Outstanding {
        let max = all.max;
        Outstanding { all: Some(all), ..Outstanding::new(max) }
    }

    pub fn limit(&self) -> usize {
        self.max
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

    fn wake_all(&self) {
        let mut waiting = self.waiting.lock();
        self.has_waiting.store(false, Ordering::SeqCst);
        let wakers = std::mem::take(&mut *waiting);
        drop(waiting);
        wakers.into_values().for_each(Waker::wake);
    }

    /// Whether there is room for more; if not, the waker is woken when there is.
    pub fn has_room(&self, waker: &Waker) -> bool {
        self.has_room_for(1, waker)
    }

    /// The same for a known size.
    pub fn has_room_for(&self, bytes: usize, waker: &Waker) -> bool {
        if let Some(all) = &self.all {
            return all.has_room_for(bytes, waker);
        }
        if self.bytes() + bytes <= self.max {
            return true;
        }
        let mut waiting = self.waiting.lock();
        let _replaced = waiting.insert(waker.data().addr(), waker.clone());
        self.has_waiting.store(true, Ordering::SeqCst);
        drop(waiting);
        // Bytes released before the waker was in the list would not wake it.
        self.bytes() + bytes <= self.max
    }

    /// Adds bytes if they fit within the limit.
    pub fn try_charge(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        assert!(self.all.is_none(), "invariant: only an exact counter is charged");
        let grown =
            |used: isize| Some(used + bytes.cast_signed()).filter(|sum| *sum <= self.max.cast_signed());
        self.bytes.fetch_update(Ordering::SeqCst, Ordering::SeqCst, grown).ok()?;
        Some(Charge { counter: Arc::clone(self), bytes })
    }

    /// Waits until the bytes fit, after earlier callers. More than the limit count as the limit, so they are admitted alone.
    pub async fn charge(self: &Arc<Self>, bytes: usize) -> Charge {
        let bytes = bytes.min(self.max);
        let _turn = self.turn.lock().await;
        poll_fn(|cx| {
            while self.has_room_for(bytes, cx.waker()) {
                if let Some(charge) = self.try_charge(bytes) {
                    return Poll::Ready(charge);
                }
            }
            Poll::Pending
        })
        .await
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
        } else if by < 0 && self.has_waiting.load(Ordering::SeqCst) && !self.is_full() {
            self.wake_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::Context;

    use super::*;

    #[tokio::test]
    async fn charges_wait_in_order_and_an_oversized_one_is_admitted_alone() {
        let counter = Arc::new(Outstanding::new(10));
        let mut cx = Context::from_waker(Waker::noop());
        let first = counter.try_charge(4).unwrap();
        assert!(counter.try_charge(7).is_none());
        let mut oversized = pin!(counter.charge(99));
        let mut small = pin!(counter.charge(1));
        for _ in 0..3 {
            assert!(
                oversized.as_mut().poll(&mut cx).is_pending() && small.as_mut().poll(&mut cx).is_pending()
            );
        }
        assert_eq!(counter.waiting.lock().len(), 1);
        drop(first);
        assert!(counter.waiting.lock().is_empty(), "a release below the limit wakes too");
        assert_eq!(oversized.await.bytes(), 10);
        assert_eq!(small.await.bytes(), 1);
        assert_eq!(counter.bytes(), 0);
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
