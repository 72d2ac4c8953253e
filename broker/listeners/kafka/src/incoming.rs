//! The bytes that a client has sent, until they are whole requests.
//!
//! The buffer follows the size of the client's requests. A small one is reused for every request, because the slices of the last
//! request are gone by then. A larger one is freed when it is empty, so that an idle connection stays small.

use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::ClientConnection;
use caudal_broker_api::budget::{ReadPermit, RequestSlot};
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::listener::{Alarm, Connection};
use caudal_kafka::{Error, next_request, request_size};
use tokio::io::AsyncReadExt;

use super::connection::Closed;
use super::limits::{IDLE_MS, READ_AHEAD_MAX, READ_BYTES, READ_BYTES_MIN};

/// Bytes that have arrived, of requests that have not begun.
#[derive(Default)]
pub(super) struct Incoming {
    pub(super) bytes: BytesMut,
    /// How much the next read will probably return: the size of the last read or request.
    expected: usize,
    /// Whether the buffer has grown beyond [`READ_BYTES_MIN`].
    is_large: bool,
}

impl Incoming {
    /// Takes the next request, if it is complete.
    pub(super) fn next_request(&mut self) -> Result<Option<Bytes>, Error> {
        let Some(frame) = next_request(&mut self.bytes)? else { return Ok(None) };
        self.expected = self.expected.max(frame.len());
        if frame.len() > READ_BYTES {
            // The rest of the buffer would keep the memory of the whole request.
            self.bytes = BytesMut::from(&self.bytes[..]);
        }
        Ok(Some(frame))
    }

    /// Whether a large request has been read so far that it counts against the budgets.
    pub(super) fn is_admitted(&self) -> bool {
        self.bytes.len().min(self.request_size()) > READ_BYTES
    }

    /// The buffer for a login, which reads its messages itself.
    pub(super) fn for_login(&mut self) -> &mut BytesMut {
        self.is_large = true;
        &mut self.bytes
    }

    /// Reads what has arrived, or waits for it. Returns 0 at the end of the stream, or if the client is idle for too long.
    pub(super) async fn read(
        &mut self,
        context: &RequestContext,
        io: &mut Connection,
        partial: &mut Partial,
        alarm: &mut Alarm,
    ) -> Result<usize, Closed> {
        let silence = silence(self.bytes.len(), io.stall_timeout());
        if self.request_size() > READ_BYTES {
            // The budgets are checked when the bytes are there. They could be full by the end of this wait.
            let deadline = alarm.after(silence);
            tokio::select! {
                biased;
                ready = io.readable() => ready?,
                () = alarm.at(deadline) => return Err(Closed::Stalled),
            }
        }
        tokio::select! {
            biased;
            may = partial.may_grow(context, self.request_size()) => may?,
            () = io.ended() => return Ok(0),
        }
        let deadline = alarm.after(silence);
        tokio::select! {
            biased;
            read = self.read_some(io, usize::MAX) => Ok(read?),
            () = alarm.at(deadline) => if self.bytes.is_empty() { Ok(0) } else { Err(Closed::Stalled) },
        }
    }

    /// Returns when the client has disconnected. Requests that arrive meanwhile are kept, up to a limit.
    pub(super) async fn disconnected(&mut self, io: &mut Connection) {
        while self.bytes.len() < READ_BYTES {
            if !matches!(self.read_some(io, READ_BYTES).await, Ok(1..)) {
                return;
            }
        }
        io.ended().await;
    }

    /// Makes room for at most `max` bytes of a request.
    async fn read_some(&mut self, io: &mut Connection, max: usize) -> std::io::Result<usize> {
        if self.bytes.is_empty() {
            if std::mem::take(&mut self.is_large) {
                self.bytes = BytesMut::new();
            }
            io.readable().await?;
        }
        self.make_room(max);
        // The buffer may have room for much of the next request, which has not been admitted yet.
        let limit = self.request_size().saturating_sub(self.bytes.len()).max(READ_BYTES);
        let read = io.read_buf(&mut (&mut self.bytes).limit(limit)).await?;
        self.expected = read;
        Ok(read)
    }

    /// The size of the first request; 0 if it is not known yet.
    fn request_size(&self) -> usize {
        request_size(&self.bytes).ok().flatten().unwrap_or(0)
    }

