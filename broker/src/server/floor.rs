//! Brings the cluster of an old release to the oldest format level at which this release works (ADR 99).

use std::time::Duration;

use caudal_proto::peer::Hello;
use futures_util::future::join_all;
use tokio::time::sleep;

use crate::ids::NodeId;
use crate::limits::FLOOR_CHECK_MS;
use crate::runtime::mail::handle::Handle;
use crate::runtime::net::peers::{Directory, QuestionConnection};
use crate::runtime::views::Views;
use crate::state::{FLOOR_LEVEL, Reply, Request};

/// The cluster is below the floor, and one of its brokers still runs an older release.
#[derive(Debug, thiserror::Error)]
#[error(
    "the cluster uses format level {level}, but node {node} is running an older release, and a rolling upgrade needs \
     level {FLOOR_LEVEL}: stop all brokers, install this release on each, and start them. The format of the data is \
     unchanged, so you can also install the previous release here again; with 0.8.0, `caudal cluster upgrade` then \
     activates that level without downtime"
)]
pub struct MixedReleases {
    level: u32,
    node: NodeId,
}

/// Returns once the cluster has reached the floor. If this broker is the controller, it activates that level.
///
/// # Errors
/// The cluster is below the floor, and an older broker is running.
pub(super) async fn reach(
    directory: &Directory,
    views: &Views,
    control: &Handle,
) -> Result<(), MixedReleases> {
    loop {
        // These come first, because a catalog that is still being replayed passes through old levels.
        let is_current = views.topics_are_known();
        let is_controller = views.leads_control();
        let level = views.catalog().level_in_use();
        if level >= FLOOR_LEVEL {
            return Ok(());
        }

        // Without a level, the cluster has not been founded yet, or this broker has just joined it.
        if level > 0 {
            let older = older_brokers(directory).await;
            // The catalog may never become current among brokers whose connections are refused.
            if let Some(hello) = older.iter().find(|hello| is_current || !hello.accepts_probes) {
                return Err(MixedReleases { level, node: NodeId(hello.node_id) });
            }
            if is_controller && older.is_empty() && activate(control).await {
                return Ok(());
            }
        }
        sleep(Duration::from_millis(FLOOR_CHECK_MS)).await;
    }
}

/// The hellos of the members that respond, and name no release. A broker that does not respond counts as absent.
async fn older_brokers(directory: &Directory) -> Vec<Hello> {
    let membership = directory.membership();
    let others = membership.nodes.iter().filter(|(node, _)| Some(**node) != membership.node);
    let greetings = others.map(|(_, contact)| QuestionConnection::begin(&contact.address, directory));
    let connections = join_all(greetings).await;

    let is_member =
        |hello: &Hello| membership.cluster.is_some_and(|own| hello.cluster_id == own.as_bytes()[..]);
    let hellos = connections.iter().flatten().map(QuestionConnection::hello);
    hellos.filter(|hello| is_member(hello) && hello.release.is_empty()).cloned().collect()
}

/// Returns whether the level is active. It is not if this broker has ceased to be the controller.
async fn activate(control: &Handle) -> bool {
    // This comes first, because the broker can be ready, or killed, before the reply arrives.
    tracing::warn!(
        "activating format level {FLOOR_LEVEL}, after which the cluster cannot be rolled back to a release before 0.4.0"
    );
    matches!(control.control(Request::RaiseFloor).await, Ok(Reply::Done(Ok(()))))
}
