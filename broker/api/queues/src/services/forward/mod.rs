//! Runs the forwarders, which write the records of delayed delivery to their topics when they are due (ADR 80).

mod forwarder;
mod future_stamps;
mod jobs;
mod takeover;
mod trim;

use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::QueueContext;
use crate::limits::{FORWARD_ERROR_MS, FORWARD_INTERVAL};

/// Starts a forwarder for each forwarding queue that this broker coordinates.
pub(crate) async fn run(context: QueueContext) {
    let mut tasks = JoinSet::new();
    let running = &context.memory.forwarders.0;
    loop {
        sleep(FORWARD_INTERVAL).await;
        while tasks.try_join_next().is_some() {}
        let is_missing =
            |queue: &str| context.coordinates_queue(queue) && !running.lock().contains_key(queue);
        for status in context.forwarding_queues(is_missing).await {
            running.lock().insert(status.name.clone(), Default::default());
            let context = context.clone();
            tasks.spawn(async move {
                takeover::release_leases(&context, &status.name).await;
                tokio::select! {
                    () = forwarder::run(&context, &status.name) => {}
                    () = trim::run(&context, &status.name) => {}
                    () = future_stamps::run(&context, &status.name) => {}
                }
                context.memory.ended_holds.forget(&status.name);
                context.memory.forwarders.0.lock().remove(&status.name);
            });
        }
    }
}

impl QueueContext {
    /// Keeps an error for descriptions, and logs the first of a series.
    fn note_forward_error(&self, queue: &str, error: String) {
        let now_ms = self.now().mono_ms;
        if let Some(last) = self.memory.forwarders.0.lock().get_mut(queue) {
            if last.1 <= now_ms {
                tracing::warn!(queue = ?queue, "cannot forward records, and keeps trying: {error}");
            }
            *last = (error, now_ms + FORWARD_ERROR_MS);
        }
    }
}
