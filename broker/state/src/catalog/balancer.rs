//! Plans the requests to the balancer, and applies its commands.

use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId, TopicId};
use caudal_broker_base::refusal::Refusal;

use super::{Catalog, Delta};
use crate::balancing::{
    BalancerChange, BalancerCommand, BalancerRequest, BalancerSettings, MoveReason, Pin, Target,
};
use crate::command::Command;
use crate::limits::{BALANCING_RATES, DEAD_AFTER_MS};
use crate::topic::Topic;

impl Catalog {
    pub fn balancer(&self) -> BalancerSettings {
        self.balancer
    }

    /// `None` if nothing would change.
    pub(super) fn plan_balancer(&self, request: BalancerRequest) -> Result<Option<Command>, Refusal> {
        let command = match request {
            BalancerRequest::Configure(change) => {
                change.check()?;
                (self.balancer.with(change) != self.balancer).then_some(BalancerCommand::Configure(change))
            }
            BalancerRequest::Pin { topic, partition, pinned } => {
                let topic = topic.map(|name| self.movable(&name).map(|topic| topic.id)).transpose()?;
                if let (Some(topic), Some(partition)) = (topic, partition) {
                    self.placement(PartitionId { topic, partition })?;
                }
                Some(BalancerCommand::Pin { topic, partition, pinned })
            }
            BalancerRequest::Reassign { topic, partition, to } => {
                return self
                    .plan_reassignment(PartitionId { topic: self.movable(&topic)?.id, partition }, to);
            }
            BalancerRequest::CancelRemoval(node) => {
                if !self.known_member(node)?.removing {
                    let why = format!("node {node} is not being removed: see `caudal cluster nodes`");
                    return Err(Refusal::InvalidArgument { field: "node".into(), why });
                }
                Some(BalancerCommand::CancelRemoval(node))
            }
            BalancerRequest::Throttle(change) => Some(self.plan_throttle(change)?),
            BalancerRequest::Hold => None,
        };
        Ok(command.map(Command::Balancer))
    }

    fn plan_reassignment(&self, partition: PartitionId, to: Vec<NodeId>) -> Result<Option<Command>, Refusal> {
        let placement = self.placement(partition)?;
        let is_same = placement.wanted().iter().map(|(node, _)| node).eq(&to);
        if is_same && !placement.reason.is_balancing() {
            return Ok(None);
        }
        self.check_targets(&placement.replicas, &to)?;
        let target = Target { partition, epoch: None, to, reason: MoveReason::Manual, rate: None };
        Ok(Some(Command::Balancer(BalancerCommand::SetTargets(vec![target]))))
    }

    pub(super) fn apply_balancer(
        &mut self,
        command: BalancerCommand,
        deltas: &mut Vec<Delta>,
    ) -> Result<(), Refusal> {
        match command {
            BalancerCommand::SetTargets(targets) => self.set_targets(&targets, deltas)?,
            BalancerCommand::FinishMoves(moves) => self.finish_moves(&moves, deltas),
            BalancerCommand::Configure(change) => {
                self.balancer = self.balancer.with(change);
                deltas.push(Delta::Balancer);
            }
            BalancerCommand::Pin { topic, partition, pinned } => {
                self.pin(topic, partition, if pinned { Pin::Replicas } else { Pin::Nothing });
                deltas.push(Delta::Balancer);
            }
            BalancerCommand::CancelRemoval(node) => self.cancel_removal(node, deltas)?,
            BalancerCommand::Throttle(change) => self.apply_throttle(change, deltas),
            BalancerCommand::Reinstate(node) => self.reinstate(node, deltas),
            BalancerCommand::UseLevelWithout { level, nodes } => {
                self.use_level_without(level, &nodes, deltas)?
            }
        }
        Ok(())
    }

    fn pin(&mut self, topic: Option<TopicId>, partition: Option<i32>, pin: Pin) {
        let chosen = self.topics().filter(|it| !it.is_control() && topic.is_none_or(|id| it.id == id));
        for mut topic in chosen.map(|it| Topic::clone(it)).collect::<Vec<_>>() {
            for (number, placement) in (0..).zip(&mut topic.partitions) {
                if partition.is_none_or(|partition| partition == number) {
                    (placement.pin, placement.pending_pin) = (pin, Pin::Nothing);
                }
            }
            self.put(Arc::new(topic));
        }
    }
}

impl BalancerChange {
    /// Rejects values that are out of range.
    pub fn check(&self) -> Result<(), Refusal> {
        let reject = |field: &str, why| Err(Refusal::InvalidArgument { field: field.into(), why });
        if let Some(ms) = self.dead_after_ms.filter(|ms| !DEAD_AFTER_MS.contains(ms)) {
            return reject(
                "dead_after",
                format!("it must be between 5 seconds and 365 days, but it is {ms} ms"),
            );
        }
        if let Some(rate) = self.bytes_per_second.filter(|rate| !BALANCING_RATES.contains(rate)) {
            return reject(
                "bytes_per_second",
                format!("it must be between 64 KiB and 1 TiB, but it is {rate} bytes"),
            );
        }
        Ok(())
    }
}
