//! Shares a broker's push requests, so that slow endpoints cannot stop the deliveries of others.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use caudal_broker_api::RequestContext;
use caudal_broker_api::budget::SharedBudget;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::limits::{
    REQUESTS_PER_BROKER_MAX, REQUESTS_RESERVED, RESERVED_PER_SUBSCRIPTION, RESERVED_PER_TENANT,
};
use crate::names;

const UNRESERVED: usize = REQUESTS_PER_BROKER_MAX - REQUESTS_RESERVED;

const BUDGET: SharedBudget = SharedBudget {
    name: "push_requests",
    unit: "concurrent push requests",
    advice: "push subscriptions slow down at the limit; fix slow endpoints, or shorten their ack deadlines",
};

pub(super) struct Pool {
    unreserved: Arc<Semaphore>,
    reserve: Arc<Semaphore>,
    /// What each may take from the reserve.
    shares: Mutex<BTreeMap<Holder, Weak<Semaphore>>>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    User(String),
    Project(String),
    Subscription(String),
}

impl Pool {
    pub(super) fn new() -> Pool {
        let [unreserved, reserve] =
            [UNRESERVED, REQUESTS_RESERVED].map(|size| Arc::new(Semaphore::new(size)));
        Pool { unreserved, reserve, shares: Mutex::default() }
    }

    pub(super) fn report_usage(&self, context: &RequestContext) {
        let unreserved = Arc::clone(&self.unreserved);
        context.report_usage(move || {
            vec![BUDGET.usage((UNRESERVED - unreserved.available_permits()) as u64, UNRESERVED as u64)]
        });
    }

    /// Waits until a subscription may send a message that counts as `weight` requests.
    pub(super) async fn acquire(
        &self,
        owner: Option<String>,
        queue: &str,
        weight: usize,
    ) -> Vec<OwnedSemaphorePermit> {
        let from_reserve = async {
            let tenant =
                owner.map_or_else(|| Holder::Project(names::split(queue).0.to_owned()), Holder::User);
            vec![
                take(self.share(Holder::Subscription(queue.to_owned()), RESERVED_PER_SUBSCRIPTION), 1).await,
                take(self.share(tenant, RESERVED_PER_TENANT), weight.min(RESERVED_PER_TENANT)).await,
                take(Arc::clone(&self.reserve), weight.min(REQUESTS_RESERVED)).await,
            ]
        };
        tokio::select! {
            biased;
            permit = take(Arc::clone(&self.unreserved), weight.min(UNRESERVED)) => vec![permit],
            permits = from_reserve => permits,
        }
    }

    fn share(&self, holder: Holder, size: usize) -> Arc<Semaphore> {
        let mut shares = self.shares.lock();
        shares.get(&holder).and_then(Weak::upgrade).unwrap_or_else(|| {
            let share = Arc::new(Semaphore::new(size));
            shares.retain(|_, share| share.strong_count() > 0);
            shares.insert(holder, Arc::downgrade(&share));
            share
        })
    }
}

async fn take(semaphore: Arc<Semaphore>, permits: usize) -> OwnedSemaphorePermit {
    semaphore.acquire_many_owned(permits as u32).await.expect("invariant: these semaphores are never closed")
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn endpoints_that_never_respond_leave_requests_for_other_subscriptions_and_users() {
        let (pool, mut held) = (Pool::new(), Vec::new());
        let mut take_all = |owner: Option<&str>, queue: &str| {
            let (before, cx) = (held.len(), &mut Context::from_waker(Waker::noop()));
            while let Poll::Ready(permits) = pin!(pool.acquire(owner.map(str::to_owned), queue, 1)).poll(cx) {
                held.push(permits);
            }
            held.len() - before
        };
        assert_eq!(take_all(Some("alice"), "shop.first"), 768 + 2);
        assert_eq!((0..200).map(|n| take_all(Some("alice"), &format!("p{n}.slow"))).sum::<usize>(), 62);
        assert_eq!((0..200).map(|n| take_all(None, &format!("shop.slow{n}"))).sum::<usize>(), 64);
        assert_eq!([take_all(Some("bob"), "shop.other"), take_all(None, "bank.other")], [2, 2]);
        drop(held);
        assert_eq!(pool.unreserved.available_permits() + pool.reserve.available_permits(), 1024);
    }
}
