//! Collects the records of a transaction in one batch per partition, and sends the batches to their leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_proto::batch::{Builder, Codec, Producer};
use caudal_proto::methods;
use caudal_proto::v1::{self as wire, Reason};
use tokio::task::JoinSet;

use super::requests::{Attempts, is_transient};
use crate::client::Client;
use crate::config::{BATCH_BYTES, TOPICS_PER_REQUEST, TRANSACTION_BATCHES_MAX, TRANSACTION_BUFFER_BYTES};
use crate::error::{Error, ErrorKind};
use crate::metadata::{Metadata, Topic};
use crate::offsets::{by_name, no_leader};
use crate::partitioner::Sticky;
use crate::record::NewRecord;
use crate::topic_wire::malformed;
use crate::{clock, sequence};

/// A topic's name and a partition.
type Key = (Arc<str>, i32);

/// A finished batch. Its bytes stay the same in every attempt, so the leader recognizes a repetition.
#[derive(Clone)]
struct Sealed {
    topic: Arc<Topic>,
    partition: i32,
    bytes: bytes::Bytes,
}

pub(super) struct Batches {
    client: Client,
    id: Arc<str>,
    codec: Codec,
    metadata: Metadata,
    open: BTreeMap<Key, (Arc<Topic>, Builder)>,
    /// The size of the open batches.
    bytes: usize,
    /// The next sequence numbers. Each transaction has its own epoch, so they begin at 0.
    sequences: BTreeMap<Key, i32>,
    /// Selects the partition of records without a key. It changes when batches are sent.
    random: u64,
}

