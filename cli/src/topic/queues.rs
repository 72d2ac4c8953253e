//! Warns about the queues that use a topic which is being deleted.

use std::time::Duration;

use caudal_client::{Admin, DeletedTopic, Each, ErrorKind, Queue};
use tokio::time::timeout;

use crate::context::tell;

/// A coordinator that does not respond must not hold up the command.
const LIST_PATIENCE: Duration = Duration::from_secs(5);

/// Prints a line for each use of these topics. It finds only the queues that the user may describe.
pub(super) async fn warn(admin: &Admin, topics: &Each<DeletedTopic>) {
    let list = match timeout(LIST_PATIENCE, admin.list_queues(false)).await {
        Ok(Ok(list)) => list,
        // A release without queues.
        Ok(Err(error)) if error.kind() == ErrorKind::Unsupported => return,
        Ok(Err(error)) => return warn_incomplete(&error.to_string()),
        Err(_) => return warn_incomplete(&format!("no response within {LIST_PATIENCE:?}")),
    };
    for topic in topics.iter().filter_map(|(_, outcome)| outcome.as_ref().ok()) {
        for listed in &list.queues {
            warn_of_use(&listed.queue, topic);
        }
    }
    if let Some(error) = list.errors.first() {
        warn_incomplete(&error.to_string());
    }
}

fn warn_incomplete(why: &str) {
    tell(&format!("warning: cannot check whether queues use these topics: {why}"));
}

/// A queue refers to the topics that it reads by id, and to its dead letter topic by name.
fn warn_of_use(queue: &Queue, topic: &DeletedTopic) {
    if queue.topics.iter().any(|source| Some(source.topic_id) == topic.id) {
        tell(&format!(
            "warning: queue {} reads topic {}: it loses that topic's unfinished records, and does not follow a new topic of \
             the same name; see `caudal queue alter --add-topic` and `caudal queue delete`",
            queue.name, topic.name
        ));
    }
    if queue.dead_letter_topic() == Some(topic.name.as_str()) {
        tell(&format!(
            "warning: queue {} writes its dead letters to topic {}: the existing ones are lost, and new ones stay in the queue \
             until you create the topic again or run `caudal queue alter --dead-letter-topic`",
            queue.name, topic.name
        ));
    }
}
