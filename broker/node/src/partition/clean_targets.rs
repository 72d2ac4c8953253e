//! The targets of a compacted partition: the leader sets them from the progress of all replicas, and each replica cleans by itself.
//!
//! Targets and progress travel with every message between replicas. They need no entry in the log, because a target that was safe
//! once stays safe (`docs/internals/adr/0018-clean-files-alongside-the-log.md`).

use std::collections::BTreeMap;

use caudal_broker_base::ids::{Index, Offset, ReplicaId, Term};
use caudal_broker_log::CleanProgress;
use caudal_broker_log::compaction;
use caudal_broker_state::TopicConfig;
use caudal_proto::peer;

use crate::consensus::Replica;
use crate::deletions::Target;
use crate::event::{CleanOrder, Now};
use crate::placement::ReplicaPlacement;

#[derive(Debug, Default)]
pub(super) struct CleanTargets {
    /// The state of this replica's files.
    own: CleanProgress,
    /// The offset below which all records are committed and all transactions have ended.
    stable: Offset,
    /// Decided here, or received from the leader.
    targets: peer::Cleaning,
    /// The term that `targets.tombstones_proposed` and `reports` belong to.
    term: Term,
    /// The `clean_to` before the current one. Segments below it do not wait for a minority.
    previous: Offset,
    /// For a leader: the progress of the other replicas.
    reports: BTreeMap<ReplicaId, peer::Cleaning>,
    /// For a leader: whether no replica lacked records at the last check.
    pub(super) were_complete: bool,
}

/// What a leader's decision depends on, besides the progress of the replicas.
pub(super) struct Circumstances<'a> {
    pub(super) replica: &'a Replica,
    pub(super) placement: &'a ReplicaPlacement,
    /// `None` if the topic is not compacted, or its configuration may be out of date.
    pub(super) config: Option<&'a TopicConfig>,
    /// Whether the disk of a replica is full.
    pub(super) lacks_space: bool,
}

impl CleanTargets {
    pub(super) fn own(&self) -> &CleanProgress {
        &self.own
    }

    pub(super) fn set_stable(&mut self, stable: Offset) {
        self.stable = stable;
    }

    pub(super) fn set_own(&mut self, progress: CleanProgress) {
        self.own = progress;
    }

    /// Takes in the fields of a message that Raft has handled.
    pub(super) fn receive(
        &mut self,
        replica: &Replica,
        (sender, term): (ReplicaId, Term),
        fields: peer::Cleaning,
    ) {
        self.note_term(replica);
        if term != self.term {
            return;
        }
        if replica.is_leader() {
            self.reports.insert(sender, fields);
        } else if replica.leader() == Some(sender) {
            self.targets = fields;
        }
    }

    /// The fields for a message from this replica.
    pub(super) fn fields(&self, replica: &Replica) -> peer::Cleaning {
        let tombstones_proposed =
            if replica.term() == self.term { self.targets.tombstones_proposed } else { 0 };
        let fields = if replica.is_leader() { self.targets } else { self.report(replica) };
        peer::Cleaning { tombstones_proposed, ..fields }
    }

    /// Whether a follower has all records that the segments here no longer have.
    pub(super) fn is_complete(&self, follower: ReplicaId) -> bool {
        let intact_to = self.reports.get(&follower).map_or(0, |report| report.intact_to);
        self.own.segments_start <= self.own.log_start.max(Offset(intact_to))
    }

    /// Whether a follower has the first record that the log here lacks.
    pub(super) fn has_missing_record(&self, follower: ReplicaId) -> bool {
        let intact_to = self.reports.get(&follower).map_or(0, |report| report.intact_to);
        self.own.missing.first().is_some_and(|missing| missing.first.0 < intact_to)
    }

    /// What this replica's log should do.
    pub(super) fn order(&self, replica: &Replica) -> CleanOrder {
        let peer::Cleaning { scope, digest, .. } = self.targets;
        CleanOrder {
            clean_to: Offset(self.targets.clean_to),
            remove_to: Offset(self.targets.remove_to),
            tombstones_to: Offset(self.targets.tombstones_to),
            ids_to: Offset(self.targets.ids_to),
            applied: replica.applied(),
            committed: self.stable,
            differs: self.own.fingerprint.is_some_and(|own| own.scope == scope && own.digest != digest),
        }
    }

    /// Raises the targets of a leader that has committed in its term. Returns those that depend on the topic's settings, for
    /// [`CleanTargets::raise`].
    pub(super) fn decide(&mut self, circumstances: &Circumstances<'_>, now: Now) -> Vec<(Target, Offset)> {
        let Circumstances { replica, placement, .. } = *circumstances;
        self.note_term(replica);
        // The catalog here may not know a new replica yet, and Raft may not know it either.
        let followers = replica.followers().into_iter().map(|follower| follower.replica);
        let mut all: BTreeMap<ReplicaId, peer::Cleaning> = (followers.chain(placement.nodes.keys().copied()))
            .map(|id| (id, self.reports.get(&id).copied().unwrap_or_default()))
            .collect();
        self.reports.retain(|id, _| all.contains_key(id));
        let tombstones_proposed = self.targets.tombstones_proposed;
        all.insert(replica.id(), peer::Cleaning { tombstones_proposed, ..self.report(replica) });
        // A replica may have been interrupted on its way to the targets of an earlier leader.
        for report in all.values() {
            self.targets.clean_to = self.targets.clean_to.max(report.clean_to);
            self.targets.tombstones_to = self.targets.tombstones_to.max(report.tombstones_to);
            self.targets.ids_to = self.targets.ids_to.max(report.ids_to);
        }
        let mut wanted = Vec::new();
        if let Some(config) = circumstances.config {
            wanted.extend(self.next_clean_to(circumstances, config, now).map(|to| (Target::CleanTo, to)));
            wanted.extend(self.next_ids_to(circumstances, config, now).map(|to| (Target::IdsTo, to)));
            wanted.extend(self.next_tombstones_to(replica, &all).map(|to| (Target::TombstonesTo, to)));
        }
        self.raise_remove_to(replica, &all);
        (self.targets.scope, self.targets.digest) = agreed_fingerprint(replica, &all);
        wanted
    }

