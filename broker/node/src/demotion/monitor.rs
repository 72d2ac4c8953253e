//! Decides whether this broker is demoted, and why.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_base::ids::NodeId;
use caudal_proto::peer::PeerHealth;

use super::cluster_view::{ClusterView, Ends, ends};
use super::limits::{BLOCKED_MS, FRESH_REPORT_MS, LASTING_MS, NO_CONTROLLER_MS, STEP_MS, WINDOW_MS};
use super::link::{Link, combine_slow_probes};
use super::quiet_period::QuietPeriod;
use super::staleness::Staleness;
use super::{Assessment, DemotionCause, HealthReport, LinkFault, Observation, Standing, Symptoms, Verdict};

/// One for each broker. It runs outside the shards, so that it works while they are blocked.
#[derive(Debug, Default)]
pub struct Monitor {
    links: BTreeMap<NodeId, Link>,
    history: History,
    report: Option<HealthReport>,
}

/// What the decision remembers between steps.
#[derive(Debug, Default)]
struct History {
    /// It advances with the steps, so that a suspended process blames neither its links nor its shards.
    now_ms: u64,
    /// Rises while a link has a fault, and falls otherwise.
    faulty_ms: BTreeMap<Ends, u64>,
    /// Each shard's ticks, and when they last changed.
    shard_ticks: Vec<(u64, u64)>,
    /// When this broker or another last knew a controller.
    controller_ms: u64,
    staleness: Staleness,
    quiet_period: QuietPeriod,
    own: Standing,
}

impl Monitor {
    /// What to send with probes and their responses; `None` before the first step.
    pub fn report(&self) -> Option<HealthReport> {
        self.report.clone()
    }

    /// Called when a small probe or its response arrives.
    pub fn hear(&mut self, from: NodeId, report: Option<HealthReport>) {
        if let Some(link) = self.links.get_mut(&from) {
            link.hear(self.history.now_ms, report);
        }
    }

    /// Called when another broker's large probe arrives.
    pub fn note_large_probe(&mut self, from: NodeId) {
        if let Some(link) = self.links.get_mut(&from) {
            link.has_received_large_probe = true;
        }
    }

    /// Called when a probe of this broker has got its response.
    pub fn note_round_trip(&mut self, to: NodeId, took_ms: u64, is_large: bool) {
        if let Some(link) = self.links.get_mut(&to) {
            link.note_round_trip(self.history.now_ms, took_ms, is_large);
        }
    }

    /// Called every [`STEP_MS`].
    pub fn step(&mut self, observed: &Observation) -> Assessment {
        assert!(!observed.peers.contains(&observed.node));
        self.history.now_ms += STEP_MS;
        self.links.retain(|node, _| observed.peers.contains(node));
        let is_overloaded = observed.any_shard(|shard| shard.is_overloaded);
        for node in &observed.peers {
            self.links.entry(*node).or_default().excuse_overload(is_overloaded);
        }
        combine_slow_probes(&mut self.links, self.history.now_ms);

        let assessment = self.history.assess(observed, &self.links);
        self.report = Some(self.build_report(observed));
        assessment
    }

    fn build_report(&self, observed: &Observation) -> HealthReport {
        let mut report = HealthReport {
            own: Some(self.history.own),
            controller: observed.controller.map_or(0, |node| node.0),
            revision: observed.revision,
            is_overloaded: observed.any_shard(|shard| shard.is_overloaded),
            has_slow_syncs: observed.any_shard(|shard| shard.has_slow_syncs),
            unresolved: observed.unresolved.iter().map(|node| node.0).collect(),
            ..HealthReport::default()
        };
        for (node, link) in &self.links {
            let fault = link.fault(self.history.now_ms);
            if fault == LinkFault::Unspecified {
                report.reachable.push(node.0);
            }
            if fault != LinkFault::Unspecified || link.standing() != Standing::default() {
                report.peers.push(PeerHealth {
                    node_id: node.0,
                    fault: fault.into(),
                    standing: Some(link.standing()),
                });
            }
        }
        report
    }
}

