//! Follows a key or a topic as server-sent events. The id of each event is a cursor, so `Last-Event-ID` resumes after it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::ClientConnection;
use caudal_broker_api::budget::{Progress, RequestSlot};
use caudal_broker_api::errors::{Refusal, invalid};
use caudal_broker_api::reads::TopicRead;
use caudal_broker_api::topics::{Topic, topic_ref};
use caudal_proto::v1;
use http_body::{Body as HttpBody, Frame};
use tokio_stream::Stream;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{HeaderMap, HeaderValue, Response};

use super::json::{Entry, Writer};
use super::{Query, failed};
use crate::answers::Answers;
use crate::rest::{error_document, header, response};
use crate::status::for_http;

const MEDIA_TYPE: &str = "text/event-stream";

pub(super) fn is_requested(headers: &HeaderMap) -> bool {
    let mut media_types = header(headers, "accept").split([',', ';']);
    media_types.any(|media_type| media_type.trim().eq_ignore_ascii_case(MEDIA_TYPE))
}

pub(super) async fn serve(
    context: &RequestContext,
    client: &Arc<ClientConnection>,
    name: &str,
    head: &Parts,
) -> Result<Response<Body>, Status> {
    let request = request(name, head).map_err(failed)?;
    let topic = context.find_topic(topic_ref(name)).await.map_err(failed)?;
    let read = context.begin_topic_read(request).await.map_err(for_http)?;
    let mut source =
        Source { context: context.clone(), topic, read, caught_up: false, missed_tombstones: false };

    // Before the headers: only a status keeps a client from reconnecting with a cursor that can never work.
    let first = source.next_events().await?;
    let events = Answers::of(move |outlet| async move {
        outlet.put(first);
        loop {
            outlet.room(1).await;
            outlet.put(source.next_events().await?);
        }
    });

    let slot = Arc::clone(context.slot().expect("invariant: a request that has begun has a slot"));
    let mut response = response(Body::new(Events { events, slot, progress: context.watch_progress(client) }));
    response.headers_mut().insert("content-type", HeaderValue::from_static(MEDIA_TYPE));
    // nginx would otherwise hold events back.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    Ok(response)
}

fn request(name: &str, head: &Parts) -> Result<v1::ReadRequest, Refusal> {
    let query = Query::parse(head.uri.query().unwrap_or_default(), &["key", "cursor", "offset"])?;
    let start_at_end = match query.text("offset") {
        None | Some("start") => false,
        Some("end") => true,
        Some(_) => return Err(invalid("offset", "an event stream begins at start or end, or at a cursor")),
    };

    // A client reconnects with the same URL, so the header is newer than the parameter.
    let last_event = head.headers.get("last-event-id").filter(|id| !id.is_empty());
    let last_event = last_event.map(|id| String::from_utf8_lossy(id.as_bytes()).into_owned());
    Ok(v1::ReadRequest {
        topic: name.to_owned(),
        key: query.text("key").map(|key| key.to_owned().into()),
        cursor: last_event.or_else(|| query.text("cursor").map(str::to_owned)).unwrap_or_default(),
        follow: true,
        start_at_end,
        ..Default::default()
    })
}

/// A read, and which of its states have been announced.
struct Source {
    context: RequestContext,
    topic: Arc<Topic>,
    read: TopicRead,
    caught_up: bool,
    missed_tombstones: bool,
}

impl Source {
    /// The events for at most one record, because each record needs a cursor of its own.
    async fn next_events(&mut self) -> Result<Bytes, Status> {
        let mut response = self.read.next_response(1).await.map_err(for_http)?;
        let cursor = &response.cursor;
        let mut out = Vec::new();
        if response.missed_tombstones && !std::mem::replace(&mut self.missed_tombstones, true) {
            out.extend_from_slice(b"event: missed_tombstones\ndata: {}\n\n");
        }

        if let Some(entry) = response.records.pop().map(Entry::stored) {
            let writer = Writer::new(&self.context, &self.topic, std::slice::from_ref(&entry)).await;
            let document =
                self.context.offload(move || writer.into_document(&entry)).await.map_err(failed)?;
            out.extend_from_slice(format!("id: {cursor}\ndata: ").as_bytes());
            // In valid JSON, a line break can occur only between tokens.
            out.extend(
                document.into_iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }),
            );
            out.extend_from_slice(b"\n\n");
        }

        if response.caught_up && !std::mem::replace(&mut self.caught_up, true) {
            out.extend_from_slice(format!("event: caught_up\nid: {cursor}\ndata: {{}}\n\n").as_bytes());
        }
        if out.is_empty() {
            // Without data it is no event. It advances the client's position, and keeps proxies from closing the connection.
            out.extend_from_slice(format!("id: {cursor}\n\n").as_bytes());
        }
        Ok(out.into())
    }
}

/// The body of the response. Events count against their client until the connection asks for more.
struct Events {
    events: Answers<Bytes>,
    slot: Arc<RequestSlot>,
    progress: Arc<Progress>,
}

impl HttpBody for Events {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        this.slot.sent();
        if !this.progress.asked(cx.waker()) {
            return Poll::Pending;
        }

        let Some(events) = ready!(Pin::new(&mut this.events).poll_next(cx)) else { return Poll::Ready(None) };
        let events = events
            .unwrap_or_else(|status| format!("event: error\ndata: {}\n\n", error_document(&status).1).into());
        this.progress.handed_out(events.len());
        this.slot.handed_out(events.len());
        Poll::Ready(Some(Ok(Frame::data(events))))
    }
}
