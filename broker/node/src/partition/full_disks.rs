//! Knows which of a partition's replicas have full disks: every message between replicas says whether there is room for
//! records.
//!
//! A follower with a full disk accepts no records, and a log cannot have gaps. So a leader refuses records that most voters
//! have no room for. Otherwise entries that free space, such as a new log start, would be stuck behind them.

use std::collections::BTreeSet;

use caudal_broker_base::ids::{Index, ReplicaId};
use caudal_broker_base::refusal::Refusal;

use crate::consensus::Replica;
use crate::placement::ReplicaPlacement;

#[derive(Debug, Default)]
pub(super) struct FullDisks {
    /// The replicas without room for records, including this one.
    full: BTreeSet<ReplicaId>,
}

impl FullDisks {
    /// Sets whether a replica has room for records.
    pub(super) fn note(&mut self, replica: ReplicaId, has_room: bool) {
        match has_room {
            true => self.full.remove(&replica),
            false => self.full.insert(replica),
        };
    }

    pub(super) fn is_full(&self, replica: ReplicaId) -> bool {
        self.full.contains(&replica)
    }

    /// Whether most voters have room for records, if this replica's disk `has_room` or not.
    pub(super) fn majority_has_room(&self, replica: &Replica, has_room: bool) -> bool {
        let here = replica.id();
        let has = |id| if id == here { has_room } else { !self.full.contains(&id) };
        replica.by_majority(|id| Index(u64::from(has(id)))) > Index(0)
    }

    /// Checks that most voters have room for records, assuming that this replica does.
    pub(super) fn check(
        &self,
        replica: &Replica,
        placement: &ReplicaPlacement,
        bytes: u64,
    ) -> Result<(), Refusal> {
        match self.majority_has_room(replica, true) {
            true => Ok(()),
            false => Err(self.refusal(placement, bytes, true)),
        }
    }

    /// The refusal of records for lack of space: it names the brokers whose disks are full.
    pub(super) fn refusal(&self, placement: &ReplicaPlacement, bytes: u64, has_room: bool) -> Refusal {
        let lacks = |replica: &ReplicaId| match *replica == placement.here {
            true => !has_room,
            false => self.full.contains(replica),
        };
        let nodes = placement.nodes.iter().filter(|(replica, _)| lacks(replica)).map(|(_, node)| *node);
        Refusal::DiskFull { bytes, nodes: nodes.collect() }
    }
}
