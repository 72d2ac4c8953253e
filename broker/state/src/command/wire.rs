//! Encodes commands: a protobuf message that begins with the level. Field numbers are never used again.

use bytes::Bytes;
use caudal_broker_base::ids::{NodeId, Offset, PartitionId, ReplicaId, Term};
use prost::Message;

use super::{Alteration, Command, CommandError, Growth, LEVEL, NewPartitions, TopicSpec};
use crate::access::wire::WireAccessChange;
use crate::balancing::wire::WireBalancerCommand;
use crate::catalog::{AnnotationChange, Annotations};
use crate::level::{
    COLLISIONS_LEVEL, DEFAULT_REPLICAS_LEVEL, FLOOR_LEVEL, KEY_SETTINGS_LEVEL, LENDERS_LEVEL,
};
use crate::member::NewMember;
use crate::recovery::RecoverySpec;
use crate::remote::{RemoteChange, Takeover};
use crate::topic_config::key_index::is_key_setting;
use crate::topic_wire::{
    WireNodes, WireValue, read_id, read_nodes, read_uuid, read_values, write_id, write_nodes, write_values,
};

#[derive(Clone, PartialEq, Message)]
struct WireCommand {
    #[prost(uint32, tag = "1")]
    level: u32,
    #[prost(
        oneof = "WireKind",
        tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 22, 23, 24, 25, 33"
    )]
    kind: Option<WireKind>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum WireKind {
    #[prost(message, tag = "2")]
    CreateTopics(WireCreate),
    #[prost(message, tag = "3")]
    DeleteTopics(WireDelete),
    #[prost(message, tag = "4")]
    AlterTopics(WireAlter),
    #[prost(message, tag = "5")]
    AddPartitions(WireTopic),
    #[prost(message, tag = "6")]
    InitProducer(WireInitProducer),
    #[prost(int32, tag = "33")]
    RaiseSchemaIdFloor(i32),
    #[prost(message, tag = "7")]
    RegisterNode(WireNewMember),
    #[prost(message, tag = "8")]
    Found(WireFound),
    #[prost(message, tag = "9")]
    StartMove(WireMove),
    #[prost(message, tag = "10")]
    FinishMove(WireMove),
    #[prost(message, tag = "11")]
    CancelMove(WireMove),
    #[prost(message, tag = "12")]
    Drain(WireNode),
    #[prost(message, tag = "13")]
    RemoveNode(WireNode),
    #[prost(message, tag = "14")]
    Forget(WireNode),
    #[prost(message, tag = "15")]
    Replace(WireMove),
    #[prost(message, tag = "16")]
    Recover(WireRecover),
    #[prost(message, tag = "17")]
    Access(WireAccessChange),
    #[prost(message, tag = "18")]
    Annotate(WireAnnotate),
    #[prost(message, tag = "22")]
    Balancer(WireBalancerCommand),
    #[prost(bytes, tag = "23")]
    SetStore(Vec<u8>),
    #[prost(bytes, tag = "24")]
    FinishDeletion(Vec<u8>),
    #[prost(message, tag = "25")]
    TakeOver(WireTakeover),
}

#[derive(Clone, PartialEq, Message)]
struct WireTakeover {
    #[prost(message, required, tag = "1")]
    topic: WireTopic,
    #[prost(message, required, tag = "2")]
    takeover: Takeover,
}

#[derive(Clone, PartialEq, Message)]
struct WireAnnotate {
    #[prost(bytes = "vec", tag = "1")]
    id: Vec<u8>,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(btree_map = "string, string", tag = "3")]
    set: Annotations,
    #[prost(btree_map = "string, string", tag = "4")]
    expected: Annotations,
    #[prost(uint64, optional, tag = "5")]
    limit: Option<u64>,
}

#[derive(Clone, PartialEq, Message)]
struct WireCreate {
    #[prost(message, repeated, tag = "1")]
    topics: Vec<WireTopic>,
    #[prost(bool, tag = "2")]
    if_not_exists: bool,
}

#[derive(Clone, PartialEq, Message)]
struct WireDelete {
    #[prost(message, repeated, tag = "1")]
    topics: Vec<WireTopic>,
}

#[derive(Clone, PartialEq, Message)]
struct WireAlter {
    #[prost(message, repeated, tag = "1")]
    topics: Vec<WireTopic>,
}

