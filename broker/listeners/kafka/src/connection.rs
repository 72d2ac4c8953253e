//! One client's connection. Requests are begun and answered in their order. Clients rely on that, for instance when they commit
//! offsets and then leave a group.
//!
//! Only `Produce` requests overlap with each other. Any other request waits until all earlier ones are answered, and is
//! answered alone. The begun requests of one connection are limited: above the limit its socket is not read.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::ClientConnection;
use caudal_broker_api::budget::{LOOK, RequestSlot};
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::listener::{Connection, Task};
use caudal_kafka::{Api, Error, ErrorCode, Output, RequestHeader, next_request, request_size};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{sleep, timeout};

use super::affinity::Reservation;
use super::chunks::Chunks;
use super::limits::{IDLE_MS, READ_AHEAD_MAX, READ_BYTES};
use super::produce::Produces;
use super::throttle::Throttle;
use super::{Kafka, sasl, share, table};
use crate::limits::LOGIN_MESSAGE_BYTES_MAX;
use crate::permissions;

/// Why the broker closes a connection.
#[derive(Debug, thiserror::Error)]
pub(super) enum Closed {
    /// The bytes are no valid request.
    #[error(transparent)]
    Protocol(#[from] Error),
    /// The request is valid, but this broker does not support it.
    #[error("{api:?} version {version} is not supported: ApiVersions lists the supported versions")]
    NotOffered {
        /// The request.
        api: Api,
        /// Its version.
        version: i16,
    },
    /// A batch was refused whose producer wants no answer, a limit is exceeded, or a transactional producer has a newer connection.
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(
        "a request of {bytes} bytes exceeds the limit of {LOGIN_MESSAGE_BYTES_MAX} that applies before \
         authentication"
    )]
    TooLargeForLogin { bytes: usize },
    /// The socket failed.
    #[error("{0}")]
    Socket(#[from] io::Error),
}

/// Serves a connection until it ends.
pub(super) fn serve(kafka: Kafka, io: Connection, client: ClientConnection) -> Task<()> {
    let session = Session {
        kafka,
        io,
        received: BytesMut::new(),
        output: Output::default(),
        produces: Produces::default(),
        throttle: Throttle::default(),
        partial: Partial { client, slot: None, last: None },
        answer: None,
        has_moved: false,
    };
    session.into_task()
}

pub(super) fn log_end(peer: SocketAddr, why: &Closed) {
    match why {
        Closed::Socket(error) => tracing::debug!(%peer, "a Kafka client's connection ended: {error}"),
        why => tracing::info!(%peer, "a Kafka client's connection is closed: {why}"),
    }
}

struct Session {
    kafka: Kafka,
    io: Connection,
    /// Bytes that have arrived, of requests that have not begun.
    received: BytesMut,
    /// Answers that are not sent yet.
    output: Output,
    produces: Produces,
    throttle: Throttle,
    partial: Partial,
    /// The slot of the last request that was answered alone; held until its answer is sent.
    answer: Option<RequestSlot>,
    has_moved: bool,
}

impl Session {
    fn into_task(mut self) -> Task<()> {
        Box::pin(async move {
            match self.run().await {
                Ok(Some(destination)) => {
                    return destination.spawn(Session { has_moved: true, ..self }.into_task());
                }
                Ok(None) => {}
                Err(why) => log_end(self.io.peer(), &why),
            }
            drop(self.io);
            // Boxed, or every idle connection would carry the memory of this call.
            Box::pin(share::release_on_disconnect(&self.kafka)).await;
        })
    }

