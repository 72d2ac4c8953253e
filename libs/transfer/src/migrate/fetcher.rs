//! Merges the fetches and offset lookups of all partitions into a few requests, within one memory budget.

use std::sync::Arc;
use std::time::Duration;

use caudal_transfer_kafka::{self as kafka, Fetched, Offsets, Partition};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::task::JoinSet;

use super::Error;
use super::limits::{
    EMPTY_FETCHES, FETCH_BYTES, FETCH_PARTITIONS, FETCH_WAIT, FETCHES, LOOKUPS, POLL_INTERVAL,
};

/// One partition's part of a response.
pub(super) struct Delivery {
    pub(super) fetched: Fetched,
    /// Whether no partition of the response made progress.
    is_response_empty: bool,
    /// Batches are slices of the response, so its share of the budget is returned with the last delivery.
    _budget: Arc<OwnedSemaphorePermit>,
}

struct Request {
    position: (Partition, i64),
    is_behind: bool,
    reply: oneshot::Sender<Result<Delivery, kafka::Error>>,
}

struct Lookup {
    partition: Partition,
    reply: oneshot::Sender<Result<Offsets, kafka::Error>>,
}

/// Fetches for any number of tasks, in the order of their requests.
pub(super) struct Fetcher {
    requests: mpsc::Sender<Request>,
    lookups: mpsc::Sender<Lookup>,
    poll: Arc<Notify>,
    _tasks: JoinSet<()>,
}

impl Fetcher {
    pub(super) fn start(source: kafka::Client) -> Fetcher {
        let (requests, queue) = mpsc::channel(FETCH_PARTITIONS);
        let poll = Arc::new(Notify::new());
        let mut tasks = JoinSet::new();
        let fetch_from = source.clone();
        let send = move |requests, share| fetch(fetch_from.clone(), requests, Arc::new(share));
        tasks.spawn(dispatch(queue, FETCHES, |request: &Request| request.reply.is_closed(), send));

        let (lookups, queue) = mpsc::channel(FETCH_PARTITIONS);
        let send = move |lookups, turn| look_up(source.clone(), lookups, turn);
        tasks.spawn(dispatch(queue, LOOKUPS, |lookup: &Lookup| lookup.reply.is_closed(), send));

        let notify = Arc::clone(&poll);
        tasks.spawn(async move {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                notify.notify_waiters();
            }
        });
        Fetcher { requests, lookups, poll, _tasks: tasks }
    }

    /// Waits for the next poll. All idle partitions wake together, so that they share requests.
    pub(super) async fn next_poll(&self) {
        self.poll.notified().await;
    }

    /// The bounds of a partition, from a request that is sent after this call has begun.
    pub(super) async fn offsets(&self, partition: &Partition) -> Result<Offsets, Error> {
        let (reply, response) = oneshot::channel();
        drop(self.lookups.send(Lookup { partition: partition.clone(), reply }).await);
        Ok(response.await.expect("invariant: every lookup gets a reply while the fetcher exists")?)
    }

    /// Fetches at an offset. The delivery is empty only if the source has no committed data there yet.
    pub(super) async fn fetch(&self, partition: &Partition, offset: i64) -> Result<Delivery, Error> {
        let (mut is_behind, mut empty_responses) = (false, 0);
        while empty_responses < EMPTY_FETCHES {
            let (reply, response) = oneshot::channel();
            let request = Request { position: (partition.clone(), offset), is_behind, reply };
            // If the request cannot be queued, its reply is dropped, which ends the loop.
            drop(self.requests.send(request).await);
            let Ok(delivery) = response.await else { break };
            let delivery = delivery?;
            if delivery.fetched.next_offset > offset || delivery.fetched.offsets.last_stable <= offset {
                return Ok(delivery);
            }
            is_behind = true;
            if delivery.is_response_empty {
                drop(delivery);
                empty_responses += 1;
                self.next_poll().await;
            }
        }
        Err(Error::Stalled { partition: partition.clone(), offset })
    }
}

/// Sends the waiting requests together, whenever fewer than `limit` permits are in use.
async fn dispatch<R, F: Future<Output = ()> + Send + 'static>(
    mut queue: mpsc::Receiver<R>,
    limit: usize,
    is_cancelled: fn(&R) -> bool,
    send: impl Fn(Vec<R>, OwnedSemaphorePermit) -> F,
) {
    let budget = Arc::new(Semaphore::new(limit));
    let mut running = JoinSet::new();
    while let Ok(share) = Arc::clone(&budget).acquire_owned().await {
        let mut requests = Vec::new();
        if queue.recv_many(&mut requests, FETCH_PARTITIONS).await == 0 {
            return;
        }
        // A cancelled task's request could name the same partition as its successor's.
        requests.retain(|request| !is_cancelled(request));
        while running.try_join_next().is_some() {}
        running.spawn(send(requests, share));
    }
}

async fn look_up(source: kafka::Client, mut lookups: Vec<Lookup>, _turn: OwnedSemaphorePermit) {
    // So that the request names each topic once.
    lookups.sort_by(|a, b| a.partition.cmp(&b.partition));
    let partitions: Vec<_> = lookups.iter().map(|lookup| lookup.partition.clone()).collect();

    for (lookup, result) in lookups.into_iter().zip(source.offsets(&partitions).await) {
        drop(lookup.reply.send(result));
    }
}

async fn fetch(source: kafka::Client, requests: Vec<Request>, budget: Arc<OwnedSemaphorePermit>) {
    let positions: Vec<_> = requests.iter().map(|request| request.position.clone()).collect();
    let wait = if requests.iter().any(|request| request.is_behind) { FETCH_WAIT } else { Duration::ZERO };
    let results = source.fetch(&positions, FETCH_BYTES, wait).await;
    let is_response_empty = !positions
        .iter()
        .zip(&results)
        .any(|((_, offset), result)| result.as_ref().is_ok_and(|fetched| fetched.next_offset > *offset));
    for (request, result) in requests.into_iter().zip(results) {
        let delivery =
            result.map(|fetched| Delivery { fetched, is_response_empty, _budget: Arc::clone(&budget) });
        drop(request.reply.send(delivery));
    }
}