impl History {
    fn assess(&mut self, observed: &Observation, links: &BTreeMap<NodeId, Link>) -> Assessment {
        // Collect the evidence.
        let view = ClusterView::new(observed.node, links, self.now_ms, FRESH_REPORT_MS);
        let lasting = self.lasting_faults(&view);
        let is_blocked = self.has_blocked_shard(&observed.shards);
        // A controller that has just crashed looks like a brief fault, and a slow link still delivers changes.
        let to_controller = view.controller().and_then(|node| lasting.get(&ends(observed.node, node)));
        let is_cut_off = to_controller.is_some_and(|fault| *fault != LinkFault::Slow);
        let is_stale =
            self.staleness.update(self.now_ms, observed.revision, &view, is_cut_off) && observed.may_withdraw;
        let symptom =
            if is_blocked { Some(DemotionCause::DiskHung) } else { self.symptom(observed, &view, &lasting) };

        // Withdraw only while others can take over. A stale broker must not serve even if they cannot.
        let successors = self.find_successors(observed, symptom, &view, links);
        let is_withdrawn = is_stale || !successors.is_empty();
        let (cause, is_recovering) = match self.quiet_period.cause(self.now_ms) {
            _ if observed.peers.is_empty() => (DemotionCause::Unspecified, false),
            _ if is_blocked => (DemotionCause::DiskHung, false),
            _ if is_stale => (DemotionCause::StaleMetadata, false),
            Some(cause) if is_withdrawn => (cause, symptom.is_none()),
            _ => observed.local_cause(),
        };
        self.own = Standing {
            cause: cause.into(),
            is_recovering,
            is_withdrawn,
            never_withdraws: !observed.may_withdraw,
        };

        // Deletions wait for the controller, unless waiting would fill the disk.
        if observed.controller.or(view.controller()).is_some() {
            self.controller_ms = self.now_ms;
        }
        let waives_confirmation = (observed.is_disk_nearly_full || observed.is_disk_full)
            && self.now_ms - self.controller_ms >= NO_CONTROLLER_MS
            && !self.staleness.is_behind();

        let settled_peers = self.settled_peers(observed, &view, links);
        let unresolved = view.unresolved(&observed.unresolved);
        let mut others = view.running;
        others.retain(|_, standing| standing.cause() != DemotionCause::Unspecified);
        let verdict = Verdict {
            is_withdrawn,
            successors,
            is_stale,
            waives_confirmation,
            is_disk_full: observed.is_disk_full,
        };
        Assessment { verdict, own: self.own, others, links: lasting, unresolved, settled_peers }
    }

    fn settled_peers(
        &self,
        observed: &Observation,
        view: &ClusterView<'_>,
        links: &BTreeMap<NodeId, Link>,
    ) -> BTreeSet<NodeId> {
        // Just after the start, a broker that is not heard may still turn up in the first report.
        let knows_who_runs = !view.reports.is_empty() || self.now_ms >= WINDOW_MS;
        let mut settled = BTreeSet::new();
        for (node, link) in links {
            let is_settled = if view.running.contains_key(node) {
                // A slow link still carries a quorum.
                let fault = view.faults.get(&ends(observed.node, *node));
                link.is_proven() && fault.is_none_or(|fault| *fault == LinkFault::Slow)
            } else {
                knows_who_runs
            };
            if is_settled {
                settled.insert(*node);
            }
        }
        settled
    }

    /// Empty unless this broker withdraws.
    fn find_successors(
        &mut self,
        observed: &Observation,
        symptom: Option<DemotionCause>,
        view: &ClusterView<'_>,
        links: &BTreeMap<NodeId, Link>,
    ) -> BTreeSet<NodeId> {
        if !observed.may_withdraw || symptom.or(self.quiet_period.cause(self.now_ms)).is_none() {
            return BTreeSet::new();
        }
        let own = Standing { is_recovering: symptom.is_none(), ..self.own };
        let mut successors = view.successors(own);
        if successors.is_empty() && own.is_withdrawn && view.reports.is_empty() {
            // A broker that loses packets also misses reports, which is no reason to return.
            successors = ClusterView::new(observed.node, links, self.now_ms, WINDOW_MS).successors(own);
        }
        if let Some(cause) = symptom.filter(|_| !successors.is_empty()) {
            self.quiet_period.restart(self.now_ms, cause);
        }
        successors
    }

