//! `Scrub`: how far this broker and the others have read their disks for damage.

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_runtime::views::scrub::Progress;
use caudal_proto::{methods, v1};

use crate::RequestContext;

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
            let request = v1::ScrubRequest { begin, own: true };
            for (node, response) in self.as_broker().query_others(methods::SCRUB, &request, |_| true).await {
                match response.map_err(|failed| self.why_missing(node, &failed)) {
                    Ok(response) => nodes.extend(response.nodes),
                    Err(error) => nodes.push(v1::NodeScrub { node_id: node.0, error, ..Default::default() }),
                }
            }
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
    let Progress { runs, asked, bytes, damaged, unreadable, .. } = context.views.scrub.progress();
    let error = match unreadable {
        0 => String::new(),
        _ => format!(
            "cannot read {unreadable} of its files: the broker's log names the partitions and the errors"
        ),
    };
    let logs = context.views.all();
    let sizes = logs.iter().filter_map(|view| view.reader()).map(|reader| reader.bytes());
    v1::NodeScrub {
        node_id: context.node(),
        runs,
        asked,
        bytes_read: bytes,
        bytes_total: sizes.sum(),
        damaged,
        error,
    }
}
