//! Sets up delayed delivery: the topics of a forwarding queue, and the annotation by which producers recognize its inputs.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_proto::delay::{self, FORWARD_DELAY_MS, FORWARD_TO, RUNGS, WAITING_CONFIG, waiting_topic};
use caudal_proto::v1::Reason;
use caudal_proto::{methods, v1 as wire};

use super::queue_state::{DEAD_LETTER_TOPIC, Queue, QueueForwarding, QueueReport, QueueTopic};
use super::{Admin, QueueBuilder};
use crate::concurrency::concurrently;
use crate::consumer::Isolation;
use crate::error::{Error, ErrorKind};
use crate::topic::{CreateOptions, NewTopic, TopicId};

impl Admin {
    /// Checks that a queue forwards the records of this topic when they are due. Any producer of the topic may call it.
    ///
    /// # Errors
    /// `Invalid` if no queue does; `NotFound`; or the call failed.
    pub async fn check_forwarded(&self, topic: &str) -> Result<(), Error> {
        let request = wire::GetTopicAnnotationsRequest { names: vec![topic.to_owned()] };
        let response = self.client().call(methods::GET_TOPIC_ANNOTATIONS, request).await?;
        let names = response.topics.iter().flat_map(|topic| topic.annotations.keys());
        delay::check_forwarded(topic, names).map_err(|error| crate::delay::invalid(&error))
    }

    /// The state of delayed delivery; `None` for a queue that does not forward.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn describe_queue_forwarding(&self, name: &str) -> Result<Option<QueueForwarding>, Error> {
        Ok(self.describe_queue(name).await?.forwarding)
    }

    /// Marks the input topics of a forwarding queue. The broker removes a mark when the queue stops reading the topic.
    pub(super) async fn mark_inputs(&self, queue: &Queue) -> Result<(), Error> {
        if queue.forward_target().is_none() {
            return Ok(());
        }
        let name = &queue.name;
        let mark = BTreeMap::from([(delay::annotation(name), "true".to_owned())]);
        let mut inputs = queue.topics.clone();
        inputs.retain(|input| !input.deleted && input.topic != waiting_topic(name));

        let responses = concurrently(inputs.iter().map(|input| self.annotate_topic(&input.topic, &mark)));
        let responses = responses.await;
        for (QueueTopic { topic, .. }, response) in inputs.iter().zip(responses) {
            response.map_err(|error| {
                error
                    .about(format!("queue {name:?} reads topic {topic:?}, but cannot mark it for producers"))
                    .followed_by(&format!("finish with `caudal queue alter {name} --add-topic {topic}`"))
            })?;
        }
        Ok(())
    }
}

impl QueueBuilder {
    /// Makes the queue forward each record to this topic when it is due; see
    /// [`Producer::deliver_at`](crate::Producer::deliver_at). Such a queue has no receivers.
    ///
    /// [`QueueBuilder::create`] then also creates the topics that are missing: the inputs, the target, `QUEUE.waiting`, and the
    /// dead letter topic, which is `QUEUE.dead` by default.
    pub fn forward_to(self, topic: impl Into<String>) -> Self {
        self.setting(FORWARD_TO, topic)
    }

    /// With [`QueueBuilder::forward_to`], a record without a delivery time is due this long after its timestamp. By default,
    /// it becomes a dead letter.
    pub fn delay(self, delay: Duration) -> Self {
        self.setting(FORWARD_DELAY_MS, delay.as_nanos().div_ceil(1_000_000).to_string())
    }

    /// Like [`QueueBuilder::create`], with the side effects and warnings.
    ///
    /// # Errors
    /// Those of [`QueueBuilder::create`] and [`Admin::create_topic`]. If the queue is rejected, no new topics remain, unless the
    /// error names them.
    pub async fn create_with_report(mut self) -> Result<QueueReport, Error> {
        if self.request.delays {
            return self.send().await;
        }
        let admin = self.client.admin();
        let needed = complete(&mut self.request)?;
        if needed.is_empty() {
            return self.send().await;
        }
        let planned = self.check_without_topics().await?;
        let names: Vec<&str> = needed.iter().map(|topic| topic.name.as_str()).collect();
        let described = admin.describe_topics(&names).await?;
        let mut missing = Vec::new();
        for (topic, (_, described)) in needed.into_iter().zip(described) {
            match described {
                Err(error) if error.kind() == ErrorKind::NotFound => missing.push(topic),
                described => drop(described?),
            }
        }
        if missing.is_empty() {
            return self.send().await;
        }

        // The broker checks the settings and the permissions before it looks for the topics.
        if let Err(error) = self.clone().validate_only(true).send().await
            && error.reason() != Some(Reason::UnknownTopic)
        {
            return Err(error);
        }
        let mut created_topics = Vec::new();
        create_all(&admin, missing.clone(), true, &mut created_topics).await?;
        if self.request.validate_only {
            return Ok(QueueReport {
                queue: planned,
                created_topics,
                deleted_topics: Vec::new(),
                warnings: Vec::new(),
            });
        }

        created_topics.clear();
        let name = self.request.queue.clone();
        let result = match create_all(&admin, missing, false, &mut created_topics).await {
            Ok(()) => self.send().await,
            Err(error) => Err(error),
        };
        match result {
            Ok(report) => Ok(QueueReport { created_topics, ..report }),
            Err(error) if remove_unused(&admin, &name, &created_topics).await => Err(error),
            Err(error) => {
                Err(error.followed_by(&format!("these topics were created: {}", created_topics.join(", "))))
            }
        }
    }

