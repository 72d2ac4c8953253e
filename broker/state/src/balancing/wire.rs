//! Encodes the balancer's commands and settings. Field numbers are never used again.

use caudal_broker_base::ids::{NodeId, PartitionId};
use prost::Message;

use super::{BalancerChange, BalancerCommand, BalancerMode, BalancerSettings, Target};
use crate::catalog::ThrottleChange;
use crate::topic_wire::{read_id, write_id};

#[derive(Clone, PartialEq, Message)]
pub(crate) struct WireBalancerCommand {
    #[prost(oneof = "WireKind", tags = "1, 2, 3, 4, 5, 6, 7, 8")]
    kind: Option<WireKind>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum WireKind {
    #[prost(message, tag = "1")]
    SetTargets(WireTargets),
    #[prost(message, tag = "2")]
    FinishMoves(WireTargets),
    #[prost(message, tag = "3")]
    Configure(WireSettings),
    #[prost(message, tag = "4")]
    Pin(WirePin),
    #[prost(int32, tag = "5")]
    CancelRemoval(i32),
    #[prost(int32, tag = "6")]
    Reinstate(i32),
    #[prost(message, tag = "7")]
    UseLevelWithout(WireLevel),
    #[prost(message, tag = "8")]
    Throttle(ThrottleChange),
}

#[derive(Clone, PartialEq, Message)]
struct WireTargets {
    #[prost(message, repeated, tag = "1")]
    targets: Vec<WireTarget>,
}

#[derive(Clone, PartialEq, Message)]
struct WireTarget {
    #[prost(bytes = "vec", tag = "1")]
    topic: Vec<u8>,
    #[prost(int32, tag = "2")]
    partition: i32,
    #[prost(uint64, optional, tag = "3")]
    epoch: Option<u64>,
    #[prost(int32, repeated, tag = "4")]
    nodes: Vec<i32>,
    #[prost(int32, tag = "5")]
    reason: i32,
    #[prost(uint64, optional, tag = "6")]
    rate: Option<u64>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct WireSettings {
    #[prost(int32, optional, tag = "1")]
    mode: Option<i32>,
    #[prost(bool, optional, tag = "2")]
    paused: Option<bool>,
    #[prost(uint64, optional, tag = "3")]
    dead_after_ms: Option<u64>,
    #[prost(uint64, optional, tag = "4")]
    bytes_per_second: Option<u64>,
}

#[derive(Clone, PartialEq, Message)]
struct WirePin {
    /// Empty for all topics.
    #[prost(bytes = "vec", tag = "1")]
    topic: Vec<u8>,
    #[prost(int32, optional, tag = "2")]
    partition: Option<i32>,
    #[prost(bool, tag = "3")]
    pinned: bool,
}

#[derive(Clone, PartialEq, Message)]
struct WireLevel {
    #[prost(uint32, tag = "1")]
    level: u32,
    #[prost(int32, repeated, tag = "2")]
    nodes: Vec<i32>,
}

impl WireBalancerCommand {
    pub(crate) fn new(command: &BalancerCommand) -> WireBalancerCommand {
        let kind = match command {
            BalancerCommand::SetTargets(targets) => {
                WireKind::SetTargets(WireTargets { targets: targets.iter().map(WireTarget::new).collect() })
            }
            BalancerCommand::FinishMoves(moves) => {
                let targets = moves.iter().map(|(id, epoch)| WireTarget::of(*id, Some(*epoch))).collect();
                WireKind::FinishMoves(WireTargets { targets })
            }
            BalancerCommand::Configure(change) => {
                let BalancerChange { mode, paused, dead_after_ms, bytes_per_second } = *change;
                WireKind::Configure(WireSettings {
                    mode: mode.map(i32::from),
                    paused,
                    dead_after_ms,
                    bytes_per_second,
                })
            }
            &BalancerCommand::Pin { topic, partition, pinned } => {
                WireKind::Pin(WirePin { topic: topic.map(write_id).unwrap_or_default(), partition, pinned })
            }
            BalancerCommand::CancelRemoval(node) => WireKind::CancelRemoval(node.0),
            BalancerCommand::Reinstate(node) => WireKind::Reinstate(node.0),
            BalancerCommand::Throttle(change) => WireKind::Throttle(*change),
            BalancerCommand::UseLevelWithout { level, nodes } => WireKind::UseLevelWithout(WireLevel {
                level: *level,
                nodes: nodes.iter().map(|node| node.0).collect(),
            }),
        };
        WireBalancerCommand { kind: Some(kind) }
    }

    /// `None` if a field is invalid.
    pub(crate) fn read(self) -> Option<BalancerCommand> {
        Some(match self.kind? {
            WireKind::SetTargets(WireTargets { targets }) => {
                BalancerCommand::SetTargets(targets.into_iter().map(WireTarget::read).collect::<Option<_>>()?)
            }
            WireKind::FinishMoves(WireTargets { targets }) => {
                let read = |wire: WireTarget| wire.read().and_then(|it| Some((it.partition, it.epoch?)));
                BalancerCommand::FinishMoves(targets.into_iter().map(read).collect::<Option<_>>()?)
            }
            WireKind::Configure(settings) => BalancerCommand::Configure(settings.read()?),
            WireKind::Pin(WirePin { topic, partition, pinned }) => {
                let topic = if topic.is_empty() { None } else { Some(read_id(&topic)?) };
                BalancerCommand::Pin { topic, partition, pinned }
            }
            WireKind::CancelRemoval(node) => BalancerCommand::CancelRemoval(NodeId(node)),
            WireKind::Reinstate(node) => BalancerCommand::Reinstate(NodeId(node)),
            WireKind::Throttle(change) => BalancerCommand::Throttle(change),
            WireKind::UseLevelWithout(WireLevel { level, nodes }) => {
                BalancerCommand::UseLevelWithout { level, nodes: nodes.into_iter().map(NodeId).collect() }
            }
        })
    }
}

impl WireTarget {
    fn of(id: PartitionId, epoch: Option<u64>) -> WireTarget {
        WireTarget { topic: write_id(id.topic), partition: id.partition, epoch, ..WireTarget::default() }
    }

    fn new(target: &Target) -> WireTarget {
        WireTarget {
            nodes: target.to.iter().map(|node| node.0).collect(),
            reason: target.reason.into(),
            rate: target.rate,
            ..WireTarget::of(target.partition, target.epoch)
        }
    }

    fn read(self) -> Option<Target> {
        Some(Target {
            partition: PartitionId { topic: read_id(&self.topic)?, partition: self.partition },
            epoch: self.epoch,
            to: self.nodes.into_iter().map(NodeId).collect(),
            reason: self.reason.try_into().ok()?,
            rate: self.rate,
        })
    }
}

impl WireSettings {
    /// `None` for the defaults, so that a snapshot of an earlier level does not change.
    pub(crate) fn new(settings: BalancerSettings) -> Option<WireSettings> {
        (settings != BalancerSettings::default()).then(|| WireSettings {
            mode: Some(settings.mode.into()),
            paused: Some(settings.paused),
            dead_after_ms: Some(settings.dead_after_ms),
            bytes_per_second: Some(settings.bytes_per_second),
        })
    }

    pub(crate) fn read(self) -> Option<BalancerChange> {
        let WireSettings { mode, paused, dead_after_ms, bytes_per_second } = self;
        let mode = mode.map(BalancerMode::try_from).transpose().ok()?;
        (bytes_per_second != Some(0)).then_some(BalancerChange {
            mode,
            paused,
            dead_after_ms,
            bytes_per_second,
        })
    }
}
