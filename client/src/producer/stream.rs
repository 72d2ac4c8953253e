//! A produce stream: its own connection to one broker, with a queue of limited length for batches.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use caudal_proto::body::Messages;
use caudal_proto::v1 as wire;
use caudal_proto::v1::produce_service_client::ProduceServiceClient;
use tokio::sync::Notify;
use tokio_stream::StreamExt as _;
use tonic::Streaming;
use tonic::body::Body;
use wire::produce_stream_request::Message;
use wire::produce_stream_response::Message as Answer;

use crate::batcher::TopicPartition;
use crate::client::Client;
use crate::config::{Acks, GRPC_MESSAGE_BYTES_MAX, PRODUCE_SILENCE_MAX, STREAM_QUEUE_BATCHES};
use crate::connection::{Channel, WithBody};
use crate::error::Error;
use crate::outgoing::{self, Outgoing};
use crate::partition_queue::Batch;
use crate::topic_wire::malformed;

/// The messages from the broker.
pub(super) type Answers = Streaming<wire::ProduceStreamResponse>;

/// A stream that was just opened.
pub(super) struct Opened {
    pub(super) link: Link,
    pub(super) answers: Answers,
    pub(super) shards: u32,
}

/// The sending side of a stream.
pub(super) struct Link {
    pub(super) address: Arc<str>,
    pub(super) shard: u32,
    /// Its connection, which can be tested.
    pub(super) connection: Channel,
    /// The connection is being tested.
    pub(super) probed: bool,
    /// It replaces a stream that has lost batches, and sends one at a time until it has an answer. A proxy that limits the size
    /// of a stream would otherwise reset every new one before its first answer.
    pub(super) is_wary: bool,
    queue: Outgoing<wire::ProduceStreamRequest>,
    next_sequence: u64,
    /// How many bytes may be sent before the broker allows more.
    window: u64,
    /// Batches without an answer, by their number on this stream.
    unanswered: BTreeMap<u64, (TopicPartition, u64)>,
    /// Since when the producer has waited for an answer: since the last answer, or since the first batch after it.
    waits_since: Option<Instant>,
    /// When other brokers were asked whether this one still leads.
    doubted_at: Option<Instant>,
}

/// Opens a stream to a broker, and waits for the first message.
pub(super) async fn open(
    client: &Client,
    address: Arc<str>,
    acks: Acks,
    drained: Arc<Notify>,
) -> Result<Opened, Error> {
    let drained = &drained;
    let opening = client.open(&address, "produce stream", |channel| async move {
        let (queue, requests) = outgoing::queue(STREAM_QUEUE_BATCHES, drained.clone());
        let opening = wire::ProduceOpen { acks: acks.wire() };
        queue.put(wire::ProduceStreamRequest { message: Some(Message::Open(opening)) });
        let requests = requests.telling_each(acks == Acks::None);
        let body = Some(Body::new(Messages::request(requests.map(Ok))));
        let mut service = ProduceServiceClient::new(WithBody { channel: channel.clone(), body })
            .max_decoding_message_size(GRPC_MESSAGE_BYTES_MAX);
        let mut answers = service.produce_stream(tokio_stream::empty()).await?.into_inner();
        Ok((answers.message().await?, answers, queue, channel))
    });
    let (first, answers, queue, channel) = opening.await?;
    let Some(Answer::Opened(opened)) = first.and_then(|first| first.message) else {
        return Err(malformed("a produce stream does not begin with `opened`"));
    };
    let link = Link {
        address,
        shard: opened.shard,
        connection: channel,
        probed: false,
        is_wary: false,
        queue,
        next_sequence: 1,
        window: opened.window_bytes,
        unanswered: BTreeMap::new(),
        waits_since: None,
        doubted_at: None,
    };
    Ok(Opened { link, answers, shards: opened.shards })
}

impl Link {
    /// Whether a batch of this size may be sent now. A batch that is larger than the whole window is sent alone.
    pub(super) fn has_room(&self, bytes: usize) -> bool {
        let fits = !self.is_wary && self.window >= bytes as u64;
        self.queue.has_room() && (fits || self.unanswered.is_empty())
    }

