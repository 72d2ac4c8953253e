//! Partitions that lost their majority: the state of their replicas, and what a recovery would lose.

use std::cmp::Reverse;

use caudal_broker_base::ids::{Index, NodeId, Offset, PartitionId, ReplicaId, Term};
use caudal_broker_log::{Epoch, Voters};

/// A replica that took over the log of one whose Raft group could not go on. It has a new id: so no vote for the old replica
/// counts for it, and replicas that knew the old one ignore it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SuccessorReplica {
    pub replica: ReplicaId,
    /// The replica whose log it has; `None` if no log was left.
    pub of: Option<ReplicaId>,
    /// Its term is at least this one, which is above all known terms.
    pub term: Term,
    /// It gives no lower offset to a new record.
    pub resume_at: Offset,
}

/// The state of a replica's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// It has everything that it ever had.
    Whole,
    /// It cannot vote until it has been repaired, or has heard from all other replicas.
    Damaged,
    /// Its log ends before the last durable entry.
    LostEnd,
    /// Its log is gone.
    LostLog,
    /// It cannot start, but has lost nothing.
    Closed,
}

impl Condition {
    /// The public name of the condition.
    pub fn word(self) -> &'static str {
        match self {
            Condition::Whole => "whole",
            Condition::Damaged => "damaged",
            Condition::LostEnd => "lost-end",
            Condition::LostLog => "lost-log",
            Condition::Closed => "closed",
        }
    }

    /// Whether its log can be read and continued.
    fn is_readable(self) -> bool {
        matches!(self, Condition::Whole | Condition::Damaged | Condition::LostEnd)
    }

    /// Whether it lost synced entries and should be replaced.
    pub fn is_lost(self) -> bool {
        matches!(self, Condition::LostEnd | Condition::LostLog)
    }
}

/// A broker's report about its own replica that has no leader or does not take part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaReport {
    pub replica: ReplicaId,
    /// The state of its log.
    pub condition: Condition,
    pub term: Term,
    pub last_index: Index,
    /// The term of its last entry.
    pub last_term: Term,
    /// The first offset that readers may see.
    pub log_start: Offset,
    /// The offset after its last record.
    pub next_offset: Offset,
    /// How many durable entries are missing at its end.
    pub missing_entries: u64,
    /// How many offsets of a compacted partition it has yet to fetch from another replica.
    pub missing_offsets: u64,
    /// Whether it knows of damaged entries.
    pub has_damage: bool,
    /// Whether it stays out of Raft for a recovery.
    pub is_held: bool,
    /// Whether its log reaches every entry that it has acknowledged, and it has never shown records that were not committed.
    pub is_end_certain: bool,
    /// The voters that it knows.
    pub voters: Voters,
}

impl ReplicaReport {
    /// The offset after those that it knows to have been used. A log that begins with a snapshot may end before its log start.
    pub(super) fn used_to(&self) -> Offset {
        self.next_offset.max(self.log_start)
    }
}

/// What the leader of the control partition knows of a partition and of the brokers.
#[derive(Debug, Clone, Default)]
pub struct Evidence {
    /// The partition's leader, if it has reported recently.
    pub leader: Option<NodeId>,
    /// The highest term and high watermark that any leader has reported.
    pub told: Option<(Term, Offset)>,
    /// Recent reports about the partition's replicas.
    pub reports: Vec<ReplicaReport>,
    /// The state of the last leader's log, if no responding replica could send one of its damaged entries.
    pub missing: Option<ReplicaReport>,
    /// Brokers that are down.
    pub down: Vec<NodeId>,
    /// Set to recover a partition that has a leader.
    pub conflict: Option<RemoteConflict>,
}

/// A leader that cannot upload, because the remote store is ahead of its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RemoteConflict {
    pub leader: NodeId,
    pub term: Term,
    /// That of the last name in the store.
    pub epoch: Epoch,
    pub log_start: Offset,
    /// The end of the leader's own uploads.
    pub remote_end: Offset,
    pub high_watermark: Offset,
}

/// The state of a replica when a recovery was planned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Survivor {
    pub node: NodeId,
    pub replica: ReplicaId,
    /// The state of its log; `None` if its broker is down.
    pub condition: Option<Condition>,
    /// The offset after its last record, if it is known.
    pub next_offset: Option<Offset>,
    /// How many durable entries are missing at its end.
    pub missing_entries: u64,
    /// How many offsets of a compacted partition it has yet to fetch from another replica.
    pub missing_offsets: u64,
}

