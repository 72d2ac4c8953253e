//! Asks other brokers for members of the cluster that joined while this one was away.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::{NodeId, ShardId};
use caudal_broker_runtime::net::tls::Tls;
use caudal_broker_runtime::views::Views;
use caudal_proto::{methods, v1};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::timeout;

use crate::limits::QUERY_MS;
use crate::remote::{Connections, decode};

/// The members that this broker does not know, with the addresses of their peer listeners. The first broker that knows any
/// decides.
pub async fn newcomers(views: &Views, cluster: &str, tls: &Arc<Tls>) -> BTreeMap<NodeId, String> {
    let catalog = views.catalog();
    let (connections, call) = (Connections::new(tls), methods::DESCRIBE_CLUSTER.call(Default::default()));
    let mut calls: FuturesUnordered<_> = catalog
        .members()
        .filter(|member| Some(member.id) != views.node())
        .map(|member| {
            timeout(
                Duration::from_millis(QUERY_MS),
                connections.send(member, ShardId(0), &call, Default::default()),
            )
        })
        .collect();
    while let Some(response) = calls.next().await {
        let Ok(Ok(told)) = response.map(|it| decode::<v1::DescribeClusterResponse>(it?)) else { continue };
        let nodes = told.nodes.into_iter().map(|known| (NodeId(known.node_id), known.peer_address));
        let unheard = nodes.filter(|(node, address)| catalog.member(*node).is_none() && !address.is_empty());
        let unheard: BTreeMap<_, _> = unheard.collect();
        if told.cluster_id == cluster && !unheard.is_empty() {
            return unheard;
        }
    }
    BTreeMap::new()
}
