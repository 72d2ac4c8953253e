//! Moves of replicas between brokers. A move sets a target, the partition's leader changes its voters to match, and only the end
//! of the move deletes replicas.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId, TopicId};
use caudal_broker_base::refusal::Refusal;

use super::bounds::REPLICA_COUNTS;
use super::{Catalog, Delta};
use crate::balancing::{MoveReason, Pin, Target};
use crate::topic::{PartitionPlacement, Topic};

impl Catalog {
    /// Begins an operator's move, which overrides an automatic one.
    pub(super) fn start_move(
        &mut self,
        id: PartitionId,
        to: Vec<NodeId>,
        rate: Option<u64>,
        deltas: &mut Vec<Delta>,
    ) -> Result<(), Refusal> {
        let placement = self.placement(id)?;
        if placement.moving.is_some() && placement.reason == MoveReason::Manual {
            return Err(Refusal::MoveUnderWay { partition: id.to_string() });
        }
        self.set_targets(
            &[Target { partition: id, epoch: None, to, reason: MoveReason::Manual, rate }],
            deltas,
        )
    }

    /// Sets every target that is still valid. The error is that of the first one that is not.
    pub(super) fn set_targets(&mut self, targets: &[Target], deltas: &mut Vec<Delta>) -> Result<(), Refusal> {
        let (mut placements, mut outcome) = (Vec::new(), Ok(()));
        for target in targets {
            match self.retarget(target) {
                Ok(placement) => placements.push((target.partition, placement)),
                Err(refusal) => outcome = outcome.and(Err(refusal)),
            }
        }
        self.place(placements, deltas);
        outcome
    }

    fn retarget(&mut self, target: &Target) -> Result<PartitionPlacement, Refusal> {
        let before = self.placement(target.partition)?;
        match target.epoch {
            None => self.check_targets(&before.replicas, &target.to)?,
            Some(epoch) if epoch == before.epoch && self.is_still_valid(&before, target) => {}
            Some(_) => return Err(Refusal::MoveUnderWay { partition: target.partition.to_string() }),
        }
        // A broker has one log of a partition, which may vote. A new id would delete it.
        let replica = |node: &NodeId| (*node, before.replica_on(*node).unwrap_or_else(|| self.new_replica()));
        let wanted: Vec<_> = target.to.iter().map(replica).collect();
        let is_reordering =
            wanted.len() == before.replicas.len() && wanted.iter().all(|it| before.replicas.contains(it));
        let pending_pin = match target.reason {
            // Moves with a rate are those of `caudal cluster rebalance`.
            MoveReason::Manual if target.rate.is_some() || !self.records_move_reasons() => Pin::Nothing,
            MoveReason::Manual if is_reordering && wanted != before.replicas => Pin::Leader,
            MoveReason::Manual => Pin::Replicas,
            _ => before.pending_pin,
        };
        Ok(PartitionPlacement {
            move_rate: target.rate,
            reason: target.reason,
            pending_pin,
            ..self.with_target(before, wanted)
        })
    }

    /// Whether the reconciler's choice respects what operators have done since it was made.
    fn is_still_valid(&self, placement: &PartitionPlacement, target: &Target) -> bool {
        let accepts = |node: &NodeId| {
            placement.replica_on(*node).is_some() || self.member(*node).is_some_and(|it| it.takes_replicas())
        };
        let is_withdrawn = target.reason.is_balancing()
            && placement.moving.is_none()
            && (placement.pin == Pin::Replicas || self.balancer.paused);
        !target.to.is_empty() && target.to.iter().all(accepts) && !is_withdrawn
    }

    /// The replicas of earlier targets remain, because they may be the only voters by now.
    fn with_target(
        &self,
        before: PartitionPlacement,
        wanted: Vec<(NodeId, ReplicaId)>,
    ) -> PartitionPlacement {
        let cancelled =
            before.all().filter(|it| !before.replicas.contains(it) && !wanted.contains(it)).collect();
        PartitionPlacement { moving: Some(wanted), cancelled, epoch: self.next_epoch(&before), ..before }
    }

    /// The epoch must match: a target may have been replaced and then chosen again, with other voters in between.
    pub(super) fn finish_moves(&mut self, moves: &[(PartitionId, u64)], deltas: &mut Vec<Delta>) {
        let finish = |&(id, epoch): &(PartitionId, u64)| {
            let before = self.placement_of(id).filter(|placement| placement.epoch == epoch)?;
            let (epoch, pin) = (self.next_epoch(before), before.pin.max(before.pending_pin));
            Some((
                id,
                PartitionPlacement {
                    moved: true,
                    epoch,
                    pin,
                    remote_revision: before.remote_revision,
                    term_floor: before.term_floor,
                    ..PartitionPlacement::new(before.moving.clone()?)
                },
            ))
        };
        let finished = moves.iter().filter_map(finish).collect();
        self.place(finished, deltas);
    }

