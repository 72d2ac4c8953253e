//! Redrives or discards dead letters for a caller who has no SDK, with that caller's permissions.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use caudal_broker_api::Boxed;
use caudal_broker_api::access::Needs;
use caudal_broker_api::errors::{Failed, invalid, mismatched_reply};
use caudal_broker_api::topics::topic_id_bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_broker_state::Topic;
use caudal_proto::batch::{self, Header};
use caudal_proto::queue::redriven_topic;
use caudal_proto::redrive::{
    self, Cluster, Counts, Fetched, Letters, PROGRESS_ANNOTATION, Plan, Problem, Progress, Retry,
};
use caudal_proto::v1::{self, Reason};
use parking_lot::Mutex;
use uuid::Uuid;

use super::dead_letters::{encode, size};
use super::limits::PATIENCE;
use super::{keys, setting};
use crate::QueueContext;

const UNKNOWN_OUTCOME: &str = "the record was not acknowledged, but may have been written: if you retry it again, it may be delivered twice";

/// A queue with its dead letter topic.
pub struct DeadLetterTopic {
    pub queue: v1::Queue,
    pub topic: Arc<Topic>,
    pub progress: Progress,
    /// Whether the caller may read all topics of the queue, as a redrive and a discard require.
    pub may_read_sources: bool,
}

/// The argument of [`QueueContext::redrive_queue`].
#[derive(Debug, Clone)]
pub struct RedriveRequest {
    pub queue: String,
    /// The id of the dead letter topic that `letters` refers to.
    pub topic_id: Bytes,
    pub letters: Letters,
    /// Marks the letters as done without producing them.
    pub discards: bool,
    pub with_unverified: bool,
    pub validate_only: bool,
    /// After this time, the redrive stores its progress and returns.
    pub time_limit_ms: u64,
}

/// The redrives of one queue run one after another on a broker, so that a repeated request finds its letters done.
#[derive(Default)]
pub(super) struct Redrives(Mutex<BTreeMap<String, Weak<tokio::sync::Mutex<()>>>>);

impl Redrives {
    fn lock_of(&self, queue: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.0.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks.get(queue).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(queue.to_owned(), Arc::downgrade(&lock));
        lock
    }
}

/// The id of a topic as the progress of a redrive names it.
pub(super) fn progress_id(topic_id: &[u8]) -> String {
    Uuid::from_slice(topic_id).expect("invariant: a topic id has 16 bytes").to_string()
}

fn annotation(queue: &v1::Queue) -> String {
    queue.annotations.get(PROGRESS_ANNOTATION).cloned().unwrap_or_default()
}