/// A topic, and what the command does with it.
#[derive(Clone, PartialEq, Message)]
struct WireTopic {
    #[prost(bytes = "vec", tag = "1")]
    id: Vec<u8>,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(message, repeated, tag = "3")]
    partitions: Vec<WireNodes>,
    #[prost(message, repeated, tag = "4")]
    values: Vec<WireValue>,
    /// When partitions are added: the number that the topic must have before.
    #[prost(int32, optional, tag = "5")]
    from: Option<i32>,
    #[prost(bool, tag = "8")]
    pinned: bool,
    /// When an import ends.
    #[prost(uint64, tag = "9")]
    term_floor: u64,
    #[prost(bool, tag = "10")]
    has_default_replicas: bool,
    #[prost(bool, tag = "11")]
    rejects_collision: bool,
}

#[derive(Clone, PartialEq, Message)]
struct WireInitProducer {}

#[derive(Clone, PartialEq, Message)]
struct WireNewMember {
    #[prost(bytes = "vec", tag = "1")]
    uuid: Vec<u8>,
    #[prost(string, tag = "2")]
    address: String,
    #[prost(uint32, tag = "3")]
    level: u32,
    #[prost(string, tag = "4")]
    peer_address: String,
    #[prost(string, optional, tag = "5")]
    rack: Option<String>,
    #[prost(string, optional, tag = "6")]
    name: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
struct WireFound {
    #[prost(message, repeated, tag = "1")]
    members: Vec<WireNewMember>,
    /// The level to use, in place of members.
    #[prost(uint32, tag = "2")]
    level: u32,
}

/// A partition and the target of its move: nodes when it begins, replicas when it ends.
#[derive(Clone, PartialEq, Message)]
struct WireMove {
    #[prost(bytes = "vec", tag = "1")]
    topic: Vec<u8>,
    #[prost(int32, tag = "2")]
    partition: i32,
    #[prost(int32, repeated, tag = "3")]
    nodes: Vec<i32>,
    #[prost(uint64, repeated, tag = "4")]
    replicas: Vec<u64>,
    #[prost(uint64, optional, tag = "5")]
    rate: Option<u64>,
}

/// The partition, its replicas before and its nodes after, and the start values of the successor.
#[derive(Clone, PartialEq, Message)]
struct WireRecover {
    #[prost(message, required, tag = "1")]
    place: WireMove,
    /// 0 if there is none.
    #[prost(uint64, tag = "2")]
    of: u64,
    #[prost(uint64, tag = "3")]
    term: u64,
    #[prost(int64, tag = "4")]
    resume_at: i64,
    #[prost(uint64, tag = "5")]
    term_floor: u64,
    #[prost(int32, repeated, tag = "6")]
    lenders: Vec<i32>,
}

#[derive(Clone, PartialEq, Message)]
struct WireNode {
    #[prost(int32, tag = "1")]
    node: i32,
    #[prost(bool, tag = "2")]
    on: bool,
}

impl WireMove {
    fn of(partition: PartitionId) -> WireMove {
        WireMove { topic: write_id(partition.topic), partition: partition.partition, ..WireMove::default() }
    }

