//! Finds streams and shards, and starts a new generation of shards when a topic has grown.

use std::sync::{Arc, Weak};
use std::time::Duration;

use caudal_broker_api::errors::{Refusal, shown};
use caudal_broker_api::limits::{RELAY_MS, RELAY_PAUSE_MS};
use caudal_broker_api::topics::{IMPORT_SOURCE, Topic, TopicId, topic_id_bytes, topic_ref};
use caudal_broker_api::{Boxed, RequestContext};
use caudal_proto::v1;
use caudal_proto::v1::list_offsets_item::At;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use crate::annotations::{self, GENERATIONS};
use crate::error::{Error, Kind, Result, check};
use crate::generations::{Generations, Shard};
use crate::sequence::new_epoch;

pub(crate) const END: At = At::Anchor(v1::OffsetAnchor::End as i32);

/// One lock for each topic whose generations this broker is updating, so that waiting requests do not repeat the work.
#[derive(Default)]
pub(crate) struct Updates(parking_lot::Mutex<Vec<(TopicId, Weak<Mutex<()>>)>>);

impl Updates {
    fn lock_of(&self, topic: TopicId) -> Arc<Mutex<()>> {
        let mut all = self.0.lock();
        all.retain(|(_, lock)| lock.strong_count() > 0);
        all.iter().find(|(id, _)| *id == topic).and_then(|(_, lock)| lock.upgrade()).unwrap_or_else(|| {
            let lock = Arc::default();
            all.push((topic, Arc::downgrade(&lock)));
            lock
        })
    }
}

pub(crate) struct Stream {
    pub(crate) topic: Arc<Topic>,
    pub(crate) generations: Generations,
}

impl Stream {
    /// `None` before the first Kinesis call, or if the annotation has been overwritten.
    pub(crate) fn stored(topic: &Arc<Topic>) -> Option<Stream> {
        let generations =
            Generations::parse(annotations::get(topic, GENERATIONS), topic.partitions.len() as u32)?;
        Some(Stream { topic: Arc::clone(topic), generations })
    }

    /// Whether each partition has an open shard.
    pub(crate) fn is_current(&self) -> bool {
        !self.is_restored() && self.generations.newest().partitions as usize == self.topic.partitions.len()
    }

    /// The copy of a running migration is read with the shards of its source.
    fn is_restored(&self) -> bool {
        let is_following =
            || self.topic.values.get(IMPORT_SOURCE).is_some_and(|source| source.value.starts_with("kafka:"));
        self.is_copy() && !is_following()
    }

    /// Whether the history was written for another topic.
    fn is_copy(&self) -> bool {
        self.generations.topic_id != self.topic.id.to_string()
    }
}

/// The streams that one caller may use, until the deadline of its request.
pub(crate) struct Streams {
    pub(crate) context: RequestContext,
    updates: Arc<Updates>,
    since_micros: u64,
}

impl Streams {
    pub(crate) fn new(context: RequestContext, updates: Arc<Updates>) -> Streams {
        Streams { since_micros: context.clock().micros(), context, updates }
    }

    pub(crate) fn renew_deadline(&mut self) {
        self.since_micros = self.context.clock().micros();
    }

    pub(crate) fn time_left(&self) -> Duration {
        let elapsed = Duration::from_micros(self.context.clock().micros() - self.since_micros);
        Duration::from_millis(RELAY_MS).saturating_sub(elapsed)
    }

    /// Waits before another attempt, and returns whether there is time for one.
    pub(crate) async fn pause(&self) -> bool {
        sleep(Duration::from_millis(RELAY_PAUSE_MS)).await;
        !self.time_left().is_zero()
    }

    pub(crate) async fn topic(&self, name: &str) -> Result<Arc<Topic>> {
        self.context.find_topic(topic_ref(name)).await.map_err(not_found)
    }

    pub(crate) async fn topic_by_id(&self, id: TopicId) -> Result<Arc<Topic>> {
        self.context.find_topic(by_id(id)).await.map_err(not_found)
    }