    /// Runs until the client disconnects, the broker stops and all begun requests are answered, or the connection should move.
    async fn run(&mut self) -> Result<Option<Reservation>, Closed> {
        if self.has_moved {
            self.io.reattach()?;
            tracing::debug!(peer = %self.io.peer(), "a Kafka producer has moved to the shard of its partitions");
        }
        let stopping = self.kafka.context.stopping();
        tokio::pin!(stopping);
        // The next request, if it has to wait for earlier ones.
        let mut next: Option<SingleRequest> = None;
        // The client disconnected while it waited or is redirected, or the broker stops. Requests that have arrived are carried
        // out; nothing more is read.
        let mut ends = false;
        loop {
            let mut muted = None;
            while next.is_none() && self.produces.has_room() {
                self.check_size()?;
                muted = self.muted();
                if muted.is_some() {
                    break;
                }
                let Some(frame) = next_request(&mut self.received)? else { break };
                if frame.len() > READ_AHEAD_MAX {
                    // The rest of the buffer would keep the memory of the whole request.
                    self.received = BytesMut::from(&self.received[..]);
                }
                next = self.begin(frame).await?;
            }
            self.partial.holds(
                &self.kafka.context,
                self.received.len() + next.as_ref().map_or(0, SingleRequest::bytes),
            )?;
            self.produces.tell(&self.kafka, &mut self.output);
            // Sent before the next request is answered, which may have to wait for records or for other members of a group.
            self.send().await?;
            let (is_told, has_room) = (self.produces.is_told(), self.produces.has_room() && muted.is_none());
            if is_told && let Some(asked) = next.take() {
                let is_there = self.answer(asked).await?;
                // If `left` stopped reading early, the client's last requests may still be in the socket.
                ends |= !is_there && self.received.len() < READ_BYTES;
                continue;
            }
            ends |= self.kafka.take_redirect();
            if ends && is_told && has_room {
                return Ok(None);
            }
            let reads = !ends && next.is_none() && has_room;
            // A request in `next` would be lost.
            if reads && let Some(destination) = self.better_shard() {
                return Ok(Some(destination));
            }
            let redirect = self.kafka.redirect_in();
            tokio::select! {
                biased;
                sent = self.produces.next(&self.kafka) => self.produces.finish(&self.kafka, sent)?,
                () = &mut stopping, if !ends => ends = true,
                () = async { sleep(redirect.unwrap_or_default()).await }, if redirect.is_some() => {}
                () = async { sleep(muted.map_or(LOOK, |wait| wait.min(LOOK))).await }, if !has_room => {}
                read = read_more(&self.kafka.context, &mut self.io, &mut self.received, &mut self.partial), if reads => {
                    if read? == 0 {
                        return Ok(None);
                    }
                }
            }
        }
    }

    fn better_shard(&mut self) -> Option<Reservation> {
        let shard = self
            .produces
            .streak
            .take()
            .filter(|shard| !self.has_moved && *shard != self.kafka.context.shard())?;
        self.kafka.destinations.reserve(shard)
    }

    /// Refuses a large request of a client that must log in first, before it is read.
    fn check_size(&self) -> Result<(), Closed> {
        let must_log_in = self.kafka.context.must_log_in();
        match request_size(&self.received)? {
            Some(bytes) if must_log_in && bytes > LOGIN_MESSAGE_BYTES_MAX => {
                Err(Closed::TooLargeForLogin { bytes })
            }
            _ => Ok(()),
        }
    }

    /// How long the next request must wait for its user's quota. Until one arrives the socket is read, to notice a disconnect.
    fn muted(&self) -> Option<Duration> {
        if self.received.is_empty() { None } else { self.throttle.wait(&self.kafka.context) }
    }

    /// Begins a `Produce` request. Any other request is returned, to be answered after the earlier ones.
    async fn begin(&mut self, frame: Bytes) -> Result<Option<SingleRequest>, Closed> {
        let (header, body) = match RequestHeader::read(frame) {
            Err(Error::UnsupportedVersion { api: Api::ApiVersions, correlation_id, .. }) => {
                return Ok(Some(SingleRequest::Newer { correlation_id }));
            }
            read => read?,
        };
        let (api, version) = (header.api, header.version);
        if api == Api::ApiVersions && !table::is_offered(&header) {
            return Ok(Some(SingleRequest::Newer { correlation_id: header.correlation_id }));
        }
        let needs = permissions::of(api).filter(|_| table::is_offered(&header));
        self.kafka.context.admit(needs.ok_or(Closed::NotOffered { api, version })?)?;
        if api != Api::Produce {
            return Ok(Some(SingleRequest::Request(header, body)));
        }
        self.produces.begin(&self.kafka, &header, body, &mut self.throttle).await?;
        Ok(None)
    }

