//! Changes of a partition's voters: the last one that this replica has applied, and which replicas have stored it. A replica
//! starts with the voters on its disk, and replaced voters must not win an election.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{Index, ReplicaId, Term};

use crate::consensus::Replica;

#[derive(Debug)]
pub(super) struct VoterChanges {
    /// The last change that is applied here.
    applied: Index,
    /// The last change that is durable here.
    kept: Index,
    /// For each other replica, the index up to which it has stored the current voters, as it reports.
    kept_by: BTreeMap<ReplicaId, Index>,
    /// The placement epoch that each other replica has reported; none for epoch 0.
    epochs: BTreeMap<ReplicaId, u64>,
}

impl VoterChanges {
    pub(super) fn new(applied: Index) -> VoterChanges {
        VoterChanges { applied, kept: applied, kept_by: BTreeMap::new(), epochs: BTreeMap::new() }
    }

    pub(super) fn applied(&self) -> Index {
        self.applied
    }

    pub(super) fn apply(&mut self, index: Index) {
        self.applied = index;
    }

    pub(super) fn keep(&mut self, index: Index) {
        self.kept = self.kept.max(index);
    }

    pub(super) fn note_kept_by(&mut self, replica: ReplicaId, index: Index) {
        let kept = self.kept_by.entry(replica).or_default();
        *kept = index.max(*kept);
    }

    /// The index up to which another replica has stored the voters, as it reports.
    pub(super) fn kept_by(&self, replica: ReplicaId) -> Index {
        self.kept_by.get(&replica).copied().unwrap_or_default()
    }

    /// The index up to which this replica has stored the current voters. A leader that began with a snapshot knows no changes
    /// before it, so the start of its log counts instead, which may be after the last change.
    pub(super) fn kept_up_to(&self, replica: &Replica) -> Index {
        let all_kept = self.kept >= self.applied;
        if all_kept { replica.applied().max(self.kept) } else { self.kept }
    }

    /// A sender with a later term may have led in it, and acted on an earlier placement.
    pub(super) fn note_epoch(&mut self, replica: &Replica, sender: ReplicaId, term: Term, epoch: u64) {
        if epoch > 0 && term == replica.term() {
            self.epochs.insert(sender, epoch);
        }
    }

    /// Whether every voter has this placement, so that no later leader works towards an earlier target.
    pub(super) fn all_have_epoch(&self, replica: &Replica, epoch: u64) -> bool {
        let has = |id: ReplicaId| id == replica.id() || self.epochs.get(&id).copied().unwrap_or(0) >= epoch;
        replica.voters().voters.iter().all(|id| has(ReplicaId(*id)))
    }

    /// Whether no change is in progress, and every voter has stored the last one. Until then an election may need the previous
    /// voters.
    pub(super) fn are_settled(&self, replica: &Replica) -> bool {
        self.are_settled_without(replica, |_| false)
    }

    pub(super) fn are_settled_without(
        &self,
        replica: &Replica,
        is_absent: impl Fn(ReplicaId) -> bool,
    ) -> bool {
        let here = replica.id();
        let kept = |id: &u64| match ReplicaId(*id) {
            id if id == here => self.kept,
            id => self.kept_by(id),
        };
        let all =
            replica.voters().voters.iter().all(|id| kept(id) >= self.applied || is_absent(ReplicaId(*id)));
        all && !replica.is_changing()
    }
}
