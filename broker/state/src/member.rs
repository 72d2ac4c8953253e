//! The catalog's entry of a broker.

use caudal_broker_base::ids::{NodeId, ReplicaId};
use uuid::Uuid;

/// A registered broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its number, from 1, never given twice.
    pub id: NodeId,
    /// The identity in its data folder: a broker with an emptied folder counts as a new one.
    pub uuid: Uuid,
    /// HOST:PORT of its gRPC listener, as clients reach it; empty until the broker has reported it.
    pub address: String,
    /// HOST:PORT of its peer listener, as other brokers reach it.
    pub peer_address: String,
    /// The rack of its machine.
    pub rack: Option<String>,
    /// The newest command level that it supports.
    pub level: u32,
    /// Its replica of the control partition.
    pub control: ReplicaId,
    /// Whether it gives up its leaderships and gets no new replicas.
    pub draining: bool,
    /// Whether it is being removed: its replicas move to others first.
    pub removing: bool,
}

impl Member {
    /// Whether it can get new replicas.
    pub fn takes_replicas(&self) -> bool {
        !self.draining && !self.removing
    }

    /// Whether its address and level are known. A founder announces them a moment after the cluster is created.
    pub fn has_announced(&self) -> bool {
        !self.address.is_empty()
    }

    /// Whether the entry has everything that the broker reports.
    pub fn is(&self, said: &NewMember) -> bool {
        let NewMember { uuid, address, peer_address, rack, level } = said;
        (&self.uuid, &self.address, &self.peer_address, &self.rack, &self.level)
            == (uuid, address, peer_address, rack, level)
    }
}

/// The entry that a broker reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewMember {
    /// The identity in its data folder.
    pub uuid: Uuid,
    /// HOST:PORT of its gRPC listener; empty if it is not known yet.
    pub address: String,
    /// HOST:PORT of its peer listener.
    pub peer_address: String,
    /// The rack of its machine.
    pub rack: Option<String>,
    /// The newest command level that it supports.
    pub level: u32,
}
