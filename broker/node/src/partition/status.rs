//! Publishes the state of a replica: to readers, to other brokers, and for metrics.

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, NodeId, Offset, PartitionId, ReplicaId, Term};
use caudal_broker_state::{Condition, ReplicaReport};
use caudal_proto::peer;

use super::cleaning::missing_offsets;
use super::{OpenReplica, Partition, ReplicaState};
use crate::consensus::{FIRST_INDEX, Follower, voters_to_peer};
use crate::event::{Effect, ReplicaStart};
use crate::placement::ReplicaPlacement;
use crate::reply::Published;
use crate::reports::report_to_peer;
use crate::shard_state::ShardState;
use crate::stats::{Lag, Led, ShardStats};

impl Partition {
    /// Publishes the state for readers, if it has changed.
    pub(crate) fn publish(&mut self, shard: &mut ShardState) {
        if let Some(view) = self.view(shard.node).filter(|view| self.published.as_ref() != Some(view)) {
            self.published = Some(view.clone());
            shard.tell(Effect::Publish { partition: self.id, view });
        }
    }

    fn view(&mut self, node: Option<NodeId>) -> Option<Published> {
        let before = self.published.as_ref();
        let (log_start, high_watermark, epoch) =
            before.map(|view| (view.log_start, view.high_watermark, view.epoch)).unwrap_or_default();
        let nodes = self.placement.nodes.values();
        let replicas = match before.filter(|view| view.replicas.iter().eq(nodes.clone())) {
            Some(view) => Arc::clone(&view.replicas),
            None => nodes.copied().collect(),
        };
        let mut view = Published {
            leader: None,
            epoch,
            ready: false,
            current: false,
            high_watermark,
            last_stable: before.map(|view| view.last_stable).unwrap_or_default(),
            committed: before.map(|view| view.committed).unwrap_or_default(),
            served_end: before.map(|view| view.served_end).unwrap_or_default(),
            log_start,
            replicas,
            closed: None,
            quarantined: false,
        };
        match &mut self.state {
            ReplicaState::Opening => return None,
            ReplicaState::Quarantined(report) => {
                view.quarantined = true;
                view.epoch = report.term;
            }
            ReplicaState::Closed { why } => {
                view.closed = Some(Arc::clone(why));
                if let Some(left) = self.left.as_ref().filter(|left| left.condition == Condition::LostEnd) {
                    (view.log_start, view.high_watermark, view.epoch) =
                        (left.log_start, left.next_offset, left.term);
                    // A committed read stops by itself at a transaction without a marker.
                    (view.committed, view.last_stable) = (left.next_offset, left.next_offset);
                    view.served_end = left.next_offset;
                }
            }
            ReplicaState::OpenReplica(live) => {
                let written = live.write_progress.here();
                live.high_watermark.update(&live.replica, written);
                // Until the skipped offsets are in this log, readers of an earlier leader would be beyond its end.
                view.ready = live.replica.is_ready_leader() && live.replica.has_loss_entry(written);
                if view.ready && self.config.is_paced() && live.replica.is_guarded() {
                    let shown = live.written_by_majority().min(written);
                    live.high_watermark.show(live.replica.offset_after(shown));
                }
                view.committed = live.high_watermark.committed().max(view.committed);
                view.current = live.high_watermark.is_current();
                let leader =
                    live.replica.leader().and_then(|leader| self.placement.nodes.get(&leader).copied());
                view.leader = if live.replica.is_leader() { node } else { leader };
                view.epoch = live.replica.term();
                view.high_watermark = live.high_watermark.offset().max(high_watermark);
                view.served_end = view.served_end.max(view.high_watermark);
                if view.ready {
                    view.served_end = view.served_end.max(live.replica.offset_after(live.replica.commit()));
                }
                view.log_start = live.log_start.offset().max(log_start);
                let stable = live
                    .producers
                    .first_unstable()
                    .map_or(view.high_watermark, |first| first.min(view.high_watermark));
                // A replica that was opened again does not know yet which transactions ended below its earlier watermark.
                let is_behind = !view.current && live.high_watermark.offset() < view.high_watermark;
                let stable = if is_behind { view.last_stable } else { stable };
                view.last_stable = stable.max(view.log_start.min(view.high_watermark));
            }
        }
        Some(view)
    }

