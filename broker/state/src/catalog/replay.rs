//! What commands did below [`FLOOR_LEVEL`]. No broker proposes them there any more, but the log of an old cluster must replay to the
//! state that it gave then. These are the only places where the level in use changes the effect of a command.

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId};
use caudal_broker_base::refusal::Refusal;

use super::{Catalog, Delta};
use crate::balancing::BalancerMode;
use crate::level::FLOOR_LEVEL;
use crate::topic::PartitionPlacement;
use crate::topic_config::TopicConfig;

impl Catalog {
    fn is_old(&self) -> bool {
        self.level_in_use < FLOOR_LEVEL
    }

    /// Called when the level of a founder has become known. This release names all levels in the founding command. Earlier ones
    /// began at the first level, and left it once every founder had announced at least the floor.
    pub(super) fn founder_announced(&mut self, deltas: &mut Vec<Delta>) {
        if self.is_old() && self.level() >= FLOOR_LEVEL {
            self.balancer.mode = BalancerMode::Full;
            self.use_level(self.level(), deltas);
        }
    }

    /// For a rebuild: the command that activated the floor may be lost.
    pub(super) fn assume_floor(&mut self) {
        self.level_in_use = self.level_in_use.max(FLOOR_LEVEL);
    }

    /// Whether a broker's name is stored, and a new broker replaces those with its name or address.
    pub(super) fn knows_successors(&self) -> bool {
        !self.is_old()
    }

    /// Whether a placement records why it moves, and a move by an operator pins it.
    pub(super) fn records_move_reasons(&self) -> bool {
        !self.is_old()
    }

    /// Whether a topic records that it has left import mode.
    pub(super) fn records_imports(&self) -> bool {
        !self.is_old()
    }

    /// Whether the cluster can have assigned schema ids.
    pub(super) fn may_have_schemas(&self) -> bool {
        !self.is_old()
    }

    /// Old placements had no epochs.
    pub(super) fn next_epoch(&self, placement: &PartitionPlacement) -> u64 {
        placement.epoch + u64::from(!self.is_old())
    }

    /// An old cancellation remembered exactly the target that it gave up.
    pub(super) fn note_cancelled(&self, undone: &mut PartitionPlacement, target: Vec<(NodeId, ReplicaId)>) {
        if self.is_old() {
            undone.cancelled = target;
        }
    }

    /// Applies `FinishMove`, which names the target because old placements had no epochs.
    pub(super) fn finish_move(&mut self, id: PartitionId, replicas: &[ReplicaId], deltas: &mut Vec<Delta>) {
        let Ok(PartitionPlacement { moving: Some(target), epoch, .. }) = self.placement(id) else { return };
        let same =
            target.len() == replicas.len() && target.iter().all(|(_, replica)| replicas.contains(replica));
        // The target may have changed since the leader sent its status.
        if same {
            self.finish_moves(&[(id, epoch)], deltas);
        }
    }

    /// An old cluster removed one broker at a time, and checked a repeated removal again.
    pub(super) fn check_applied_removal(&self, node: NodeId) -> Result<(), Refusal> {
        if !self.is_old() {
            return self.check_removal(node);
        }

        self.known_member(node)?;
        if let Some(other) = self.members().find(|member| member.removing && member.id != node) {
            let why = format!("node {} is being removed: wait for the removal to finish", other.id);
            return Err(Refusal::CannotRemove { node, why });
        }
        self.check_room_without(node)
    }

    /// An old cluster rejected a `max.message.bytes` above an eighth of `segment.bytes`.
    pub(super) fn check_applied_sizes(&self, config: &TopicConfig) -> Result<(), Refusal> {
        let limit = TopicConfig::message_bytes_limit(config.segment_bytes);
        if self.is_old() && config.max_message_bytes as u64 > limit {
            return Err(Refusal::InvalidArgument {
                field: "max.message.bytes".to_owned(),
                why: "it exceeds an eighth of segment.bytes".to_owned(),
            });
        }
        Ok(())
    }
}
