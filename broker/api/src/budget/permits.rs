//! Permits for slow work: a limit for each client, and one for all clients.

use std::net::IpAddr;
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::by_client::ByClient;

/// The clients that hold or await permits. A client is an address by default.
#[derive(Debug)]
pub(crate) struct Permits<K = IpAddr> {
    of_one: usize,
    all: Arc<Semaphore>,
    clients: ByClient<Semaphore, K>,
}

/// Allows the work until it is dropped.
#[derive(Debug)]
pub(crate) struct Permit {
    _all: OwnedSemaphorePermit,
    _own: OwnedSemaphorePermit,
    _group: Option<OwnedSemaphorePermit>,
}

impl<K: Ord> Permits<K> {
    /// Allows `of_one` pieces of work at a time for one client, and `of_all` for all.
    pub(crate) fn new(of_one: usize, of_all: usize) -> Permits<K> {
        Permits { of_one, all: Arc::new(Semaphore::new(of_all)), clients: ByClient::default() }
    }

    pub(crate) fn available(&self) -> usize {
        self.all.available_permits()
    }

    /// Waits for a permit. The client's own limit comes first, so that other clients wait only for a few of its requests.
    pub(crate) async fn take(&self, client: K) -> Permit {
        self.take_within(client, None).await
    }

    /// The limit of a group of clients comes second, so that a client holds none of those permits while it waits for its own.
    pub(crate) async fn take_within(&self, client: K, group: Option<Arc<Semaphore>>) -> Permit {
        let own = acquired(self.clients.of(client, || Semaphore::new(self.of_one))).await;
        let group = match group {
            Some(group) => Some(acquired(group).await),
            None => None,
        };
        Permit { _all: acquired(Arc::clone(&self.all)).await, _own: own, _group: group }
    }
}

async fn acquired(of: Arc<Semaphore>) -> OwnedSemaphorePermit {
    of.acquire_owned().await.expect("invariant: these semaphores are never closed")
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::pin;
    use std::task::Poll;

    use super::*;

    #[tokio::test]
    async fn a_busy_client_waits_for_itself_and_not_others_for_it() {
        let permits = Permits::new(1, 2);
        let (busy, other) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let first = permits.take(busy).await;
        let mut second = pin!(permits.take(busy));
        assert!(poll_fn(|cx| Poll::Ready(second.as_mut().poll(cx).is_pending())).await);
        // The second of the busy one came before, and waits all the same.
        let of_other = permits.take(other).await;
        drop(first);
        second.await;
        drop(of_other);
        assert_eq!(permits.all.available_permits(), 2);
    }

    #[tokio::test]
    async fn a_busy_group_leaves_permits_for_others() {
        let (permits, group) = (Permits::new(1, 3), Arc::new(Semaphore::new(2)));
        let take = |client: u8| permits.take_within(client, Some(Arc::clone(&group)));
        let (_first, mut repeated) = (take(1).await, pin!(take(1)));
        assert!(poll_fn(|cx| Poll::Ready(repeated.as_mut().poll(cx).is_pending())).await);
        assert_eq!(group.available_permits(), 1);
        let (_second, mut third) = (take(2).await, pin!(take(3)));
        assert!(poll_fn(|cx| Poll::Ready(third.as_mut().poll(cx).is_pending())).await);
        assert_eq!(permits.available(), 1);
    }
}
