//! The catalog as bytes: a protobuf message that begins with a level. Field numbers are never used again.

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::{NodeId, Offset, ReplicaId, Term, TopicId};
use prost::Message;

use super::{Annotations, Catalog, ThrottleChange};
use crate::access::wire::WireAccess;
use crate::balancing::wire::WireSettings;
use crate::level::{FIRST_LEVEL, LEVEL};
use crate::member::Member;
use crate::recovery::SuccessorReplica;
use crate::remote::{WireDeletion, WireEpoch};
use crate::topic::{PartitionPlacement, Topic};
use crate::topic_config::TopicConfig;
use crate::topic_wire::{WireValue, read_id, read_uuid, read_values, write_id, write_values};

/// Why bytes are not a valid snapshot of a catalog.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The encoding is malformed.
    #[error("cannot decode the metadata snapshot: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// A newer release wrote it.
    #[error(
        "the metadata snapshot has version {found}, but this broker supports up to {LEVEL}: install a newer \
         release"
    )]
    Version {
        /// The snapshot's version.
        found: u32,
    },
    /// A field is not valid, or contradicts another one.
    #[error("the metadata snapshot has an invalid {field}")]
    Field { field: &'static str },
}

#[derive(Clone, PartialEq, Message)]
struct WireCatalog {
    /// The level that the cluster uses: the snapshot has nothing of a later one.
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(uint64, tag = "2")]
    revision: u64,
    #[prost(int32, tag = "3")]
    next_node: i32,
    #[prost(uint64, tag = "4")]
    next_replica: u64,
    #[prost(int64, tag = "5")]
    next_producer: i64,
    #[prost(int32, tag = "27")]
    schema_id_floor: i32,
    #[prost(message, repeated, tag = "6")]
    members: Vec<WireMember>,
    #[prost(int32, repeated, tag = "14")]
    retired: Vec<i32>,
    #[prost(message, optional, tag = "15")]
    balancer: Option<WireSettings>,
    #[prost(message, repeated, tag = "16")]
    throttles: Vec<ThrottleChange>,
    #[prost(bytes = "vec", optional, tag = "17")]
    store_id: Option<Vec<u8>>,
    #[prost(message, repeated, tag = "18")]
    remote_deletions: Vec<WireDeletion>,
    #[prost(message, repeated, tag = "7")]
    topics: Vec<WireTopic>,
    /// 16 bytes for each deleted topic.
    #[prost(bytes = "vec", tag = "8")]
    deleted: Vec<u8>,
    #[prost(message, optional, tag = "9")]
    access: Option<WireAccess>,
}

#[derive(Clone, PartialEq, Message)]
struct WireMember {
    #[prost(int32, tag = "1")]
    id: i32,
    #[prost(bytes = "vec", tag = "2")]
    uuid: Vec<u8>,
    #[prost(string, tag = "3")]
    address: String,
    #[prost(uint32, tag = "4")]
    level: u32,
    #[prost(string, tag = "5")]
    peer_address: String,
    #[prost(string, optional, tag = "6")]
    rack: Option<String>,
    #[prost(uint64, tag = "7")]
    control: u64,
    #[prost(bool, tag = "8")]
    draining: bool,
    #[prost(bool, tag = "9")]
    removing: bool,
    #[prost(string, optional, tag = "10")]
    name: Option<String>,
    #[prost(int32, optional, tag = "11")]
    replaced_by: Option<i32>,
}

#[derive(Clone, PartialEq, Message)]
struct WireTopic {
    #[prost(bytes = "vec", tag = "1")]
    id: Vec<u8>,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(message, repeated, tag = "3")]
    partitions: Vec<WirePartition>,
    #[prost(message, repeated, tag = "4")]
    values: Vec<WireValue>,
    #[prost(bool, tag = "5")]
    internal: bool,
    #[prost(btree_map = "string, string", tag = "6")]
    annotations: Annotations,
    #[prost(bool, tag = "7")]
    was_imported: bool,
    #[prost(message, optional, tag = "8")]
    remote: Option<WireEpoch>,
    #[prost(bool, tag = "9")]
    has_default_replicas: bool,
}

