//! Keeps a cutover from leaving schemas or queues on the source, unless the operator has given them up.

use super::plan::TopicPlan;
use super::{Error, Migration};

/// What a cutover may leave on the source.
#[derive(Debug, Clone, Copy, Default)]
pub struct LeftBehind {
    /// Schemas, and the topic settings that need them.
    pub schemas: bool,
    /// Queues and share groups.
    pub queues: bool,
}

impl Migration {
    /// Checks that all else is copied.
    pub(super) async fn check_left_behind(
        &self,
        plans: &[TopicPlan],
        allowed: LeftBehind,
    ) -> Result<(), Error> {
        // Records name their schemas by id, and the target would give those ids to other schemas.
        if !allowed.schemas && !self.copies_schemas() {
            if let Some(plan) = plans.iter().find(|plan| plan.omits_schemas) {
                return Err(Error::SchemasLeft { evidence: format!("topic {} uses schemas", plan.name) });
            }
            if self.source_has_schemas().await {
                return Err(Error::SchemasLeft { evidence: "the source has schemas".to_owned() });
            }
        }

        // Kafka's protocol does not tell which topics a share group reads, so each one counts.
        if !allowed.queues && !self.copies_queues() {
            let groups = self.source.groups().await?;
            if let Some(queue) = groups.into_iter().find(|group| group.protocol_type == "share") {
                return Err(Error::QueuesLeft { queue: queue.id });
            }
        }
        Ok(())
    }
}