    /// Cancels a move: the new target is the previous placement, and the leader undoes its changes. Cancelling again has no
    /// effect.
    pub(super) fn cancel_move(&mut self, id: PartitionId, deltas: &mut Vec<Delta>) -> Result<(), Refusal> {
        let placement = self.placement(id)?;
        self.check_cancellation(&placement, id.to_string())?;
        let (target, replicas) = (placement.wanted().to_vec(), placement.replicas.clone());
        if target != replicas {
            let mut undone = self.with_target(placement, replicas);
            (undone.move_rate, undone.reason, undone.pending_pin) = (None, MoveReason::Manual, Pin::Nothing);
            self.note_cancelled(&mut undone, target);
            self.place(vec![(id, undone)], deltas);
        }
        Ok(())
    }

    pub(super) fn check_cancellation(
        &self,
        placement: &PartitionPlacement,
        partition: String,
    ) -> Result<(), Refusal> {
        if placement.moving.is_none() {
            return Err(Refusal::NoMove { partition });
        }
        if placement.successor.is_some() && placement.reason != MoveReason::Manual {
            let why = format!(
                "{partition} is regaining its replicas after a recovery, and would be left with one: choose other \
                 brokers with `caudal cluster move` instead"
            );
            return Err(Refusal::InvalidArgument { field: "partition".into(), why });
        }
        Ok(())
    }

    /// Checks the brokers that a client has chosen for new partitions, each with this many replicas.
    pub(super) fn check_chosen(&self, chosen: &[Vec<NodeId>], replicas: usize) -> Result<(), Refusal> {
        for to in chosen {
            self.check_targets(&[], to)?;
            if to.len() != replicas {
                let why = format!(
                    "all partitions must have the same number of replicas, but one has {} and others have \
                     {replicas}",
                    to.len()
                );
                return Err(Refusal::InvalidArgument { field: "to".into(), why });
            }
        }
        Ok(())
    }

    /// Checks the brokers that one partition should move to; `there` are its current replicas. A replica on a draining broker
    /// may stay.
    pub(super) fn check_targets(&self, there: &[(NodeId, ReplicaId)], to: &[NodeId]) -> Result<(), Refusal> {
        let refuse = |why: String| Err(Refusal::InvalidArgument { field: "to".into(), why });
        if !REPLICA_COUNTS.iter().any(|count| *count as usize == to.len()) {
            let mut why = format!("invalid replication factor {}: it must be 1, 3 or 5", to.len());
            if let asked @ (2 | 4) = to.len() {
                why += &format!("; a Kafka client that requests {asked} gets {0}, so declare {0}", asked + 1);
            }
            return refuse(why);
        }
        for (at, node) in to.iter().enumerate() {
            if to[..at].contains(node) {
                return refuse(format!("node {node} is listed twice"));
            }
            let member = self.known_member(*node)?;
            let stays = there.iter().any(|(home, _)| home == node);
            if let Some(successor) = member.replaced_by {
                return refuse(format!("node {node} was replaced by node {successor}: choose that one"));
            }
            if member.removing || (member.draining && !stays) {
                return refuse(format!(
                    "node {node} is draining or being removed, and accepts no new replicas"
                ));
            }
        }
        Ok(())
    }

    /// The placement of a partition that may be moved.
    pub(super) fn placement(&self, id: PartitionId) -> Result<PartitionPlacement, Refusal> {
        let topic =
            self.topic_by_id(id.topic).ok_or_else(|| Refusal::UnknownTopicId { id: id.topic.to_string() })?;
        if topic.is_control() {
            return Err(Refusal::InternalTopic { name: topic.name.to_string() });
        }
        let at = usize::try_from(id.partition).ok();
        at.and_then(|at| topic.partitions.get(at)).cloned().ok_or_else(|| Refusal::UnknownPartition {
            topic: topic.name.to_string(),
            partition: id.partition,
        })
    }

    /// Stores new placements of existing partitions. Each topic is copied once.
    pub(super) fn place(
        &mut self,
        placements: Vec<(PartitionId, PartitionPlacement)>,
        deltas: &mut Vec<Delta>,
    ) {
        let mut by_topic = BTreeMap::<TopicId, BTreeMap<i32, PartitionPlacement>>::new();
        for (id, placement) in placements {
            by_topic.entry(id.topic).or_default().insert(id.partition, placement);
        }
        for (id, placements) in by_topic {
            let Some(before) = self.topic_by_id(id).cloned() else { continue };
            let (mut topic, partitions) = (Topic::clone(&before), placements.keys().copied().collect());
            for (partition, placement) in placements {
                // The balancer never lowers a factor, nor raises it above three, so somebody has chosen this one.
                let replicas = placement.wanted().len();
                topic.has_default_replicas &=
                    (topic.partitions[partition as usize].wanted().len()..=3).contains(&replicas);
                topic.partitions[partition as usize] = placement;
            }
            let topic = Arc::new(topic);
            self.put(Arc::clone(&topic));
            deltas.push(Delta::Moved { topic, before, partitions });
        }
    }

    /// The partitions that are being moved.
    pub fn moving(&self) -> impl Iterator<Item = PartitionId> {
        let placements = self.topics().flat_map(|topic| topic.placements());
        placements.filter(|(_, placement)| placement.moving.is_some()).map(|(id, _)| id)
    }
}
