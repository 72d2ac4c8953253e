//! Asks other brokers for members of the cluster that joined while this one was away.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::NodeId;
use caudal_broker_runtime::tls::Tls;
use caudal_broker_runtime::views::Views;
use caudal_proto::v1;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::transport::Channel;

use super::channels::Channels;
use super::forward;
use crate::limits::{FORWARD_CONNECT_MS, MEMBERS_TOLD_MS};

/// The members that this broker does not know, with the addresses of their peer listeners. The first broker that knows any
/// decides.
pub async fn newcomers(views: &Views, cluster: &str, tls: &Arc<Tls>) -> BTreeMap<NodeId, String> {
    let catalog = views.catalog();
    let channels = Channels::new(Arc::clone(tls));
    let mut asking = JoinSet::new();
    for member in catalog.members().filter(|member| Some(member.id) != views.node()) {
        if let Ok(channel) = channels.to(member) {
            asking.spawn(members(channel));
        }
    }
    while let Some(told) = asking.join_next().await {
        // A task that panicked has no answer.
        let Ok(Some(told)) = told else { continue };
        let nodes = told.nodes.into_iter().map(|known| (NodeId(known.node_id), known.peer_address));
        let unheard = nodes.filter(|(node, address)| catalog.member(*node).is_none() && !address.is_empty());
        let unheard: BTreeMap<_, _> = unheard.collect();
        if told.cluster_id == cluster && !unheard.is_empty() {
            return unheard;
        }
    }
    BTreeMap::new()
}

/// The cluster as another broker describes it.
async fn members(channel: Channel) -> Option<v1::DescribeClusterResponse> {
    let (mut there, wait) =
        (forward::cluster(channel), Duration::from_millis(FORWARD_CONNECT_MS + MEMBERS_TOLD_MS));
    let told = timeout(wait, there.describe_cluster(v1::DescribeClusterRequest {})).await.ok()?;
    told.ok().map(tonic::Response::into_inner)
}
