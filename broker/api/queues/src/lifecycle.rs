//! Creates and deletes queues. A queue with delays also has a timer and topics of its own (ADR 91).

use caudal_broker_api::Boxed;
use caudal_broker_api::access::Needs;
use caudal_broker_api::errors::{Failed, invalid};
use caudal_broker_base::rights::{Operation, Right};
use caudal_display::counted::counted;
use caudal_display::escape::shell_word;
use caudal_proto::delay::{FORWARD_TO, waiting_topic};
use caudal_proto::timer::{DELAYS_ANNOTATION, due_topic, timer_name};
use caudal_proto::v1::queue_position::To;
use caudal_proto::v1::{self, Reason};

use crate::delays::Plan;
use crate::forward::{Abandoned, is_standby};
use crate::limits::PATIENCE;
use crate::own_topics::needs_dead_letter_topic;
use crate::positions::END;
use crate::{QueueContext, setting};

/// The annotation of a topic that was created for the queue that it names. No other topic is deleted with a queue.
pub const INTERNAL_TO: &str = "caudal.queue";

/// The topics in which a queue keeps delayed records, each with the queue that reads it.
fn internal_topics(queue: &v1::Queue) -> Vec<(String, String)> {
    let name = queue.name.clone();
    if queue.annotations.contains_key(DELAYS_ANNOTATION) {
        vec![(waiting_topic(&timer_name(&name)), timer_name(&name)), (due_topic(&name), name)]
    } else if setting(queue, FORWARD_TO).is_empty() {
        Vec::new()
    } else {
        vec![(waiting_topic(&name), name)]
    }
}

/// `None` if there are no such jobs.
fn delayed_jobs(abandoned: &[Abandoned]) -> Option<String> {
    match abandoned.iter().map(|it| it.count).sum::<Option<u64>>() {
        Some(0) => None,
        Some(count) => Some(counted(count, "delayed job")),
        None => Some("an unknown number of delayed jobs".to_owned()),
    }
}

fn rejection(topic: &str, error: v1::PartitionError) -> Failed {
    Failed::Partition(Box::new(error), format!("topic {topic}"))
}

