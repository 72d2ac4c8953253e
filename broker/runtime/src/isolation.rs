//! Detects that this broker cannot reach a majority of the control partition's voters.
//!
//! The test uses the liveness of brokers and not the leader of the control partition, so an election never counts.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use caudal_broker_base::ids::{PartitionId, TopicId};
use tokio::time::sleep;

use super::views::Views;
use crate::limits::{ISOLATION_CHECK_MS, ISOLATION_UNREADY_MS};

const PROBLEM: &str = "this broker cannot reach a majority of the cluster: check that the other brokers are running, and the \
                       network between the addresses in peer.listen";

/// Whether the broker has been isolated for [`ISOLATION_UNREADY_MS`].
#[derive(Debug, Default)]
pub struct Isolation(AtomicBool);

impl Isolation {
    /// Why the broker is not ready; `None` unless it has been isolated for that long.
    pub fn problem(&self) -> Option<String> {
        self.0.load(Ordering::Relaxed).then(|| PROBLEM.to_owned())
    }
}

/// Whether the broker is isolated at this moment. It cannot tell whether the others have failed or continue without it.
pub fn is_isolated(views: &Views) -> bool {
    let Some(control) = views.topic_by_id(TopicId::CONTROL) else { return false };
    // Until the leader has reported the voters, every replica counts.
    let voters = views.status(PartitionId::CONTROL).and_then(|status| status.voters);
    let replicas = control.partitions.iter().flat_map(|placement| placement.all());
    let voters = replicas.filter(|(_, id)| voters.as_ref().is_none_or(|known| known.voters.contains(&id.0)));
    let (up, down): (Vec<_>, Vec<_>) = voters.partition(|(node, _)| views.is_up(*node));
    !down.is_empty() && up.len() <= down.len()
}

/// Keeps [`Views::isolation`] up to date, and logs its changes. Never returns.
pub async fn watch(views: &Views) {
    let mut isolated_ms = 0;
    loop {
        sleep(Duration::from_millis(ISOLATION_CHECK_MS)).await;
        isolated_ms = if is_isolated(views) { isolated_ms + ISOLATION_CHECK_MS } else { 0 };
        if isolated_ms > 0 {
            // Readers that already wait for an election must learn that they need another broker.
            for view in views.all().iter().filter(|view| view.state().leader.is_none()) {
                view.watching().for_each(|shard| view.wake(shard));
            }
        }
        let lasting = isolated_ms >= ISOLATION_UNREADY_MS;
        match (views.isolation.0.swap(lasting, Ordering::Relaxed), lasting) {
            (false, true) => tracing::warn!("{PROBLEM}"),
            (true, false) => tracing::info!("this broker can reach a majority of the cluster again"),
            _ => {}
        }
    }
}
