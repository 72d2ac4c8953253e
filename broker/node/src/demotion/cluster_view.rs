//! Combines this broker's links with the reports of the others, to tell a broken link from a dead broker.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_base::ids::NodeId;

use super::link::Link;
use super::{DemotionCause, HealthReport, LinkFault, Standing};

/// The ends of a link, the lower id first.
pub(super) type Ends = (NodeId, NodeId);

pub(super) fn ends(one: NodeId, other: NodeId) -> Ends {
    (one.min(other), one.max(other))
}

#[derive(Default)]
pub(super) struct ClusterView<'a> {
    here: NodeId,
    pub(super) reports: BTreeMap<NodeId, &'a HealthReport>,
    /// The other brokers that this one or a third one hears.
    pub(super) running: BTreeMap<NodeId, Standing>,
    /// The faults between running brokers, each as its more pessimistic end sees it.
    pub(super) faults: BTreeMap<Ends, LinkFault>,
}

impl<'a> ClusterView<'a> {
    /// Ignores what is older than `max_age_ms`.
    pub(super) fn new(here: NodeId, links: &'a BTreeMap<NodeId, Link>, now_ms: u64, max_age_ms: u64) -> Self {
        let mut view = ClusterView { here, ..ClusterView::default() };
        let mut heard = Vec::new();
        for (node, link) in links {
            view.note_fault(here, *node, link.fault(now_ms));
            if let Some(heard_ms) = link.heard_ms.filter(|heard_ms| now_ms - heard_ms <= max_age_ms) {
                heard.push((heard_ms, *node, link));
            }
        }

        // Newer reports overwrite older ones.
        heard.sort_by_key(|(heard_ms, node, _)| (*heard_ms, *node));
        for (_, node, link) in &heard {
            view.running.insert(*node, link.standing());
            let Some(report) = &link.report else { continue };
            view.reports.insert(*node, report);
            view.running.extend(report.reachable.iter().map(|id| (NodeId(*id), Standing::default())));
            for peer in &report.peers {
                view.note_fault(*node, NodeId(peer.node_id), peer.fault());
                if peer.fault() != LinkFault::Silent {
                    view.running.insert(NodeId(peer.node_id), peer.standing.unwrap_or_default());
                }
            }
        }
        // A broker that is still heard speaks for itself.
        for (_, node, link) in heard.iter().filter(|(.., link)| link.fault(now_ms) != LinkFault::Silent) {
            view.running.insert(*node, link.standing());
        }

        view.running.retain(|node, _| links.contains_key(node));
        let is_running = |node: &NodeId| *node == here || view.running.contains_key(node);
        view.faults.retain(|(one, other), _| is_running(one) && is_running(other));
        view
    }

    fn note_fault(&mut self, one: NodeId, other: NodeId, fault: LinkFault) {
        if fault != LinkFault::Unspecified {
            let worst = self.faults.entry(ends(one, other)).or_insert(fault);
            *worst = fault.max(*worst);
        }
    }

    /// The controller according to the others.
    pub(super) fn controller(&self) -> Option<NodeId> {
        self.reports.values().find(|report| report.controller != 0).map(|report| NodeId(report.controller))
    }

    /// Each broker that cannot look up another one's name, with that one. `own` are those that this broker cannot look up.
    pub(super) fn unresolved(&self, own: &BTreeSet<NodeId>) -> BTreeSet<(NodeId, NodeId)> {
        let mut pairs: BTreeSet<_> = own.iter().map(|to| (self.here, *to)).collect();
        for (from, report) in &self.reports {
            pairs.extend(report.unresolved.iter().map(|to| (*from, NodeId(*to))));
        }
        pairs
    }

    /// Whether most of the other brokers report that they do not have a symptom. If they have it too, they would do no better.
    pub(super) fn most_lack(&self, has_symptom: impl Fn(&HealthReport) -> bool) -> bool {
        2 * self.reports.values().filter(|report| !has_symptom(report)).count() > self.running.len()
    }

    /// Whether this broker is the end of a faulty link that withdraws. Both ends apply the same rule.
    pub(super) fn must_yield_to(&self, other: NodeId, own: Standing, controller: Option<NodeId>) -> bool {
        let blame = |node: NodeId, standing: Standing| {
            let faults = self.faults.keys().filter(|(one, other)| *one == node || *other == node).count();
            (!standing.never_withdraws, standing.is_withdrawn, faults, Some(node) != controller, node)
        };
        self.running.get(&other).is_some_and(|theirs| blame(self.here, own) > blame(other, *theirs))
    }

    /// The brokers that can take over from this one. Empty unless they are a majority of the running brokers.
    pub(super) fn successors(&self, own: Standing) -> BTreeSet<NodeId> {
        // If too many brokers want to withdraw, those with the weakest claim keep working.
        let claim = |node: NodeId, standing: Standing| (!standing.is_recovering, standing.is_withdrawn, node);
        let is_able = |node: NodeId| {
            self.running.get(&node).is_some_and(|theirs| {
                let stays_away = theirs.is_withdrawn && claim(node, *theirs) > claim(self.here, own);
                !stays_away && !is_disabled(*theirs)
            })
        };

        // A successor needs a working link to another one.
        let mut successors = BTreeSet::new();
        for (node, report) in self.reports.iter().filter(|(node, _)| is_able(**node)) {
            for other in report.reachable.iter().copied().map(NodeId) {
                if is_able(other) && !self.faults.contains_key(&ends(*node, other)) {
                    successors.extend([*node, other]);
                }
            }
        }
        assert!(!successors.contains(&self.here));
        let is_majority = 2 * successors.len() > self.running.len() + 1;
        if is_majority { successors } else { BTreeSet::new() }
    }
}

/// Whether a broker could not serve writes even if it had to.
fn is_disabled(standing: Standing) -> bool {
    use DemotionCause::{DiskFull, DiskHung, DiskStalled, StaleMetadata};
    !standing.is_recovering && matches!(standing.cause(), DiskFull | DiskHung | DiskStalled | StaleMetadata)
}
