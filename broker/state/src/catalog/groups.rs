//! The topic whose partitions hold consumer groups. The cluster creates it by itself.

use caudal_broker_base::ids::{NodeId, TopicId};

use super::Catalog;
use crate::command::{Command, TopicSpec};
use crate::placement::place;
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
        let topic = TopicSpec {
            id,
            name,
            partitions,
            values: Values::new(),
            pinned: false,
            has_default_replicas: false,
            rejects_collision: false,
        };
        Some(Command::CreateTopics { topics: vec![topic], if_not_exists: true })
    }
}
