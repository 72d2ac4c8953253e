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
    /// `node.name`.
    pub name: Option<String>,
    /// The newest command level that it supports.
    pub level: u32,
    /// Its replica of the control partition.
    pub control: ReplicaId,
    /// Whether it gives up its leaderships and gets no new replicas.
    pub draining: bool,
    /// Whether it is being removed: its replicas move to others first.
    pub removing: bool,
    /// The new broker that registered with its peer address or name, and takes over its replicas.
    pub replaced_by: Option<NodeId>,
}

impl Member {
    /// Whether it can get new replicas.
    pub fn takes_replicas(&self) -> bool {
        !self.draining && !self.is_leaving()
    }

    /// Whether it stops being a member once it has no replicas.
    pub fn is_leaving(&self) -> bool {
        self.removing || self.replaced_by.is_some()
    }

    /// Whether its address is known. A founder announces it a moment after the cluster is created.
    pub fn has_announced(&self) -> bool {
        !self.address.is_empty()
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
    /// `node.name`.
    pub name: Option<String>,
    /// The newest command level that it supports.
    pub level: u32,
}