    /// Why the other brokers would serve clients better than this one.
    fn symptom(
        &self,
        observed: &Observation,
        view: &ClusterView<'_>,
        lasting: &BTreeMap<Ends, LinkFault>,
    ) -> Option<DemotionCause> {
        let others_keep_up = view.most_lack(|report| report.is_overloaded);
        let was_starved = self.quiet_period.cause(self.now_ms) == Some(DemotionCause::Starved);
        if others_keep_up
            && observed.any_shard(|shard| shard.is_starved || (was_starved && shard.is_overloaded))
        {
            return Some(DemotionCause::Starved);
        }

        let controller = observed.controller.or(view.controller());
        for &(one, other) in lasting.keys() {
            let peer = if one == observed.node { other } else { one };
            let is_own = one == observed.node || other == observed.node;
            if is_own && view.must_yield_to(peer, self.own, controller) {
                return Some(DemotionCause::BrokenLink);
            }
        }

        // If the followers would sync entries quickly, the entries do not reach them.
        let others_sync = view.most_lack(|report| report.has_slow_syncs);
        let is_slow = others_keep_up && others_sync && observed.any_shard(|shard| shard.has_slow_commits);
        is_slow.then_some(DemotionCause::SlowReplication)
    }

    fn lasting_faults(&mut self, view: &ClusterView<'_>) -> BTreeMap<Ends, LinkFault> {
        self.faulty_ms.retain(|ends, faulty_ms| {
            if !view.faults.contains_key(ends) {
                *faulty_ms = faulty_ms.saturating_sub(2 * STEP_MS);
            }
            *faulty_ms > 0
        });
        let mut lasting = BTreeMap::new();
        for (ends, fault) in &view.faults {
            let faulty_ms = self.faulty_ms.entry(*ends).or_default();
            *faulty_ms = (*faulty_ms + STEP_MS).min(2 * LASTING_MS);
            if *faulty_ms > LASTING_MS {
                lasting.insert(*ends, *fault);
            }
        }
        lasting
    }

    fn has_blocked_shard(&mut self, shards: &[Symptoms]) -> bool {
        self.shard_ticks.resize(shards.len(), (0, self.now_ms));
        for (shard, seen) in shards.iter().zip(&mut self.shard_ticks) {
            // A shard that is still starting has no work to give up.
            if shard.ticks != seen.0 || shard.ticks == 0 {
                *seen = (shard.ticks, self.now_ms);
            }
        }
        self.shard_ticks.iter().any(|(_, changed_ms)| self.now_ms - changed_ms >= BLOCKED_MS)
    }
}

impl Observation {
    pub fn any_shard(&self, has_symptom: impl Fn(&Symptoms) -> bool) -> bool {
        self.shards.iter().any(has_symptom)
    }

    /// The causes on which partitions and listeners act by themselves, and whether the cause has already ended.
    fn local_cause(&self) -> (DemotionCause, bool) {
        if self.is_isolated {
            (DemotionCause::Isolated, false)
        } else if self.any_shard(|shard| shard.is_disk_stalled) {
            (DemotionCause::DiskStalled, false)
        } else if self.is_disk_full {
            (DemotionCause::DiskFull, false)
        } else if self.any_shard(|shard| shard.is_clock_apart) {
            (DemotionCause::ClockApart, false)
        } else if self.any_shard(|shard| shard.was_disk_stalled) {
            (DemotionCause::DiskStalled, true)
        } else {
            (DemotionCause::Unspecified, false)
        }
    }
}