    /// Applies a result of [`CleanTargets::decide`], in the same term.
    pub(super) fn raise(&mut self, target: Target, to: Offset) {
        if target == Target::TombstonesTo {
            self.targets.tombstones_to = self.targets.tombstones_to.max(to.0);
        } else if target == Target::IdsTo {
            self.targets.ids_to = self.targets.ids_to.max(to.0);
        } else if to.0 > self.targets.clean_to {
            assert_eq!(target, Target::CleanTo);
            self.previous = Offset(self.targets.clean_to);
            self.targets.clean_to = to.0;
        }
    }

    fn next_clean_to(
        &self,
        circumstances: &Circumstances<'_>,
        config: &TopicConfig,
        now: Now,
    ) -> Option<Offset> {
        let current = Offset(self.targets.clean_to);
        if self.own.clean_end < current && !self.own.is_stuck {
            return None;
        }
        let is_urgent = circumstances.lacks_space || self.own.has_damaged_segments;
        let bounds = (current, self.stable);
        compaction::clean_to(&self.own, config.compaction, bounds, is_urgent, &now)
    }

    fn next_ids_to(
        &self,
        circumstances: &Circumstances<'_>,
        config: &TopicConfig,
        now: Now,
    ) -> Option<Offset> {
        let settings = (config.compaction, config.id_window_ms());
        compaction::ids_to(&self.own, settings, Offset(self.targets.ids_to), circumstances.lacks_space, &now)
    }

    /// A tombstone may go only when no replica has an older record of its key. A deposed leader may not know all replicas, so a
    /// proposal counts only after all of them, and thereby a majority, have repeated it in this term.
    fn next_tombstones_to(
        &mut self,
        replica: &Replica,
        all: &BTreeMap<ReplicaId, peer::Cleaning>,
    ) -> Option<Offset> {
        let targets = &mut self.targets;
        let mut agreed = targets.tombstones_to;
        if targets.tombstones_proposed > targets.tombstones_to {
            if all.values().any(|report| report.tombstones_proposed < targets.tombstones_proposed) {
                return None;
            }
            // `delete.retention.ms` may have been raised since the proposal.
            agreed = targets.tombstones_proposed.min(self.own.expired_to.0);
        }
        let expired_to = all.values().map(|report| report.expired_to).min().unwrap_or_default();
        // The last record stays, so that a consumer reaches the end of the partition by reading it.
        targets.tombstones_proposed = expired_to.min(committed(replica).0 - 1).max(targets.tombstones_to);
        (agreed > targets.tombstones_to).then_some(Offset(agreed))
    }

    /// Segments may go when a majority has the clean files that replace them. They wait for the others until the next cleaning,
    /// because entries are the cheaper way to catch up, unless they are damaged and cannot be sent.
    fn raise_remove_to(&mut self, replica: &Replica, all: &BTreeMap<ReplicaId, peer::Cleaning>) {
        let cleaned = |report: &peer::Cleaning| report.clean_end.min(report.intact_to).max(0);
        let by_all = all.values().map(cleaned).min().unwrap_or_default();
        let by_majority =
            replica.by_majority(|id| Index(all.get(&id).map_or(0, cleaned).unsigned_abs())).0.cast_signed();
        let overdue = if self.own.has_damaged_segments { i64::MAX } else { self.previous.0 };
        self.targets.remove_to = self.targets.remove_to.max(by_all).max(by_majority.min(overdue));
    }

    fn report(&self, replica: &Replica) -> peer::Cleaning {
        let own = &self.own;
        let (scope, digest) = own.fingerprint.map_or((0, 0), |it| (it.scope, it.digest));
        peer::Cleaning {
            clean_to: own.clean_to.0,
            tombstones_to: own.tombstones_to.0,
            ids_to: own.ids_to.0,
            clean_end: own.clean_end.0,
            expired_to: own.expired_to.0,
            intact_to: own.missing.first().map_or_else(|| committed(replica), |range| range.first).0,
            scope,
            digest,
            ..peer::Cleaning::default()
        }
    }

    fn note_term(&mut self, replica: &Replica) {
        if std::mem::replace(&mut self.term, replica.term()) != replica.term() {
            self.reports.clear();
            self.targets.tombstones_proposed = 0;
        }
    }
}

/// The offset after the records that are committed and applied here.
pub(super) fn committed(replica: &Replica) -> Offset {
    replica.offset_after(replica.applied())
}

/// The fingerprint that a majority of the voters has; zeros if there is none.
fn agreed_fingerprint(replica: &Replica, all: &BTreeMap<ReplicaId, peer::Cleaning>) -> (u64, u64) {
    let fingerprint = |report: &peer::Cleaning| (report.scope, report.digest);
    let has_majority = |candidate: &(u64, u64)| {
        let agrees = |id| Index(u64::from(all.get(&id).map(fingerprint) == Some(*candidate)));
        replica.by_majority(agrees) > Index(0)
    };
    all.values().map(fingerprint).find(has_majority).unwrap_or_default()
}