impl QueueContext {
    /// # Errors
    /// The name is taken, a topic or a setting is invalid, or the caller lacks a permission.
    pub fn create_queue(&self, request: v1::CreateQueueRequest) -> Boxed<'_, Result<v1::Queue, Failed>> {
        Box::pin(async move {
            let has_offsets = matches!(request.start, Some(v1::QueuePosition { to: Some(To::Offsets(_)) }));
            let mut queue = if request.delays {
                // It continues if the client goes away. Each step records itself in the audit trail.
                let context = self.clone();
                let work = async move { Ok((None, Box::pin(context.create_with_delays(request)).await)) };
                self.api.audited(work).await??
            } else if needs_dead_letter_topic(&request) {
                let context = self.clone();
                let work =
                    async move { Ok((None, Box::pin(context.create_with_dead_letters(request)).await)) };
                self.api.audited(work).await??
            } else {
                self.create_one_queue(request).await?
            };

            if !has_offsets {
                let warning = self.abandoned_warning(&queue);
                queue.warnings.extend(warning);
            }
            Ok(queue)
        })
    }

    fn abandoned_warning(&self, queue: &v1::Queue) -> Option<String> {
        let abandoned: Vec<_> =
            internal_topics(queue).iter().filter_map(|(topic, _)| self.abandoned_in(topic)).collect();
        let jobs = delayed_jobs(&abandoned)?;
        let mut offsets = Vec::new();
        for Abandoned { topic, positions, .. } in &abandoned {
            offsets
                .extend(positions.iter().map(|(partition, offset)| format!("{topic}:{partition}={offset}")));
        }
        Some(format!(
            "the new queue gives up {jobs} of a deleted queue with this name; to keep them, run `caudal queue seek {} \
             --to-offset {} --execute` within six hours. A job that the new queue also reads from its input then runs twice",
            shell_word(&queue.name),
            offsets.join(",")
        ))
    }

    async fn create_with_delays(&self, request: v1::CreateQueueRequest) -> Result<v1::Queue, Failed> {
        let validate_only = request.validate_only;
        let plan = self.plan_delays(request).await?;
        let warnings = Vec::from_iter(self.adoption_warning(&plan));
        let mut missing = Vec::new();
        self.create_missing(&plan.topics, true, &mut missing).await?;
        if validate_only {
            return Ok(v1::Queue { created_topics: missing, warnings, ..plan.preview });
        }

        let mut created = Vec::new();
        let result = self.create_parts(&plan, &mut created).await;
        self.finish_creation(&plan.preview.name, created, result.map(|queue| v1::Queue { warnings, ..queue }))
            .await
    }

    /// Reports the topics that were created for a queue, or removes them if the queue was rejected.
    pub(crate) async fn finish_creation(
        &self,
        name: &str,
        created: Vec<String>,
        result: Result<v1::Queue, Failed>,
    ) -> Result<v1::Queue, Failed> {
        match result {
            Ok(queue) => Ok(v1::Queue { created_topics: created, ..queue }),
            Err(failed) => {
                if let Err(left) = self.remove_unused(name, created).await {
                    let message = left.error().message;
                    tracing::warn!(queue = ?name, "cannot remove the topics of a rejected queue: {message}");
                }
                Err(failed)
            }
        }
    }

    /// A topic can have the name of the due topic by coincidence.
    fn adoption_warning(&self, plan: &Plan) -> Option<String> {
        let name = &plan.queue.as_ref()?.queue;
        let due = self.api.views().topic_by_name(&due_topic(name))?;
        (due.annotations.get(INTERNAL_TO) != Some(name)).then(|| {
            format!(
                "the queue keeps its due jobs in the existing topic {}, and delivers every record that is written there; if \
                 the topic has another purpose, choose another name for the queue",
                due.name
            )
        })
    }

    /// Adds the names of the new topics to `created`, even if others fail.
    pub(crate) async fn create_missing(
        &self,
        topics: &[v1::NewTopic],
        validate_only: bool,
        created: &mut Vec<String>,
    ) -> Result<(), Failed> {
        if topics.is_empty() {
            return Ok(());
        }
        let request = v1::CreateTopicsRequest { topics: topics.to_vec(), validate_only, if_not_exists: true };
        let mut outcome = Ok(());
        for result in self.api.needing(Needs::Topic(Operation::Create)).create_topics(request).await?.results
        {
            match result.error {
                Some(error) => outcome = outcome.and(Err(rejection(&result.name, error))),
                None if result.existed => {}
                None => created.push(result.name),
            }
        }
        outcome
    }

    async fn create_parts(&self, plan: &Plan, created: &mut Vec<String>) -> Result<v1::Queue, Failed> {
        let name = &plan.preview.name;
        let Some(timer) = &plan.timer else {
            self.mark_inputs(name, &plan.inputs).await?;
            return Ok(plan.preview.clone());
        };

        self.create_missing(&plan.topics, false, created).await?;
        for (topic, _) in internal_topics(&plan.preview) {
            if !created.contains(&topic) {
                continue;
            }
            let set = [(INTERNAL_TO.to_owned(), name.clone())].into();
            self.api
                .as_broker()
                .annotate_topic(v1::AnnotateTopicRequest { name: topic, set, ..Default::default() })
                .await?;
        }
        self.create_one_queue(v1::CreateQueueRequest { validate_only: true, ..timer.clone() }).await?;

        // The queue starts at the end of its due topic, so it must exist before the timer writes there.
        let queue = match &plan.queue {
            Some(request) => self.create_one_queue(request.clone()).await?,
            None => plan.preview.clone(),
        };
        if let Err(failed) = self.create_one_queue(timer.clone()).await
            // A concurrent request may have completed the queue.
            && failed.error().reason() != Reason::QueueExists
        {
            if plan.queue.is_some() && matches!(self.find_queue(&timer.queue).await, Ok(None)) {
                let request = v1::DeleteQueueRequest { queue: name.clone(), validate_only: false };
                self.for_queues().delete_one_queue(request).await?;
            }
            return Err(failed);
        }
        self.mark_inputs(name, &plan.inputs).await?;
        Ok(queue)
    }

    /// Deletes the topics that a failed request has created, unless the queue exists after all, or somebody has written to them.
    async fn remove_unused(&self, queue: &str, created: Vec<String>) -> Result<(), Failed> {
        if created.is_empty() || self.find_queue(queue).await?.is_some() {
            return Ok(());
        }
        let mut names = Vec::new();
        for name in created {
            let Some(topic) = self.api.views().topic_by_name(&name) else { continue };
            let ends: Vec<_> = topic.placements().map(|(id, _)| (id.into(), END)).collect();
            if self
                .logs(&ends, PATIENCE)
                .await
                .iter()
                .all(|log| log.error.is_none() && log.high_watermark == 0)
            {
                names.push(name);
            }
        }
        self.with(self.api.as_broker()).delete_all(names).await
    }

    async fn delete_all(&self, names: Vec<String>) -> Result<(), Failed> {
        if names.is_empty() {
            return Ok(());
        }
        let request = v1::DeleteTopicsRequest { names, validate_only: false };
        let results = self.api.needing(Needs::Topic(Operation::Delete)).delete_topics(request).await?.results;
        results
            .into_iter()
            .find_map(|result| Some(rejection(&result.name, result.error?)))
            .map_or(Ok(()), Err)
    }

    /// # Errors
    /// The queue does not exist or is the timer of another, or the caller may not delete it.
    pub fn delete_queue(&self, request: v1::DeleteQueueRequest) -> Boxed<'_, Result<v1::Queue, Failed>> {
        Box::pin(async move {
            let name = request.queue.clone();
            let check = |queue: &str| v1::DeleteQueueRequest { queue: queue.to_owned(), validate_only: true };
            let mut queue = self.delete_one_queue(check(&name)).await?;
            let parts = internal_topics(&queue);
            if parts.is_empty() || !self.deletes_as_whole(&name).await? {
                return self.delete_one_queue(request).await;
            }

            let mut queues = Vec::new();
            let mut abandoned = Vec::new();
            for (topic, reader) in parts {
                if self.find_queue(&reader).await?.is_some() {
                    self.delete_one_queue(check(&reader)).await?;
                    abandoned.push(self.unfinished_in(&reader, &topic).await?);
                    queues.push(reader);
                }
            }
            self.describe_deletion(&mut queue, &abandoned);
            if let Some(forwarder) = queues.first() {
                let warning = self.unscheduled_warning(forwarder).await?;
                queue.warnings.extend(warning);
            }
            if request.validate_only {
                return Ok(queue);
            }

            for records in &abandoned {
                self.note_abandoned(records).await?;
            }
            for queue in queues {
                self.delete_one_queue(v1::DeleteQueueRequest { queue, validate_only: false }).await?;
            }
            if let Err(failed) = self.delete_all(queue.deleted_topics.clone()).await {
                let topics = std::mem::take(&mut queue.deleted_topics).join(", ");
                queue.warnings.push(format!("cannot delete the topics {topics}: {}", failed.error().message));
            }
            Ok(queue)
        })
    }

    /// Jobs that the forwarding queue has not read are still in its inputs, so they do not count as waiting.
    async fn unscheduled_warning(&self, forwarder: &str) -> Result<Option<String>, Failed> {
        let request = v1::DescribeQueueRequest { queue: forwarder.to_owned(), with_finished: false };
        let description = self.for_queues().describe_one_queue(request).await?;
        let records = match description.lag {
            _ if description.forwarding.is_none() => return Ok(None),
            Some(0) => return Ok(None),
            Some(count) => counted(count.unsigned_abs(), "record"),
            None => "an unknown number of records".to_owned(),
        };
        Ok(Some(format!(
            "the queue has not scheduled {records} of its input yet, which can be delayed jobs: `caudal queue waiting` \
             lists them. A new queue with --from end skips them"
        )))
    }

    /// False for a standby's copy, because a standby deletes its copies one by one. Rejects the timer of an existing queue.
    async fn deletes_as_whole(&self, name: &str) -> Result<bool, Failed> {
        let Some(definition) = self.find_queue(name).await?.filter(|it| !is_standby(it)) else {
            return Ok(false);
        };
        if let Some(queue) = definition.timer_of(name)
            && self.find_queue(queue).await?.is_some_and(|it| it.has_delays())
        {
            let why = format!(
                "it is the timer of queue {queue:?}, which would skip its delayed jobs: delete that queue"
            );
            return Err(invalid("queue", why).into());
        }
        Ok(true)
    }

    /// Fills in the warnings, and the topics that are deleted with the queue: its own, unless they hold jobs.
    fn describe_deletion(&self, queue: &mut v1::Queue, abandoned: &[Abandoned]) {
        let topics: Vec<String> = abandoned.iter().map(|it| it.topic.clone()).collect();
        if let Some(jobs) = delayed_jobs(abandoned) {
            queue.warnings.push(format!(
                "deleting queue {:?} gives up {jobs}; to keep them, use `caudal queue alter` instead, which can also change \
                 the filter. The jobs stay in {}, and creating the queue again shows how to recover them",
                queue.name,
                topics.join(" and ")
            ));
            return;
        }
        for name in topics {
            let Some(topic) = self.api.views().topic_by_name(&name) else { continue };
            if topic.annotations.get(INTERNAL_TO) != Some(&queue.name) {
                continue;
            }
            if self.api.may(Right::topic(Operation::Delete, &name)) {
                queue.deleted_topics.push(name);
            } else {
                queue.warnings.push(format!("topic {name} is no longer needed, but you may not delete it"));
            }
        }
    }
}