    /// Makes room for the next bytes. The buffer of a large request grows with the bytes that arrive, up to the request's end.
    fn make_room(&mut self, max: usize) {
        let whole = self.request_size().min(max);
        let here = self.bytes.len();
        let missing = whole.saturating_sub(here);
        // A read that does not fill the buffer shows that the socket is empty, which saves the next system call.
        let room =
            (self.expected.max(whole) + 1).next_power_of_two().clamp(READ_BYTES_MIN, READ_BYTES).max(missing);
        self.is_large |= here + room > READ_BYTES_MIN;
        if whole <= READ_AHEAD_MAX {
            self.bytes.reserve(room);
        } else if self.bytes.capacity() - here < missing.min(READ_BYTES) {
            let mut larger = BytesMut::with_capacity((2 * here).max(here + READ_AHEAD_MAX).min(whole));
            larger.extend_from_slice(&self.bytes);
            self.bytes = larger;
        }
    }
}

/// How long a client may be silent after it has sent `of_a_request` bytes of a request, which lie in memory. Between two
/// requests it may be silent much longer.
fn silence(of_a_request: usize, stall_timeout: Duration) -> Duration {
    if of_a_request == 0 { Duration::from_millis(IDLE_MS) } else { stall_timeout }
}

/// Counts the memory of requests that have arrived but not begun.
pub(super) struct Partial {
    pub(super) client: ClientConnection,
    slot: Option<RequestSlot>,
    /// Held for a request that is read although a budget is full, with that request's size.
    permit: Option<(ReadPermit, usize)>,
    /// The bytes that the slot counts.
    counted: usize,
}

impl Partial {
    pub(super) fn new(client: ClientConnection) -> Partial {
        Partial { client, slot: None, permit: None, counted: 0 }
    }

    /// Takes a slot for a request of this connection.
    pub(super) fn slot(&self, context: &RequestContext) -> Result<RequestSlot, Refusal> {
        let slot = context.take_slot(&self.client)?;
        slot.used();
        Ok(slot)
    }

    /// Sets how many bytes of such requests lie in memory.
    pub(super) fn holds(&mut self, context: &RequestContext, bytes: usize) -> Result<(), Refusal> {
        if bytes <= READ_BYTES {
            (self.slot, self.permit, self.counted) = (None, None, 0);
            return Ok(());
        }
        if self.slot.is_none() {
            self.slot = Some(self.slot(context)?);
        }
        let reserved = self.permit.as_ref().map_or(0, |(permit, _)| permit.reserved_bytes());
        let counted = bytes.saturating_sub(reserved);
        // A connection that waits must not be closed because other clients have filled a budget.
        if std::mem::replace(&mut self.counted, counted) == counted {
            return Ok(());
        }
        match self.slot.as_ref().map_or(Ok(()), |slot| slot.holds_admitted(counted)) {
            // The permit has set the request's memory aside.
            Err(Refusal::Throttled { .. }) if self.permit.is_some() => Ok(()),
            result => result,
        }
    }

    /// Waits until more of a large request may be read. `whole` is its size.
    async fn may_grow(&mut self, context: &RequestContext, whole: usize) -> Result<(), Refusal> {
        if whole > READ_BYTES && self.slot.is_none() {
            self.slot = Some(self.slot(context)?);
        }
        // The permit may be that of the previous request.
        self.permit.take_if(|(_, bytes)| *bytes < whole);
        if let Some(slot) = self.slot.as_ref().filter(|_| self.permit.is_none()) {
            self.permit = slot.may_grow(whole).await.map(|permit| (permit, whole));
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
        let (size, mut incoming) = (9_000_000_i32, Incoming::default());
        incoming.bytes.extend_from_slice(&[&size.to_be_bytes()[..], &[0, 1]].concat());
        let whole = size as usize + 4;
        while incoming.bytes.len() < whole {
            incoming.make_room(usize::MAX);
            let received = &mut incoming.bytes;
            let (here, room) = (received.len(), received.capacity() - received.len());
            assert!(room > 0 && received.capacity() <= whole.min(2 * here + 2 * READ_AHEAD_MAX), "{here}");
            received.resize(here + room.min(whole - here), 0);
        }
        assert_eq!(incoming.bytes.capacity(), whole);
    }
}
