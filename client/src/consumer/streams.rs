//! A fetch stream: its own connection to one broker.

use std::sync::Arc;
use std::time::{Duration, Instant};

use caudal_proto::v1 as wire;
use caudal_proto::v1::fetch_service_client::FetchServiceClient;
use tokio::sync::Notify;
use tokio_stream::StreamExt as _;
use wire::fetch_stream_request::Message;
use wire::fetch_stream_response::Message as Answer;

use super::Isolation;
use crate::client::Client;
use crate::config::FETCH_QUEUE_MESSAGES;
use crate::error::Error;
use crate::incoming::Incoming;
use crate::outgoing::{self, Outgoing};
use crate::topic_wire::malformed;

/// The messages from the broker.
pub(super) type Answers = Incoming<wire::FetchStreamResponse>;

/// The sending side of a stream.
pub(super) struct Link {
    queue: Outgoing<wire::FetchStreamRequest>,
    /// The number of the next subscription. Numbers begin at 1, and are never used again on a stream.
    next_subscription: u32,
    /// There was no room for a message.
    refused: bool,
    /// When the last message from the broker arrived.
    pub(super) heard: Instant,
    /// The credit of the stream in bytes, if nothing is buffered.
    pub(super) credit: u64,
    /// The shard that serves the stream, and how many the broker has.
    pub(super) shard: u32,
    pub(super) shards: u32,
    /// How many messages have reached the end of their partition.
    pub(super) tail_messages: u64,
}

impl Link {
    /// Adds a message to the queue. Returns whether there was room.
    pub(super) fn put(&mut self, message: Message) -> bool {
        let put = self.queue.put(wire::FetchStreamRequest { message: Some(message) });
        self.refused |= !put;
        put
    }

    /// Whether there is room again after a message was refused. Returns `true` only once.
    pub(super) fn has_room_again(&mut self) -> bool {
        self.queue.has_room() && std::mem::take(&mut self.refused)
    }

    pub(super) fn subscription(&mut self) -> u32 {
        let id = self.next_subscription;
        self.next_subscription += 1;
        id
    }
}

/// Opens a stream to a broker, and waits for the first message. `credit` is the stream's part of the buffer; `held` is how much
/// of that is used by batches from an earlier stream.
pub(super) async fn open(
    client: &Client,
    address: Arc<str>,
    (heartbeat, isolation): (Duration, Isolation),
    credit: u64,
    held: u64,
    drained: Arc<Notify>,
) -> Result<(Link, Answers), Error> {
    let (drained, heartbeat_ms) = (&drained, u32::try_from(heartbeat.as_millis()).unwrap_or(u32::MAX).max(1));
    let isolation = match isolation {
        Isolation::Committed => wire::Isolation::Committed as i32,
        Isolation::Uncommitted => wire::Isolation::Uncommitted as i32,
    };
    let opening = client.open(&address, "fetch stream", |channel| async move {
        let (queue, requests) = outgoing::queue(FETCH_QUEUE_MESSAGES, drained.clone());
        let open = wire::FetchOpen {
            max_bytes: 0,
            heartbeat_ms,
            credit_bytes: credit.saturating_sub(held),
            isolation,
        };
        queue.put(wire::FetchStreamRequest { message: Some(Message::Open(open)) });
        let call = |channel| async { FetchServiceClient::new(channel).fetch_stream(requests).await };
        let mut answers = Incoming::open(channel, call).await?;
        Ok((answers.next().await.transpose()?, answers, queue))
    });
    let (first, answers, queue) = opening.await?;
    let Some(Answer::Opened(wire::FetchOpened { shard, shards, .. })) = first.and_then(|first| first.message)
    else {
        return Err(malformed("a fetch stream does not begin with `opened`"));
    };
    let heard = crate::clock::now();
    Ok((
        Link { queue, next_subscription: 1, refused: false, heard, credit, shard, shards, tail_messages: 0 },
        answers,
    ))
}
