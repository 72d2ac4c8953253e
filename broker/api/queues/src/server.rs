//! For the code that starts a broker: installs the state of queues, and starts their background services.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_api::errors::Refusal;
use caudal_broker_api::extension::{Privileged, QueueExtension, TopicChange};
use caudal_broker_api::{Boxed, RequestContext};
use caudal_broker_runtime::meters::groups::QueueSurvey;
use tokio::task::JoinSet;

use crate::services::{dead_letters, forward, recreated, retention, survey};
use crate::{QueueContext, QueueMemory};

/// Gives queues to all handles of a broker. Call it before any of them is used.
pub fn install(context: &RequestContext) {
    Privileged::new(context.clone()).extensions().queues.get_or_init(|| Arc::new(QueueMemory::default()));
}

/// Adds a shard's periodic tasks to `tasks`. The first shard moves dead letters, releases expired records, follows
/// recreated topics, and forwards delayed records.
pub fn maintain(context: &RequestContext, tasks: &mut JoinSet<()>) {
    if context.shard() == 0 {
        let queues = QueueContext::new(context);
        let broker = queues.with(queues.api.as_broker());
        tasks.spawn(dead_letters::run(broker.clone()));
        tasks.spawn(retention::run(broker.clone()));
        tasks.spawn(recreated::run(broker.clone()));
        tasks.spawn(forward::run(broker));
    }
}

impl QueueExtension for QueueMemory {
    fn topic_conflicts(
        &self,
        context: &RequestContext,
        changes: Vec<TopicChange>,
    ) -> Boxed<'static, BTreeMap<String, Refusal>> {
        let queues = QueueContext::new(context);
        Box::pin(async move { queues.topic_conflicts(changes).await })
    }

    fn survey(&self, context: &RequestContext) -> Boxed<'static, QueueSurvey> {
        Box::pin(survey::run(QueueContext::new(context)))
    }
}
