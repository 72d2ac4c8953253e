//! Notices that a broker's disk was reverted to an older state. Such a disk is intact, so only the other brokers reveal it.

use std::time::Duration;

use crate::ids::{NodeId, PartitionId};
use crate::limits::{OUTDATED_CHECKS, STRANGER_CHECK_MS};
use crate::node::CONTROL_LOST_END;
use crate::node::limits::CONTROL_VOTERS;
use crate::runtime::net::peers::Transport;
use crate::runtime::views::Views;

/// Returns when the replica of the control partition has closed because it lacks acknowledged entries. Only a start replaces it.
pub(super) async fn watch(views: &Views) {
    let mut changes = views.changes();
    let has_lost_end = || {
        let state = views.partition(PartitionId::CONTROL).map(|view| view.state());
        state.is_some_and(|state| state.closed.as_deref() == Some(CONTROL_LOST_END))
    };
    while !has_lost_end() {
        changes.changed().await.expect("invariant: the views own the sender");
    }
}

/// Returns a member that proves the directory to be from the time when this broker was the sole voter. It then elects itself, no
/// leader corrects it, and it would acknowledge writes apart from its cluster. But a sole voter has assigned every node id.
pub(super) async fn watch_sole_voter(transport: &Transport, views: &Views) -> NodeId {
    let mut checks = 0;
    loop {
        tokio::time::sleep(Duration::from_millis(STRANGER_CHECK_MS)).await;
        let (is_controller, catalog) = (views.leads_control(), views.catalog());
        let is_sole_voter = is_controller && catalog.members().len() < CONTROL_VOTERS;
        let later =
            transport.last_unknown_member().filter(|node| is_sole_voter && *node >= catalog.next_node());
        checks = if later.is_some() { checks + 1 } else { 0 };
        if let Some(node) = later.filter(|_| checks >= OUTDATED_CHECKS) {
            return node;
        }
    }
}
