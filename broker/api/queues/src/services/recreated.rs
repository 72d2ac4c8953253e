//! Gives a queue the topic that has replaced one of its own under the same name.

use caudal_broker_api::errors::Failed;
use caudal_broker_queues::Status;
use caudal_broker_state::Topic;
use caudal_proto::delay::waiting_topic;
use caudal_proto::v1;
use tokio::time::sleep;

use crate::QueueContext;
use crate::forward::is_standby;
use crate::limits::FOLLOW_INTERVAL;

/// Never returns.
pub(crate) async fn run(context: QueueContext) {
    let mut revision = 0;
    let mut homes = Vec::new();
    loop {
        sleep(FOLLOW_INTERVAL).await;
        let now = (context.api.views().catalog().revision(), context.local_homes());
        if (now.0, &now.1) == (revision, &homes) {
            continue;
        }

        // After a failure, the next pass tries again. Meanwhile, health names the queue.
        let (queues, mut is_done) = context.local_statuses().await;
        for queue in queues {
            is_done &= follow(&context, &queue).await.is_ok();
        }
        if is_done {
            (revision, homes) = now;
        }
    }
}

async fn follow(context: &QueueContext, Status { name, definition, .. }: &Status) -> Result<(), Failed> {
    // A timer changes with its queue.
    if !definition.keeps_jobs(name) || is_standby(definition) || definition.timer_of(name).is_some() {
        return Ok(());
    }

    let mut add_topics = Vec::new();
    for topic in definition.topics.iter().filter(|topic| context.api.is_deleted(topic.id.into())) {
        let successor = context.api.views().topic_by_name(&topic.name);
        if successor.is_some_and(|it| began_empty(&it)) && topic.name != waiting_topic(name) {
            add_topics.push(topic.name.clone());
        }
    }
    if add_topics.is_empty() {
        return Ok(());
    }

    let request = v1::AlterQueueRequest { queue: name.clone(), add_topics, ..Default::default() };
    context.as_owner(definition)?.alter_queue(request).await.map(drop)
}

/// A topic from a backup, a migration or the remote store may have jobs that the queue has already finished.
fn began_empty(topic: &Topic) -> bool {
    let is_recovered = topic.partitions.iter().any(|it| topic.remote_epoch(it) != Default::default());
    !topic.config.importing && !topic.was_imported && !is_recovered
}