impl QueueContext {
    /// `None` if the queue has no dead letter topic.
    ///
    /// # Errors
    /// The queue or the topic does not exist, or the caller may not describe the queue or read the topic.
    pub fn dead_letter_topic<'a>(
        &'a self,
        name: &'a str,
    ) -> Boxed<'a, Result<Option<DeadLetterTopic>, Failed>> {
        Box::pin(async move {
            self.on_queue(Operation::Describe, name)?;
            let definition = self.definition(name).await?;
            let queue = self.shown_queue(name, &definition);
            let topic = match setting(&queue, keys::DEAD_LETTER_TOPIC) {
                "" => return Ok(None),
                topic => self.api.needing(Needs::Topic(Operation::Read)).topic_by_name(topic)?,
            };
            let progress = Progress::parse(progress_id(&topic_id_bytes(topic.id)), &annotation(&queue));
            let may_read_sources = self.may_read_all(name, &definition);
            Ok(Some(DeadLetterTopic { queue, topic, progress, may_read_sources }))
        })
    }

    /// Does what the SDK's redrive does, and needs the same permissions. It continues if the client goes away.
    ///
    /// # Errors
    /// The queue has another dead letter topic, the caller lacks a permission, or a record cannot be read or written.
    pub fn redrive_queue(&self, request: RedriveRequest) -> Boxed<'_, Result<Counts, Failed>> {
        Box::pin(async move {
            self.on_queue(Operation::AlterConfigs, &request.queue)?;
            if request.validate_only {
                return self.redrive(&request).await;
            }
            let lock = self.memory.redrives.lock_of(&request.queue);
            let context = self.clone();
            self.api
                .audited(async move {
                    let _guard = lock.lock().await;
                    let result = context.redrive(&request).await;
                    let event = result.as_ref().ok().and_then(|counts| audit_event(&request, counts));
                    Ok((event, result))
                })
                .await?
        })
    }

    async fn redrive(&self, request: &RedriveRequest) -> Result<Counts, Failed> {
        let found = self.dead_letter_topic(&request.queue).await?;
        let Some(DeadLetterTopic { queue, topic, .. }) =
            found.filter(|found| topic_id_bytes(found.topic.id) == request.topic_id)
        else {
            return Err(
                invalid("queue", "its dead letter topic has changed: list the dead letters again").into()
            );
        };
        let mut plan = Plan {
            queue: queue.name.clone(),
            dead_letter_topic: topic.name.to_string(),
            topic_id: progress_id(&request.topic_id),
            annotation: annotation(&queue),
            sources: BTreeMap::new(),
            indexed: BTreeMap::new(),
            must_verify: self.api.has_tls(),
            with_unverified: request.with_unverified,
            validate_only: request.validate_only,
        };
        let mut topics = BTreeMap::from([(topic.name.to_string(), topic)]);
        // The definition also has the topics that the caller may not see, whose letters must not count as invalid.
        let definition = self.definition(&queue.name).await?;
        self.check_reader(&queue.name, &definition)?;
        for source in self.live_topics(&definition) {
            plan.sources.insert(source.name.to_string(), source.partitions.len());
            topics.insert(source.name.to_string(), source);
        }

        // The topic for redrives may exist before the queue reads it.
        let redriven = self.api.views().topic_by_name(&redriven_topic(&queue.name));
        for topic in topics.values().chain(&redriven).filter(|topic| topic.config.has_key_index) {
            plan.indexed.insert(topic.name.to_string(), (topic.config.partitioner, topic.partition_count()));
        }

        let deadline_ms = self.now().mono_ms + request.time_limit_ms;
        let calls = Calls { context: self.clone(), queue: queue.name, topics, deadline_ms };
        match request.discards {
            true => redrive::discard(&calls, plan, request.letters.clone()).await,
            false => redrive::run(&calls, plan, request.letters.clone()).await,
        }
    }
}

/// `None` if no letter was affected. Each change of the progress is an event of its own.
fn audit_event(request: &RedriveRequest, counts: &Counts) -> Option<String> {
    let letters = match request.letters {
        Letters::One { partition, offset } => format!("letter {partition}@{offset}"),
        Letters::Before(_) => format!("{} letters", counts.records),
    };
    let unverified = if request.with_unverified { ", including unverified ones" } else { "" };
    let action = if request.discards { "discarded" } else { "retried" };
    (counts.records > 0)
        .then(|| format!("{action} dead letters of queue {:?}: {letters}{unverified}", request.queue))
}

struct Calls {
    context: QueueContext,
    queue: String,
    /// The dead letter topic and the queue's topics.
    topics: BTreeMap<String, Arc<Topic>>,
    deadline_ms: u64,
}

fn failed(error: v1::PartitionError) -> Failed {
    Failed::Partition(Box::new(error), "dead letters".to_owned())
}

fn by_id(topic: &Topic) -> Option<v1::TopicRef> {
    Some(v1::TopicRef { topic: Some(v1::topic_ref::Topic::Id(topic_id_bytes(topic.id))) })
}

impl Calls {
    /// Produces the first retry, with the following ones that fit into the same batch. Returns their number.
    async fn produce_batch(&self, retries: &[Retry]) -> Result<usize, Failed> {
        let first = &retries[0];
        let topic = &match self.topics.get(&first.topic) {
            Some(topic) => Arc::clone(topic),
            None => self.add_topic(&first.topic).await?,
        };
        let limit = topic.config.max_message_bytes;
        let mut records = vec![first.record.clone()];
        let mut bytes = size(&first.record);
        for retry in &retries[1..] {
            bytes += size(&retry.record);
            if retry.topic != first.topic || retry.partition != first.partition || bytes > limit {
                break;
            }
            records.push(retry.record.clone());
        }
        let count = records.len();
        let data = encode(&self.context, records, limit).await?;
        let item =
            v1::ProduceItem { topic: by_id(topic), partition: Some(first.partition), data: Some(data) };
        let request = v1::ProduceRequest { acks: v1::Acks::All.into(), items: vec![item] };
        let result = self.context.api.relay_produce(request, PATIENCE).await?.results.pop();
        match result.and_then(|result| result.result).ok_or_else(mismatched_reply)? {
            v1::produce_result::Result::Receipt(_) => Ok(count),
            v1::produce_result::Result::Error(error) if error.reason() == Reason::UnknownOutcome => {
                Err(failed(v1::PartitionError { message: UNKNOWN_OUTCOME.to_owned(), ..error }))
            }
            v1::produce_result::Result::Error(error) => Err(failed(error)),
        }
    }