    /// Answers a request; `false` if the client disconnected while it waited.
    async fn answer(&mut self, asked: SingleRequest) -> Result<bool, Closed> {
        let (header, body) = match asked {
            SingleRequest::Request(header, body) => (header, body),
            SingleRequest::Newer { correlation_id } => {
                self.output.response(0, correlation_id, &table::told(ErrorCode::UNSUPPORTED_VERSION));
                return Ok(true);
            }
        };
        if header.api == Api::SaslHandshake {
            // Boxed, or every idle connection would carry the memory of a login.
            let user = Box::pin(sasl::log_in(
                &self.kafka.context,
                (&mut self.io, &mut self.received),
                &header,
                body,
            ))
            .await?;
            self.kafka.context.log_in(&self.partial.client, user)?;
            return Ok(true);
        }
        let slot = self.partial.slot(&self.kafka.context)?;
        if !table::is_brief(header.api) || body.len() > READ_BYTES {
            // Answers that the client has not read lie in memory: until it reads some, no other is made. An answer can be as
            // large as its request. If the client disconnects, a request that has not begun is dropped.
            let has_room = tokio::select! {
                biased;
                () = slot.builds(body.len()) => true,
                () = left(&mut self.io, &mut self.received) => false,
            };
            if !has_room {
                return Ok(false);
            }
            // It counts as an answer now: the client's next large request need not wait for what this one waits for.
            self.partial.holds(&self.kafka.context, self.received.len())?;
        }
        if body.len() > READ_BYTES {
            self.kafka.context.end_step().await;
        }
        // Boxed: otherwise every idle connection would have room for the largest of all handlers.
        let answering =
            Box::pin(table::answer(&self.kafka, &header, body, &mut self.output, &mut self.throttle));
        let answered = tokio::select! {
            biased;
            answered = answering => answered.map(|()| true)?,
            () = left(&mut self.io, &mut self.received), if table::may_wait(header.api) => false,
        };
        self.kafka.order.check()?;
        slot.built(self.output.len());
        self.answer = Some(slot);
        Ok(answered)
    }

