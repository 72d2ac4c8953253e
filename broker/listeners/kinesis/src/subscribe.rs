//! SubscribeToShard: a loop of long polls, each of which checks the caller's key and permission again.

use std::pin::pin;
use std::task::{Context, Waker};

use crate::consumers::{self, Consumer};
use crate::error::{Model, Result};
use crate::limits::{GET_RECORDS_MAX, IDLE_EVENT_MS, POLL_MS, SUBSCRIPTION_MS};
use crate::operations::{Call, NextPart, Reply};
use crate::page::Page;
use crate::position;
use crate::read::Read;
use crate::stream::Streams;
use crate::wire::events;

pub(crate) async fn subscribe(call: Call) -> Result<Reply> {
    let (topic, consumer) = consumers::find(&call, "ConsumerARN").await?;
    let fields =
        ["Type", "SequenceNumber", "Timestamp"].map(|name| call.request.get("StartingPosition").get(name));
    let (from, encoding) = (position::resolve(&call, &topic, fields).await?, call.request.encoding);
    let bytes = events::event("initial-response", encoding, &call.writer().finish());
    let now_ms = call.streams.context.clock().now().mono_ms;
    // The first event is sent at once, so that the client has a position to continue from.
    let read = Read { from, limit: GET_RECORDS_MAX, fetches: 1, wait_ms: 0, encoding };
    let subscription = Subscription {
        streams: call.streams,
        consumer,
        read,
        event_due_ms: now_ms,
        ends_ms: now_ms + SUBSCRIPTION_MS,
    };
    Ok(Reply { bytes, next: Some(subscription.next_event()) })
}

struct Subscription {
    streams: Streams,
    consumer: Consumer,
    read: Read,
    event_due_ms: u64,
    ends_ms: u64,
}

impl Subscription {
    fn next_event(mut self) -> NextPart {
        Box::pin(async move {
            let Page { mut out, next, numbering, is_last, .. } = match self.next_page().await {
                Ok(page) => page,
                Err(error) => {
                    return Reply {
                        bytes: events::exception(&error.within(Model::Events), self.read.encoding),
                        next: None,
                    };
                }
            };
            if !is_last {
                numbering.write(&mut out, "ContinuationSequenceNumber", next.offset);
            }
            self.event_due_ms = self.now_ms() + IDLE_EVENT_MS;
            let bytes = events::event("SubscribeToShardEvent", self.read.encoding, &out.finish());
            Reply { bytes, next: (!is_last && !self.is_over()).then(|| self.next_event()) }
        })
    }

    async fn next_page(&mut self) -> Result<Page> {
        loop {
            self.streams.renew_deadline();
            let page = self.read.page(&self.streams).await?;
            self.consumer.check_registered(&*self.streams.context.topic_by_id(page.next.topic)?)?;
            (self.read.from, self.read.wait_ms) = (page.next, POLL_MS);
            if page.records > 0 || page.is_last || self.now_ms() >= self.event_due_ms || self.is_over() {
                return Ok(page);
            }
        }
    }

    fn is_over(&self) -> bool {
        let stopping = pin!(self.streams.context.stopping());
        self.now_ms() >= self.ends_ms || stopping.poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    fn now_ms(&self) -> u64 {
        self.streams.context.clock().now().mono_ms
    }
}