    /// Creates the topic for redrives, and adds it to the queue. Both steps can be repeated.
    async fn add_topic(&self, name: &str) -> Result<Arc<Topic>, Failed> {
        let add_topics = vec![name.to_owned()];
        self.context
            .alter_queue(v1::AlterQueueRequest {
                queue: self.queue.clone(),
                add_topics,
                ..Default::default()
            })
            .await?;
        Ok(self.context.api.needing(Needs::Topic(Operation::Write)).topic_by_name(name)?)
    }

    fn alteration(&self, text: String) -> v1::AlterQueueRequest {
        let annotations = [(PROGRESS_ANNOTATION.to_owned(), text)].into();
        v1::AlterQueueRequest { queue: self.queue.clone(), annotations, ..Default::default() }
    }
}

impl Cluster for Calls {
    type Error = Failed;

    async fn fetch(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
        max_bytes: u32,
    ) -> Result<Fetched, Failed> {
        let topic = by_id(&self.topics[topic]);
        let item = v1::FetchItem { topic, partition: Some(partition), offset, ..Default::default() };
        let request = v1::FetchRequest { items: vec![item], max_bytes, ..Default::default() };
        let response = self.context.api.relay_fetch(request, PATIENCE).await?;
        let result = response.results.into_iter().next().ok_or_else(mismatched_reply)?;
        if let Some(error) = result.error.filter(|error| error.reason() != Reason::OffsetOutOfRange) {
            return Err(failed(error));
        }
        // The partition was closed during the fetch, so a missing record proves nothing.
        if result.tombstones_to == i64::MAX {
            return Err(Self::error(Problem::NoRecords));
        }
        let damaged = |error| Self::error(Problem::Damaged(error));
        let next_offset = result.next_offset.unwrap_or(offset);
        let mut fetched = Fetched { batches: Vec::new(), next_offset, log_start: result.log_start };
        for bytes in result.batches.iter().flat_map(batch::batches) {
            let bytes = bytes.map_err(damaged)?;
            let header = Header::parse(&bytes).map_err(damaged)?;
            fetched.next_offset = fetched.next_offset.max(header.last_offset().saturating_add(1));
            if header.count > 0 && !header.is_control() {
                fetched.batches.push(bytes);
            }
        }
        Ok(fetched)
    }

    /// Writes one batch at a time, so that no record after a failed one is written, and then written again by the next run.
    async fn produce(&self, retries: &[Retry]) -> (usize, Result<(), Failed>) {
        let mut acknowledged = 0;
        while acknowledged < retries.len() && (acknowledged == 0 || !self.is_out_of_time()) {
            match self.produce_batch(&retries[acknowledged..]).await {
                Ok(count) => acknowledged += count,
                Err(error) => return (acknowledged, Err(error)),
            }
        }
        (acknowledged, Ok(()))
    }

    async fn check_progress(&self, text: String) -> Result<(), Failed> {
        let request = v1::AlterQueueRequest { validate_only: true, ..self.alteration(text) };
        self.context.alter_queue(request).await.map(drop)
    }

    async fn replace_progress(&self, expected: String, text: String) -> Result<String, Failed> {
        let expected_annotations = [(PROGRESS_ANNOTATION.to_owned(), expected)].into();
        let request = v1::AlterQueueRequest { expected_annotations, ..self.alteration(text) };
        Ok(annotation(&self.context.alter_queue(request).await?))
    }

    fn now_ms(&self) -> i64 {
        self.context.now().wall_ms
    }

    fn is_out_of_time(&self) -> bool {
        self.context.now().mono_ms >= self.deadline_ms
    }

    fn error(problem: Problem) -> Failed {
        let reason = match problem {
            Problem::Damaged(_) => Reason::DataDamaged,
            Problem::NoRecords => return Refusal::LeaderNotReady.into(),
            Problem::NoLetter(_) => Reason::OffsetOutOfRange,
            Problem::TooManyRetried => Reason::InvalidArgument,
        };
        failed(v1::PartitionError {
            reason: reason.into(),
            message: problem.to_string(),
            ..Default::default()
        })
    }

    fn with_context(failure: Failed, context: String) -> Failed {
        let error = failure.error();
        failed(v1::PartitionError { message: format!("{context}: {}", error.message), ..error })
    }
}
