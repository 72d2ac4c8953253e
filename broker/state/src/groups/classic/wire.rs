//! Encodes classic groups, in commands and in the snapshot. Field numbers are never used again.

use std::sync::Arc;

use bytes::Bytes;
use caudal_proto::name::GroupName;
use prost::Message;

use super::{Classic, Part, Phase};
use crate::groups::command::GroupCommand;
use crate::groups::request::{Assignment, Joining};

#[derive(Clone, PartialEq, Message)]
pub(in crate::groups) struct WireJoining {
    #[prost(string, tag = "1")]
    member: String,
    #[prost(string, optional, tag = "2")]
    instance: Option<String>,
    #[prost(string, tag = "3")]
    client: String,
    #[prost(string, tag = "4")]
    host: String,
    #[prost(uint32, tag = "5")]
    session_timeout_ms: u32,
    #[prost(uint32, tag = "6")]
    rebalance_timeout_ms: u32,
    #[prost(string, tag = "7")]
    protocol_type: String,
    #[prost(message, repeated, tag = "8")]
    protocols: Vec<WireNamed>,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::groups) struct WireSync {
    #[prost(string, tag = "1")]
    member: String,
    #[prost(int32, tag = "2")]
    generation: i32,
    #[prost(message, repeated, tag = "3")]
    assignments: Vec<WireNamed>,
}

/// Bytes that only the members of a classic group read, with the name of a protocol or a member.
#[derive(Clone, PartialEq, Message)]
struct WireNamed {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bytes = "bytes", tag = "2")]
    bytes: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(in crate::groups) struct WireClassic {
    #[prost(string, tag = "1")]
    protocol_type: String,
    #[prost(string, tag = "2")]
    protocol: String,
    #[prost(int32, tag = "3")]
    generation: i32,
    #[prost(string, optional, tag = "4")]
    leader: Option<String>,
    /// The epoch since which all members must join, in that phase.
    #[prost(int32, optional, tag = "5")]
    joining_since: Option<i32>,
    #[prost(bool, tag = "6")]
    assigned: bool,
    #[prost(message, repeated, tag = "7")]
    parts: Vec<WirePart>,
}

#[derive(Clone, PartialEq, Message)]
struct WirePart {
    #[prost(string, tag = "1")]
    member: String,
    #[prost(message, repeated, tag = "2")]
    protocols: Vec<WireNamed>,
    #[prost(bytes = "bytes", tag = "3")]
    assignment: Bytes,
    #[prost(bool, tag = "4")]
    joined: bool,
}

pub(in crate::groups) fn write_joining(joining: &Joining) -> WireJoining {
    WireJoining {
        member: joining.member.to_string(),
        instance: joining.instance.as_deref().map(str::to_owned),
        client: joining.client.to_string(),
        host: joining.host.to_string(),
        session_timeout_ms: joining.session_timeout_ms,
        rebalance_timeout_ms: joining.rebalance_timeout_ms,
        protocol_type: joining.protocol_type.to_string(),
        protocols: write_named(&joining.protocols),
    }
}

pub(in crate::groups) fn read_joining(group: GroupName, wire: WireJoining) -> Joining {
    Joining {
        group,
        member: wire.member.into(),
        instance: wire.instance.map(Arc::from),
        client: wire.client.into(),
        host: wire.host.into(),
        session_timeout_ms: wire.session_timeout_ms,
        rebalance_timeout_ms: wire.rebalance_timeout_ms,
        protocol_type: wire.protocol_type.into(),
        protocols: read_named(wire.protocols),
    }
}

fn write_named(named: &[(Arc<str>, Bytes)]) -> Vec<WireNamed> {
    named.iter().map(|(name, bytes)| WireNamed { name: name.to_string(), bytes: bytes.clone() }).collect()
}

/// Copied, because a slice would keep the whole entry in memory.
fn read_named(wire: Vec<WireNamed>) -> Vec<(Arc<str>, Bytes)> {
    wire.into_iter().map(|wire| (wire.name.into(), Bytes::copy_from_slice(&wire.bytes))).collect()
}

pub(in crate::groups) fn write_sync(
    member: &Arc<str>,
    generation: i32,
    assignments: &[Assignment],
) -> WireSync {
    WireSync { member: member.to_string(), generation, assignments: write_named(assignments) }
}

pub(in crate::groups) fn read_sync(group: GroupName, wire: WireSync) -> GroupCommand {
    let WireSync { member, generation, assignments } = wire;
    GroupCommand::ClassicSync {
        group,
        member: member.into(),
        generation,
        assignments: read_named(assignments),
    }
}

pub(in crate::groups) fn write_classic(classic: &Classic) -> WireClassic {
    let write = |(member, part): (&Arc<str>, &Part)| WirePart {
        member: member.to_string(),
        protocols: write_named(&part.protocols),
        assignment: part.assignment.clone(),
        joined: part.joined,
    };
    WireClassic {
        protocol_type: classic.protocol_type.to_string(),
        protocol: classic.protocol.to_string(),
        generation: classic.generation,
        leader: classic.leader.as_deref().map(str::to_owned),
        joining_since: match classic.phase {
            Phase::Joining(since) => Some(since),
            Phase::Assigning | Phase::Stable => None,
        },
        assigned: classic.phase == Phase::Stable,
        parts: classic.parts.iter().map(write).collect(),
    }
}

pub(in crate::groups) fn read_classic(wire: WireClassic) -> Classic {
    let read = |wire: WirePart| {
        let assignment = Bytes::copy_from_slice(&wire.assignment);
        (wire.member.into(), Part { protocols: read_named(wire.protocols), assignment, joined: wire.joined })
    };
    let begun = if wire.assigned { Phase::Stable } else { Phase::Assigning };
    Classic {
        protocol_type: wire.protocol_type.into(),
        protocol: wire.protocol.into(),
        generation: wire.generation,
        leader: wire.leader.map(Arc::from),
        phase: wire.joining_since.map_or(begun, Phase::Joining),
        parts: wire.parts.into_iter().map(read).collect(),
    }
}