    /// Checks the name and the ordinary settings before any topic is created, and returns the planned queue.
    async fn check_without_topics(&self) -> Result<Queue, Error> {
        // Only a share group is valid without topics.
        let mut check = self.clone().share_group(true).validate_only(true);
        check.request.topics.clear();
        check.request.start = None;
        check
            .request
            .settings
            .retain(|key, _| ![FORWARD_TO, FORWARD_DELAY_MS, DEAD_LETTER_TOPIC].contains(&&**key));
        let checked = check.send().await?.queue;
        let planned =
            |name: &String| QueueTopic { topic_id: TopicId::nil(), topic: name.clone(), deleted: false };
        Ok(Queue {
            topics: self.request.topics.iter().map(planned).collect(),
            settings: self.request.settings.clone().into_iter().collect(),
            defaults: BTreeMap::new(),
            share_group: false,
            ..checked
        })
    }
}

/// Adds the waiting topic and the dead letter topic to the request for a forwarding queue, and returns all topics that it needs.
/// A request that already names the waiting topic, as that of a restore does, is left as it is.
fn complete(request: &mut wire::CreateQueueRequest) -> Result<Vec<NewTopic>, Error> {
    let waiting = waiting_topic(&request.queue);
    let Some(target) = request.settings.get(FORWARD_TO).cloned() else { return Ok(Vec::new()) };
    if request.topics.is_empty() || request.topics.contains(&waiting) {
        return Ok(Vec::new());
    }
    let mut topics: Vec<NewTopic> = request.topics.iter().chain([&target]).map(NewTopic::new).collect();
    let mut rungs = NewTopic::new(&waiting).partitions(RUNGS);
    for (key, value) in WAITING_CONFIG {
        rungs = rungs.config(key, value);
    }
    // A dead letter may come from a rung, and is a job that has not run: it needs the same size and must not expire either.
    let dead = request.settings.entry(DEAD_LETTER_TOPIC.to_owned());
    let dead = dead.or_insert_with(|| format!("{}.dead", request.queue)).clone();
    topics.push(rungs.clone());
    rungs.configs.remove("segment.ms");
    topics.push(NewTopic { name: dead, ..rungs.partitions(1) });
    for (index, NewTopic { name, .. }) in topics.iter().enumerate() {
        if topics[..index].iter().any(|earlier| earlier.name == *name) {
            let message = format!(
                "topic {name:?} is named twice: the inputs, the target, the waiting topic and the dead letter topic of a \
                 forwarding queue must differ"
            );
            return Err(Error::new(ErrorKind::Invalid, message));
        }
    }
    request.topics.push(waiting);
    Ok(topics)
}

/// Adds the names of the new topics to `created`, even if others fail.
async fn create_all(
    admin: &Admin,
    topics: Vec<NewTopic>,
    validate_only: bool,
    created: &mut Vec<String>,
) -> Result<(), Error> {
    let mut outcome = Ok(());
    for (name, result) in
        admin.create_topics(topics, CreateOptions { validate_only, if_not_exists: true }).await?
    {
        match result {
            Ok(topic) if topic.existed => {}
            Ok(_) => created.push(name),
            Err(error) => outcome = outcome.and(Err(error)),
        }
    }
    outcome
}

/// Deletes the topics that a failed request has created, and returns whether they are gone. They stay if the queue may exist
/// after all, or if somebody has written to one of them.
async fn remove_unused(admin: &Admin, queue: &str, created: &[String]) -> bool {
    if created.is_empty() {
        return true;
    }
    if !admin.describe_queue(queue).await.is_err_and(|error| error.kind() == ErrorKind::NotFound) {
        return false;
    }
    for topic in created {
        // Only the waiting topic has further partitions, and only its queue writes to it.
        let ends = admin.list_end_offsets(topic, &[0], Isolation::Uncommitted).await;
        if !matches!(ends.as_deref(), Ok([(_, Ok(end))]) if end.offset == Some(0)) {
            return false;
        }
    }
    let names: Vec<&str> = created.iter().map(String::as_str).collect();
    admin.delete_topics(&names, false).await.is_ok_and(|each| each.iter().all(|(_, deleted)| deleted.is_ok()))
}