    /// Whether everything that was committed before this replica opened has been applied. A leader that was just elected may not
    /// know how much that is, until it has committed an entry of its own term.
    pub(crate) fn is_caught_up(&self) -> bool {
        let ReplicaState::OpenReplica(live) = &self.state else { return false };
        let replica = &live.replica;
        live.high_watermark.is_current()
            && !replica.restarts_log()
            && replica.term_of(replica.applied()) == Some(replica.term())
    }

    /// The report for a replica that has no leader or does not take part; `None` for others.
    pub(crate) fn report(&self, down: &BTreeSet<NodeId>) -> Option<ReplicaReport> {
        let report = self.report_of_log(down)?;
        let is_held = self.repair_status.is_held && matches!(self.state, ReplicaState::Quarantined(_));
        Some(ReplicaReport { has_damage: self.repair_status.has_damage, is_held, ..report })
    }

    fn report_of_log(&self, down: &BTreeSet<NodeId>) -> Option<ReplicaReport> {
        match &self.state {
            ReplicaState::Opening => None,
            ReplicaState::Quarantined(report) => Some(ReplicaReport::clone(report)),
            // A second recovery would discard the surviving log.
            ReplicaState::Closed { why } if why.starts_with(crate::AWAITS_ADOPTION) => None,
            ReplicaState::Closed { .. } => Some(match &self.left {
                Some(left) => ReplicaReport::clone(left),
                None => nothing_known(self.placement.here, Condition::Closed),
            }),
            ReplicaState::OpenReplica(live) => {
                let replica = &live.replica;
                let is_gone = |leader: ReplicaId| {
                    self.placement.nodes.get(&leader).is_none_or(|node| down.contains(node))
                };
                let lacks_leader =
                    replica.leader().is_none_or(is_gone) || replica.is_learner_without_contact();
                let stranded = !replica.is_leader() && lacks_leader;
                stranded.then(|| live.report())
            }
        }
    }

    /// Whether it is the leader of replicas on other brokers.
    pub(crate) fn leads_others(&self) -> bool {
        self.replica().is_some_and(|replica| replica.is_leader() && replica.voters().voters.len() > 1)
    }

    /// Whether everything that was begun is finished.
    pub(crate) fn is_settled(&self) -> bool {
        self.live().is_none_or(|live| {
            live.waiters.is_empty()
                && live.participation.is_empty()
                && live.coordinator.as_ref().is_none_or(|coordinator| coordinator.is_idle())
                && live.replica.persisted_index() == live.replica.last_index()
        })
    }

    /// Whether the last change of the voters is durable on all of them.
    pub(crate) fn are_voters_settled(&self, is_absent: impl Fn(NodeId) -> bool) -> bool {
        let is_absent = |replica| self.placement.nodes.get(&replica).is_some_and(|node| is_absent(*node));
        self.live().is_some_and(|live| live.voter_changes.are_settled_without(&live.replica, is_absent))
    }

    /// The last applied change of the voters.
    pub(crate) fn voters_index(&self) -> Option<Index> {
        self.live().map(|live| live.voter_changes.applied())
    }

    /// Adds this replica to its shard's counters.
    pub(crate) fn count(&self, ticks: u64, stats: &mut ShardStats) {
        let live = match &self.state {
            ReplicaState::Opening => return stats.opening += 1,
            ReplicaState::Quarantined(_) | ReplicaState::Closed { .. } => return stats.closed += 1,
            ReplicaState::OpenReplica(live) => live,
        };
        stats.live += 1;
        stats.producers += live.producers.len() as u64;
        if !live.replica.is_leader() {
            stats.leaderless += u64::from(live.replica.leader().is_none());
            return;
        }
        let starts: Vec<i64> =
            live.coordinator.iter().flat_map(|coordinator| coordinator.transaction_starts()).collect();
        stats.usage.extend(live.coordinator.iter().map(|it| it.groups().transactions().usage()));
        stats.unfinished_transactions += starts.len() as u64;
        stats.oldest_transaction_ms = starts
            .into_iter()
            .chain(live.producers.oldest_open_ms())
            .chain(stats.oldest_transaction_ms)
            .min();
        stats.usage.extend(live.coordinator.iter().flat_map(|coordinator| coordinator.group_usage()));
        stats.usage.extend(live.coordinator.iter().flat_map(|coordinator| coordinator.queue_usage()));
        stats.rejecting.extend(live.coordinator.iter().filter_map(|it| it.rejecting_budget()));
        stats.evictions.extend(live.coordinator.iter().filter_map(|it| it.evictions()));
        stats.expired.extend(self.expired());
        let last = live.replica.last_index();
        let followers = live.followers().into_iter().filter_map(|follower| {
            Some(Lag {
                node: *self.placement.nodes.get(&follower.replica)?,
                entries: last.0.saturating_sub(follower.matched.0),
                in_step: !live.is_behind(&follower, ticks),
            })
        });
        let followers = followers.collect();
        stats.led.push(Led { partition: self.id, serves: live.replica.is_ready_leader(), followers });
    }
}

