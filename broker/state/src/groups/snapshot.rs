//! All groups as bytes: a protobuf message that begins with a level. Field numbers are never used again.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_queues::{Queues, Snapshot};
use caudal_proto::name::GroupName;
use prost::Message;

use super::Groups;
use super::classic::Classic;
use super::classic::wire::{WireClassic, read_classic, write_classic};
use super::command::GroupsError;
use super::fields::{
    WireId, WireSubscription, WireTopic, read_assignor, read_subscription, read_text, read_topic,
    write_assignor, write_subscription, write_topic,
};
use super::group::{EMPTY_GROUP_BYTES, Group, Instance, ResolvedSubscription};
use super::membership::{Hold, Member};
use super::pending::{PendingOffsets, WirePending};
use super::request::{CommittedOffset, GroupKind};
use crate::level::{FLOOR_LEVEL, LEVEL};
use crate::transactions::Transactions;
use crate::transactions::wire::WireTransactions;

const WHAT: &str = "snapshot";

#[derive(Clone, PartialEq, Message)]
struct WireGroups {
    /// The level of the commands that it contains.
    #[prost(uint32, tag = "1")]
    level: u32,
    #[prost(int32, tag = "2")]
    past_epoch: i32,
    #[prost(message, repeated, tag = "3")]
    groups: Vec<WireGroup>,
    #[prost(message, optional, tag = "4")]
    pending: Option<WirePending>,
    #[prost(message, optional, tag = "5")]
    transactions: Option<WireTransactions>,
    #[prost(message, optional, tag = "6")]
    queues: Option<Snapshot>,
    #[prost(uint64, tag = "10")]
    raised_capacity: u64,
}

#[derive(Clone, PartialEq, Message)]
struct WireGroup {
    #[prost(string, tag = "1")]
    name: String,
    /// 1 consumer, 2 classic, 3 offsets only.
    #[prost(uint32, tag = "2")]
    kind: u32,
    #[prost(int32, tag = "3")]
    epoch: i32,
    #[prost(int64, tag = "4")]
    idle_since_ms: i64,
    #[prost(message, repeated, tag = "5")]
    members: Vec<WireMember>,
    #[prost(message, repeated, tag = "6")]
    subscriptions: Vec<WireWanted>,
    #[prost(message, repeated, tag = "7")]
    topics: Vec<WireTopic>,
    #[prost(message, repeated, tag = "8")]
    offsets: Vec<WireCommitted>,
    #[prost(message, optional, tag = "9")]
    classic: Option<WireClassic>,
}

#[derive(Clone, PartialEq, Message)]
struct WireMember {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(int32, tag = "2")]
    since: i32,
    #[prost(int32, tag = "3")]
    epoch: i32,
    #[prost(string, optional, tag = "4")]
    instance: Option<String>,
    /// The member that it replaced.
    #[prost(string, optional, tag = "5")]
    before: Option<String>,
    #[prost(string, optional, tag = "6")]
    rack: Option<String>,
    #[prost(string, tag = "7")]
    client: String,
    #[prost(string, tag = "8")]
    host: String,
    #[prost(uint32, optional, tag = "9")]
    subscription: Option<u32>,
    #[prost(uint32, tag = "10")]
    assignor: u32,
    #[prost(uint32, tag = "11")]
    session_timeout_ms: u32,
    #[prost(uint32, tag = "12")]
    rebalance_timeout_ms: u32,
    #[prost(bool, tag = "13")]
    away: bool,
    #[prost(message, repeated, tag = "14")]
    has: Vec<WireHolds>,
    /// The partitions that it gets when their current members release them.
    #[prost(message, repeated, tag = "15")]
    inherits: Vec<WireHolds>,
    #[prost(bool, tag = "16")]
    classic: bool,
}

/// Consecutive partitions of one topic in the same state.
#[derive(Clone, PartialEq, Message)]
struct WireHolds {
    #[prost(message, required, tag = "1")]
    topic: WireId,
    #[prost(int32, tag = "2")]
    granted: i32,
    #[prost(int32, optional, tag = "3")]
    released: Option<i32>,
    #[prost(int32, repeated, tag = "4")]
    partitions: Vec<i32>,
}

#[derive(Clone, PartialEq, Message)]
struct WireWanted {
    #[prost(uint32, tag = "1")]
    number: u32,
    #[prost(message, required, tag = "2")]
    subscription: WireSubscription,
    #[prost(uint64, tag = "3")]
    revision: u64,
    #[prost(message, repeated, tag = "4")]
    topics: Vec<WireId>,
}

#[derive(Clone, PartialEq, Message)]
struct WireCommitted {
    #[prost(message, required, tag = "1")]
    topic: WireId,
    #[prost(message, repeated, tag = "2")]
    offsets: Vec<WireOffset>,
}

#[derive(Clone, PartialEq, Message)]
struct WireOffset {
    #[prost(int32, tag = "1")]
    partition: i32,
    #[prost(int64, tag = "2")]
    offset: i64,
    #[prost(sint32, tag = "3")]
    leader_epoch: i32,
    #[prost(string, tag = "4")]
    metadata: String,
    #[prost(int64, tag = "5")]
    committed_ms: i64,
    #[prost(bool, tag = "6")]
    imported: bool,
}

