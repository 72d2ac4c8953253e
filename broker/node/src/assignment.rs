//! Adds and removes replicas on this shard.

use std::sync::Arc;

use caudal_broker_base::ids::{PartitionId, ReplicaId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{Catalog, TopicConfig};

use super::event::Output;
use super::partition::Partition;
use super::placement::ReplicaPlacement;
use super::{Node, shard_of};

impl Node {
    /// Adds or updates a replica on this shard, as a committed command says.
    pub(super) fn assign(
        &mut self,
        id: PartitionId,
        placement: Arc<ReplicaPlacement>,
        config: Arc<TopicConfig>,
        topic: Arc<str>,
    ) {
        if let Some(known) = self.partitions.get_mut(&id) {
            let before = known.placement().here;
            if before == placement.here {
                known.place(placement);
                known.configure(config, &mut self.shard);
                self.shard.dirty.insert(id);
                return;
            }
            if placement.goes_on_from(before) {
                self.forget(id);
            } else {
                // The old replica here is removed, and a new one takes its place.
                self.remove(id, before, true);
            }
        }
        let born = match placement.successor {
            Some(successor) if successor.of.is_none() => vec![placement.here.0],
            _ => placement.born.iter().map(|replica| replica.0).collect(),
        };
        self.shard.outputs.push_back(Output::Open {
            partition: id,
            replica: placement.here,
            voters: born,
            only: placement.nodes.len() == 1,
            successor: placement.successor,
            // Only the recovery of a tiered partition raises the revision.
            adopts: Some(placement.remote_epoch).filter(|epoch| epoch.revision > 0),
            config: Arc::clone(&config),
            topic: Arc::clone(&topic),
        });
        self.partitions.insert(id, Partition::new(id, topic, config, placement));
    }

    /// Removes the replica here: its topic was deleted, or it was moved or replaced.
    pub(super) fn remove(&mut self, id: PartitionId, replica: ReplicaId, is_replaced: bool) {
        if self.partitions.get(&id).is_some_and(|known| known.placement().here > replica) {
            return;
        }
        self.forget(id);
        self.shard.outputs.push_back(Output::Delete { partition: id, replica, is_replaced });
    }

    /// Whether this shard should delete a log that it found on the disk. `replica` is `None` if the log has no record.
    pub fn is_leftover(&self, catalog: &Catalog, id: PartitionId, replica: Option<ReplicaId>) -> bool {
        let identity = &self.options.identity;
        let moved_away = |replica| catalog.has_moved_away(id, replica, (identity.node, identity.control));
        shard_of(id, self.options.shards) == self.options.shard
            && !self.has(id)
            && (catalog.is_gone(id.topic) || replica.is_some_and(moved_away))
    }

    /// The replica of a partition that is assigned to this shard, whether or not it runs.
    pub fn assigned_replica(&self, id: PartitionId) -> Option<ReplicaId> {
        Some(self.partitions.get(&id)?.placement().here)
    }

    /// Stops the replica here.
    fn forget(&mut self, id: PartitionId) {
        if let Some(mut gone) = self.partitions.remove(&id) {
            gone.end(&Refusal::UnknownTopicId { id: id.topic.to_string() }, &mut self.shard);
        }
        self.shard.dirty.remove(id);
    }
}