impl OpenReplica {
    fn is_behind(&self, follower: &Follower, ticks: u64) -> bool {
        self.leadership.is_behind(follower, self.is_complete(follower.replica), ticks)
    }

    fn report(&self) -> ReplicaReport {
        let replica = &self.replica;
        ReplicaReport {
            term: replica.term(),
            last_index: replica.last_index(),
            last_term: replica.last_term(),
            log_start: self.log_start.offset(),
            next_offset: replica.offset_after(replica.last_index()),
            missing_offsets: missing_offsets(self.clean_targets.as_ref().map(|targets| targets.own())),
            is_end_certain: !replica.has_doubtful_tail() && !replica.is_guarded(),
            voters: replica.voters().clone(),
            ..nothing_known(
                replica.id(),
                if replica.has_doubtful_tail() { Condition::Damaged } else { Condition::Whole },
            )
        }
    }

    /// What a leader adds to its status while entries are missing.
    pub(super) fn missing_report(&self, id: PartitionId) -> Box<peer::ReplicaReport> {
        let report = ReplicaReport { condition: Condition::Damaged, has_damage: true, ..self.report() };
        Box::new(report_to_peer(id, &report))
    }

    /// The status that a leader sends for its partition.
    pub(super) fn status(
        &self,
        id: PartitionId,
        placement: &ReplicaPlacement,
        followers: &[Follower],
        ticks: u64,
    ) -> peer::PartitionStatus {
        let behind = followers.iter().filter(|follower| self.is_behind(follower, ticks));
        peer::PartitionStatus {
            topic_id: bytes::Bytes::copy_from_slice(id.topic.as_bytes()),
            partition: id.partition,
            term: self.replica.term().0,
            leader: self.replica.id().0,
            voters: Some(voters_to_peer(self.replica.voters())),
            behind: behind.map(|follower| follower.replica.0).collect(),
            high_watermark: self.high_watermark.offset().0,
            settled: self.voter_changes.are_settled(&self.replica)
                && self.voter_changes.all_have_epoch(&self.replica, placement.epoch)
                && !self.leadership.awaits_verification(placement),
            placement_epoch: placement.epoch,
            replicas: placement.nodes.keys().map(|replica| replica.0).collect(),
            wanted: placement.voters.iter().map(|replica| replica.0).collect(),
            missing: None,
        }
    }
}

/// The report for a replica whose log lacks its end.
pub(super) fn without_its_end(replica_start: &ReplicaStart) -> ReplicaReport {
    let group = &replica_start.group;
    ReplicaReport {
        term: group.term,
        last_index: group.last_index,
        last_term: group.terms.last().map_or(group.start.prev_term, |(_, term)| *term),
        log_start: group.start.log_start,
        next_offset: replica_start.next_offset,
        missing_entries: replica_start.missing_entries,
        missing_offsets: missing_offsets(replica_start.clean.as_ref()),
        voters: group.voters.clone(),
        ..nothing_known(group.replica, Condition::LostEnd)
    }
}

/// The report for a replica whose log is gone; `durable` was its last durable entry.
pub(super) fn without_log(replica: ReplicaId, durable: Index, term: Term) -> ReplicaReport {
    let missing_entries = durable.0.saturating_sub(FIRST_INDEX.0 - 1);
    ReplicaReport { missing_entries, term, ..nothing_known(replica, Condition::LostLog) }
}

fn nothing_known(replica: ReplicaId, condition: Condition) -> ReplicaReport {
    ReplicaReport {
        replica,
        condition,
        term: Term(0),
        last_index: Index(0),
        last_term: Term(0),
        log_start: Offset(0),
        next_offset: Offset(0),
        missing_entries: 0,
        missing_offsets: 0,
        has_damage: false,
        is_held: false,
        is_end_certain: false,
        voters: Default::default(),
    }
}
