//! Receives the messages of one push subscription as fast as its endpoint acknowledges them.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_api_queues::{QueueContext, Received};
use caudal_proto::v1;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use tokio::time::sleep;

use super::delivery::{Delivery, backoff_ms, lease_ms, sequences};
use super::endpoint::{Endpoint, Failure};
use super::limits::{
    BACKOFF_MS_MIN, POLL_MS, REQUESTS_AT_START, REQUESTS_PER_SUBSCRIPTION_MAX, SUBSCRIPTION_BACKOFF_MS_MAX,
    SUBSCRIPTION_BYTES_MAX, WARNING_INTERVAL_MS,
};
use super::{ENDPOINT, Shared};

/// The result of a delivery, and whether it was a retry.
type Delivered = (Result<(), Failure>, bool);

struct Subscription {
    shared: Arc<Shared>,
    name: String,
    receiver: String,
    endpoint: Arc<Endpoint>,
    deliveries: JoinSet<Delivered>,
    pace: Pace,
    next_warning_ms: u64,
}

/// Slows a whole subscription down while its endpoint fails. The backoff of single messages cannot, if there is a backlog.
struct Pace {
    /// How many deliveries may run at a time.
    window: usize,
    has_failed: bool,
    has_failed_retry: bool,
    /// Since the last success.
    pauses: u32,
}

pub(super) async fn run(shared: Arc<Shared>, name: String, mut cancelled: watch::Receiver<()>) {
    let mut subscription = Subscription {
        receiver: format!("push-{}", shared.context.node()),
        shared,
        name,
        endpoint: Arc::new(Endpoint::new("")),
        deliveries: JoinSet::new(),
        pace: Pace::START,
        next_warning_ms: 0,
    };
    tokio::select! {
        () = subscription.deliver() => {}
        _ = cancelled.changed() => {}
    }
    // Their leases remain valid with another coordinator.
    subscription.deliveries.detach_all();
}

impl Subscription {
    /// Returns when the subscription has no endpoint any more.
    async fn deliver(&mut self) {
        loop {
            self.wait_for_capacity().await;
            match self.receive().await {
                Ok(true) => {}
                Ok(false) => return,
                Err(why) => self.record(Ok((Err(why), false))),
            }
        }
    }

    async fn wait_for_capacity(&mut self) {
        while let Some(result) = self.deliveries.try_join_next() {
            self.record(result);
        }
        while self.deliveries.len() >= self.pace.window
            && let Some(result) = self.deliveries.join_next().await
        {
            self.record(result);
        }
        if let Some(pause) = self.pace.take_pause() {
            sleep(pause).await;
        }
    }

    /// Starts the deliveries of one lease. Returns whether this is still a push subscription.
    async fn receive(&mut self) -> Result<bool, Failure> {
        let queues = QueueContext::new(&self.shared.context);
        let queue = queues.queue(&self.name).await.map_err(|failed| failed.error().message)?;
        let Some(url) = queue.annotations.get(ENDPOINT) else { return Ok(false) };
        if *url != self.endpoint.url {
            self.deliveries.detach_all();
            (self.endpoint, self.pace) = (Arc::new(Endpoint::new(url)), Pace::START);
        }
        let owner = queues.as_queue_owner(&self.name).await.map_err(|failed| failed.error().message)?;
        // Nothing is leased while the broker is at its limit, but an idle subscription holds no permit.
        drop(self.shared.requests.acquire(owner.caller_name(), &self.name, 1).await);
        let request = v1::ReceiveRequest {
            queue: self.name.clone(),
            receiver: self.receiver.clone(),
            max_records: (self.pace.window - self.deliveries.len()) as u32,
            max_wait_ms: POLL_MS,
            lease_ms: lease_ms(&queue),
            max_outstanding_bytes: SUBSCRIPTION_BYTES_MAX,
            format: v1::FetchFormat::Records.into(),
            ..Default::default()
        };
        let receiving = owner.receive(request);
        tokio::pin!(receiving);
        let Received { response, .. } = loop {
            tokio::select! {
                received = &mut receiving => break received.map_err(|failed| failed.error().message)?,
                Some(result) = self.deliveries.join_next() => self.record(result),
            }
        };
        if response.leased.is_empty() {
            self.endpoint.close_idle_connections();
        }
        let (shared, endpoint) = (Arc::clone(&self.shared), Arc::clone(&self.endpoint));
        let delivery = Arc::new(Delivery { shared, endpoint, owner: owner.clone(), queue });
        for sequence in response.leased.into_iter().flat_map(|leased| sequences(&delivery.queue, leased)) {
            let (delivery, is_retry) = (Arc::clone(&delivery), sequence[0].is_retry());
            self.deliveries.spawn(async move { (delivery.run(sequence).await, is_retry) });
        }
        Ok(true)
    }

    fn record(&mut self, result: Result<Delivered, JoinError>) {
        let (result, is_retry) = result.unwrap_or_else(|error| (Err(error.into()), false));
        self.pace.record(result.is_ok(), is_retry);
        let now_ms = self.shared.context.clock().now().mono_ms;
        if let Err(why) = result
            && now_ms >= self.next_warning_ms
        {
            self.next_warning_ms = now_ms + WARNING_INTERVAL_MS;
            tracing::warn!(queue = ?self.name, "push delivery failed, and will be retried: {why}");
        }
    }
}

impl Pace {
    const START: Pace =
        Pace { window: REQUESTS_AT_START, has_failed: false, has_failed_retry: false, pauses: 0 };

    fn record(&mut self, is_success: bool, is_retry: bool) {
        if is_success {
            (self.window, self.pauses) = ((self.window + 1).min(REQUESTS_PER_SUBSCRIPTION_MAX), 0);
        } else {
            // With two, a message that the endpoint never answers does not block the others.
            self.window = (self.window / 2).max(2);
            self.has_failed |= !is_retry;
            self.has_failed_retry |= is_retry;
        }
    }

    fn take_pause(&mut self) -> Option<Duration> {
        // A message that fails again says little about the endpoint, and has its own backoff.
        let short = std::mem::take(&mut self.has_failed_retry)
            .then_some(Duration::from_millis(BACKOFF_MS_MIN.into()));
        let growing = std::mem::take(&mut self.has_failed).then(|| {
            self.pauses = self.pauses.saturating_add(1);
            Duration::from_millis(backoff_ms(self.pauses, SUBSCRIPTION_BACKOFF_MS_MAX).into())
        });
        growing.or(short)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_that_keep_failing_do_not_lengthen_the_pause() {
        let mut pace = Pace::START;
        for _ in 0..5 {
            pace.record(false, true);
            assert_eq!(pace.take_pause(), Some(Duration::from_millis(100)));
        }
    }

    #[test]
    fn a_failing_endpoint_gets_fewer_requests_and_longer_pauses_until_it_recovers() {
        let mut pace = Pace::START;
        let mut after = |count: usize, is_success| {
            let step = |_| {
                pace.record(is_success, false);
                (pace.window, pace.take_pause().unwrap_or_default().as_millis())
            };
            (0..count).map(step).collect::<Vec<_>>()
        };
        assert_eq!(after(100, true)[99], (64, 0));
        assert_eq!(after(3, false), [(32, 100), (16, 200), (8, 400)]);
        assert_eq!(after(100, false)[99], (2, 10_000));
        assert_eq!([after(1, true)[0], after(1, false)[0]], [(3, 0), (2, 100)]);
    }
}
