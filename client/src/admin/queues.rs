//! Administration of queues. Any broker accepts these calls.

use caudal_proto::{methods, queue, v1 as wire};

use super::queue_state::{Queue, QueueDescription, QueueList, QueuePosition, QueueReport};
use super::{Admin, RunMode, SoughtPartition, group_wire, queue_wire as convert};
use crate::client::Client;
use crate::error::Error;

impl Admin {
    /// Describes a queue to create: add its topics, then call [`QueueBuilder::create`].
    pub fn new_queue(&self, name: impl Into<String>) -> QueueBuilder {
        let request = wire::CreateQueueRequest { queue: name.into(), ..Default::default() };
        QueueBuilder { client: self.client().clone(), request }
    }

    /// Describes changes to a queue; [`QueueAlteration::apply`] applies them together.
    pub fn alter_queue(&self, name: impl Into<String>) -> QueueAlteration {
        let request = wire::AlterQueueRequest { queue: name.into(), ..Default::default() };
        QueueAlteration { client: self.client().clone(), request }
    }

    /// Deletes a queue, even if it has receivers, and returns its last definition. Its topics do not change, except the internal
    /// ones of a queue with delays.
    ///
    /// # Errors
    /// `NotFound`; `UnknownOutcome` if the broker was lost during the call.
    pub async fn delete_queue(&self, name: &str, mode: impl Into<RunMode>) -> Result<Queue, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        Ok(self.delete_queue_with_report(name, validate_only).await?.queue)
    }

    /// Like [`Admin::delete_queue`], with the side effects. Use [`RunMode::ValidateOnly`] to learn whether delayed jobs would be given up.
    ///
    /// # Errors
    /// Those of [`Admin::delete_queue`].
    pub async fn delete_queue_with_report(
        &self,
        name: &str,
        mode: impl Into<RunMode>,
    ) -> Result<QueueReport, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let request = wire::DeleteQueueRequest { queue: name.to_owned(), validate_only };
        convert::report(self.client().call(methods::DELETE_QUEUE, request).await?)
    }

    /// Lists the queues, including Kafka share groups. `with_lag` costs a request to the leaders of their partitions.
    ///
    /// # Errors
    /// The call failed. Coordinators that could not be reached are listed in the result.
    pub async fn list_queues(&self, with_lag: bool) -> Result<QueueList, Error> {
        let response = self.client().call(methods::LIST_QUEUES, wire::ListQueuesRequest { with_lag }).await?;
        Ok(QueueList {
            queues: response.queues.into_iter().map(convert::description).collect::<Result<_, _>>()?,
            errors: response.errors.into_iter().map(Error::refused).collect(),
        })
    }

    /// A queue's settings, its progress in each partition, its receivers, and what delays it.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn describe_queue(&self, name: &str) -> Result<QueueDescription, Error> {
        self.request_queue(wire::DescribeQueueRequest { queue: name.to_owned(), with_finished: false }).await
    }

    /// A queue as a backup or a standby copies it: with the first 10,000 spans of records that were finished out of order, and
    /// without the state of its timer, which is a queue of its own.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn export_queue(&self, name: &str) -> Result<QueueDescription, Error> {
        self.request_queue(wire::DescribeQueueRequest { queue: name.to_owned(), with_finished: true }).await
    }

    async fn request_queue(&self, request: wire::DescribeQueueRequest) -> Result<QueueDescription, Error> {
        convert::description(self.client().call(methods::DESCRIBE_QUEUE, request).await?)
    }

    /// Replays or skips records, even while the queue has receivers, whose leases end. Returns each partition's start offset
    /// before and after. With [`RunMode::ValidateOnly`], only returns what would change.
    ///
    /// # Errors
    /// `NotFound` or `Invalid`; `UnknownOutcome` if the broker was lost during the call.
    pub async fn seek_queue(
        &self,
        name: &str,
        to: QueuePosition,
        mode: impl Into<RunMode>,
    ) -> Result<Vec<SoughtPartition>, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let request =
            wire::SeekQueueRequest { queue: name.to_owned(), to: Some(convert::position(to)), validate_only };
        let response = self.client().call(methods::SEEK_QUEUE, request).await?;
        Ok(response.partitions.into_iter().map(group_wire::sought).collect())
    }
}

/// A queue to create; see [`Admin::new_queue`].
#[derive(Debug, Clone)]
#[must_use = "nothing is created until `create` is awaited"]
pub struct QueueBuilder {
    pub(super) client: Client,
    pub(super) request: wire::CreateQueueRequest,
}

impl QueueBuilder {
    /// Adds a topic whose records the queue delivers.
    pub fn topic(mut self, topic: impl Into<String>) -> Self {
        self.request.topics.push(topic.into());
        self
    }

    /// Sets one of the queue settings in docs/reference/settings.md, such as `order` or `filter`.
    pub fn setting(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.request.settings.insert(key.into(), value.into());
        self
    }

    /// Stores a value with the queue that does not affect delivery.
    pub fn annotation(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.request.annotations.insert(key.into(), value.into());
        self
    }

    /// Where delivery begins. By default, `share.auto.offset.reset` decides.
    pub fn start(mut self, position: QueuePosition) -> Self {
        self.request.start = Some(convert::position(position));
        self
    }

