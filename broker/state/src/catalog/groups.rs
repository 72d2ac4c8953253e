//! The topic whose partitions hold consumer groups. The cluster creates it by itself, and gives it more replicas when there are
//! more brokers.

use caudal_broker_base::ids::{NodeId, PartitionId, TopicId};

use super::Catalog;
use crate::command::{Command, TopicSpec};
use crate::placement::{Site, place};
use crate::topic_config::Values;

/// Its name.
pub(super) const GROUPS: &str = "__groups";

impl Catalog {
    /// The command that creates the topic, if it does not exist and should.
    pub fn missing_groups(&self, partitions: i32) -> Option<Command> {
        if partitions == 0 || self.topic_by_id(TopicId::GROUPS).is_some() {
            return None;
        }
        let takers = self.members.values().filter(|member| member.takes_replicas());
        let takers: Vec<NodeId> = takers.map(|member| member.id).collect();
        if takers.is_empty() {
            return None;
        }
        // Two replicas would be no safer than one.
        let replicas = if takers.len() >= 3 { 3 } else { 1 };
        let partitions = place(partitions, replicas, &mut self.sites(&takers), 0);
        let (id, name) = (TopicId::GROUPS, GROUPS.to_owned());
        let topic = TopicSpec { id, name, partitions, values: Values::new() };
        Some(Command::CreateTopics { topics: vec![topic], if_not_exists: true })
    }

    /// How many replicas each partition should have: two would be no safer than one.
    pub(super) fn group_replicas(&self) -> usize {
        let staying = self.members.values().filter(|member| !member.removing).count();
        if staying >= 3 { 3 } else { 1 }
    }

    /// Whether there are enough brokers to give a partition more replicas.
    pub(super) fn groups_lack_replicas(&self) -> bool {
        let wanted = self.group_replicas();
        let topic = self.topic_by_id(TopicId::GROUPS);
        topic.is_some_and(|topic| topic.partitions.iter().any(|placement| placement.wanted().len() < wanted))
    }

    /// Adjusts the number of one partition's replicas after brokers were added or are being removed.
    pub(super) fn fit_group_replicas(
        &self,
        id: PartitionId,
        to: &mut Vec<NodeId>,
        leaving: &impl Fn(&NodeId) -> bool,
        sites: &mut [Site<'_>],
    ) {
        to.retain(|node| !leaving(node));
        let (before, wanted) = (to.len(), self.group_replicas());
        while to.len() < wanted
            && let Some(node) = self.take_site(to, leaving, sites)
        {
            to.push(node);
        }
        if to.len() > before && !to.is_empty() {
            // At first one broker led all partitions: now each should lead some.
            let turn = id.partition.unsigned_abs() as usize % to.len();
            to.rotate_left(turn);
        }
        if to.len() == 2 && wanted == 1 {
            to.truncate(1);
        }
    }
}