    fn partition(&self) -> Result<PartitionId, CommandError> {
        Ok(PartitionId { topic: read_id(&self.topic).ok_or(ID)?, partition: self.partition })
    }
}

pub(super) fn encode(command: &Command) -> Bytes {
    let kind = match command {
        Command::CreateTopics { topics, if_not_exists } => WireKind::CreateTopics(WireCreate {
            topics: topics.iter().map(write_spec).collect(),
            if_not_exists: *if_not_exists,
        }),
        Command::DeleteTopics { topics } => {
            let write = |(name, id): &(String, _)| WireTopic {
                id: write_id(*id),
                name: name.clone(),
                ..WireTopic::default()
            };
            WireKind::DeleteTopics(WireDelete { topics: topics.iter().map(write).collect() })
        }
        Command::AlterTopics { topics } => {
            WireKind::AlterTopics(WireAlter { topics: topics.iter().map(write_alteration).collect() })
        }
        Command::AddPartitions(growth) => WireKind::AddPartitions(WireTopic {
            has_default_replicas: false,
            rejects_collision: false,
            id: write_id(growth.id),
            name: growth.name.clone(),
            partitions: write_nodes(&growth.partitions),
            values: Vec::new(),
            from: growth.from,
            pinned: growth.pinned,
            term_floor: 0,
        }),
        Command::Annotate(change) => {
            let AnnotationChange { id, name, set, expected, limit } = AnnotationChange::clone(change);
            WireKind::Annotate(WireAnnotate { id: write_id(id), name, set, expected, limit })
        }
        Command::InitProducer => WireKind::InitProducer(WireInitProducer {}),
        Command::RegisterNode(member) => WireKind::RegisterNode(write_member(member)),
        Command::Found { members } => {
            WireKind::Found(WireFound { members: members.iter().map(write_member).collect(), level: 0 })
        }
        Command::StartMove { partition, to, rate } => WireKind::StartMove(WireMove {
            rate: *rate,
            nodes: to.iter().map(|node| node.0).collect(),
            ..WireMove::of(*partition)
        }),
        Command::FinishMove { partition, replicas } => WireKind::FinishMove(WireMove {
            replicas: replicas.iter().map(|replica| replica.0).collect(),
            ..WireMove::of(*partition)
        }),
        Command::Balancer(command) => WireKind::Balancer(WireBalancerCommand::new(command)),
        Command::CancelMove { partition } => WireKind::CancelMove(WireMove::of(*partition)),
        Command::Drain { node, on } => WireKind::Drain(WireNode { node: node.0, on: *on }),
        Command::RemoveNode { node } => WireKind::RemoveNode(WireNode { node: node.0, on: false }),
        Command::Forget { node } => WireKind::Forget(WireNode { node: node.0, on: false }),
        Command::Replace { partition, replica } => {
            WireKind::Replace(WireMove { replicas: vec![replica.0], ..WireMove::of(*partition) })
        }
        Command::Remote(RemoteChange::SetStore(id)) => WireKind::SetStore(id.as_bytes().to_vec()),
        Command::Remote(RemoteChange::FinishDeletion(id)) => WireKind::FinishDeletion(write_id(*id)),
        Command::Remote(RemoteChange::TakeOver(spec, takeover)) => {
            WireKind::TakeOver(WireTakeover { topic: write_spec(spec), takeover: takeover.clone() })
        }
        Command::RaiseSchemaIdFloor(floor) => WireKind::RaiseSchemaIdFloor(*floor),
        Command::Recover(spec) => WireKind::Recover(write_recovery(spec)),
        Command::Access(change) => WireKind::Access(WireAccessChange::new(change)),
        Command::UseLevel(level) => WireKind::Found(WireFound { members: Vec::new(), level: *level }),
    };
    WireCommand { level: level_of(command), kind: Some(kind) }.encode_to_vec().into()
}

/// The oldest level that understands all of a command.
fn level_of(command: &Command) -> u32 {
    match command {
        Command::CreateTopics { topics, .. } if topics.iter().any(|it| it.has_default_replicas) => {
            DEFAULT_REPLICAS_LEVEL
        }
        Command::CreateTopics { topics, .. } if topics.iter().any(|it| it.rejects_collision) => {
            COLLISIONS_LEVEL
        }
        Command::Recover(spec) if !spec.lenders.is_empty() => LENDERS_LEVEL,
        _ if has_key_setting(command) => KEY_SETTINGS_LEVEL,
        _ => FLOOR_LEVEL,
    }
}

/// Whether a command gives a value to `key.index` or `key.partitioner`. Any release can remove a setting that is absent.
fn has_key_setting(command: &Command) -> bool {
    let is_created_with = |spec: &TopicSpec| spec.values.keys().any(|name| is_key_setting(name));
    match command {
        Command::CreateTopics { topics, .. } => topics.iter().any(is_created_with),
        Command::Remote(RemoteChange::TakeOver(spec, _)) => is_created_with(spec),
        Command::AlterTopics { topics } => {
            let mut values = topics.iter().flat_map(|topic| &topic.values);
            values.any(|(name, value)| value.is_some() && is_key_setting(name))
        }
        _ => false,
    }
}

pub(super) fn decode(bytes: &[u8]) -> Result<(Command, u32), CommandError> {
    let WireCommand { level, kind } = WireCommand::decode(bytes)?;
    if level > LEVEL {
        return Err(CommandError::Level { found: level });
    }
    Ok((read_command(kind.ok_or(CommandError::UnknownKind)?)?, level))
}

fn read_command(kind: WireKind) -> Result<Command, CommandError> {
    Ok(match kind {
        WireKind::CreateTopics(WireCreate { topics, if_not_exists }) => {
            Command::CreateTopics { topics: read_all(topics, read_spec)?, if_not_exists }
        }
        WireKind::DeleteTopics(WireDelete { topics }) => {
            let read = |topic: WireTopic| Ok((topic.name, read_id(&topic.id).ok_or(ID)?));
            Command::DeleteTopics { topics: read_all(topics, read)? }
        }
        WireKind::AlterTopics(WireAlter { topics }) => {
            Command::AlterTopics { topics: read_all(topics, read_alteration)? }
        }
        WireKind::AddPartitions(topic) => Command::AddPartitions(Growth {
            id: read_id(&topic.id).ok_or(ID)?,
            name: topic.name,
            partitions: read_placed(topic.partitions)?,
            from: topic.from,
            pinned: topic.pinned,
        }),
        WireKind::Annotate(wire) => Command::Annotate(Box::new(read_annotation(wire)?)),
        WireKind::InitProducer(WireInitProducer {}) => Command::InitProducer,
        WireKind::RaiseSchemaIdFloor(floor) => Command::RaiseSchemaIdFloor(floor),
        WireKind::RegisterNode(member) => Command::RegisterNode(read_member(member)?),
        WireKind::Found(WireFound { level, .. }) if level > 0 => Command::UseLevel(level),
        WireKind::Found(WireFound { members, .. }) => {
            Command::Found { members: members.into_iter().map(read_member).collect::<Result<_, _>>()? }
        }
        WireKind::StartMove(wire) => Command::StartMove {
            partition: wire.partition()?,
            rate: wire.rate,
            to: wire.nodes.into_iter().map(NodeId).collect(),
        },
        WireKind::FinishMove(wire) => Command::FinishMove {
            partition: wire.partition()?,
            replicas: wire.replicas.into_iter().map(ReplicaId).collect(),
        },
        WireKind::Balancer(wire) => {
            Command::Balancer(wire.read().ok_or(CommandError::Field { field: "balancer command" })?)
        }
        WireKind::CancelMove(wire) => Command::CancelMove { partition: wire.partition()? },
        WireKind::Drain(WireNode { node, on }) => Command::Drain { node: NodeId(node), on },
        WireKind::RemoveNode(WireNode { node, .. }) => Command::RemoveNode { node: NodeId(node) },
        WireKind::Forget(WireNode { node, .. }) => Command::Forget { node: NodeId(node) },
        WireKind::Replace(wire) => match wire.replicas[..] {
            [replica] => Command::Replace { partition: wire.partition()?, replica: ReplicaId(replica) },
            _ => return Err(CommandError::Field { field: "replica" }),
        },
        WireKind::Access(wire) => {
            Command::Access(Box::new(wire.read().ok_or(CommandError::Field { field: "user or rule" })?))
        }
        WireKind::SetStore(id) => Command::Remote(RemoteChange::SetStore(read_uuid(&id).ok_or(STORE)?)),
        WireKind::FinishDeletion(id) => {
            Command::Remote(RemoteChange::FinishDeletion(read_id(&id).ok_or(ID)?))
        }
        WireKind::TakeOver(wire) => {
            Command::Remote(RemoteChange::TakeOver(Box::new(read_spec(wire.topic)?), wire.takeover))
        }
        WireKind::Recover(wire) => Command::Recover(read_recovery(wire)?),
    })
}

fn read_annotation(wire: WireAnnotate) -> Result<AnnotationChange, CommandError> {
    let WireAnnotate { id, name, set, expected, limit } = wire;
    Ok(AnnotationChange { id: read_id(&id).ok_or(ID)?, name, set, expected, limit })
}

fn write_recovery(spec: &RecoverySpec) -> WireRecover {
    WireRecover {
        place: WireMove {
            nodes: spec.to.iter().map(|node| node.0).collect(),
            replicas: spec.before.iter().map(|replica| replica.0).collect(),
            ..WireMove::of(spec.partition)
        },
        of: spec.of.unwrap_or_default().0,
        term: spec.term.0,
        term_floor: spec.term_floor.0,
        resume_at: spec.resume_at.0,
        lenders: spec.lenders.iter().map(|node| node.0).collect(),
    }
}

fn read_recovery(wire: WireRecover) -> Result<RecoverySpec, CommandError> {
    let WireRecover { place, of, term, resume_at, term_floor, lenders } = wire;
    if place.nodes.is_empty() || resume_at < 0 {
        return Err(CommandError::Field { field: "recovery" });
    }
    Ok(RecoverySpec {
        partition: place.partition()?,
        before: place.replicas.into_iter().map(ReplicaId).collect(),
        to: place.nodes.into_iter().map(NodeId).collect(),
        of: Some(ReplicaId(of)).filter(|of| of.0 > 0),
        term: Term(term),
        term_floor: Term(term_floor),
        resume_at: Offset(resume_at),
        lenders: lenders.into_iter().map(NodeId).collect(),
    })
}

fn write_member(member: &NewMember) -> WireNewMember {
    let NewMember { uuid, address, peer_address, rack, name, level } = member.clone();
    WireNewMember { uuid: uuid.as_bytes().to_vec(), address, level, peer_address, rack, name }
}

fn read_member(wire: WireNewMember) -> Result<NewMember, CommandError> {
    let WireNewMember { uuid, address, level, peer_address, rack, name } = wire;
    let uuid = read_uuid(&uuid).ok_or(CommandError::Field { field: "node uuid" })?;
    Ok(NewMember { uuid, address, peer_address, rack, name, level })
}

const ID: CommandError = CommandError::Field { field: "topic id" };
const STORE: CommandError = CommandError::Field { field: "store id" };
const VALUES: CommandError = CommandError::Field { field: "configuration" };

/// At least one partition, each with at least one replica.
fn read_placed(partitions: Vec<WireNodes>) -> Result<NewPartitions, CommandError> {
    if partitions.is_empty() || partitions.iter().any(|wire| wire.nodes.is_empty()) {
        return Err(CommandError::Field { field: "partitions" });
    }
    Ok(read_nodes(partitions))
}

fn read_all<T>(
    topics: Vec<WireTopic>,
    read: impl Fn(WireTopic) -> Result<T, CommandError>,
) -> Result<Vec<T>, CommandError> {
    topics.into_iter().map(read).collect()
}

fn write_spec(spec: &TopicSpec) -> WireTopic {
    WireTopic {
        from: None,
        pinned: spec.pinned,
        has_default_replicas: spec.has_default_replicas,
        rejects_collision: spec.rejects_collision,
        term_floor: 0,
        id: write_id(spec.id),
        name: spec.name.clone(),
        partitions: write_nodes(&spec.partitions),
        values: write_values(&spec.values),
    }
}

fn read_spec(topic: WireTopic) -> Result<TopicSpec, CommandError> {
    Ok(TopicSpec {
        id: read_id(&topic.id).ok_or(ID)?,
        name: topic.name,
        partitions: read_placed(topic.partitions)?,
        pinned: topic.pinned,
        has_default_replicas: topic.has_default_replicas,
        rejects_collision: topic.rejects_collision,
        values: read_values(topic.values).ok_or(VALUES)?,
    })
}

fn write_alteration(alteration: &Alteration) -> WireTopic {
    let write = |(key, value): &(String, Option<_>)| WireValue::new(key, value.as_ref());
    WireTopic {
        has_default_replicas: false,
        rejects_collision: false,
        from: None,
        pinned: false,
        term_floor: alteration.term_floor.0,
        id: write_id(alteration.id),
        name: alteration.name.clone(),
        partitions: Vec::new(),
        values: alteration.values.iter().map(write).collect(),
    }
}

fn read_alteration(topic: WireTopic) -> Result<Alteration, CommandError> {
    let values = topic.values.into_iter().map(WireValue::read).collect::<Option<Vec<_>>>();
    Ok(Alteration {
        id: read_id(&topic.id).ok_or(ID)?,
        name: topic.name,
        values: values.ok_or(VALUES)?,
        term_floor: Term(topic.term_floor),
    })
}
