//! The identity of a broker, and the founders of its cluster.

use caudal_broker_base::ids::{NodeId, ReplicaId};
use caudal_broker_state::{FIRST_CONTROL_REPLICA, FIRST_NODE, LEVEL, NewMember};

/// The identity of a broker.
#[derive(Debug, Clone)]
pub struct Identity {
    /// The identity in its data folder.
    pub node_uuid: uuid::Uuid,
    /// HOST:PORT of its gRPC listener, as clients reach it.
    pub address: String,
    /// HOST:PORT of its peer listener, as other brokers reach it.
    pub peer_address: String,
    /// The rack of its machine.
    pub rack: Option<String>,
    /// `node.name`.
    pub name: Option<String>,
    /// The newest command level that its release supports.
    pub level: u32,
    pub node: NodeId,
    /// Its replica of the control partition.
    pub control: ReplicaId,
    /// The founders of the cluster, in the order of their numbers; empty if this broker joined later.
    pub founders: Vec<Founder>,
}

/// A founder of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Founder {
    /// The identity in its data folder.
    pub uuid: uuid::Uuid,
    /// HOST:PORT of its peer listener.
    pub peer_address: String,
}

impl Identity {
    /// The broker's own entry for the catalog.
    pub fn entry(&self) -> NewMember {
        NewMember {
            uuid: self.node_uuid,
            address: self.address.clone(),
            peer_address: self.peer_address.clone(),
            rack: self.rack.clone(),
            name: self.name.clone(),
            level: self.level,
        }
    }

    /// The identity of a broker that is a cluster alone.
    pub fn alone(node_uuid: uuid::Uuid, address: String) -> Identity {
        Identity {
            node_uuid,
            address,
            peer_address: String::new(),
            rack: None,
            name: None,
            level: LEVEL,
            node: FIRST_NODE,
            control: FIRST_CONTROL_REPLICA,
            founders: vec![Founder { uuid: node_uuid, peer_address: String::new() }],
        }
    }
}
