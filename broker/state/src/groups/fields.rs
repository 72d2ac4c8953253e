//! Encodes ids, partitions, offsets and subscriptions for rounds and snapshots.

use core::net::{IpAddr, Ipv6Addr};
use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_base::ids::{Offset, PartitionId, TopicId};
use caudal_broker_base::rights::UserId;
use prost::Message;
use uuid::Uuid;

use super::request::{Assignor, NewOffset, Subscription};
use super::subscription::TopicShape;

/// Consecutive offsets of one topic.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct WireOffsets {
    #[prost(message, required, tag = "1")]
    topic: WireId,
    #[prost(message, repeated, tag = "2")]
    offsets: Vec<WireOffset>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct WireOffset {
    #[prost(int32, tag = "1")]
    partition: i32,
    #[prost(int64, tag = "2")]
    offset: i64,
    #[prost(sint32, tag = "3")]
    leader_epoch: i32,
    #[prost(string, tag = "4")]
    metadata: String,
}

/// A topic's id as two numbers: unlike bytes they need no allocation, and every commit has one.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct WireId {
    #[prost(fixed64, tag = "1")]
    high: u64,
    #[prost(fixed64, tag = "2")]
    low: u64,
}

/// Partitions, by topic.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct WirePartitions {
    #[prost(message, repeated, tag = "1")]
    topics: Vec<WireTopicPartitions>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct WireTopicPartitions {
    #[prost(message, required, tag = "1")]
    topic: WireId,
    #[prost(int32, repeated, tag = "2")]
    partitions: Vec<i32>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct WireSubscription {
    #[prost(string, repeated, tag = "1")]
    topics: Vec<String>,
    #[prost(string, optional, tag = "2")]
    pattern: Option<String>,
    #[prost(message, optional, tag = "3")]
    reader: Option<WireReader>,
}

/// A user, and the two halves of its address as one of IPv6.
#[derive(Clone, PartialEq, Message)]
struct WireReader {
    #[prost(uint64, tag = "1")]
    user: u64,
    #[prost(uint64, tag = "2")]
    high: u64,
    #[prost(uint64, tag = "3")]
    low: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct WireTopic {
    #[prost(message, required, tag = "1")]
    id: WireId,
    #[prost(int32, tag = "2")]
    partitions: i32,
    /// The names of all racks.
    #[prost(string, repeated, tag = "3")]
    racks: Vec<String>,
    /// For each partition the position of its rack, from 1; 0 if it has none.
    #[prost(uint32, repeated, tag = "4")]
    rack: Vec<u32>,
}

impl WireId {
    pub(super) fn new(id: TopicId) -> WireId {
        let (high, low) = id.0.as_u64_pair();
        WireId { high, low }
    }

    pub(super) fn id(self) -> TopicId {
        TopicId(Uuid::from_u64_pair(self.high, self.low))
    }
}

/// 0 none, 1 sticky, 2 uniform, 3 range.
pub(super) fn write_assignor(assignor: Option<Assignor>) -> u32 {
    match assignor {
        None => 0,
        Some(Assignor::Sticky) => 1,
        Some(Assignor::Uniform) => 2,
        Some(Assignor::Range) => 3,
    }
}

pub(super) fn read_assignor(wire: u32) -> Option<Option<Assignor>> {
    Some(match wire {
        0 => None,
        1 => Some(Assignor::Sticky),
        2 => Some(Assignor::Uniform),
        3 => Some(Assignor::Range),
        _ => return None,
    })
}

/// Groups consecutive offsets of the same topic.
pub(crate) fn write_offsets(offsets: &[NewOffset]) -> Vec<WireOffsets> {
    let runs = offsets.chunk_by(|one, next| one.partition.topic == next.partition.topic);
    let write = |new: &NewOffset| WireOffset {
        partition: new.partition.partition,
        offset: new.offset.0,
        leader_epoch: new.leader_epoch,
        metadata: new.metadata.to_string(),
    };
    let write_run = |run: &[NewOffset]| WireOffsets {
        topic: WireId::new(run[0].partition.topic),
        offsets: run.iter().map(write).collect(),
    };
    runs.map(write_run).collect()
}

pub(crate) fn read_offsets(runs: Vec<WireOffsets>) -> Vec<NewOffset> {
    let read_run = |run: WireOffsets| {
        let topic = run.topic.id();
        run.offsets.into_iter().map(move |wire| NewOffset {
            partition: PartitionId { topic, partition: wire.partition },
            offset: Offset(wire.offset),
            leader_epoch: wire.leader_epoch,
            metadata: read_text(wire.metadata),
        })
    };
    runs.into_iter().flat_map(read_run).collect()
}

/// Most metadata is empty, which needs no allocation.
pub(super) fn read_text(text: String) -> Arc<str> {
    if text.is_empty() { Arc::default() } else { text.into() }
}

pub(crate) fn write_partitions(partitions: &[PartitionId]) -> WirePartitions {
    let runs = partitions.chunk_by(|one, next| one.topic == next.topic);
    let write_run = |run: &[PartitionId]| WireTopicPartitions {
        topic: WireId::new(run[0].topic),
        partitions: run.iter().map(|partition| partition.partition).collect(),
    };
    WirePartitions { topics: runs.map(write_run).collect() }
}

pub(crate) fn read_partitions(wire: WirePartitions) -> Vec<PartitionId> {
    let read_run = |run: WireTopicPartitions| {
        let topic = run.topic.id();
        run.partitions.into_iter().map(move |partition| PartitionId { topic, partition })
    };
    wire.topics.into_iter().flat_map(read_run).collect()
}

pub(super) fn write_subscription(subscription: &Subscription) -> WireSubscription {
    WireSubscription {
        topics: subscription.topics.iter().map(|topic| topic.to_string()).collect(),
        pattern: subscription.pattern.as_deref().map(str::to_owned),
        reader: subscription.reader.map(|(user, host)| {
            let bits = match host {
                IpAddr::V4(host) => host.to_ipv6_mapped().to_bits(),
                IpAddr::V6(host) => host.to_bits(),
            };
            WireReader { user: user.0, high: (bits >> 64) as u64, low: bits as u64 }
        }),
    }
}

pub(super) fn read_subscription(wire: WireSubscription) -> Subscription {
    let topics: BTreeSet<Arc<str>> = wire.topics.into_iter().map(Arc::from).collect();
    let reader = wire.reader.map(|WireReader { user, high, low }| {
        (UserId(user), Ipv6Addr::from_bits(u128::from(high) << 64 | u128::from(low)).to_canonical())
    });
    Subscription { topics, pattern: wire.pattern.map(Arc::from), reader }
}

pub(super) fn write_topic(id: TopicId, shape: &TopicShape) -> WireTopic {
    let racks: BTreeSet<&str> = shape.racks.iter().flatten().map(|rack| &**rack).collect();
    let racks: Vec<String> = racks.into_iter().map(str::to_owned).collect();
    let place = |rack: &Option<Arc<str>>| {
        let place = rack.as_deref().and_then(|rack| racks.binary_search_by_key(&rack, |known| known).ok());
        place.map_or(0, |place| place as u32 + 1)
    };
    let rack = shape.racks.iter().map(place).collect();
    WireTopic { id: WireId::new(id), partitions: shape.partitions, racks, rack }
}

pub(super) fn read_topic(wire: WireTopic) -> Option<(TopicId, TopicShape)> {
    let names: Vec<Arc<str>> = wire.racks.into_iter().map(Arc::from).collect();
    let read = |place: u32| match place {
        0 => Some(None),
        place => names.get(place as usize - 1).map(|name| Some(Arc::clone(name))),
    };
    let racks = wire.rack.into_iter().map(read).collect::<Option<_>>()?;
    Some((wire.id.id(), TopicShape { partitions: wire.partitions, racks }))
}