impl Batches {
    pub(super) fn new(client: Client, id: String, codec: Codec) -> Batches {
        Batches {
            client,
            id: id.into(),
            codec,
            metadata: Metadata::default(),
            open: BTreeMap::new(),
            bytes: 0,
            sequences: BTreeMap::new(),
            random: clock::random(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Forgets the transaction. Old metadata is dropped too, so that new partitions are found.
    pub(super) fn clear(&mut self) {
        self.open.clear();
        self.sequences.clear();
        self.bytes = 0;
        if self.metadata.is_stale(clock::now()) {
            self.metadata = Metadata::default();
        }
    }

    /// Looks up the topic of a record, unless the topic and the partition are known.
    pub(super) async fn look_up(&mut self, record: &NewRecord<'_>) -> Result<(), Error> {
        let known = self.metadata.topic(record.topic);
        if known.is_some_and(|topic| record.partition.is_none_or(|partition| topic.has(partition))) {
            return Ok(());
        }
        let mut attempts = Attempts::new(&self.client);
        loop {
            match self.refresh(vec![by_name(record.topic)]).await {
                Err(error) if is_transient(&error) => attempts.pause(error).await?,
                result => return result,
            }
        }
    }

    /// Looks up the unknown topics together. [`Batches::look_up`] repeats what fails, and reports it.
    pub(super) async fn prefetch_metadata(&mut self, topics: &[&str]) {
        let unknown = topics.iter().filter(|topic| self.metadata.topic(topic).is_none());
        let unknown: Vec<_> = BTreeSet::from_iter(unknown).into_iter().map(|topic| by_name(topic)).collect();
        if unknown.len() < 2 {
            return;
        }

        for topics in unknown.chunks(TOPICS_PER_REQUEST) {
            if self.refresh(topics.to_vec()).await.is_err() {
                return;
            }
        }
    }

    async fn refresh(&mut self, topics: Vec<wire::TopicRef>) -> Result<(), Error> {
        let response = self.client.get_metadata(topics).await?;
        self.metadata.update(clock::now(), response).into_iter().try_for_each(|(_, topic)| topic.map(drop))
    }

    /// Adds a record. Returns `false` if the open batches must be sent first.
    ///
    /// # Errors
    /// The topic or the partition is not known, or the record is too large.
    pub(super) fn try_push(&mut self, record: &NewRecord<'_>) -> Result<bool, Error> {
        let topic = self
            .metadata
            .topic(record.topic)
            .ok_or_else(|| malformed("no metadata for a requested topic"))?;
        let partition = match (record.partition, record.key) {
            (Some(partition), _) if !topic.has(partition) => return Err(topic.unknown_partition(partition)),
            (Some(partition), _) => partition,
            (None, Some(key)) => topic.partitioner()?.partition(key, topic.count()),
            (None, None) => Sticky::new(topic.count(), self.random).partition(topic.count()),
        };
        if self.bytes >= TRANSACTION_BUFFER_BYTES || self.open.len() >= TRANSACTION_BATCHES_MAX {
            return Ok(false);
        }
        let (key, most) = ((topic.name.clone(), partition), topic.max_message_bytes);
        let timestamp = record.timestamp_ms.unwrap_or_else(clock::wall_ms);
        let headers = record.headers.iter().map(|header| (header.key, header.value));
        let mut push = |builder: &mut Builder, limit| {
            let before = builder.bytes();
            let pushed = builder.push_within(limit, timestamp, record.key, record.value, headers.clone());
            self.bytes += builder.bytes() - before;
            pushed.map_err(|error| Error::new(ErrorKind::Invalid, error.to_string()))
        };
        if let Some((_, builder)) = self.open.get_mut(&key) {
            return push(builder, BATCH_BYTES.min(most));
        }
        let mut builder = Builder::new();
        if !push(&mut builder, most)? {
            let message = format!(
                "the record exceeds the {most} bytes that topic {:?} allows (max.message.bytes)",
                topic.name
            );
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        self.open.insert(key, (topic.clone(), builder));
        Ok(true)
    }

    /// Sends the open batches, and waits until all are acknowledged.
    pub(super) async fn flush(&mut self, producer: wire::ProducerEpoch) -> Result<(), Error> {
        let mut unsent = self.seal(producer)?;
        let mut attempts = Attempts::new(&self.client);
        while !unsent.is_empty() {
            let mut last = None;
            for (batch, error) in self.send(std::mem::take(&mut unsent), &attempts).await {
                let error = error.about(format_args!("{}:{}", batch.topic.name, batch.partition));
                // The broker may not know a new partition yet.
                if !is_transient(&error) && error.reason() != Some(Reason::UnknownPartition) {
                    // The topic may have been created again, or changed.
                    self.metadata = Metadata::default();
                    return Err(error);
                }
                last = last.filter(|last: &Error| last.kind() == ErrorKind::TimedOut).or(Some(error));
                unsent.push(batch);
            }
            let Some(error) = last else { break };
            attempts.pause(error).await?;
            let mut names: Vec<&str> = unsent.iter().map(|batch| &*batch.topic.name).collect();
            names.sort_unstable();
            names.dedup();
            let topics = names.into_iter().map(by_name).collect();
            self.client.doubt_answer();
            self.refresh(topics)
                .await
                .or_else(|error| if is_transient(&error) { Ok(()) } else { Err(error) })?;
        }
        Ok(())
    }

    fn seal(&mut self, producer: wire::ProducerEpoch) -> Result<Vec<Sealed>, Error> {
        let epoch =
            i16::try_from(producer.epoch).map_err(|_| malformed("the producer's epoch is out of range"))?;
        (self.bytes, self.random) = (0, clock::random());
        let sealed = std::mem::take(&mut self.open).into_iter().map(|(key, (topic, builder))| {
            let partition = key.1;
            let next = self.sequences.entry(key).or_default();
            let sequence = *next;
            *next = sequence::advance(sequence, i32::try_from(builder.len()).unwrap_or(i32::MAX));
            let bytes = builder
                .finish_transactional(self.codec, Producer { id: producer.producer_id, epoch, sequence });
            let bytes = bytes.map_err(|error| Error::new(ErrorKind::Invalid, error.to_string()))?;
            Ok(Sealed { topic, partition, bytes })
        });
        sealed.collect()
    }

    /// Sends one request to each leader, all at the same time. Returns the batches that were not acknowledged.
    async fn send(&self, batches: Vec<Sealed>, attempts: &Attempts) -> Vec<(Sealed, Error)> {
        let (mut by_leader, mut failed) = (BTreeMap::<Arc<str>, Vec<Sealed>>::new(), Vec::new());
        for batch in batches {
            match self.metadata.leader(&batch.topic, batch.partition) {
                Some(leader) => by_leader.entry(leader.address).or_default().push(batch),
                None => failed.push((batch.clone(), no_leader(&batch.topic.name, batch.partition))),
            }
        }
        let mut requests = JoinSet::new();
        for (address, batches) in by_leader {
            let items = batches.iter().map(|batch| wire::ProduceItem {
                topic: Some(batch.topic.reference()),
                partition: Some(batch.partition),
                data: Some(wire::produce_item::Data::Batch(batch.bytes.clone())),
            });
            let request = wire::ProduceInTransactionRequest {
                transactional_id: self.id.to_string(),
                items: items.collect(),
            };
            let attempts = attempts.clone();
            requests.spawn(async move {
                let response = attempts.call(&address, methods::PRODUCE_IN_TRANSACTION, request).await;
                unacknowledged(batches, response)
            });
        }
        failed.extend(requests.join_all().await.into_iter().flatten());
        failed
    }
}

fn unacknowledged(
    batches: Vec<Sealed>,
    response: Result<wire::ProduceResponse, Error>,
) -> Vec<(Sealed, Error)> {
    let mut results = response.map(|response| response.results.into_iter());
    let failed = batches.into_iter().filter_map(|batch| {
        let error = match results.as_mut().map(|results| results.next().and_then(|one| one.result)) {
            Ok(Some(wire::produce_result::Result::Receipt(_))) => return None,
            Ok(Some(wire::produce_result::Result::Error(error))) => Error::refused(error),
            Ok(None) => malformed("no result for a batch"),
            Err(error) => error.clone(),
        };
        Some((batch, error))
    });
    failed.collect()
}