    /// Adds a batch to the queue. Returns whether the stream accepted it; if not, the stream is broken and will end.
    pub(super) fn send(
        &mut self,
        topic: wire::TopicRef,
        key: TopicPartition,
        batch: &Batch,
        now: Instant,
    ) -> bool {
        let sequence = self.next_sequence;
        let send = wire::ProduceSend {
            sequence,
            topic: Some(topic),
            partition: Some(key.partition),
            batch: batch.bytes.clone(),
        };
        let request = wire::ProduceStreamRequest { message: Some(Message::Send(send)) };
        if !self.queue.put(request) {
            return false;
        }
        self.next_sequence += 1;
        self.window = self.window.saturating_sub(batch.bytes.len() as u64);
        self.unanswered.insert(sequence, (key, batch.number));
        self.waits_since.get_or_insert(now);
        true
    }

    pub(super) fn in_flight(&self) -> usize {
        self.unanswered.len()
    }

    /// The broker allows this many more bytes.
    pub(super) fn grant(&mut self, bytes: u64) {
        self.window = self.window.saturating_add(bytes);
    }

    /// The batch to which an answer belongs.
    pub(super) fn answered(&mut self, sequence: u64, now: Instant) -> Option<(TopicPartition, u64)> {
        let batch = self.unanswered.remove(&sequence);
        self.waits_since = (!self.unanswered.is_empty()).then_some(now);
        self.doubted_at = None;
        self.is_wary = false;
        batch
    }

    /// Whether the broker has not answered for a long time.
    pub(super) fn is_silent(&self, now: Instant) -> bool {
        self.waits_since.is_some_and(|since| since + PRODUCE_SILENCE_MAX <= now)
    }

    /// When to ask other brokers about the silence; again and again while it lasts.
    pub(super) fn doubt_at(&self) -> Option<Instant> {
        let since = self.waits_since?;
        Some(self.doubted_at.unwrap_or(since) + PRODUCE_SILENCE_MAX)
    }

    /// Other brokers are being asked.
    pub(super) fn doubted(&mut self, now: Instant) {
        self.doubted_at = Some(now);
    }

    /// The batches that the transport has taken since the last call, for streams without answers.
    pub(super) fn handed_over(&mut self) -> BTreeMap<u64, (TopicPartition, u64)> {
        // The first message was the opening one. Batches are numbered from 1.
        let taken = self.queue.taken();
        self.is_wary = false;
        let rest = self.unanswered.split_off(&taken.max(1));
        std::mem::replace(&mut self.unanswered, rest)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;

    use super::*;
    use crate::delivery::Outcome;

    #[tokio::test]
    async fn a_stream_is_silent_while_its_broker_owes_an_answer_and_gives_none() {
        let (queue, _requests) = outgoing::queue(STREAM_QUEUE_BATCHES, Arc::new(Notify::new()));
        let mut link = Link {
            address: Arc::from("a:1"),
            shard: 0,
            connection: Channel::new(crate::connection::Connection::lazy("a:1"), Default::default()),
            probed: false,
            is_wary: false,
            queue,
            next_sequence: 1,
            window: 1 << 20,
            unanswered: BTreeMap::new(),
            waits_since: None,
            doubted_at: None,
        };
        let (begin, late) = (crate::clock::now(), PRODUCE_SILENCE_MAX);
        assert!(!link.is_silent(begin + late) && link.doubt_at().is_none(), "it owes nothing");
        let key = TopicPartition { topic: 0, partition: 0 };
        let topic = || wire::TopicRef { topic: None };
        let batch = Batch {
            number: 0,
            bytes: Bytes::from_static(b"x"),
            count: 1,
            outcome: Outcome::new("t".into(), 0),
            weight: 1,
            deadline: begin + late * 100,
        };
        assert!(link.send(topic(), key, &batch, begin));
        assert!(link.send(topic(), key, &batch, begin + late / 2));
        assert!(!link.is_silent(begin + late - Duration::from_millis(1)));
        assert!(link.is_silent(begin + late), "the first batch counts");
        assert_eq!(link.doubt_at(), Some(begin + late));
        link.doubted(begin + late);
        assert_eq!(link.doubt_at(), Some(begin + late * 2), "again while it lasts");
        assert!(link.answered(1, begin + late * 2).is_some());
        assert!(!link.is_silent(begin + late * 2), "it spoke");
        assert_eq!(link.doubt_at(), Some(begin + late * 3), "the second batch is owed");
        assert!(link.answered(2, begin + late * 2).is_some());
        assert!(!link.is_silent(begin + late * 9) && link.doubt_at().is_none());
    }
}