impl Groups {
    /// All groups as bytes. Replicas that have applied the same rounds get the same bytes.
    pub fn snapshot(&self) -> Bytes {
        let groups = self.groups.iter().map(|(name, group)| write_group(name, group)).collect();
        let (pending, transactions) = (self.pending.to_wire(), self.transactions.to_wire());
        let queues = self.queues.snapshot();
        let (past_epoch, raised_capacity) = (self.past_epoch, self.raised_capacity);
        WireGroups { level: FLOOR_LEVEL, past_epoch, raised_capacity, groups, pending, transactions, queues }
            .encode_to_vec()
            .into()
    }

    /// The groups from the bytes of [`Groups::snapshot`]. Errors: see [`GroupsError`].
    pub fn restore(bytes: &[u8]) -> Result<Groups, GroupsError> {
        let wire = WireGroups::decode(bytes).map_err(|why| GroupsError::Malformed { what: WHAT, why })?;
        if wire.level > LEVEL {
            return Err(GroupsError::Level { what: WHAT, found: wire.level });
        }
        let mut groups = Groups {
            past_epoch: wire.past_epoch,
            raised_capacity: wire.raised_capacity,
            pending: PendingOffsets::from_wire(wire.pending.unwrap_or_default())
                .ok_or(field("pending offset"))?,
            transactions: Transactions::from_wire(wire.transactions.unwrap_or_default())
                .ok_or(field("transaction"))?,
            queues: Queues::restore(wire.queues.unwrap_or_default()).ok_or(field("queue"))?,
            ..Groups::default()
        };
        for wire in wire.groups {
            let name = GroupName::new(&wire.name).map_err(|_| field("group"))?;
            let group = read_group(wire)?;
            groups.bytes += group.bytes + group.bytes_of_offsets();
            groups.groups.insert(name, group);
        }
        Ok(groups)
    }
}

fn field(field: &'static str) -> GroupsError {
    GroupsError::Field { what: WHAT, field }
}

fn write_group(name: &GroupName, group: &Group) -> WireGroup {
    let mut inherits: BTreeMap<&str, Vec<(PartitionId, Hold)>> = BTreeMap::new();
    for (partition, next_owner) in &group.next_owners {
        inherits.entry(next_owner).or_default().push((*partition, Hold { granted: 0, released: None }));
    }
    let write = |(id, member): (&Arc<str>, &Member)| WireMember {
        inherits: inherits.get(&**id).map_or_else(Vec::new, |parts| write_holds(parts.iter().copied())),
        before: member
            .instance
            .as_ref()
            .and_then(|instance| group.instances.get(instance)?.before.as_deref().map(str::to_owned)),
        ..write_member(id, member)
    };
    let members = group.members.iter().map(write).collect();
    let subscriptions = group.subscriptions.iter().map(|(number, wanted)| WireWanted {
        number: *number,
        subscription: write_subscription(&wanted.subscription),
        revision: wanted.revision,
        topics: wanted.topics.iter().map(|id| WireId::new(*id)).collect(),
    });
    WireGroup {
        name: name.to_string(),
        kind: match group.kind {
            GroupKind::Consumer => 1,
            GroupKind::Classic => 2,
            GroupKind::Offsets => 3,
        },
        epoch: group.epoch,
        idle_since_ms: group.idle_since_ms,
        members,
        subscriptions: subscriptions.collect(),
        topics: group.topics.iter().map(|(id, shape)| write_topic(*id, shape)).collect(),
        offsets: write_offsets(&group.offsets),
        classic: group.classic.as_ref().map(write_classic),
    }
}

fn write_member(id: &Arc<str>, member: &Member) -> WireMember {
    let text = |text: &Option<Arc<str>>| text.as_deref().map(str::to_owned);
    WireMember {
        id: id.to_string(),
        since: member.since,
        epoch: member.epoch,
        instance: text(&member.instance),
        before: None,
        rack: text(&member.rack),
        client: member.client.to_string(),
        host: member.host.to_string(),
        subscription: member.subscription,
        assignor: write_assignor(member.assignor),
        session_timeout_ms: member.session_timeout_ms,
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        away: member.away,
        has: write_holds(member.has.iter().map(|(partition, hold)| (*partition, *hold))),
        inherits: Vec::new(),
        classic: member.classic,
    }
}

fn write_holds(holds: impl Iterator<Item = (PartitionId, Hold)>) -> Vec<WireHolds> {
    let mut runs: Vec<WireHolds> = Vec::new();
    for (PartitionId { topic, partition }, Hold { granted, released }) in holds {
        let topic = WireId::new(topic);
        match runs.last_mut() {
            Some(run) if (run.topic, run.granted, run.released) == (topic, granted, released) => {
                run.partitions.push(partition);
            }
            _ => runs.push(WireHolds { topic, granted, released, partitions: vec![partition] }),
        }
    }
    runs
}

