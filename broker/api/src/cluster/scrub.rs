//! `Scrub`: how far this broker and the others have read their disks for damage.

use std::time::Duration;

use caudal_broker_base::ids::NodeId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_runtime::scrub::Progress;
use caudal_proto::v1;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::{Code, Request};

use super::forward;
use crate::RequestContext;
use crate::limits::GROUP_PLACES_WAIT_MS;

impl RequestContext {
    /// The progress of the scrub, after starting a round if the request says so.
    ///
    /// # Errors
    /// The caller lacks the permission on the cluster.
    pub async fn scrub(&self, request: v1::ScrubRequest) -> Result<v1::ScrubResponse, Refusal> {
        let v1::ScrubRequest { begin, own } = request;
        self.check(Right::cluster(if begin { Operation::Alter } else { Operation::Describe }))?;
        let mut nodes = vec![here(self, begin)];
        if !own {
            nodes.extend(elsewhere(self, begin).await);
            nodes.sort_by_key(|node| node.node_id);
        }
        Ok(v1::ScrubResponse { nodes })
    }
}

/// The scrub of this broker; `begin` starts a new round.
fn here(context: &RequestContext, begin: bool) -> v1::NodeScrub {
    if begin {
        context.views.scrub.ask();
    }
    let Progress { runs, asked, bytes, damaged, .. } = context.views.scrub.progress();
    let logs = context.views.all();
    let sizes = logs.iter().filter_map(|view| view.reader()).map(|reader| reader.bytes());
    v1::NodeScrub {
        node_id: context.node(),
        runs,
        asked,
        bytes_read: bytes,
        bytes_total: sizes.sum(),
        damaged,
        error: String::new(),
    }
}

/// The scrub of all other brokers.
async fn elsewhere(context: &RequestContext, begin: bool) -> Vec<v1::NodeScrub> {
    let others = context.views.catalog().members().map(|member| member.id).collect::<Vec<_>>();
    let mut asking = JoinSet::new();
    for node in others.into_iter().filter(|node| Some(*node) != context.views.node()) {
        let context = context.clone();
        asking.spawn(async move {
            let silent = |error| v1::NodeScrub { node_id: node.0, error, ..v1::NodeScrub::default() };
            there(&context, node, begin).await.unwrap_or_else(silent)
        });
    }
    asking.join_all().await
}

async fn there(context: &RequestContext, node: NodeId, begin: bool) -> Result<v1::NodeScrub, String> {
    let silent = || "it does not respond".to_owned();
    let channel = context.channel(node).ok().filter(|_| context.views.is_up(node)).ok_or_else(silent)?;
    let mut other = forward::cluster(channel);
    let asking = other.scrub(Request::new(v1::ScrubRequest { begin, own: true }));
    match timeout(Duration::from_millis(GROUP_PLACES_WAIT_MS), asking).await {
        Ok(Ok(answer)) => answer.into_inner().nodes.pop().ok_or_else(silent),
        Ok(Err(status)) if status.code() == Code::Unimplemented => {
            Err("its release does not support scrubbing".to_owned())
        }
        Ok(Err(status)) => Err(status.message().to_owned()),
        Err(_) => Err(silent()),
    }
}