    /// Gives the queue the defaults of a Kafka share group, which needs no topics.
    pub fn share_group(mut self, share_group: bool) -> Self {
        self.request.share_group = share_group;
        self
    }

    /// Drops the jobs that are rejected or out of attempts. By default, they move to the topic `QUEUE.dead`, which is created.
    pub fn drop_failed(self) -> Self {
        self.setting(queue::DEAD_LETTER_TOPIC, "")
    }

    /// Accepts compacted topics, in which a job disappears if a later one has the same key.
    pub fn allow_compacted(self) -> Self {
        self.annotation(queue::ALLOW_COMPACTED, "true")
    }

    /// Delivers each job at once, whatever its header `deliver-at` says.
    pub fn ignore_delivery_times(self) -> Self {
        self.annotation(queue::IGNORE_TIMES, "true")
    }

    /// Reproduces an existing queue, as a restore does: it gets no default dead letter topic, and its topics may be compacted.
    pub fn copy_of_existing(mut self) -> Self {
        self.request.is_copy = true;
        self
    }

    /// Sets another owner than the caller; see [`QueueAlteration::owner`].
    pub fn owner(mut self, owner: impl Into<String>) -> Self {
        self.request.owner = owner.into();
        self
    }

    /// Only checks the request, and returns what would be created.
    pub fn validate_only(mut self, validate_only: bool) -> Self {
        self.request.validate_only = validate_only;
        self
    }

    /// Creates the queue.
    ///
    /// # Errors
    /// `Exists`; `NotFound` for a missing topic; `Invalid`; `UnknownOutcome` if the broker was lost during the call.
    pub async fn create(self) -> Result<Queue, Error> {
        Ok(Box::pin(self.create_with_report()).await?.queue)
    }

    /// Creates the queue from existing topics.
    pub(super) async fn send(self) -> Result<QueueReport, Error> {
        let validate_only = self.request.validate_only;
        let report = convert::report(self.client.call(methods::CREATE_QUEUE, self.request).await?)?;
        if !validate_only {
            self.client.admin().mark_inputs(&report.queue).await?;
        }
        Ok(report)
    }
}

/// Changes to a queue; see [`Admin::alter_queue`].
#[derive(Debug, Clone)]
#[must_use = "nothing is changed until `apply` is awaited"]
pub struct QueueAlteration {
    client: Client,
    request: wire::AlterQueueRequest,
}

impl QueueAlteration {
    /// Changes a setting. `order` is fixed once the queue has topics, and so is `filter` unless it has delays or forwards.
    pub fn set(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.request.set.insert(key.into(), value.into());
        self
    }

    /// Resets a setting to its default.
    pub fn reset(mut self, key: impl Into<String>) -> Self {
        self.request.reset.push(key.into());
        self
    }

    /// Sets an annotation. An empty value removes it.
    pub fn annotation(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.request.annotations.insert(key.into(), value.into());
        self
    }

    /// Acknowledges the jobs that were deleted before they were finished, as far as this description counts them. Until then,
    /// they make the cluster unhealthy.
    pub fn accept_removed(self, description: &QueueDescription) -> Self {
        let accepted = queue::accept_removals(description.queue.created_ms, description.totals.removed);
        self.annotation(queue::REMOVALS_ACCEPTED, accepted)
    }

    /// Changes nothing unless the annotation has this value, or is absent if the value is empty.
    pub(super) fn expected_annotation(mut self, key: &str, value: String) -> Self {
        self.request.expected_annotations.insert(key.to_owned(), value);
        self
    }

    /// Adds a topic, which starts as `share.auto.offset.reset` says.
    pub fn add_topic(mut self, topic: impl Into<String>) -> Self {
        self.request.add_topics.push(topic.into());
        self
    }

    /// Removes a topic, and discards the queue's progress in it.
    pub fn remove_topic(mut self, topic: impl Into<String>) -> Self {
        self.request.remove_topics.push(topic.into());
        self
    }

    /// Sets the [owner](Queue::owner). Naming another user needs `alter` on the cluster. Without this call, the owner
    /// changes only if the dead letter topic, `forward.to` or the push endpoint is set, and is then the caller.
    pub fn owner(mut self, owner: impl Into<String>) -> Self {
        self.request.owner = owner.into();
        self
    }

    /// Only checks the request, and returns what the queue would be.
    pub fn validate_only(mut self, validate_only: bool) -> Self {
        self.request.validate_only = validate_only;
        self
    }

    /// Applies the changes, and returns the new definition.
    ///
    /// # Errors
    /// `NotFound` or `Invalid`; `UnknownOutcome` if the broker was lost while it removed a topic.
    pub async fn apply(self) -> Result<Queue, Error> {
        let adds_topics = !self.request.add_topics.is_empty() && !self.request.validate_only;
        let keeps_topics = self.request.remove_topics.is_empty();
        let call = self.client.call_idempotent_if(keeps_topics, methods::ALTER_QUEUE, self.request);
        let queue = convert::queue(call.await?)?;
        if adds_topics {
            self.client.admin().mark_inputs(&queue).await?;
        }
        Ok(queue)
    }
}