/// Nodes and replicas have the same order.
#[derive(Clone, PartialEq, Message)]
struct WirePartition {
    #[prost(int32, repeated, tag = "1")]
    nodes: Vec<i32>,
    #[prost(uint64, repeated, tag = "2")]
    replicas: Vec<u64>,
    /// The target of its move; empty if it does not move.
    #[prost(int32, repeated, tag = "3")]
    new_nodes: Vec<i32>,
    #[prost(uint64, repeated, tag = "4")]
    new_replicas: Vec<u64>,
    #[prost(bool, tag = "5")]
    moved: bool,
    /// The target of a cancelled move.
    #[prost(int32, repeated, tag = "6")]
    cancelled_nodes: Vec<i32>,
    #[prost(uint64, repeated, tag = "7")]
    cancelled_replicas: Vec<u64>,
    #[prost(message, optional, tag = "8")]
    successor: Option<WireSuccessor>,
    #[prost(uint64, optional, tag = "9")]
    move_rate: Option<u64>,
    #[prost(uint64, tag = "10")]
    epoch: u64,
    #[prost(int32, tag = "11")]
    reason: i32,
    #[prost(int32, tag = "12")]
    pin: i32,
    #[prost(int32, tag = "13")]
    pending_pin: i32,
    #[prost(uint64, tag = "14")]
    remote_revision: u64,
    #[prost(uint64, tag = "15")]
    term_floor: u64,
}

#[derive(Clone, PartialEq, Message)]
struct WireSuccessor {
    #[prost(uint64, tag = "1")]
    replica: u64,
    /// 0 if there is none.
    #[prost(uint64, tag = "2")]
    of: u64,
    #[prost(uint64, tag = "3")]
    term: u64,
    #[prost(int64, tag = "4")]
    resume_at: i64,
}

impl Catalog {
    /// The whole catalog as bytes. Replicas that have applied the same commands get the same bytes.
    pub fn snapshot(&self) -> Bytes {
        let wire = WireCatalog {
            version: self.level_in_use,
            revision: self.revision,
            next_node: self.next_node.0,
            next_replica: self.next_replica.0,
            next_producer: self.next_producer,
            schema_id_floor: self.schema_id_floor,
            members: self.members.values().map(write_member).collect(),
            retired: self.retired.iter().map(|node| node.0).collect(),
            balancer: WireSettings::new(self.balancer),
            throttles: self.throttle_changes(),
            store_id: self.store_id.map(|id| id.as_bytes().to_vec()),
            remote_deletions: self.remote_deletions.iter().map(WireDeletion::new).collect(),
            topics: self.by_id.values().map(|topic| write_topic(topic)).collect(),
            deleted: self.deleted.iter().flat_map(|id| *id.as_bytes()).collect(),
            access: WireAccess::new(&self.access),
        };
        wire.encode_to_vec().into()
    }

    /// The catalog from the bytes of [`Catalog::snapshot`]. Errors: see [`SnapshotError`].
    pub fn restore(bytes: &[u8]) -> Result<Catalog, SnapshotError> {
        let wire = WireCatalog::decode(bytes)?;
        if !(FIRST_LEVEL..=LEVEL).contains(&wire.version) {
            return Err(SnapshotError::Version { found: wire.version });
        }
        let mut catalog = Catalog {
            revision: wire.revision,
            next_node: NodeId(wire.next_node),
            next_replica: ReplicaId(wire.next_replica),
            next_producer: wire.next_producer,
            schema_id_floor: wire.schema_id_floor,
            level_in_use: wire.version,
            ..Catalog::default()
        };
        let members = wire.members.into_iter().map(read_member);
        let members = members.collect::<Option<_>>().ok_or(SnapshotError::Field { field: "broker" })?;
        catalog.members = Arc::new(members);
        catalog.retired = Arc::new(wire.retired.into_iter().map(NodeId).collect());
        let settings = wire.balancer.unwrap_or_default().read();
        catalog.balancer = catalog.balancer.with(settings.ok_or(SnapshotError::Field { field: "balancer" })?);
        wire.throttles.into_iter().for_each(|change| catalog.apply_throttle(change, &mut Vec::new()));
        let store_id =
            wire.store_id.map(|id| read_uuid(&id).ok_or(SnapshotError::Field { field: "store id" }));
        catalog.store_id = store_id.transpose()?;
        let deletions = wire.remote_deletions.into_iter().map(WireDeletion::read).collect::<Option<_>>();
        catalog.remote_deletions =
            Arc::new(deletions.ok_or(SnapshotError::Field { field: "deleted topic" })?);
        for topic in wire.topics {
            let topic = read_topic(topic).ok_or(SnapshotError::Field { field: "topic" })?;
            if catalog.topic(&topic.name).is_some() || catalog.topic_by_id(topic.id).is_some() {
                return Err(SnapshotError::Field { field: "topic" });
            }
            catalog.put(Arc::new(topic));
        }
        let deleted = wire.deleted.chunks(16).map(TopicId::from_slice).collect::<Option<_>>();
        catalog.deleted = Arc::new(deleted.ok_or(SnapshotError::Field { field: "deleted topic" })?);
        let access = wire.access.unwrap_or_default().read();
        catalog.access = Arc::new(access.ok_or(SnapshotError::Field { field: "user or rule" })?);
        Ok(catalog)
    }
}

