//! Sets up delayed delivery: the topics of a forwarding queue, and the annotation by which producers recognize its inputs.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_proto::delay::{self, FORWARD_DELAY_MS, FORWARD_TO, RUNGS, WAITING_CONFIG, waiting_topic};
use caudal_proto::{methods, v1 as wire};

use super::queue_state::{DEAD_LETTER_TOPIC, Queue, QueueForwarding, QueueTopic};
use super::{Admin, QueueBuilder, one, queue_wire};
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

    /// The state of delayed delivery; `None` for a queue that does not forward, or from a broker before release 0.7.0.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn describe_queue_forwarding(&self, name: &str) -> Result<Option<QueueForwarding>, Error> {
        let request = wire::DescribeQueueRequest { queue: name.to_owned(), with_finished: false };
        let response = self.client().call(methods::DESCRIBE_QUEUE, request).await?;
        Ok(response.forwarding.map(queue_wire::forwarding))
    }

    /// Marks the input topics of a forwarding queue. The broker removes a mark when the queue stops reading the topic.
    pub(super) async fn mark_inputs(&self, queue: &Queue) -> Result<(), Error> {
        if queue.forward_target().is_none() {
            return Ok(());
        }
        let name = &queue.name;
        let mark = BTreeMap::from([(delay::annotation(name), "true".to_owned())]);
        for QueueTopic { topic, deleted, .. } in &queue.topics {
            if *deleted || *topic == waiting_topic(name) {
                continue;
            }
            self.annotate_topic(topic, &mark).await.map_err(|error| {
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

    /// Like [`QueueBuilder::create`], and also returns the topics that were created for [`QueueBuilder::forward_to`]. While
    /// topics are missing, [`QueueBuilder::validate_only`] does not check the settings of forwarding.
    ///
    /// # Errors
    /// Those of [`QueueBuilder::create`] and [`Admin::create_topic`]. Topics that were created remain, and a repetition uses them.
    pub async fn create_with_topics(mut self) -> Result<(Queue, Vec<String>), Error> {
        let admin = self.client.admin();
        let needed = complete(&mut self.request)?;
        if needed.is_empty() {
            return Ok((self.send().await?, Vec::new()));
        }
        let planned = self.check_without_topics().await?;
        let mut missing = Vec::new();
        for topic in needed {
            match one(admin.describe_topics(&[&topic.name]).await?) {
                Err(error) if error.kind() == ErrorKind::NotFound => missing.push(topic),
                described => drop(described?),
            }
        }
        let names: Vec<String> = missing.iter().map(|topic| topic.name.clone()).collect();
        if missing.is_empty() {
            return Ok((self.send().await?, names));
        }
        create_all(&admin, missing.clone(), true).await?;
        if self.request.validate_only {
            return Ok((planned, names));
        }
        create_all(&admin, missing, false).await?;
        match self.send().await {
            Ok(queue) => Ok((queue, names)),
            Err(error) => Err(error.followed_by(&format!("these topics were created: {}", names.join(", ")))),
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
        let checked = check.send().await?;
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

async fn create_all(admin: &Admin, topics: Vec<NewTopic>, validate_only: bool) -> Result<(), Error> {
    for (_, created) in
        admin.create_topics(topics, CreateOptions { validate_only, if_not_exists: true }).await?
    {
        created?;
    }
    Ok(())
}
