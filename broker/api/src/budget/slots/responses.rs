//! Counts the unread responses of a client. If slow connections have filled its budget or the broker's, the others receive
//! smaller responses from a reserve (ADR 66).

use std::future::poll_fn;
use std::task::{Poll, Waker};

use caudal_broker_runtime::pacing::outstanding::Outstanding;

use super::{RequestSlot, have_room};
use crate::limits::RESPONSE_RESERVE_BYTES_PER_CONNECTION;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Pool {
    #[default]
    Budget,
    Reserve,
}

#[derive(Debug, Default, Clone, Copy)]
struct Charge {
    pool: Pool,
    bytes: usize,
}

/// The memory of one request's responses.
#[derive(Debug, Default)]
pub(super) struct Charges {
    /// The pool that has admitted the latest response.
    pool: Pool,
    /// A response that has not been handed to the connection.
    built: Charge,
    /// A response that the connection is sending.
    sending: Charge,
}

impl RequestSlot {
    /// Waits until the client's budget or its reserve admits a response, and counts `bytes` for it.
    pub async fn builds(&self, bytes: usize) {
        // The waiting request's own earlier response must not block others.
        self.built(0);
        poll_fn(|cx| if self.admit_size(bytes, cx.waker()) { Poll::Ready(()) } else { Poll::Pending }).await;
        self.built(bytes);
    }

    /// As [`RequestSlot::builds`], for a large response that cannot be reduced.
    pub async fn builds_without_reserve(&self, bytes: usize) {
        self.built(0);
        have_room([&self.share.answers, &self.slots.responses]).await;
        self.charges.lock().pool = Pool::Budget;
        self.built(bytes);
    }

    /// Whether the next response may be built. If not, the waker is woken when that may have changed.
    pub fn admit(&self, waker: &Waker) -> bool {
        self.admit_size(0, waker)
    }

    /// The same for a response of which `bytes` are known.
    fn admit_size(&self, bytes: usize, waker: &Waker) -> bool {
        // The waker is left with the budget only for a wait: that keeps its wakers as long as it stays full.
        let pool = if self.is_budget_full() && self.fits_reserve(bytes, waker) {
            Pool::Reserve
        } else if self.share.answers.has_room(waker) && self.slots.responses.has_room(waker) {
            Pool::Budget
        } else if self.fits_reserve(bytes, waker) {
            // The budget has filled up just now.
            Pool::Reserve
        } else {
            return false;
        };
        self.charges.lock().pool = pool;
        true
    }

    /// Whether a response would have to use the reserve now.
    pub fn is_budget_full(&self) -> bool {
        self.share.answers.is_full() || self.slots.responses.is_full()
    }

    /// Whether the latest response was admitted by the reserve.
    pub fn uses_reserve(&self) -> bool {
        self.charges.lock().pool == Pool::Reserve
    }

    /// Sets the size of the response.
    pub fn built(&self, bytes: usize) {
        let Charges { pool, built, .. } = &mut *self.charges.lock();
        self.replace(built, Charge { pool: *pool, bytes });
    }

    /// The size of the response, if it was set and has not been handed to the connection.
    pub fn answer_bytes(&self) -> usize {
        self.charges.lock().built.bytes
    }

    /// The connection has the response, and still has to send `bytes` of it.
    pub fn handed_out(&self, bytes: usize) {
        let Charges { pool, built, sending } = &mut *self.charges.lock();
        self.replace(sending, Charge { pool: *pool, bytes });
        self.replace(built, Charge::default());
    }

    /// The connection has sent all that it was handed.
    pub fn sent(&self) {
        self.replace(&mut self.charges.lock().sending, Charge::default());
    }

    fn fits_reserve(&self, bytes: usize, waker: &Waker) -> bool {
        self.reserves().iter().all(|reserve| reserve.has_room(waker))
            && self.slots.clients.response_reserve.has_room_for(bytes + 1, waker)
    }

    /// The reserves of the connection and of its client.
    fn reserves(&self) -> [&Outstanding; 2] {
        [&self.origin.response_reserve, &self.share.memory.response_reserve]
    }

