//! Lists and creates queues, for a backup or a standby.

use std::collections::BTreeMap;

use caudal_client::administration::queues::{Queue, QueueBuilder, QueueDescription, QueueOwner};
use caudal_client::{Admin, Error, ErrorKind, Reason};
use caudal_proto::timer::queue_of_timer;

/// The annotation with the progress of `caudal queue redrive`: the id of the dead letter topic, a space, and offsets.
pub(crate) const REDRIVE: &str = "caudal.redrive";

/// The annotation with the URL of a push subscription.
pub(crate) const PUSH_ENDPOINT: &str = "pubsub.push.endpoint";

/// Where a standby keeps that URL until the failover, so that its brokers push nothing.
pub(crate) const PARKED_PUSH_ENDPOINT: &str = "caudal.migrate.push.endpoint";

/// Brokers of 0.8.0 add it to a description if the owner cannot act. It is not part of the queue.
pub(crate) const OWNER_BLOCKED: &str = "caudal.owner.blocked";

/// Where a standby keeps the name of the source queue's owner, who may not exist there yet.
pub(crate) const PARKED_OWNER: &str = "caudal.migrate.owner";

/// All queues that the user may describe, without their partitions.
pub(crate) async fn list(admin: &Admin) -> Result<Vec<QueueDescription>, Error> {
    let mut list = admin.list_queues(false).await?;
    list.errors.pop().map_or(Ok(list.queues), Err)
}

/// Groups each queue with its timer, in their given order. They share topics, so they are changed one after the other.
pub(crate) fn with_timers<T>(queues: impl IntoIterator<Item = T>, name: impl Fn(&T) -> &str) -> Vec<Vec<T>> {
    let mut related: BTreeMap<String, Vec<T>> = BTreeMap::new();
    for queue in queues {
        let name = name(&queue);
        related.entry(queue_of_timer(name).unwrap_or(name).to_owned()).or_default().push(queue);
    }
    related.into_values().collect()
}

/// A queue to create.
pub(crate) fn builder<'a>(
    admin: &Admin,
    name: &str,
    topics: impl IntoIterator<Item = &'a str>,
    settings: &BTreeMap<String, String>,
    annotations: &BTreeMap<String, String>,
) -> QueueBuilder {
    let builder = topics.into_iter().fold(admin.new_queue(name).copy_of_existing(), QueueBuilder::topic);
    let builder = settings.iter().fold(builder, |builder, (key, value)| builder.setting(key, value));
    annotations.iter().fold(builder, |builder, (key, value)| builder.annotation(key, value))
}

/// Sends a request that gives a queue its original owner; an empty name means the caller. If that user is missing, or the caller
/// may not name it, the queue gets no owner: the caller's permissions must not replace those that were withdrawn.
pub(crate) async fn with_owner<F: Future<Output = Result<Queue, Error>>>(
    owner: String,
    request: impl Fn(String) -> F,
) -> Result<Queue, Error> {
    match request(owner).await {
        Err(error) if error.reason() == Some(Reason::UnknownUser) || error.kind() == ErrorKind::Denied => {
            request(QueueOwner::NOBODY.to_owned()).await
        }
        result => result,
    }
}
