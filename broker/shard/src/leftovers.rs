//! Deletes logs whose deletion this broker has missed, because a snapshot of the catalog took the place of the command.

use caudal_broker_base::ids::{PartitionId, ReplicaId, TopicId};
use caudal_broker_log::paths;
use caudal_broker_state::Catalog;

use super::Shard;
use super::opening::Successor;
use super::records::LogState;

impl Shard {
    pub(super) fn remove_leftovers(&mut self, catalog: &Catalog) {
        let recorded = self.logs.found().map(|(id, found)| (id, Some(ReplicaId(found.meta.replica_id))));
        let unrecorded = self.directories_of_deleted_topics(catalog).into_iter();
        let is_found = |id: &PartitionId| matches!(self.logs.state(id), LogState::Found(_));
        let unrecorded = unrecorded.filter(|id| !is_found(id) && !self.deleted.contains_key(id));
        let all = recorded.chain(unrecorded.map(|id| (id, None)));
        let leftovers: Vec<_> =
            all.filter(|(id, replica)| self.node.is_leftover(catalog, *id, *replica)).collect();
        for (partition, replica) in leftovers {
            tracing::info!(%partition, "deleting a leftover log: its topic was deleted, or its replica has moved");
            self.delete(partition, replica.unwrap_or(ReplicaId(0)), Successor::None);
            self.logs.forget_if_absent(&partition);
        }
    }

    /// A log without entries has no record if the meta log was lost. A directory that cannot be listed stays.
    fn directories_of_deleted_topics(&self, catalog: &Catalog) -> Vec<PartitionId> {
        let topics = self.fs.list(&paths::topics_dir(&self.root)).unwrap_or_default();
        let topics = topics.iter().filter_map(|name| name.parse().ok().map(TopicId));
        let mut found = Vec::new();
        for topic in topics.filter(|topic| catalog.is_gone(*topic)) {
            let names = self.fs.list(&paths::topic_dir(&self.root, topic)).unwrap_or_default();
            let numbers = names.iter().filter_map(|name| name.parse().ok());
            found.extend(numbers.map(|partition| PartitionId { topic, partition }));
        }
        found
    }
}
