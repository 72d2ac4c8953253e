//! The topics that are created for a queue's dead letters and redrives, and who may read the latter (ADR 100).

use std::collections::HashMap;

use caudal_broker_api::Boxed;
use caudal_broker_api::errors::Failed;
use caudal_broker_api::topics::topic_id_bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::settings::keys::{ATTEMPTS, DEAD_LETTER_TOPIC};
use caudal_broker_queues::{Definition, Topic};
use caudal_proto::delay::FORWARD_TO;
use caudal_proto::queue::{COPIES_CONFIG, default_dead_letter_topic, has_suffix_of_jobs, redriven_topic};
use caudal_proto::redrive::{PROGRESS_ANNOTATION, Progress};
use caudal_proto::timer::queue_of_timer;
use caudal_proto::v1::queue_position::To;
use caudal_proto::v1::{self, SeekAnchor};

use crate::QueueContext;
use crate::lifecycle::INTERNAL_TO;
use crate::redrive::progress_id;

fn new_topic(name: String) -> v1::NewTopic {
    let configs = COPIES_CONFIG.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    v1::NewTopic { name, configs, ..Default::default() }
}

/// Whether the request leaves it to the broker where failed jobs go. A forwarding queue must name a topic.
pub(crate) fn needs_dead_letter_topic(request: &v1::CreateQueueRequest) -> bool {
    let settings = request.settings.clone().into_iter().collect();
    let definition = Definition { share_group: request.share_group, settings, ..Definition::default() };
    let names_a_topic = [DEAD_LETTER_TOPIC, FORWARD_TO].iter().any(|key| request.settings.contains_key(*key));
    definition.keeps_jobs(&request.queue) && !names_a_topic && !request.is_copy
}

/// Tells a caller who cannot have the default dead letter topic about the alternatives.
fn with_alternatives(failed: Failed) -> Failed {
    let error = failed.error();
    let message = format!(
        "{}; name another dead letter topic with --dead-letter-topic, or pass --drop-failed",
        error.message
    );
    Failed::Partition(
        Box::new(v1::PartitionError { message, ..error }),
        "cannot create the queue's dead letter topic".to_owned(),
    )
}

impl QueueContext {
    /// Creates a queue together with its default dead letter topic.
    pub(crate) async fn create_with_dead_letters(
        &self,
        mut request: v1::CreateQueueRequest,
    ) -> Result<v1::Queue, Failed> {
        // Any other problem is reported before a topic is created.
        let mut preview =
            self.create_one_queue(v1::CreateQueueRequest { validate_only: true, ..request.clone() }).await?;

        // A dead letter topic that the caller has not asked for must not limit the attempts.
        let name = request.queue.clone();
        let mut topic = new_topic(default_dead_letter_topic(&name));
        topic.configs.insert("retention.ms".to_owned(), "-1".to_owned());
        request.settings.insert(DEAD_LETTER_TOPIC.to_owned(), topic.name.clone());
        request.settings.entry(ATTEMPTS.to_owned()).or_insert_with(|| "0".to_owned());
        let definition = self.plan_queue(&request).map_err(|refusal| with_alternatives(refusal.into()))?;
        if let Some(existing) = self.api.views().topic_by_name(&topic.name) {
            // Its letters belong to a deleted queue, which may have redriven or discarded them.
            let id = progress_id(&topic_id_bytes(existing.id));
            let ends =
                self.positions(&definition, &[existing], &To::Anchor(SeekAnchor::End.into()), true).await?;
            let offsets = ends.iter().map(|end| (end.partition.number, end.offset)).collect();
            request
                .annotations
                .entry(PROGRESS_ANNOTATION.to_owned())
                .or_insert(Progress::starting_at(id, offsets).text());
            return self.create_one_queue(request).await;
        }

        let mut created = Vec::new();
        self.create_own_topic(&name, topic, request.validate_only, &mut created)
            .await
            .map_err(with_alternatives)?;
        if request.validate_only {
            preview.defaults.retain(|key, _| !request.settings.contains_key(key));
            return Ok(v1::Queue { settings: request.settings, created_topics: created, ..preview });
        }

        let result = self.create_one_queue(request).await;
        self.finish_creation(&name, created, result).await
    }

