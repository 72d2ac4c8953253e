//! Shares a shard's thread between clients. A long request works in steps. After a short turn it rests while others are served,
//! and all requests of one client rest one after the other. So others wait for one turn, however many connections that client has.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use caudal_broker_runtime::clock::Clock;
use tokio::sync::Semaphore;
use tokio::task::yield_now;

use super::by_client::ByClient;
use crate::RequestContext;
use crate::limits::{REST_MICROS, REST_ROUNDS, STEP_ITEMS, TURN_MICROS};

/// The long requests of one shard; cheap to clone.
#[derive(Clone)]
pub struct Turns(Arc<Shared>);

struct Shared {
    clock: Clock,
    turn_micros: u64,
    /// When the current turn is over.
    until_micros: AtomicU64,
    resting: ByClient<Semaphore>,
}

impl Turns {
    pub fn new(clock: Clock) -> Turns {
        Turns::lasting(TURN_MICROS, clock)
    }

    /// With turns of this length. With 0, each has one step.
    pub fn lasting(turn_micros: u64, clock: Clock) -> Turns {
        let (until_micros, resting) = Default::default();
        Turns(Arc::new(Shared { clock, turn_micros, until_micros, resting }))
    }

    /// Waits until a request of this client may take its next step. While it is not polled, the client's others wait too.
    pub async fn next(self, client: IpAddr) {
        let Shared { clock, turn_micros, until_micros, resting } = &*self.0;
        if clock.micros() < until_micros.load(Ordering::Relaxed) {
            return;
        }
        let own = resting.of(client, || Semaphore::new(1));
        // The semaphore is never closed.
        let _resting = own.acquire().await;
        // The turn of the request before may not have begun yet, and is no rest.
        yield_now().await;
        let enough = clock.micros() + REST_MICROS;
        for _ in (0..REST_ROUNDS).take_while(|_| clock.micros() < enough) {
            yield_now().await;
        }
        until_micros.store(clock.micros() + turn_micros, Ordering::Relaxed);
    }
}

impl RequestContext {
    /// Ends a step of a long request: other clients may be served before the next one.
    pub async fn end_step(&self) {
        // Boxed: most requests never rest, and idle streams would have room for it.
        Box::pin(self.turns.clone().next(self.address())).await;
    }

    /// For a request that may have many items.
    pub fn steps(&self) -> Steps<'_> {
        Steps { context: self, items: 0 }
    }
}

/// Counts the items of one request, and ends a step after some.
pub struct Steps<'a> {
    context: &'a RequestContext,
    items: usize,
}

impl Steps<'_> {
    /// Called before each item.
    pub async fn item(&mut self) {
        self.items += 1;
        if self.items.is_multiple_of(STEP_ITEMS) {
            self.context.end_step().await;
        }
    }

    /// What `work` makes of each item.
    pub async fn map<T, U>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        mut work: impl FnMut(T) -> U,
    ) -> Vec<U> {
        let items = items.into_iter();
        let mut made = Vec::with_capacity(items.size_hint().0);
        for item in items {
            self.item().await;
            made.push(work(item));
        }
        made
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test]
    async fn all_requests_of_one_client_get_one_turn_between_two_looks_at_the_sockets() {
        let (turns, steps) = (Turns::lasting(0, Clock::start()), Arc::new(AtomicUsize::new(0)));
        let mut requests = JoinSet::new();
        for _ in 0..8 {
            let (turns, steps) = (turns.clone(), Arc::clone(&steps));
            requests.spawn(async move {
                for _ in 0..10 {
                    turns.clone().next(IpAddr::from([10, 0, 0, 1])).await;
                    steps.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        requests.spawn(async move {
            let mut seen = 0;
            while seen < 80 {
                yield_now().await;
                let before = std::mem::replace(&mut seen, steps.load(Ordering::Relaxed));
                // This task may run before a turn in one round, and after a turn in the next.
                assert!(seen - before <= 2, "{} steps in a row", seen - before);
            }
        });
        requests.join_all().await;
    }
}