    async fn send(&mut self) -> io::Result<()> {
        if self.output.is_empty() {
            return Ok(());
        }
        self.io.write_all_buf(&mut Chunks(self.output.take().into())).await?;
        self.io.flush().await?;
        self.answer = None;
        Ok(())
    }
}

/// A request that is answered alone.
enum SingleRequest {
    Request(RequestHeader, Bytes),
    /// `ApiVersions` in a newer version than this broker knows: the client asks again with one that the answer offers.
    Newer {
        correlation_id: i32,
    },
}

impl SingleRequest {
    /// Bytes that it keeps in memory until it is answered.
    fn bytes(&self) -> usize {
        match self {
            SingleRequest::Request(_, body) => body.len(),
            SingleRequest::Newer { .. } => 0,
        }
    }
}

/// Reads what has arrived, or waits for it. Returns 0 at the end of the stream.
async fn read_more(
    context: &RequestContext,
    io: &mut Connection,
    received: &mut BytesMut,
    partial: &mut Partial,
) -> Result<usize, Closed> {
    let whole = request_size(received).ok().flatten().unwrap_or(0);
    tokio::select! {
        biased;
        may = partial.may_grow(context, whole) => may?,
        () = io.ended() => return Ok(0),
    }
    let silence = silence(received.len(), io.stall_timeout());
    let read = async {
        if received.is_empty() {
            // An idle connection holds no buffer.
            *received = BytesMut::new();
            io.readable().await?;
        }
        make_room(received);
        io.read_buf(received).await
    };
    Ok(timeout(silence, read).await.unwrap_or(Ok(0))?)
}

/// Makes room for the next bytes. The buffer of a large request grows with the bytes that arrive, up to the request's end.
fn make_room(received: &mut BytesMut) {
    let whole = request_size(received).ok().flatten().unwrap_or(0);
    let (here, missing) = (received.len(), whole.saturating_sub(received.len()));
    if whole <= READ_AHEAD_MAX {
        received.reserve(missing.max(READ_BYTES));
    } else if received.capacity() - here < missing.min(READ_BYTES) {
        let mut larger = BytesMut::with_capacity((2 * here).max(here + READ_AHEAD_MAX).min(whole));
        larger.extend_from_slice(received);
        *received = larger;
    }
}

/// How long a client may be silent after it has sent `of_a_request` bytes of a request, which lie in memory. Between two
/// requests it may be silent much longer.
fn silence(of_a_request: usize, stall_timeout: Duration) -> Duration {
    if of_a_request == 0 { Duration::from_millis(IDLE_MS) } else { stall_timeout }
}

/// Returns when the client has disconnected. Requests that arrive meanwhile are kept, up to a limit.
async fn left(io: &mut Connection, received: &mut BytesMut) {
    loop {
        if received.len() >= READ_BYTES {
            return io.ended().await;
        }
        received.reserve(READ_BYTES);
        if !matches!(io.read_buf(received).await, Ok(1..)) {
            return;
        }
    }
}

/// Counts the memory of requests that have arrived but not begun.
struct Partial {
    client: ClientConnection,
    slot: Option<RequestSlot>,
    /// Held while the client has much in memory, and only this request may be read on.
    last: Option<OwnedSemaphorePermit>,
}

impl Partial {
    /// Takes a slot for a request of this connection.
    fn slot(&self, context: &RequestContext) -> Result<RequestSlot, Refusal> {
        let slot = context.take_slot(&self.client)?;
        slot.used();
        Ok(slot)
    }

    /// Sets how many bytes of such requests lie in memory.
    fn holds(&mut self, context: &RequestContext, bytes: usize) -> Result<(), Refusal> {
        if bytes <= READ_BYTES {
            (self.slot, self.last) = (None, None);
            return Ok(());
        }
        if self.slot.is_none() {
            self.slot = Some(self.slot(context)?);
        }
        self.slot.as_ref().map_or(Ok(()), |slot| slot.holds(bytes))
    }

    /// Waits until more of a large request may be read. `whole` is its size.
    async fn may_grow(&mut self, context: &RequestContext, whole: usize) -> Result<(), Refusal> {
        if whole > READ_BYTES && self.slot.is_none() {
            self.slot = Some(self.slot(context)?);
        }
        if let Some(slot) = self.slot.as_ref().filter(|_| self.last.is_none()) {
            self.last = slot.may_grow().await;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_stops_within_a_request_is_waited_for_less_than_who_is_idle() {
        let (idle, stalled) = (Duration::from_millis(IDLE_MS), Duration::from_secs(30));
        assert_eq!((silence(0, stalled), silence(1, stalled)), (idle, stalled));
    }

    #[test]
    fn a_large_request_takes_as_much_memory_as_it_has_bytes() {
        let (size, mut received) = (9_000_000_i32, BytesMut::new());
        received.extend_from_slice(&[&size.to_be_bytes()[..], &[0, 1]].concat());
        let whole = size as usize + 4;
        while received.len() < whole {
            make_room(&mut received);
            let (here, room) = (received.len(), received.capacity() - received.len());
            assert!(room > 0 && received.capacity() <= whole.min(2 * here + 2 * READ_AHEAD_MAX), "{here}");
            received.resize(here + room.min(whole - here), 0);
        }
        assert_eq!(received.capacity(), whole);
    }
}