    /// Creates the queue's topic for redrives if the request adds it. Redrives do that before their first record.
    pub(crate) async fn provide_redriven_topic(&self, request: &v1::AlterQueueRequest) -> Result<(), Failed> {
        let name = redriven_topic(&request.queue);
        if request.validate_only || !request.add_topics.contains(&name) || self.api.topic_id(&name).is_some()
        {
            return Ok(());
        }

        self.on_queue(Operation::AlterConfigs, &request.queue)?;
        self.api.check(Right::topic(Operation::Read, &name))?;
        self.definition(&request.queue).await?;
        self.create_own_topic(&request.queue, new_topic(name), false, &mut Vec::new()).await
    }

    async fn create_own_topic(
        &self,
        queue: &str,
        topic: v1::NewTopic,
        validate_only: bool,
        created: &mut Vec<String>,
    ) -> Result<(), Failed> {
        self.create_missing(&[topic], validate_only, created).await?;
        for name in created.iter().filter(|_| !validate_only) {
            let set = HashMap::from([(INTERNAL_TO.to_owned(), queue.to_owned())]);
            let request = v1::AnnotateTopicRequest { name: name.clone(), set, ..Default::default() };
            self.api.as_broker().annotate_topic(request).await?;
        }
        Ok(())
    }

    fn is_own_topic(&self, queue: &str, topic: &str) -> bool {
        let topic = self.api.views().topic_by_name(topic);
        topic.is_some_and(|topic| topic.annotations.get(INTERNAL_TO).is_some_and(|owner| owner == queue))
    }

    /// Whether the topic was created for the redrives of this queue or timer, and so has only copies of its other topics' records.
    pub(crate) fn is_redriven_topic(&self, queue: &str, topic: &str) -> bool {
        let is_for = |queue: &str| topic == redriven_topic(queue) && self.is_own_topic(queue, topic);
        has_suffix_of_jobs(topic) && (is_for(queue) || queue_of_timer(queue).is_some_and(is_for))
    }

    /// Whether the descriptions of a queue show this topic to the caller.
    pub(crate) fn may_see(&self, queue: &str, topic: &str) -> bool {
        self.api.may(Right::topic(Operation::Describe, topic)) || self.is_redriven_topic(queue, topic)
    }

    /// Checks that the caller may read all topics of a queue. A redrive must not lock its workers out, so the permissions on the
    /// other topics suffice for the redriven copies.
    pub(crate) fn check_reader(&self, queue: &str, definition: &Definition) -> Result<(), Refusal> {
        let mut inputs = definition.topics.iter().filter(|topic| !self.is_redriven_topic(queue, &topic.name));
        inputs.try_for_each(|topic| self.check_read(topic.id.into(), &topic.name))
    }

    /// As [`QueueContext::check_reader`], without a trace in the audit trail.
    pub(crate) fn may_read_all(&self, queue: &str, definition: &Definition) -> bool {
        let may_read = |topic: &str| {
            self.api.may(Right::topic(Operation::Read, topic)) || self.is_redriven_topic(queue, topic)
        };
        definition.topics.iter().all(|topic| may_read(&topic.name))
    }

    /// Whether the caller may read all topics of a queue, including those that its description omits.
    ///
    /// # Errors
    /// The queue does not exist, or the caller may not describe it.
    pub fn may_read_sources<'a>(&'a self, name: &'a str) -> Boxed<'a, Result<bool, Failed>> {
        Box::pin(async move {
            self.on_queue(Operation::Describe, name)?;
            Ok(self.may_read_all(name, &self.definition(name).await?))
        })
    }

    /// As [`QueueContext::check_reader`], for one of its topics.
    pub(crate) fn check_reader_of(
        &self,
        queue: &str,
        definition: &Definition,
        topic: &Topic,
    ) -> Result<(), Refusal> {
        if self.is_redriven_topic(queue, &topic.name) {
            return self.check_reader(queue, definition);
        }
        self.check_read(topic.id.into(), &topic.name)
    }
}