fn write_offsets(offsets: &BTreeMap<PartitionId, CommittedOffset>) -> Vec<WireCommitted> {
    let mut runs: Vec<WireCommitted> = Vec::new();
    for (PartitionId { topic, partition }, known) in offsets {
        let topic = WireId::new(*topic);
        if runs.last().is_none_or(|run| run.topic != topic) {
            runs.push(WireCommitted { topic, offsets: Vec::new() });
        }
        let wire = WireOffset {
            partition: *partition,
            offset: known.offset.0,
            leader_epoch: known.leader_epoch,
            metadata: known.metadata.to_string(),
            committed_ms: known.committed_ms,
            imported: known.imported,
        };
        if let Some(run) = runs.last_mut() {
            run.offsets.push(wire);
        }
    }
    runs
}

fn read_group(wire: WireGroup) -> Result<Group, GroupsError> {
    let mut group = Group::new(wire.epoch, wire.idle_since_ms);
    group.kind = match wire.kind {
        1 => GroupKind::Consumer,
        2 => GroupKind::Classic,
        3 => GroupKind::Offsets,
        _ => return Err(field("kind")),
    };
    for wanted in wire.subscriptions {
        let subscription = Arc::new(read_subscription(wanted.subscription));
        let topics = wanted.topics.into_iter().map(WireId::id).collect();
        let known = ResolvedSubscription { subscription, revision: wanted.revision, topics };
        group.subscriptions.insert(wanted.number, known);
    }
    let topics = wire.topics.into_iter().map(read_topic).collect::<Option<_>>();
    group.topics = topics.ok_or(field("topic"))?;
    for mut member in wire.members {
        let id: Arc<str> = std::mem::take(&mut member.id).into();
        for (partition, _) in read_holds(std::mem::take(&mut member.inherits)) {
            group.next_owners.insert(partition, Arc::clone(&id));
        }
        if let Some(instance) = &member.instance {
            let before = member.before.take().map(Arc::from);
            group.instances.insert(instance.as_str().into(), Instance { member: Arc::clone(&id), before });
        }
        group.members.insert(id, read_member(member)?);
    }
    group.classic = wire.classic.map(read_classic);
    for WireCommitted { topic, offsets } in wire.offsets {
        let read = |wire: WireOffset| {
            let known = CommittedOffset {
                offset: Offset(wire.offset),
                leader_epoch: wire.leader_epoch,
                metadata: read_text(wire.metadata),
                committed_ms: wire.committed_ms,
                imported: wire.imported,
            };
            (PartitionId { topic: topic.id(), partition: wire.partition }, known)
        };
        group.offsets.extend(offsets.into_iter().map(read));
    }
    group.bytes = group.count_bytes();
    Ok(group)
}

fn read_member(wire: WireMember) -> Result<Member, GroupsError> {
    Ok(Member {
        since: wire.since,
        epoch: wire.epoch,
        instance: wire.instance.map(Arc::from),
        rack: wire.rack.map(Arc::from),
        client: read_text(wire.client),
        host: read_text(wire.host),
        subscription: wire.subscription,
        assignor: read_assignor(wire.assignor).ok_or(field("assignor"))?,
        session_timeout_ms: wire.session_timeout_ms,
        rebalance_timeout_ms: wire.rebalance_timeout_ms,
        away: wire.away,
        has: read_holds(wire.has).collect(),
        classic: wire.classic,
    })
}

fn read_holds(runs: Vec<WireHolds>) -> impl Iterator<Item = (PartitionId, Hold)> {
    runs.into_iter().flat_map(|run| {
        let (topic, hold) = (run.topic.id(), Hold { granted: run.granted, released: run.released });
        run.partitions.into_iter().map(move |partition| (PartitionId { topic, partition }, hold))
    })
}

impl Group {
    /// The size of everything except the offsets in a snapshot, at most: strings as they are; numbers, ids and framing rounded
    /// up.
    pub(super) fn count_bytes(&self) -> u64 {
        const ENTRY: usize = 64;
        let text = |text: &Option<Arc<str>>| text.as_ref().map_or(0, |text| text.len());
        let members = self.members.iter().map(|(id, member)| {
            let texts = id.len() + text(&member.instance) + text(&member.rack) + member.client.len();
            2 * ENTRY + texts + member.host.len() + ENTRY * member.has.len()
        });
        let before = self.instances.values().map(|instance| ENTRY + text(&instance.before));
        let subscriptions =
            self.subscriptions.values().map(|ResolvedSubscription { subscription, topics, .. }| {
                let names = subscription.topics.iter().map(|topic| topic.len() + 4).sum::<usize>();
                ENTRY + names + text(&subscription.pattern) + 22 * topics.len()
            });
        let topics = self
            .topics
            .values()
            .map(|shape| ENTRY + shape.racks.iter().flatten().map(|rack| rack.len() + 6).sum::<usize>());
        let all = members.chain(before).chain(subscriptions).chain(topics).sum::<usize>();
        let classic = self.classic.as_ref().map_or(0, Classic::bytes);
        EMPTY_GROUP_BYTES + (all + ENTRY * self.next_owners.len() + classic) as u64
    }
}
