//! Detects that this broker cannot reach a majority of the control partition's voters.
//!
//! The test uses the liveness of brokers and not the leader of the control partition, so an election never counts.

use std::sync::atomic::{AtomicU64, Ordering};

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_broker_node::demotion::limits::STEP_MS;

use crate::limits::ISOLATION_UNREADY_MS;
use crate::views::Views;

const PROBLEM: &str = "this broker cannot reach a majority of the cluster: check that the other brokers are running, and the \
                       network between the addresses in peer.listen";

/// For how many milliseconds the broker has been isolated.
#[derive(Debug, Default)]
pub struct Isolation(AtomicU64);

impl Isolation {
    /// Why the broker is not ready; `None` unless it has been isolated for [`ISOLATION_UNREADY_MS`].
    pub fn problem(&self) -> Option<String> {
        (self.0.load(Ordering::Relaxed) >= ISOLATION_UNREADY_MS).then(|| PROBLEM.to_owned())
    }

    /// Called at each step of the monitor.
    pub(crate) fn note(&self, is_isolated: bool) {
        let before_ms = self.0.load(Ordering::Relaxed);
        let isolated_ms = if is_isolated { before_ms + STEP_MS } else { 0 };
        self.0.store(isolated_ms, Ordering::Relaxed);
        match (before_ms >= ISOLATION_UNREADY_MS, isolated_ms >= ISOLATION_UNREADY_MS) {
            (false, true) => tracing::warn!("{PROBLEM}"),
            (true, false) => tracing::info!("this broker can reach a majority of the cluster again"),
            _ => {}
        }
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
