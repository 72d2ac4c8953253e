//! Records elections of replicas on this shard, for the broker's log: which one stands and why, which one won, when it serves.
//! No decision depends on it.

use std::collections::BTreeSet;
use std::fmt;

use caudal_broker_base::ids::{NodeId, PartitionId, Term};

use super::placement::ReplicaPlacement;
use crate::consensus::{Replica, Role};
use crate::limits::ELECTION_NEWS_MAX;

/// One step of an election, of a replica that is here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Election {
    pub partition: PartitionId,
    /// The term; during pre-votes the one before.
    pub term: Term,
    pub step: Step,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The replica stands for election.
    Stands(Cause),
    /// It is the leader from now on.
    Won(Cause),
    /// It has committed in its term, and serves requests.
    Serves,
    /// It has lost the leadership; the new leader's broker, if it is known already.
    Lost(Option<NodeId>),
}

/// Why a replica stands for election.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// The replica has never heard from a leader: the partition, or this broker, has just started.
    #[default]
    Beginning,
    /// The leader's broker is down.
    Down(NodeId),
    /// The leader has handed over the leadership.
    HandedOver(NodeId),
    /// The leader was silent, although its broker is not known to be down.
    Silent(NodeId),
}

/// Elections since the broker's start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Elections {
    /// How often a replica here stood for election.
    pub begun: u64,
    /// How often one won.
    pub won: u64,
    /// How often one lost a leadership.
    pub lost: u64,
}

/// The last observed state of a replica in its elections.
#[derive(Debug, Default)]
pub(super) struct LastSeen {
    role: Role,
    term: Term,
    serves: bool,
    /// The last known leader, other than this replica.
    leader: Option<NodeId>,
    cause: Cause,
}

/// The elections of a shard's partitions.
#[derive(Debug, Default)]
pub(super) struct ElectionLog {
    counts: Elections,
    news: Vec<Election>,
}

impl ElectionLog {
    /// The numbers of elections.
    pub(super) fn counts(&self) -> Elections {
        self.counts
    }

    /// Takes the steps since the last call. There is a limit for steps that are never taken.
    pub(super) fn take(&mut self) -> Vec<Election> {
        std::mem::take(&mut self.news)
    }

    /// Records what has changed for a replica since the last call.
    pub(super) fn look(
        &mut self,
        id: PartitionId,
        last: &mut LastSeen,
        replica: &Replica,
        placement: &ReplicaPlacement,
        down: &BTreeSet<NodeId>,
    ) {
        let (role, term, serves) = (replica.role(), replica.term(), replica.is_ready_leader());
        let known = replica.leader().filter(|_| role == Role::Follower);
        let leader = known.and_then(|leader| placement.nodes.get(&leader).copied());
        if (role, term, serves) == (last.role, last.term, last.serves)
            && (leader.is_none() || leader == last.leader)
        {
            return;
        }
        let mut note = |step| self.note(Election { partition: id, term, step });
        let led = last.role == Role::Leader;
        let stood = matches!(last.role, Role::PreCandidate | Role::Candidate);
        if led && (role != Role::Leader || term != last.term) {
            note(Step::Lost(leader));
        }
        let runs = role != Role::Follower && !stood && !(led && role == Role::Leader && term == last.term);
        if runs {
            last.cause = match last.leader {
                None => Cause::Beginning,
                Some(leader) if down.contains(&leader) => Cause::Down(leader),
                // Only a leadership transfer skips the pre-vote.
                Some(leader) if role != Role::PreCandidate => Cause::HandedOver(leader),
                Some(leader) => Cause::Silent(leader),
            };
            note(Step::Stands(last.cause));
        }
        if role == Role::Leader && !(led && term == last.term) {
            note(Step::Won(last.cause));
        }
        if serves && !(last.serves && term == last.term) {
            note(Step::Serves);
        }
        last.leader = leader.or(last.leader);
        (last.role, last.term, last.serves) = (role, term, serves);
    }

    fn note(&mut self, election: Election) {
        match election.step {
            Step::Stands(_) => self.counts.begun += 1,
            Step::Won(_) => self.counts.won += 1,
            Step::Lost(_) => self.counts.lost += 1,
            Step::Serves => {}
        }
        if self.news.len() < ELECTION_NEWS_MAX {
            self.news.push(election);
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::Beginning => f.write_str("no leader is known yet"),
            Cause::Down(node) => write!(f, "the previous leader, node {node}, is down"),
            Cause::HandedOver(node) => write!(f, "node {node} is handing over leadership"),
            Cause::Silent(node) => write!(f, "the previous leader, node {node}, timed out"),
        }
    }
}