    /// The stream of a topic, with an open shard for each partition.
    pub(crate) fn open(&self, id: TopicId) -> Boxed<'_, Result<Stream>> {
        Box::pin(async move {
            loop {
                let topic = self.topic_by_id(id).await?;
                if let Some(stream) = Stream::stored(&topic).filter(Stream::is_current) {
                    return Ok(stream);
                }
                match timeout(self.time_left(), Box::pin(self.update(id))).await {
                    Ok(Err(error)) if error.kind != Kind::InternalFailure || !self.pause().await => {
                        return Err(error);
                    }
                    Ok(_) => {}
                    Err(_) => return Err(updating(&topic)),
                }
            }
        })
    }

    /// The stream after a leader has reported that it has more partitions than `topic`.
    pub(crate) async fn open_grown(&self, topic: &Topic) -> Result<Stream> {
        while self.context.topic_by_id(topic.id)?.partition_count() == topic.partition_count() {
            if !self.pause().await {
                return Err(updating(topic));
            }
        }
        self.open(topic.id).await
    }

    /// A shard is unknown only if the controller does not know it either: consumers would consider it finished.
    pub(crate) fn shard(&self, id: TopicId, number: u64) -> Boxed<'_, Result<(Stream, Shard)>> {
        Box::pin(async move {
            loop {
                let stream = self.open(id).await?;
                if let Some(shard) = stream.generations.shard(number) {
                    return Ok((stream, shard));
                }
                if annotations::is_latest(self, &stream.topic, GENERATIONS).await? {
                    return Err(no_shard(&stream.topic, &format!("shardId-{number:012}")));
                }
            }
        })
    }

    pub(crate) async fn offset(
        &self,
        topic: TopicId,
        partition: i32,
        at: At,
    ) -> Result<v1::ListOffsetsResult> {
        let request = v1::ListOffsetsRequest { items: vec![lookup(topic, partition, at)] };
        let mut response = self.context.relay_list_offsets(request, self.time_left()).await?;
        let mut result = response.results.pop().ok_or(Refusal::TimedOut)?;
        check(result.error.take()).map(|()| result)
    }

    /// Proposes the next history. Any broker may do so, and the first one wins.
    async fn update(&self, id: TopicId) -> Result<()> {
        let _only = self.updates.lock_of(id).lock_owned().await;
        let topic = self.context.topic_by_id(id)?;
        let (partitions, clock) = (topic.partitions.len() as u32, self.context.clock());
        let epoch = new_epoch(id, clock.now().wall_ms);
        let generations = match Stream::stored(&topic) {
            None => {
                let has_epochs = !is_imported(&topic);
                Generations::new(id.to_string(), has_epochs.then_some(epoch), partitions, clock.now().wall_ms)
            }
            Some(stream) if stream.is_current() => return Ok(()),
            Some(stream) if stream.is_copy() && topic.config.importing => return Err(importing(&topic)),
            Some(stream) => {
                let (is_restored, mut generations) = (stream.is_restored(), stream.generations);
                if is_restored {
                    generations.adopt(id.to_string(), epoch);
                }
                let items =
                    (0..generations.newest().partitions).map(|at| lookup(id, at as i32, END)).collect();
                let (context, mut ends) =
                    (self.context.with_partition_count(topic.partition_count()), Vec::new());
                for result in context
                    .relay_list_offsets(v1::ListOffsetsRequest { items }, self.time_left())
                    .await?
                    .results
                {
                    check(result.error)?;
                    ends.push(result.offset);
                }
                generations.update(partitions, ends, clock.now().wall_ms);
                generations
            }
        };
        annotations::replace(self, &topic, vec![(GENERATIONS, generations.to_string())], None).await.map(drop)
    }
}

/// Whether the topic has the offsets of another one, whose consumers may bring their checkpoints.
pub(crate) fn is_imported(topic: &Topic) -> bool {
    topic.config.importing || topic.was_imported
}

pub(crate) fn by_id(id: TopicId) -> v1::TopicRef {
    v1::TopicRef { topic: Some(v1::topic_ref::Topic::Id(topic_id_bytes(id))) }
}

fn lookup(topic: TopicId, partition: i32, at: At) -> v1::ListOffsetsItem {
    v1::ListOffsetsItem { topic: Some(by_id(topic)), partition: Some(partition), at: Some(at) }
}

pub(crate) fn updating(topic: &Topic) -> Error {
    Kind::InternalFailure.error(format!(
        "stream {} is being updated, which needs the controller and a leader for each partition: try again",
        topic.name
    ))
}

pub(crate) fn importing(topic: &Topic) -> Error {
    Kind::ResourceInUse.error(format!("stream {} is being restored or migrated: try again later", topic.name))
}

pub(crate) fn no_shard(topic: &Topic, id: &str) -> Error {
    Kind::ResourceNotFound.error(format!("shard {} of stream {} does not exist", shown(id), topic.name))
}

fn not_found(refusal: Refusal) -> Error {
    let message = match &refusal {
        Refusal::UnknownTopic { name } => format!("Stream {name} under account 000000000000 not found."),
        Refusal::UnknownTopicId { .. } => "the stream has been deleted".to_owned(),
        _ => return refusal.into(),
    };
    Error { message, ..refusal.into() }
}
