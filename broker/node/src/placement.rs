//! The placement of a partition's replicas, for a broker that has one of them.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{NodeId, ReplicaId, Term};
use caudal_broker_log::Epoch;
use caudal_broker_state::SuccessorReplica;

/// The placement of a partition's replicas, and which of them should vote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaPlacement {
    pub here: ReplicaId,
    /// All current and future replicas.
    pub nodes: BTreeMap<ReplicaId, NodeId>,
    /// The replicas that should vote; the first is the preferred leader.
    pub voters: Vec<ReplicaId>,
    /// The replicas that should not vote.
    pub learners: Vec<ReplicaId>,
    /// The partition's first voters, if the replica here is one of them: it may be the first to have a log.
    pub born: Vec<ReplicaId>,
    /// Set if the replica here took over the log of another one.
    pub successor: Option<SuccessorReplica>,
    /// The placement epoch in the catalog.
    pub epoch: u64,
    /// The epoch under which this Raft group uploads.
    pub remote_epoch: Epoch,
    /// Only a leader with a higher term accepts writes.
    pub term_floor: Term,
    /// Whether a move removes replicas without adding one, whose copying would verify the records.
    pub shrinks: bool,
}

impl ReplicaPlacement {
    /// Whether the replica here is this one, or its successor, and so has its log.
    pub fn goes_on_from(&self, replica: ReplicaId) -> bool {
        self.here == replica || self.successor.is_some_and(|successor| successor.of == Some(replica))
    }
}
