//! Health's lines about demoted brokers and broken links. Every broker knows those of the whole cluster from its probes.

use caudal_broker_base::ids::NodeId;
use caudal_broker_node::demotion::{DemotionCause, LinkFault};
use caudal_broker_runtime::health::demotion::explain;
use caudal_proto::v1;

use crate::RequestContext;

pub(super) fn report(context: &RequestContext, response: &mut v1::ListProblemsResponse) {
    let assessment = context.views.demotion.assessment();
    let here = NodeId(context.node());
    let problem = |node: NodeId, kind: &str, subject, text| v1::Problem {
        node_id: node.0,
        kind: kind.to_owned(),
        subject,
        text,
    };

    for (&(one, other), fault) in &assessment.links {
        let unresolved =
            [(one, other), (other, one)].into_iter().find(|it| assessment.unresolved.contains(it));
        let lookup = unresolved.map(|(from, to)| {
            format!("the name lookup of node {to} fails on node {from}: check DNS there; its log has the name and the error")
        });
        let what = match fault {
            LinkFault::Slow => {
                "their messages are often delayed: check for packet loss, a saturated network or a lack of CPU time"
            }
            LinkFault::DropsLargePackets => {
                "large packets do not pass between them, or only one can connect to the other: check firewalls, outdated DNS \
                 records, the MTU, packet loss and bandwidth"
            }
            _ => {
                "they cannot reach each other: check firewalls and routes between their peer addresses, in both directions"
            }
        };
        let what = lookup.as_deref().unwrap_or(what);
        let text = format!("node {one} and node {other} are running, but {what}");
        let subject = format!("the link to node {other}");
        if *fault == LinkFault::Slow {
            response.warnings.push(problem(one, "link-slow", subject, text));
        } else {
            response.problems.push(problem(one, "link-broken", subject, text));
        }
    }

    for (node, standing) in assessment.others.iter().chain([(&here, &assessment.own)]) {
        let Some(text) = explain(*standing) else { continue };
        // The other causes are problems under their own names.
        let is_serious = standing.is_withdrawn || standing.cause() == DemotionCause::DiskHung;
        let list = if is_serious && !standing.is_recovering {
            &mut response.problems
        } else {
            &mut response.warnings
        };
        list.push(problem(*node, "demoted", String::new(), text));
    }

    if assessment.own.is_withdrawn && !assessment.own.is_recovering {
        let text = "this demoted broker responded, and cannot judge the other brokers' partitions: ask another broker for them";
        response.warnings.push(problem(here, "partial-view", String::new(), text.to_owned()));
    }
}
