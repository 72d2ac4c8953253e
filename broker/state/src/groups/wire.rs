//! Encodes rounds: a protobuf message that begins with the level. Field numbers are never used again.

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::TopicId;
use caudal_proto::name::GroupName;
use prost::Message;

use super::classic::wire::{WireJoining, WireSync, read_joining, read_sync, write_joining, write_sync};
use super::command::{GroupCommand, GroupRound, GroupsError, MemberUpdate};
use super::fields::{
    WireId, WireOffsets, WirePartitions, WireSubscription, WireTopic, read_assignor, read_offsets,
    read_partitions, read_subscription, read_topic, write_assignor, write_offsets, write_partitions,
    write_subscription, write_topic,
};
use super::request::{Commit, ConvertedMember, Subscription};
use super::subscription::{Resolution, ResolvedTopic};
use crate::level::{FLOOR_LEVEL, LEVEL, POSTPONING_LEVEL};
use crate::transactions::wire::{self as transactions, WireTransactionCommand};

const WHAT: &str = "round";

#[derive(Clone, PartialEq, Message)]
struct WireRound {
    #[prost(uint32, tag = "1")]
    level: u32,
    #[prost(int64, tag = "2")]
    time_ms: i64,
    #[prost(message, repeated, tag = "3")]
    commands: Vec<WireCommand>,
}