fn write_member(member: &Member) -> WireMember {
    WireMember {
        id: member.id.0,
        uuid: member.uuid.as_bytes().to_vec(),
        address: member.address.clone(),
        level: member.level,
        peer_address: member.peer_address.clone(),
        rack: member.rack.clone(),
        control: member.control.0,
        draining: member.draining,
        removing: member.removing,
        name: member.name.clone(),
        replaced_by: member.replaced_by.map(|node| node.0),
    }
}

fn read_member(wire: WireMember) -> Option<(NodeId, Member)> {
    let id = NodeId(wire.id);
    let member = Member {
        id,
        uuid: read_uuid(&wire.uuid)?,
        address: wire.address,
        peer_address: wire.peer_address,
        rack: wire.rack,
        level: wire.level,
        control: ReplicaId(wire.control),
        draining: wire.draining,
        removing: wire.removing,
        name: wire.name,
        replaced_by: wire.replaced_by.map(NodeId),
    };
    Some((id, member))
}

fn write_topic(topic: &Topic) -> WireTopic {
    let nodes = |seats: &[(NodeId, ReplicaId)]| seats.iter().map(|(node, _)| node.0).collect();
    let replicas = |seats: &[(NodeId, ReplicaId)]| seats.iter().map(|(_, replica)| replica.0).collect();
    let write = |partition: &PartitionPlacement| WirePartition {
        nodes: nodes(&partition.replicas),
        replicas: replicas(&partition.replicas),
        new_nodes: nodes(partition.moving.as_deref().unwrap_or_default()),
        new_replicas: replicas(partition.moving.as_deref().unwrap_or_default()),
        move_rate: partition.move_rate,
        moved: partition.moved,
        remote_revision: partition.remote_revision,
        term_floor: partition.term_floor.0,
        epoch: partition.epoch,
        reason: partition.reason.into(),
        pin: partition.pin.into(),
        pending_pin: partition.pending_pin.into(),
        cancelled_nodes: nodes(&partition.cancelled),
        cancelled_replicas: replicas(&partition.cancelled),
        successor: partition.successor.map(|successor| WireSuccessor {
            replica: successor.replica.0,
            of: successor.of.unwrap_or_default().0,
            term: successor.term.0,
            resume_at: successor.resume_at.0,
        }),
    };
    WireTopic {
        id: write_id(topic.id),
        name: topic.name.to_string(),
        partitions: topic.partitions.iter().map(write).collect(),
        values: write_values(&topic.values),
        internal: topic.internal,
        annotations: Annotations::clone(&topic.annotations),
        was_imported: topic.was_imported,
        has_default_replicas: topic.has_default_replicas,
        remote: topic.remote.map(WireEpoch::new),
    }
}

fn read_topic(wire: WireTopic) -> Option<Topic> {
    let read = |partition: WirePartition| {
        let pairs = |nodes: Vec<i32>, replicas: Vec<u64>| -> Option<Vec<(NodeId, ReplicaId)>> {
            let fits = nodes.len() == replicas.len();
            let seats = nodes.into_iter().map(NodeId).zip(replicas.into_iter().map(ReplicaId));
            fits.then(|| seats.collect())
        };
        Some(PartitionPlacement {
            replicas: pairs(partition.nodes, partition.replicas).filter(|replicas| !replicas.is_empty())?,
            moving: Some(pairs(partition.new_nodes, partition.new_replicas)?).filter(|new| !new.is_empty()),
            move_rate: partition.move_rate,
            epoch: partition.epoch,
            reason: partition.reason.try_into().ok()?,
            pin: partition.pin.try_into().ok()?,
            pending_pin: partition.pending_pin.try_into().ok()?,
            cancelled: pairs(partition.cancelled_nodes, partition.cancelled_replicas)?,
            moved: partition.moved,
            remote_revision: partition.remote_revision,
            term_floor: Term(partition.term_floor),
            successor: partition.successor.map(|successor| SuccessorReplica {
                replica: ReplicaId(successor.replica),
                of: Some(ReplicaId(successor.of)).filter(|of| of.0 > 0),
                term: Term(successor.term),
                resume_at: Offset(successor.resume_at),
            }),
        })
    };
    let values = read_values(wire.values)?;
    Some(Topic {
        id: read_id(&wire.id)?,
        name: wire.name.into(),
        partitions: wire.partitions.into_iter().map(read).collect::<Option<_>>()?,
        config: Arc::new(TopicConfig::from_values(&values).ok()?),
        values,
        internal: wire.internal,
        annotations: Arc::new(wire.annotations),
        was_imported: wire.was_imported,
        has_default_replicas: wire.has_default_replicas,
        remote: wire.remote.map(WireEpoch::read),
    })
}
