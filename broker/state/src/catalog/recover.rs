//! Replicas that lost synced entries. As long as a partition has a majority, they are replaced. Without one, an operator can
//! let it go on with what is left.

use std::collections::BTreeSet;

use caudal_broker_base::ids::{NodeId, Offset, PartitionId, ReplicaId, Term, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{Epoch, Voters};

use super::bounds::REPLICA_COUNTS;
use super::{Catalog, Delta, skip_terms};
use crate::balancing::MoveReason;
use crate::level::LENDERS_LEVEL;
use crate::limits::{RECOVERY_OFFSETS_LEFT_OUT, TIERED_RECOVERY_GAP};
use crate::recovery::{
    Condition, Evidence, Recovery, RecoverySpec, RemoteConflict, ReplicaReport, SuccessorReplica, Survivor,
};
use crate::topic::{PartitionPlacement, Topic};

impl Catalog {
    /// Gives a partition a new replica in place of a lost one, on the same broker. The partition's leader makes it a voter, as
    /// in any move. Has no effect if the old replica is no longer in the placement.
    pub(super) fn replace(&mut self, id: PartitionId, old: ReplicaId, deltas: &mut Vec<Delta>) {
        if id == PartitionId::CONTROL {
            return self.replace_control(old, deltas);
        }
        let Ok(placement) = self.placement(id) else { return };
        if !placement.wanted().iter().any(|(_, replica)| *replica == old) {
            return;
        }
        let new = self.new_replica();
        let renew = |pairs: &[(NodeId, ReplicaId)]| -> Vec<(NodeId, ReplicaId)> {
            let renewed = |(node, replica): &(NodeId, ReplicaId)| match *replica == old {
                true => (*node, new),
                false => (*node, *replica),
            };
            pairs.iter().map(renewed).collect()
        };
        let is_repair =
            self.records_move_reasons() && placement.replicas.iter().any(|(_, replica)| *replica == old);
        let replaced = PartitionPlacement {
            replicas: renew(&placement.replicas),
            moving: Some(renew(placement.wanted())),
            move_rate: placement.move_rate.filter(|_| !is_repair),
            reason: if is_repair { MoveReason::Repair } else { placement.reason },
            epoch: self.next_epoch(&placement),
            cancelled: renew(&placement.cancelled),
            moved: true,
            ..placement
        };
        self.place(vec![(id, replaced)], deltas);
    }

    /// Whether a replica that reports lost entries should be replaced.
    pub fn is_to_be_replaced(&self, id: PartitionId, replica: ReplicaId) -> bool {
        let Ok(placement) = self.placement(id) else { return false };
        let home = placement.wanted().iter().find(|(_, wanted)| *wanted == replica).map(|(node, _)| *node);
        // If its broker is being removed, the replica goes anyway, unless a move waits for it.
        let waited_for = placement.moving.is_some();
        home.and_then(|node| self.member(node)).is_some_and(|member| waited_for || !member.removing)
    }

    /// What recovering a partition would lose, and the command for it.
    ///
    /// # Errors
    /// A majority of its replicas is intact, or a broker that is up has not reported the state of its replica.
    pub fn plan_recovery(
        &self,
        topic: &str,
        partition: i32,
        evidence: &dyn Fn(PartitionId) -> Evidence,
    ) -> Result<(Recovery, RecoverySpec), Refusal> {
        let managed = self.topic(topic).filter(|found| found.id.is_managed());
        let found = managed.map_or_else(|| self.changeable(topic), |managed| Ok(&**managed))?;
        let id = PartitionId { topic: found.id, partition };
        let placement = self.placement(id)?;
        let named = format!("{topic}:{partition}");
        let mut evidence = evidence(id);
        if let Some(conflict) = evidence.conflict {
            return self.plan_adoption(found, (id, &placement), conflict, &evidence);
        }

        // The leader's report stands in for those that the replicas send once they are held.
        let before = replica_ids(&placement);
        evidence.missing.take_if(|report| !before.contains(&report.replica));
        evidence.reports.extend(evidence.missing.clone().filter(|_| evidence.leader.is_some()));

        // The report of a replica that a move has just deleted still shows which offsets and terms were used, but its log is gone.
        let ends = evidence.reports.iter().map(ReplicaReport::used_to);
        let known_end = ends.chain(evidence.told.map(|(_, end)| end)).fold(Offset(0), Offset::max);
        let terms = evidence.reports.iter().map(|report| report.term);
        let terms = terms.chain(evidence.told.map(|(term, _)| term));
        let term = skip_terms(terms.fold(placement.term_floor, Term::max));
        evidence.reports.retain(|report| before.contains(&report.replica));

        let replicas = self.survivors(&placement, &evidence, &named)?;
        let needs_sources = evidence.needs_sources();
        let best = evidence.best(needs_sources, placement.wanted());
        refuse_intact(&placement, &evidence, best, &named)?;
        if needs_sources && self.level_in_use() < LENDERS_LEVEL {
            let down = self.members().map(|member| member.id).filter(|node| evidence.down.contains(node));
            return Err(Refusal::RecoveryNeedsUpgrade { partition: named, without: down.collect() });
        }

        let to = self.recovered_on(&placement, &evidence, best.map(|best| best.replica));
        let Some(first) = to.first().copied() else {
            let why = format!("no reachable broker can take the replicas of {named}");
            return Err(Refusal::InvalidArgument { field: "partition".into(), why });
        };
        let sources = best.filter(|_| needs_sources).map(|best| evidence.sources(best)).unwrap_or_default();
        let lenders =
            placement.all().filter(|(node, replica)| sources.contains(replica) && !to.contains(node));

        let lost_from = best.map_or(Offset(0), ReplicaReport::used_to);
        let keeps_end = needs_sources && has_every_commit(&placement, &evidence);
        let resume_at = if keeps_end { Offset(0) } else { resume_offset(found, known_end) };
        let spec = RecoverySpec {
            partition: id,
            before,
            to: to.clone(),
            lenders: lenders.map(|(node, _)| node).collect(),
            of: best.map(|best| best.replica),
            term,
            term_floor: term,
            resume_at,
        };
        let recovery = Recovery {
            node: first,
            replica: spec.of,
            log_start: best.map_or(resume_at, |best| best.log_start),
            lost_from,
            known_end: if keeps_end { lost_from } else { known_end },
            resume_at: resume_at.max(lost_from),
            replicas,
            sources,
            waits_for: first_unheld(&placement, &evidence).filter(|_| needs_sources),
            to,
        };
        Ok((recovery, spec))
    }

    /// A recovery from the leader's log. Its new epoch adopts the objects, which replace the log unless it continues them.
    fn plan_adoption(
        &self,
        topic: &Topic,
        (id, placement): (PartitionId, &PartitionPlacement),
        conflict: RemoteConflict,
        evidence: &Evidence,
    ) -> Result<(Recovery, RecoverySpec), Refusal> {
        let invalid = |why: &str| Refusal::InvalidArgument { field: "partition".into(), why: why.into() };
        // Otherwise the adoption would fail, and the partition would stay closed for good.
        if (Epoch { revision: self.revision, ..topic.remote_epoch(placement) }) <= conflict.epoch {
            return Err(invalid(
                "a takeover or a recovery that this cluster does not know owns its objects in remote storage; if that \
                 cluster is gone, copy the records that are only here, and run `caudal remote recover` in a new cluster",
            ));
        }
        let replica = placement.all().find(|(node, _)| *node == conflict.leader).map(|(_, replica)| replica);
        let replica = replica.ok_or_else(|| invalid("its leader has just changed: try again"))?;
        let (to, known_end) =
            (self.recovered_on(placement, evidence, Some(replica)), conflict.high_watermark);
        let resume_at =
            Offset(if topic.config.importing { 0 } else { known_end.0.saturating_add(TIERED_RECOVERY_GAP) });
        let (before, term) = (replica_ids(placement), skip_terms(conflict.term.max(placement.term_floor)));
        let spec = RecoverySpec {
            partition: id,
            before,
            to: to.clone(),
            lenders: Vec::new(),
            of: Some(replica),
            term,
            term_floor: term,
            resume_at,
        };
        let recovery = Recovery {
            node: conflict.leader,
            replica: spec.of,
            log_start: conflict.log_start,
            lost_from: conflict.remote_end.max(conflict.log_start),
            known_end,
            resume_at,
            replicas: Vec::new(),
            sources: Vec::new(),
            waits_for: None,
            to,
        };
        Ok((recovery, spec))
    }

    /// The state of each replica. Every broker that is up must have reported its own, unless it follows a leader.
    fn survivors(
        &self,
        placement: &PartitionPlacement,
        evidence: &Evidence,
        named: &str,
    ) -> Result<Vec<Survivor>, Refusal> {
        let survivor = |(node, replica): (NodeId, ReplicaId)| {
            let report = evidence.reports.iter().find(|report| report.replica == replica);
            let answers = self.member(node).is_some() && !evidence.down.contains(&node);
            if report.is_none() && answers && evidence.leader.is_none() {
                return Err(Refusal::Unheard { partition: named.to_owned(), node });
            }
            Ok((report.is_some() || !answers).then(|| Survivor {
                node,
                replica,
                condition: report.map(|report| report.condition),
                next_offset: report.map(|report| report.next_offset),
                missing_entries: report.map_or(0, |report| report.missing_entries),
                missing_offsets: report.map_or(0, |report| report.missing_offsets),
            }))
        };
        placement.all().map(survivor).filter_map(Result::transpose).collect()
    }

    /// The brokers for the new replicas: first the one with the best log, then previous ones, then others. As many as before,
    /// if enough are up.
    fn recovered_on(
        &self,
        placement: &PartitionPlacement,
        evidence: &Evidence,
        best: Option<ReplicaId>,
    ) -> Vec<NodeId> {
        let able = |node: &NodeId| {
            let takes = self.member(*node).is_some_and(|member| member.takes_replicas());
            takes && !evidence.down.contains(node)
        };
        let home = |best: ReplicaId| placement.all().find(|(_, replica)| *replica == best);
        let mut to: Vec<NodeId> = best.and_then(home).map(|(node, _)| node).into_iter().collect();
        let before = placement.wanted().iter().chain(&placement.replicas).map(|(node, _)| *node);
        let takers: Vec<NodeId> = self.members().map(|member| member.id).filter(able).collect();
        let mut sites = self.sites(&takers);
        sites.sort_by_key(|site| (site.replicas, site.node));
        for node in before.filter(able).chain(sites.iter().map(|site| site.node)) {
            if !to.contains(&node) {
                to.push(node);
            }
        }
        let most = placement.wanted().len().min(to.len());
        let count = REPLICA_COUNTS.iter().map(|count| *count as usize).filter(|count| *count <= most).max();
        to.truncate(count.unwrap_or(0));
        to
    }

    /// Replaces all replicas of a partition: the first new one takes over the chosen log.
    pub(super) fn recover(&mut self, spec: &RecoverySpec, deltas: &mut Vec<Delta>) -> Result<(), Refusal> {
        let placement = self.placement(spec.partition)?;
        if replica_ids(&placement) != spec.before {
            let why = "its replicas have changed since the recovery was planned: check the partition again"
                .to_owned();
            return Err(Refusal::InvalidArgument { field: "partition".into(), why });
        }
        spec.to.iter().chain(&spec.lenders).try_for_each(|node| self.known_member(*node).map(drop))?;
        let mut target = Vec::with_capacity(spec.to.len());
        for node in &spec.to {
            target.push((*node, self.new_replica()));
        }
        let Some(first) = target.first().copied() else { return Ok(()) };
        let lenders: Vec<_> = spec.lenders.iter().map(|node| (*node, self.new_replica())).collect();
        let is_moving = target.len() > 1 || !lenders.is_empty();
        let successor =
            SuccessorReplica { replica: first.1, of: spec.of, term: spec.term, resume_at: spec.resume_at };
        let is_tiered = self.topic_by_id(spec.partition.topic).is_some_and(|topic| topic.was_tiered());
        let recovered = PartitionPlacement {
            reason: if self.records_move_reasons() && is_moving {
                MoveReason::Repair
            } else {
                MoveReason::Manual
            },
            epoch: self.next_epoch(&placement),
            pin: placement.pin,
            moving: is_moving.then_some(target),
            cancelled: lenders,
            moved: true,
            successor: Some(successor),
            remote_revision: if is_tiered { self.revision } else { 0 },
            term_floor: placement.term_floor.max(spec.term_floor),
            ..PartitionPlacement::new(vec![first])
        };
        self.place(vec![(spec.partition, recovered)], deltas);
        Ok(())
    }
}

/// Refuses if nothing needs to be given up.
fn refuse_intact(
    placement: &PartitionPlacement,
    evidence: &Evidence,
    best: Option<&ReplicaReport>,
    named: &str,
) -> Result<(), Refusal> {
    let refuse = |why: String| Err(Refusal::MajorityIntact { partition: named.to_owned(), why });
    // A second recovery would only make the successor begin its repair again.
    let is_successor =
        |report: &&ReplicaReport| placement.successor.is_some_and(|it| it.replica == report.replica);
    let successor = best.filter(is_successor).filter(|report| report.condition == Condition::Damaged);
    let is_complete = placement.all().all(|(node, _)| !evidence.down.contains(&node));
    if successor.is_some_and(|report| !report.is_held) && is_complete && evidence.missing.is_none() {
        return Err(Refusal::RecoveryWaits { partition: named.to_owned(), node: placement.replicas[0].0 });
    }
    if evidence.missing.is_some() {
        return Ok(());
    }

    if let Some(leader) = evidence.leader {
        return refuse(format!(
            "node {leader} is its leader; a replica that lost records is replaced automatically"
        ));
    }
    let all = Voters {
        voters: replica_ids(placement).iter().map(|replica| replica.0).collect(),
        ..Voters::default()
    };
    let known = best.map(|best| &best.voters).filter(|voters| !voters.voters.is_empty());
    if evidence.has_majority(known.unwrap_or(&all)) {
        return refuse(
            "those replicas elect a leader automatically; if they do not, check the logs of their brokers"
                .into(),
        );
    }
    Ok(())
}

/// Whether the best log has every committed entry, as that of an elected leader would.
fn has_every_commit(placement: &PartitionPlacement, evidence: &Evidence) -> bool {
    if evidence.leader.is_some() {
        return evidence.missing.as_ref().is_some_and(|report| report.is_end_certain);
    }
    // During a move, any of the replicas may vote.
    let needed =
        if placement.moving.is_some() { placement.all().count() } else { placement.replicas.len() / 2 + 1 };
    evidence.reports.iter().filter(|report| report.is_end_certain && !report.condition.is_lost()).count()
        >= needed
}

/// The broker of a replica that could still take part in Raft.
fn first_unheld(placement: &PartitionPlacement, evidence: &Evidence) -> Option<NodeId> {
    let can_vote =
        |report: &&ReplicaReport| matches!(report.condition, Condition::Whole | Condition::Damaged);
    let unheld = evidence.reports.iter().filter(can_vote).find(|report| !report.is_held);
    let home = placement.all().find(|(_, replica)| unheld.is_some_and(|report| report.replica == *replica));
    evidence.leader.or(home.map(|(node, _)| node))
}

/// The first offset for a new record, if those up to `known_end` and beyond may have been used by records that are lost.
fn resume_offset(topic: &Topic, known_end: Offset) -> Offset {
    // Groups have no offsets, and an importer writes the same records at the same offsets again.
    match topic.id == TopicId::GROUPS || topic.config.importing {
        true => Offset(0),
        false if topic.was_tiered() => Offset(known_end.0.saturating_add(TIERED_RECOVERY_GAP)),
        false => Offset(known_end.0.saturating_add(RECOVERY_OFFSETS_LEFT_OUT)),
    }
}

/// Every current, future or cancelled replica, in rising order.
fn replica_ids(placement: &PartitionPlacement) -> Vec<ReplicaId> {
    let all: BTreeSet<ReplicaId> = placement.all().map(|(_, replica)| replica).collect();
    all.into_iter().collect()
}