#[derive(Clone, PartialEq, Message)]
struct WireCommand {
    #[prost(string, tag = "1")]
    group: String,
    #[prost(oneof = "WireKind", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 20")]
    kind: Option<WireKind>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum WireKind {
    #[prost(message, boxed, tag = "2")]
    Beat(Box<WireMemberUpdate>),
    #[prost(message, tag = "3")]
    Leave(WireLeave),
    #[prost(message, tag = "4")]
    Expire(WireExpire),
    #[prost(message, tag = "5")]
    Commit(WireCommit),
    #[prost(message, tag = "6")]
    Seek(WireCommit),
    #[prost(message, tag = "7")]
    Delete(WireNothing),
    #[prost(message, tag = "8")]
    DeleteOffsets(WirePartitions),
    #[prost(message, tag = "9")]
    Resolve(WireResolution),
    #[prost(int64, tag = "10")]
    Forget(i64),
    #[prost(message, tag = "11")]
    ClassicJoin(WireJoining),
    #[prost(message, tag = "12")]
    ClassicSync(WireSync),
    #[prost(message, tag = "13")]
    Convert(WireConversion),
    /// The command's `group` is the transactional id.
    #[prost(message, boxed, tag = "14")]
    Transaction(Box<WireTransactionCommand>),
    #[prost(message, tag = "15")]
    Import(WireCommit),
    /// It names its queue itself.
    #[prost(message, boxed, tag = "16")]
    Queue(Box<caudal_broker_queues::Command>),
    #[prost(uint64, tag = "20")]
    RaiseCapacity(u64),
}

#[derive(Clone, PartialEq, Message)]
struct WireNothing {}

#[derive(Clone, PartialEq, Message)]
struct WireMemberUpdate {
    #[prost(string, tag = "1")]
    member: String,
    #[prost(int32, tag = "2")]
    epoch: i32,
    #[prost(string, optional, tag = "3")]
    instance: Option<String>,
    #[prost(string, optional, tag = "4")]
    rack: Option<String>,
    #[prost(string, tag = "5")]
    client: String,
    #[prost(string, tag = "6")]
    host: String,
    #[prost(message, optional, tag = "7")]
    subscription: Option<WireSubscription>,
    #[prost(message, optional, tag = "8")]
    resolution: Option<WireResolution>,
    /// See [`write_assignor`]; 0 is no change.
    #[prost(uint32, tag = "9")]
    assignor: u32,
    #[prost(message, optional, tag = "10")]
    released: Option<WirePartitions>,
    /// 0 is no change, here and in the next field.
    #[prost(uint32, tag = "11")]
    session_timeout_ms: u32,
    #[prost(uint32, tag = "12")]
    rebalance_timeout_ms: u32,
    #[prost(bool, tag = "13")]
    classic: bool,
}

#[derive(Clone, PartialEq, Message)]
struct WireLeave {
    #[prost(string, tag = "1")]
    member: String,
    #[prost(bool, tag = "2")]
    returns: bool,
}

#[derive(Clone, PartialEq, Message)]
struct WireExpire {
    #[prost(string, tag = "1")]
    member: String,
    #[prost(int32, tag = "2")]
    since: i32,
    #[prost(int32, optional, tag = "3")]
    releasing_since: Option<i32>,
}

#[derive(Clone, PartialEq, Message)]
struct WireCommit {
    /// Empty if there is none.
    #[prost(string, tag = "1")]
    member: String,
    #[prost(int32, tag = "2")]
    epoch: i32,
    #[prost(message, repeated, tag = "3")]
    topics: Vec<WireOffsets>,
}

#[derive(Clone, PartialEq, Message)]
struct WireResolution {
    #[prost(uint64, tag = "1")]
    revision: u64,
    #[prost(message, repeated, tag = "2")]
    topics: Vec<WireTopic>,
    #[prost(message, repeated, tag = "3")]
    subscriptions: Vec<WireResolved>,
    #[prost(message, repeated, tag = "4")]
    deleted: Vec<WireId>,
}

#[derive(Clone, PartialEq, Message)]
struct WireResolved {
    #[prost(message, required, tag = "1")]
    subscription: WireSubscription,
    #[prost(message, repeated, tag = "2")]
    topics: Vec<WireId>,
}

#[derive(Clone, PartialEq, Message)]
struct WireConversion {
    #[prost(int32, tag = "1")]
    epoch: i32,
    #[prost(message, required, tag = "2")]
    resolution: WireResolution,
    #[prost(message, repeated, tag = "3")]
    members: Vec<WireConverted>,
}

#[derive(Clone, PartialEq, Message)]
struct WireConverted {
    #[prost(string, tag = "1")]
    member: String,
    /// The index of its subscription in the resolution.
    #[prost(uint32, tag = "2")]
    subscription: u32,
    #[prost(message, required, tag = "3")]
    partitions: WirePartitions,
}

pub(super) fn encode(round: &GroupRound) -> Bytes {
    let commands = round.commands.iter().map(write_command).collect();
    let postpones =
        |command: &GroupCommand| matches!(command, GroupCommand::Queue(it) if it.request.postpones());
    let level = if round.commands.iter().any(postpones) { POSTPONING_LEVEL } else { FLOOR_LEVEL };
    WireRound { level, time_ms: round.time_ms, commands }.encode_to_vec().into()
}

pub(super) fn decode(bytes: &[u8]) -> Result<GroupRound, GroupsError> {
    let wire = WireRound::decode(bytes).map_err(|why| GroupsError::Malformed { what: WHAT, why })?;
    if wire.level > LEVEL {
        return Err(GroupsError::Level { what: WHAT, found: wire.level });
    }
    let commands = wire.commands.into_iter().map(read_command).collect::<Result<_, _>>()?;
    Ok(GroupRound { time_ms: wire.time_ms, commands })
}

fn write_command(command: &GroupCommand) -> WireCommand {
    let (group, kind) = match command {
        GroupCommand::Transaction(command) => {
            let kind = WireKind::Transaction(Box::new(transactions::write_command(command)));
            return WireCommand { group: command.id().to_string(), kind: Some(kind) };
        }
        GroupCommand::Queue(command) => {
            return WireCommand { group: String::new(), kind: Some(WireKind::Queue(command.clone())) };
        }
        GroupCommand::RaiseCapacity(bytes) => {
            return WireCommand { group: String::new(), kind: Some(WireKind::RaiseCapacity(*bytes)) };
        }
        GroupCommand::Beat(update) => (&update.group, WireKind::Beat(Box::new(write_update(update)))),
        GroupCommand::Leave { group, member, returns } => {
            (group, WireKind::Leave(WireLeave { member: member.to_string(), returns: *returns }))
        }
        GroupCommand::Expire { group, member, since, releasing_since } => {
            let (member, since, releasing_since) = (member.to_string(), *since, *releasing_since);
            (group, WireKind::Expire(WireExpire { member, since, releasing_since }))
        }
        GroupCommand::Commit(Commit { group, member, offsets }) => {
            let (member, epoch) =
                member.as_ref().map_or_else(Default::default, |(member, epoch)| (member.to_string(), *epoch));
            (group, WireKind::Commit(WireCommit { member, epoch, topics: write_offsets(offsets) }))
        }
        GroupCommand::Seek { group, offsets } => {
            let topics = write_offsets(offsets);
            (group, WireKind::Seek(WireCommit { topics, ..WireCommit::default() }))
        }
        GroupCommand::Import { group, offsets } => {
            (group, WireKind::Import(WireCommit { topics: write_offsets(offsets), ..WireCommit::default() }))
        }
        GroupCommand::Delete { group } => (group, WireKind::Delete(WireNothing {})),
        GroupCommand::DeleteOffsets { group, partitions } => {
            (group, WireKind::DeleteOffsets(write_partitions(partitions)))
        }
        GroupCommand::Resolve { group, resolution, deleted } => {
            let deleted = deleted.iter().map(|id| WireId::new(*id)).collect();
            (group, WireKind::Resolve(WireResolution { deleted, ..write_resolution(resolution) }))
        }
        GroupCommand::Forget { group, idle_since_ms } => (group, WireKind::Forget(*idle_since_ms)),
        GroupCommand::ClassicJoin(joining) => (&joining.group, WireKind::ClassicJoin(write_joining(joining))),
        GroupCommand::ClassicSync { group, member, generation, assignments } => {
            (group, WireKind::ClassicSync(write_sync(member, *generation, assignments)))
        }
        GroupCommand::Convert { group, epoch, resolution, members } => {
            let (epoch, resolution) = (*epoch, write_resolution(resolution));
            let members = members.iter().map(write_converted).collect();
            (group, WireKind::Convert(WireConversion { epoch, resolution, members }))
        }
    };
    WireCommand { group: group.to_string(), kind: Some(kind) }
}

fn read_command(wire: WireCommand) -> Result<GroupCommand, GroupsError> {
    if let Some(WireKind::Transaction(command)) = wire.kind {
        let command = transactions::read_command(&wire.group, *command).ok_or(field("transaction"))?;
        return Ok(GroupCommand::Transaction(Box::new(command)));
    }
    if let Some(WireKind::Queue(command)) = wire.kind {
        return command
            .request
            .action
            .is_some()
            .then_some(GroupCommand::Queue(command))
            .ok_or(GroupsError::UnknownKind);
    }
    if let Some(WireKind::RaiseCapacity(bytes)) = wire.kind {
        return Ok(GroupCommand::RaiseCapacity(bytes));
    }
    let group = GroupName::new(&wire.group).map_err(|_| field("group"))?;
    Ok(match wire.kind.ok_or(GroupsError::UnknownKind)? {
        WireKind::Transaction(_) | WireKind::Queue(_) | WireKind::RaiseCapacity(_) => {
            return Err(GroupsError::UnknownKind);
        }
        WireKind::Beat(update) => GroupCommand::Beat(Box::new(read_update(group, *update)?)),
        WireKind::Leave(WireLeave { member, returns }) => {
            GroupCommand::Leave { group, member: member.into(), returns }
        }
        WireKind::Expire(WireExpire { member, since, releasing_since }) => {
            GroupCommand::Expire { group, member: member.into(), since, releasing_since }
        }
        WireKind::Commit(WireCommit { member, epoch, topics }) => {
            let member =
                Some((member.into(), epoch)).filter(|(member, _): &(Arc<str>, i32)| !member.is_empty());
            GroupCommand::Commit(Commit { group, member, offsets: read_offsets(topics) })
        }
        WireKind::Seek(wire) => GroupCommand::Seek { group, offsets: read_offsets(wire.topics) },
        WireKind::Import(wire) => GroupCommand::Import { group, offsets: read_offsets(wire.topics) },
        WireKind::Delete(WireNothing {}) => GroupCommand::Delete { group },
        WireKind::DeleteOffsets(wire) => {
            GroupCommand::DeleteOffsets { group, partitions: read_partitions(wire) }
        }
        WireKind::Resolve(mut wire) => {
            let deleted = std::mem::take(&mut wire.deleted).into_iter().map(WireId::id).collect();
            GroupCommand::Resolve { group, resolution: read_resolution(wire)?, deleted }
        }
        WireKind::Forget(idle_since_ms) => GroupCommand::Forget { group, idle_since_ms },
        WireKind::ClassicJoin(wire) => GroupCommand::ClassicJoin(Box::new(read_joining(group, wire))),
        WireKind::ClassicSync(wire) => read_sync(group, wire),
        WireKind::Convert(WireConversion { epoch, resolution, members }) => GroupCommand::Convert {
            group,
            epoch,
            resolution: read_resolution(resolution)?,
            members: members.into_iter().map(read_converted).collect(),
        },
    })
}

fn field(field: &'static str) -> GroupsError {
    GroupsError::Field { what: WHAT, field }
}

fn write_update(update: &MemberUpdate) -> WireMemberUpdate {
    let text = |text: &Option<Arc<str>>| text.as_deref().map(str::to_owned);
    WireMemberUpdate {
        member: update.member.to_string(),
        epoch: update.epoch,
        instance: text(&update.instance),
        rack: text(&update.rack),
        client: update.client.to_string(),
        host: update.host.to_string(),
        subscription: update.subscription.as_deref().map(write_subscription),
        resolution: update.resolution.as_ref().map(write_resolution),
        assignor: write_assignor(update.assignor),
        released: (!update.released.is_empty()).then(|| write_partitions(&update.released)),
        session_timeout_ms: update.session_timeout_ms.unwrap_or_default(),
        rebalance_timeout_ms: update.rebalance_timeout_ms.unwrap_or_default(),
        classic: update.classic,
    }
}

fn read_update(group: GroupName, wire: WireMemberUpdate) -> Result<MemberUpdate, GroupsError> {
    Ok(MemberUpdate {
        group,
        member: wire.member.into(),
        epoch: wire.epoch,
        instance: wire.instance.map(Arc::from),
        rack: wire.rack.map(Arc::from),
        client: wire.client.into(),
        host: wire.host.into(),
        subscription: wire.subscription.map(|wire| Arc::new(read_subscription(wire))),
        resolution: wire.resolution.map(read_resolution).transpose()?,
        assignor: read_assignor(wire.assignor).ok_or(field("assignor"))?,
        released: wire.released.map(read_partitions).unwrap_or_default(),
        session_timeout_ms: Some(wire.session_timeout_ms).filter(|ms| *ms > 0),
        rebalance_timeout_ms: Some(wire.rebalance_timeout_ms).filter(|ms| *ms > 0),
        classic: wire.classic,
    })
}

fn write_converted(member: &ConvertedMember) -> WireConverted {
    WireConverted {
        member: member.member.to_string(),
        subscription: u32::try_from(member.subscription).unwrap_or(u32::MAX),
        partitions: write_partitions(&member.partitions),
    }
}

fn read_converted(wire: WireConverted) -> ConvertedMember {
    ConvertedMember {
        member: wire.member.into(),
        subscription: wire.subscription as usize,
        partitions: read_partitions(wire.partitions),
    }
}

fn write_resolution(resolution: &Resolution) -> WireResolution {
    let write = |(subscription, topics): &(Arc<Subscription>, Vec<TopicId>)| WireResolved {
        subscription: write_subscription(subscription),
        topics: topics.iter().map(|id| WireId::new(*id)).collect(),
    };
    WireResolution {
        revision: resolution.revision,
        topics: resolution.topics.iter().map(|topic| write_topic(topic.id, &topic.shape)).collect(),
        subscriptions: resolution.subscriptions.iter().map(write).collect(),
        deleted: Vec::new(),
    }
}

fn read_resolution(wire: WireResolution) -> Result<Resolution, GroupsError> {
    let read = |wire: WireTopic| read_topic(wire).map(|(id, shape)| ResolvedTopic { id, shape });
    let topics = wire.topics.into_iter().map(read).collect::<Option<_>>().ok_or(field("topic"))?;
    let read = |wire: WireResolved| {
        let topics = wire.topics.into_iter().map(WireId::id).collect();
        (Arc::new(read_subscription(wire.subscription)), topics)
    };
    let subscriptions = wire.subscriptions.into_iter().map(read).collect();
    Ok(Resolution { revision: wire.revision, topics, subscriptions })
}
