//! The steps of a graceful shutdown that need a broker which still serves. Each has a time limit.
//!
//! Afterwards no write is in flight here: neither a client's, nor one that another broker relays to a replicated partition. So
//! closing the connections leaves no outcome unknown, and a retry duplicates nothing.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use crate::limits::{DRAIN_MS, FINISH_WRITES_MS, HANDOVER_CHECK_MS, HANDOVER_MS, HANDOVER_NEWS_MS};
use crate::runtime::lifecycle::Lifecycle;
use crate::runtime::mail::handle::Handle;
use crate::runtime::views::Views;
use crate::runtime::views::partition_view::PartitionView;

pub(super) async fn run(life: &Lifecycle, views: &Views, shards: &Handle) {
    // `Consume` streams commit and leave first. Meanwhile the broker serves everything else, so they delay nobody.
    let _ = timeout(Duration::from_millis(DRAIN_MS), life.drain()).await;

    // The shards try again for the remaining partitions when they stop.
    let _ = timeout(Duration::from_millis(HANDOVER_MS), hand_over_all(views, shards)).await;

    if timeout(Duration::from_millis(FINISH_WRITES_MS), life.finish_writes()).await.is_err() {
        tracing::warn!("shutting down with unfinished writes: a retry may duplicate records that have no id");
    }
}

async fn hand_over_all(views: &Views, shards: &Handle) {
    let led: Vec<Arc<PartitionView>> = views.all().into_iter().filter(|view| view.state().ready).collect();
    let handovers = join_all(led.iter().map(|view| hand_over(view, views, shards))).await;
    if handovers.contains(&true) {
        sleep(Duration::from_millis(HANDOVER_NEWS_MS)).await;
    }
}

/// Waits until the partition has a new leader. Returns `false` at once if no other replica can take over.
async fn hand_over(view: &PartitionView, views: &Views, shards: &Handle) -> bool {
    let before = view.state();
    let catalog = views.catalog();
    for &node in before.replicas.iter().filter(|node| Some(**node) != views.node()) {
        let should_lead = catalog.member(node).is_some_and(|member| member.takes_replicas());
        if !should_lead || shards.transfer(view.id, node).await.is_err() {
            continue;
        }

        let has_new_leader = || {
            let state = view.state();
            state.epoch > before.epoch && state.leader.is_some()
        };
        while !has_new_leader() && !view.is_gone() {
            sleep(Duration::from_millis(HANDOVER_CHECK_MS)).await;
        }
        return true;
    }
    false
}
