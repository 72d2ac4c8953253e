//! Delayed delivery: a queue with `forward.to` writes its records to that topic when they are due (ADR 80).
//!
//! The queue reads its input topics and its waiting topic. Its only receiver is the forwarder, a task on the coordinator's broker.

mod checks;
mod forwarder;
mod holds;
mod jobs;
mod report;
mod trim;

use std::collections::BTreeMap;

use caudal_broker_queues::{Selection, Status};
use caudal_proto::delay::{RUNGS, waiting_topic};
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::sleep;

pub(super) use self::checks::check_receiver;
pub(super) use self::holds::Holds;
pub(super) use self::report::findings;
use super::limits::{FORWARD_ERROR_MS, FORWARD_INTERVAL};
use crate::RequestContext;

/// The forwarder's name as a receiver.
const RECEIVER: &str = "(forwarder)";

/// The forwarders that run on this broker, each with its last error and the time at which that is forgotten.
#[derive(Default)]
pub(super) struct Forwarders(Mutex<BTreeMap<String, (String, u64)>>);

impl Forwarders {
    pub(super) fn report(&self, status: &mut Status, context: &RequestContext) {
        if status.definition.forward_to().is_none() {
            return;
        }
        let forwarders = self.0.lock();
        let recent = forwarders.get(&status.name).filter(|it| context.clock.now().mono_ms < it.1);
        status.forward_error = Some(recent.map(|(error, _)| error.clone()).unwrap_or_default());
    }
}

/// Starts a forwarder for each forwarding queue that this broker coordinates.
pub(crate) async fn run(context: RequestContext) {
    let mut tasks = JoinSet::new();
    let running = &context.queues.forwarders.0;
    loop {
        sleep(FORWARD_INTERVAL).await;
        while tasks.try_join_next().is_some() {}
        let is_missing =
            |queue: &str| context.coordinates_queue(queue) && !running.lock().contains_key(queue);
        for status in context.forwarding_queues(is_missing).await {
            running.lock().insert(status.name.clone(), Default::default());
            let context = context.clone();
            tasks.spawn(async move {
                tokio::select! {
                    () = forwarder::run(&context, &status.name) => {}
                    () = trim::run(&context, &status.name) => {}
                }
                context.queues.forwarders.0.lock().remove(&status.name);
            });
        }
    }
}

impl RequestContext {
    fn coordinates_queue(&self, queue: &str) -> bool {
        self.queue_coordinator(queue).is_some_and(|node| Some(node) == self.views.node())
    }

    /// Finds forwarding queues by their waiting topics, so that a cluster without any sends no requests. The statuses have
    /// no progress.
    async fn forwarding_queues(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<Status> {
        let suffix = waiting_topic("");
        let mut lookups = Vec::new();
        for topic in self.views.catalog().topics().filter(|topic| topic.partition_count() >= RUNGS) {
            let Some(queue) = topic.name.strip_suffix(&suffix).filter(|queue| is_wanted(queue)) else {
                continue;
            };
            lookups.push(self.forwarding_queue(queue.to_owned()));
        }
        join_all(lookups).await.into_iter().flatten().collect()
    }

    /// Uses a list, because a coordinator confirms the absence of a named queue with its replicas.
    async fn forwarding_queue(&self, name: String) -> Option<Status> {
        let home = self.views.catalog().coordinator_partition(&name)?.partition;
        let selection = Selection { prefix: name.clone(), limit: Some(1), ..Selection::default() };
        let (_, listed) = self.select(home, selection).await.ok()?;
        listed.statuses.into_iter().find(|it| it.name == name && it.definition.forward_to().is_some())
    }

    /// Keeps an error for descriptions, and logs the first of a series.
    fn note_forward_error(&self, queue: &str, error: String) {
        let now_ms = self.clock.now().mono_ms;
        if let Some(last) = self.queues.forwarders.0.lock().get_mut(queue) {
            if last.1 <= now_ms {
                tracing::warn!(queue = ?queue, "cannot forward records, and keeps trying: {error}");
            }
            *last = (error, now_ms + FORWARD_ERROR_MS);
        }
    }
}