    fn replace(&self, charge: &mut Charge, new: Charge) {
        let old = std::mem::replace(charge, new);
        self.slots.meter.unread_bytes.change(old.bytes, new.bytes);
        let bytes_in = |pool| [old, new].map(|charge| if charge.pool == pool { charge.bytes } else { 0 });
        let [from, to] = bytes_in(Pool::Budget);
        self.share.answers.change(from, to);
        self.slots.responses.change(from, to);
        let [from, to] = bytes_in(Pool::Reserve);
        for reserve in self.reserves() {
            reserve.change(from, to);
        }
        // Only a single large batch exceeds this size unannounced. It is in the page cache, and must not stop all other clients.
        let [from, to] = [from, to].map(|bytes| bytes.min(RESPONSE_RESERVE_BYTES_PER_CONNECTION));
        self.slots.clients.response_reserve.change(from, to);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;
    use std::sync::atomic::Ordering::SeqCst;
    use std::task::Wake;

    use super::super::tests::{origin, slots, small_shards};
    use super::*;
    use crate::limits::{
        REDUCED_FETCH_BYTES, RESPONSE_BYTES_PER_CLIENT_MAX, RESPONSE_RESERVE_BYTES_PER_CLIENT,
    };

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, SeqCst);
        }
    }

    #[test]
    fn the_responses_of_all_clients_share_one_budget_and_one_reserve() {
        let shards = small_shards();
        let wakes = Arc::new(Wakes::default());
        let waker = Waker::from(Arc::clone(&wakes));
        let mut held = Vec::new();
        for host in 0..100 {
            let slot = shards[usize::from(host % 2)].take(&origin(host)).unwrap();
            if slot.admit(Waker::noop()) {
                slot.handed_out(1 << 20);
                held.push(slot);
            }
        }
        assert_eq!((held.len(), held.iter().filter(|slot| slot.uses_reserve()).count()), (32, 16));
        let next = shards[0].take(&origin(200)).unwrap();
        assert!(!next.admit(&waker));
        held.pop();
        assert!(wakes.0.load(SeqCst) > 0 && next.admit(&waker));
        assert!(!next.admit_size(8 << 20, &waker), "a large response waits for the budget");
        held.clear();
        assert!(next.admit_size(64 << 20, &waker));
    }

    #[test]
    fn the_reserve_is_bounded_and_wakes_only_those_that_wait() {
        for (is_one_connection, max) in
            [(true, RESPONSE_RESERVE_BYTES_PER_CONNECTION), (false, RESPONSE_RESERVE_BYTES_PER_CLIENT)]
        {
            let slots = slots();
            let connection = origin(1);
            let take =
                || slots.take(&if is_one_connection { Arc::clone(&connection) } else { origin(1) }).unwrap();
            let wakes = Arc::new(Wakes::default());
            let waker = Waker::from(Arc::clone(&wakes));
            // Concurrent responses can exceed the budget, which must not reduce the reserve.
            let paused = take();
            paused.handed_out(3 * RESPONSE_BYTES_PER_CLIENT_MAX);
            let mut held = Vec::new();
            for _ in 0..max / REDUCED_FETCH_BYTES {
                let slot = take();
                assert!(slot.admit(&waker) && slot.uses_reserve());
                slot.built(1);
                slot.handed_out(REDUCED_FETCH_BYTES);
                held.push(slot);
            }
            assert_eq!(slots.meter.unread_bytes.bytes(), 3 * RESPONSE_BYTES_PER_CLIENT_MAX + max);
            let next = take();
            assert!(!next.admit(&waker));
            held[0].sent();
            assert_eq!(wakes.0.load(SeqCst), 1);
            assert!(next.admit(&waker) && next.uses_reserve());
            drop((paused, held));
            assert!(next.admit(&waker) && !next.uses_reserve());
            assert_eq!(next.reserves().map(Outstanding::bytes), [0, 0]);
            assert_eq!(slots.meter.unread_bytes.bytes(), 0);
        }
    }
}