/// What a recovery does, or would do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recovery {
    /// The broker whose replica provides the log.
    pub node: NodeId,
    /// That replica; `None` if no log is left.
    pub replica: Option<ReplicaId>,
    /// The first remaining offset.
    pub log_start: Offset,
    /// The first lost offset; all earlier records remain.
    pub lost_from: Offset,
    /// The offset after the last record that is known to have existed. Records from `lost_from` up to here are lost.
    pub known_end: Offset,
    /// The offset of the first new record.
    pub resume_at: Offset,
    /// The state of each replica.
    pub replicas: Vec<Survivor>,
    /// The replicas from whose logs the successor fetches its damaged entries.
    pub sources: Vec<ReplicaId>,
    /// A broker whose replica must be held out of Raft before the command is issued.
    pub waits_for: Option<NodeId>,
    /// The brokers of the new replicas; the successor is on the first.
    pub to: Vec<NodeId>,
}

/// A recovery as a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoverySpec {
    pub partition: PartitionId,
    /// The partition's replicas when this was planned: if they have changed, it has no effect.
    pub before: Vec<ReplicaId>,
    /// The brokers of the new replicas; the successor is on the first.
    pub to: Vec<NodeId>,
    /// Other brokers that keep their logs until the successor has verified its own. They get new replicas that never join. From
    /// format level 5.
    pub lenders: Vec<NodeId>,
    /// The replica whose log the successor takes over; `None` if it begins empty.
    pub of: Option<ReplicaId>,
    /// The successor's term is at least this one.
    pub term: Term,
    /// The same term, for the catalog to keep; 0 in the commands of release 0.8.0 and earlier.
    pub term_floor: Term,
    /// The successor's first offset for a new record.
    pub resume_at: Offset,
}

impl Evidence {
    /// The replica with the most entries, by the rule that voters use to choose a leader. Unless the successor can fetch from the
    /// others, one that lacks fewer compacted records ranks first: these may be the only records of their keys.
    pub(super) fn best(&self, can_fetch: bool, wanted: &[(NodeId, ReplicaId)]) -> Option<&ReplicaReport> {
        self.with_logs().max_by_key(|report| {
            let compacted = Reverse(report.missing_offsets);
            let state = (compacted, !report.has_damage, report.condition == Condition::Whole);
            // The successor's broker keeps a replica, which would undo a move away from it.
            let stays = wanted.iter().any(|(_, replica)| *replica == report.replica);
            (
                (!can_fetch).then_some(compacted),
                report.last_term,
                report.last_index,
                state,
                stays,
                report.replica,
            )
        })
    }

    /// Whether the recovery must keep the other logs, and let the successor give up the damaged entries that they lack too.
    pub(super) fn needs_sources(&self) -> bool {
        let is_damaged =
            self.best(false, &[]).is_some_and(|best| best.has_damage && !self.sources(best).is_empty());
        is_damaged || self.missing.is_some() || self.reports.iter().any(|report| report.is_held)
    }

    /// The other replicas that can lend entries. An empty one may have discarded logs.
    pub(super) fn sources(&self, best: &ReplicaReport) -> Vec<ReplicaId> {
        let readable = self.reports.iter().filter(|report| report.condition.is_readable());
        readable.map(|report| report.replica).filter(|replica| *replica != best.replica).collect()
    }

    /// A replica that never received a snapshot has no log to take over, and does not know the voters.
    fn with_logs(&self) -> impl Iterator<Item = &ReplicaReport> {
        self.reports.iter().filter(|report| report.condition.is_readable() && report.last_index > Index(0))
    }

    /// Whether the whole replicas are a majority of `voters`.
    pub(super) fn has_majority(&self, voters: &Voters) -> bool {
        is_majority(voters, |id| {
            let mut reports = self.reports.iter();
            reports.any(|report| report.replica.0 == id && report.condition == Condition::Whole)
        })
    }
}

/// Whether the replicas that count are a majority of `voters`; in a joint configuration, of both halves.
pub(crate) fn is_majority(voters: &Voters, counts: impl Fn(u64) -> bool) -> bool {
    let most = |half: &[u64]| half.iter().filter(|id| counts(**id)).count() * 2 > half.len();
    most(&voters.voters) && (voters.voters_outgoing.is_empty() || most(&voters.voters_outgoing))
}
