//! Slots for the requests of one shard. They limit the number of requests, the memory for incompletely received ones, and the
//! memory for answers.
//!
//! Each client (one address) has a share of them. When that is used up, or no slot is free, the connection with the most unused
//! requests is closed. A client's memory is counted over all shards.

mod responses;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::Poll;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::meters::ShardMeter;
use caudal_broker_runtime::meters::closer::Closer;
use caudal_broker_runtime::meters::outstanding::Outstanding;
use parking_lot::Mutex;

use self::responses::Charges;
use super::clients::{Clients, Memory, ReadPermit};
use super::sizes::Limit;
use crate::errors::invalid;
use crate::limits;

const REQUEST_MEMORY: &str = "the memory for messages that are not whole yet";

/// A connection with fewer unused requests than this is never closed for others: a client may open some in advance.
const UNUSED_MIN: usize = 64;

/// A connection, as the slots see it.
#[derive(Debug)]
pub(crate) struct Origin {
    address: IpAddr,
    closer: Arc<Closer>,
    share: OnceLock<Arc<Share>>,
    open: AtomicUsize,
    /// Requests of which only the headers have come.
    unused: AtomicUsize,
    closing: AtomicBool,
    /// The bytes that it holds of its client's reserve for responses.
    reserved_responses: AtomicUsize,
}

impl Origin {
    /// A connection from an address, and what closes it.
    pub(crate) fn new(address: IpAddr, closer: Arc<Closer>) -> Origin {
        let (share, closing) = (OnceLock::new(), AtomicBool::new(false));
        Origin {
            address,
            closer,
            share,
            open: AtomicUsize::new(0),
            unused: AtomicUsize::new(0),
            closing,
            reserved_responses: AtomicUsize::new(0),
        }
    }
}

/// What one client uses of a shard.
#[derive(Debug)]
struct Share {
    requests: AtomicUsize,
    /// Requests of connections that are being closed: they do not count any more.
    ending: AtomicUsize,
    /// Bytes of incompletely received messages.
    partial: Outstanding,
    /// The memory of complete requests that have no response yet.
    served: Outstanding,
    /// Bytes of answers that it has not read.
    answers: Outstanding,
    /// The same three on all shards.
    memory: Arc<Memory>,
}

impl Share {
    fn new(memory: Arc<Memory>) -> Share {
        let (requests, ending) = Default::default();
        let partial = Outstanding::on_one_shard(Arc::clone(&memory.partial));
        let answers = Outstanding::on_one_shard(Arc::clone(&memory.answers));
        let served = Outstanding::on_one_shard(Arc::clone(&memory.served));
        Share { requests, ending, partial, served, answers, memory }
    }
}

#[derive(Debug, Default)]
struct ClientShares {
    shares: BTreeMap<IpAddr, Weak<Share>>,
    origins: Vec<Weak<Origin>>,
}

/// The slots of one shard.
#[derive(Debug)]
pub(crate) struct RequestSlots {
    pub(super) meter: Arc<ShardMeter>,
    pub(super) clients: Arc<Clients>,
    /// The shard's parts of the broker's counters in [`Clients`].
    requests: Outstanding,
    pub(super) writes: Outstanding,
    responses: Outstanding,
    streams: Outstanding,
    /// As in each share.
    ending: AtomicUsize,
    known: Mutex<ClientShares>,
}

/// The slot of one request; dropping it frees it.
#[derive(Debug)]
pub struct RequestSlot {
    slots: Arc<RequestSlots>,
    origin: Arc<Origin>,
    share: Arc<Share>,
    partial: AtomicUsize,
    served: AtomicUsize,
    expanded: AtomicUsize,
    charges: Mutex<Charges>,
    is_used: AtomicBool,
}

impl RequestSlots {
    /// `meter` is the shard's; `clients` are shared by all shards.
    pub(crate) fn new(meter: Arc<ShardMeter>, clients: Arc<Clients>) -> RequestSlots {
        let part_of = |all| Outstanding::on_one_shard(Arc::clone(all));
        RequestSlots {
            requests: part_of(&clients.requests),
            writes: part_of(&clients.writes),
            responses: part_of(&clients.responses),
            streams: part_of(&clients.streams),
            meter,
            clients,
            ending: AtomicUsize::new(0),
            known: Mutex::default(),
        }
    }

    /// A slot for the next request of a connection.
    ///
    /// # Errors
    /// `Throttled`: the client has used up its share, or all slots are taken and no connection can be closed for it.
    pub(crate) fn take(self: &Arc<Self>, origin: &Arc<Origin>) -> Result<RequestSlot, Refusal> {
        let share = Arc::clone(origin.share.get_or_init(|| self.share_of(origin)));
        if origin.closing.load(Ordering::Relaxed) {
            return Err(Refusal::Throttled { limit: "the number of requests that nobody uses" });
        }
        let taken = |all: &AtomicUsize, ending: &AtomicUsize| {
            (all.fetch_add(1, Ordering::Relaxed) + 1).saturating_sub(ending.load(Ordering::Relaxed))
        };
        let own = taken(&share.requests, &share.ending);
        let all = taken(&self.meter.open_requests, &self.ending);
        let of_connection = origin.open.fetch_add(1, Ordering::Relaxed) + 1;
        self.streams.add(limits::OPEN_REQUEST_BYTES);
        origin.unused.fetch_add(1, Ordering::Relaxed);
        let (slots, origin) = (Arc::clone(self), Arc::clone(origin));
        let (partial, served, expanded, charges, is_used) = Default::default();
        let slot = RequestSlot { slots, origin, share, partial, served, expanded, charges, is_used };
        if own > limits::REQUESTS_PER_CLIENT_MAX && !self.close_unused(Some(&slot.share)) {
            return Err(Refusal::Throttled { limit: "the number of requests of one client" });
        }
        if all > limits::REQUESTS_PER_SHARD_MAX && !self.close_unused(None) {
            return Err(Refusal::Throttled { limit: "the number of requests of one shard" });
        }
        let is_reserved = of_connection <= limits::REQUESTS_PER_CONNECTION_RESERVED
            || own <= limits::REQUESTS_PER_CLIENT_RESERVED;
        if !is_reserved && self.streams.is_full() && !self.close_unused(None) {
            return Err(Refusal::Throttled { limit: "the memory for open requests" });
        }
        Ok(slot)
    }

    /// The share of a connection's client; called with the first request of a connection.
    fn share_of(&self, origin: &Arc<Origin>) -> Arc<Share> {
        let mut known = self.known.lock();
        let ClientShares { shares, origins } = &mut *known;
        if origins.len() == origins.capacity() {
            // Connections that have ended are removed before the list grows.
            origins.retain(|origin| origin.strong_count() > 0);
            shares.retain(|_, share| share.strong_count() > 0);
        }
        origins.push(Arc::downgrade(origin));
        let share = shares.get(&origin.address).and_then(Weak::upgrade);
        let memory = || self.clients.memory.of(origin.address, || Memory::new(&self.clients.sizes));
        let share = share.unwrap_or_else(|| Arc::new(Share::new(memory())));
        shares.insert(origin.address, Arc::downgrade(&share));
        share
    }

    /// Closes the connection with the most unused requests, of one client or of all. Returns whether there is one.
    fn close_unused(&self, of: Option<&Arc<Share>>) -> bool {
        let known = self.known.lock();
        let theirs = |origin: &Arc<Origin>| {
            of.is_none_or(|of| origin.share.get().is_some_and(|share| Arc::ptr_eq(share, of)))
        };
        let open = known.origins.iter().filter_map(Weak::upgrade).filter(theirs);
        let open = open.filter(|origin| !origin.closing.load(Ordering::Relaxed));
        let most = open.max_by_key(|origin| origin.unused.load(Ordering::Relaxed));
        let Some(origin) = most.filter(|origin| origin.unused.load(Ordering::Relaxed) >= UNUSED_MIN) else {
            return false;
        };
        let (address, unused) = (origin.address, origin.unused.load(Ordering::Relaxed));
        tracing::warn!(%address, "closing a connection with {unused} idle requests to free capacity for other clients");
        let open = origin.open.load(Ordering::Relaxed);
        self.ending.fetch_add(open, Ordering::Relaxed);
        if let Some(share) = origin.share.get() {
            share.ending.fetch_add(open, Ordering::Relaxed);
        }
        origin.closing.store(true, Ordering::Relaxed);
        origin.closer.close();
        true
    }
}

impl RequestSlot {
    /// The request's message has begun to arrive, or it has none.
    pub fn used(&self) {
        if !self.is_used.swap(true, Ordering::Relaxed) {
            self.origin.unused.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// Waits until more of a request of `bytes` may be read. If the client's or the broker's budget is full, that needs a permit, which the
    /// caller keeps until the request is complete.
    pub async fn may_grow(&self, bytes: usize) -> Option<ReadPermit> {
        if !(self.share.partial.is_full() || self.slots.requests.is_full() || self.slots.writes.is_full()) {
            return None;
        }
        // Boxed, or every idle connection would carry the memory of this wait.
        Box::pin(self.wait_for_permit(bytes)).await
    }

    async fn wait_for_permit(&self, bytes: usize) -> Option<ReadPermit> {
        // A complete request adds to the writes. They end without any further request, so this wait blocks no other.
        have_room([&self.slots.writes]).await;
        if !self.share.partial.is_full() && !self.slots.requests.is_full() {
            return None;
        }
        let memory = &self.share.memory;
        tokio::select! {
            biased;
            Some(permit) = self.slots.clients.reserve(memory, bytes) => Some(permit),
            Some(permit) = self.slots.clients.admit_large(memory, bytes) => Some(permit),
            () = have_room([&self.share.partial, &self.slots.requests]) => None,
        }
    }

    /// Sets how many bytes of an incomplete message lie in memory.
    ///
    /// # Errors
    /// `Throttled`: the client, the shard or the broker has too many such bytes. `InvalidArgument`: this request alone has.
    pub fn holds(&self, partial: usize) -> Result<(), Refusal> {
        let before = self.partial.swap(partial, Ordering::Relaxed);
        if before == 0 && partial == 0 {
            return Ok(());
        }
        self.share.partial.change(before, partial);
        let all = &self.slots.meter.partial_bytes;
        all.fetch_sub(before, Ordering::Relaxed);
        let all = all.fetch_add(partial, Ordering::Relaxed) + partial;
        self.slots.requests.change(before, partial);
        if partial == 0 {
            return Ok(());
        }
        self.check_requests(partial)?;
        let sizes = &self.slots.clients.sizes;
        let extra = self.extra(partial);
        if self.share.partial.bytes() > sizes.incomplete_per_client + extra.client
            || all > sizes.incomplete_per_shard + extra.broker
        {
            return Err(Refusal::Throttled { limit: REQUEST_MEMORY });
        }
        Ok(())
    }

    /// Sets the memory of a complete request that has no response yet.
    ///
    /// # Errors
    /// As [`RequestSlot::holds`].
    pub fn serves(&self, bytes: usize) -> Result<(), Refusal> {
        let before = self.served.swap(bytes, Ordering::Relaxed);
        self.share.served.change(before, bytes);
        self.slots.requests.change(before, bytes);
        if bytes > before { self.check_requests(bytes) } else { Ok(()) }
    }

    /// Sets the memory of what is about to be built from the request, such as its batches, in addition to its own bytes.
    ///
    /// A request that needs more than a client may have is charged all of that, so it runs alone instead of never. The listener
    /// must therefore limit `bytes`.
    ///
    /// # Errors
    /// `Throttled`: the client or the broker does not have that memory now.
    pub fn expands(&self, bytes: usize) -> Result<(), Refusal> {
        // So little is within the memory of any open request.
        if bytes <= limits::SHORT_MESSAGE_BYTES {
            return Ok(());
        }
        let own = self.partial.load(Ordering::Relaxed) + self.served.load(Ordering::Relaxed);
        let charged = bytes.min(self.slots.clients.sizes.requests.client.saturating_sub(own));
        let before = self.set_expanded(charged);
        if charged <= before {
            return Ok(());
        }
        // Released at once, or concurrent requests would be rejected for memory that is never used.
        self.check_requests(own + charged).inspect_err(|_| self.shrinks_to(before))
    }

    /// At most `bytes` of what [`RequestSlot::expands`] has charged are still in memory.
    pub fn shrinks_to(&self, bytes: usize) {
        if self.expanded.load(Ordering::Relaxed) > bytes {
            self.set_expanded(bytes);
        }
    }

    /// Returns the previous value.
    fn set_expanded(&self, bytes: usize) -> usize {
        let before = self.expanded.swap(bytes, Ordering::Relaxed);
        self.share.served.change(before, bytes);
        self.slots.requests.change(before, bytes);
        before
    }

    /// Checks the memory of all requests, after one of them has grown to `bytes`.
    fn check_requests(&self, bytes: usize) -> Result<(), Refusal> {
        let sizes = &self.slots.clients.sizes;
        if bytes > sizes.requests.client {
            let why = format!(
                "it takes more than the {} MiB that this broker's memory allows; send smaller requests, or raise \
                 memory_bytes",
                sizes.requests.client >> 20
            );
            return Err(invalid("request", why));
        }
        let extra = self.extra(bytes);
        let of_client = self.share.partial.bytes() + self.share.served.bytes();
        // Requests that were already arriving when the budget for writes filled up have overrun it.
        let of_broker = self.slots.requests.bytes() + self.slots.writes.bytes().saturating_sub(sizes.writes);
        if of_client > sizes.requests.client + extra.client
            || of_broker > sizes.requests.broker + extra.broker
        {
            return Err(Refusal::Throttled { limit: REQUEST_MEMORY });
        }
        Ok(())
    }

    /// How far a request of this size may exceed the limits, so that larger ones are throttled first.
    fn extra(&self, bytes: usize) -> Limit {
        let sizes = &self.slots.clients.sizes;
        let short = if bytes <= limits::SHORT_MESSAGE_BYTES { sizes.extra_for_short } else { 0 };
        let ordinary = if bytes <= limits::ORDINARY_REQUEST_BYTES { sizes.extra_for_ordinary } else { 0 };
        Limit { client: short + ordinary, broker: short }
    }
}

/// Waits until none of the budgets is full.
async fn have_room<const N: usize>(budgets: [&Outstanding; N]) {
    poll_fn(|cx| match budgets.iter().all(|budget| budget.has_room(cx.waker())) {
        true => Poll::Ready(()),
        false => Poll::Pending,
    })
    .await;
}

impl Drop for RequestSlot {
    fn drop(&mut self) {
        self.used();
        // Lowering the number is never refused.
        let _ = self.holds(0);
        let _ = self.serves(0);
        self.shrinks_to(0);
        self.handed_out(0);
        self.slots.streams.release(limits::OPEN_REQUEST_BYTES);
        self.origin.open.fetch_sub(1, Ordering::Relaxed);
        if self.origin.closing.load(Ordering::Relaxed) {
            self.share.ending.fetch_sub(1, Ordering::Relaxed);
            self.slots.ending.fetch_sub(1, Ordering::Relaxed);
        }
        self.share.requests.fetch_sub(1, Ordering::Relaxed);
        self.slots.meter.open_requests.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_config::sizing::Sizing;

    use super::*;

    pub(super) fn slots() -> Arc<RequestSlots> {
        of_shard(&ample())
    }

    fn ample() -> Arc<Clients> {
        Arc::new(Clients::new(Sizing::ample(2)))
    }

    /// The shards of a broker with the least memory.
    pub(super) fn small_shards() -> [Arc<RequestSlots>; 2] {
        let clients = Arc::new(Clients::new(Sizing::new(*limits::MEMORY_BYTES.start(), 2, 2)));
        [of_shard(&clients), of_shard(&clients)]
    }

    async fn is_pending(future: impl Future) -> bool {
        let mut future = std::pin::pin!(future);
        poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx).is_pending())).await
    }

    fn of_shard(clients: &Arc<Clients>) -> Arc<RequestSlots> {
        Arc::new(RequestSlots::new(Arc::new(ShardMeter::new(&[])), Arc::clone(clients)))
    }

    pub(super) fn origin(host: u8) -> Arc<Origin> {
        Arc::new(Origin::new(IpAddr::from([10, 0, 0, host]), Arc::default()))
    }

    /// As many used requests as there can be.
    fn fill(slots: &Arc<RequestSlots>, origin: &Arc<Origin>) -> Vec<RequestSlot> {
        let mut all = Vec::new();
        while let Ok(slot) = slots.take(origin) {
            slot.used();
            all.push(slot);
        }
        all
    }

    #[test]
    fn one_client_leaves_places_for_others_and_gives_them_back() {
        let (slots, greedy, other) = (slots(), origin(1), origin(2));
        let all = fill(&slots, &greedy);
        assert_eq!(all.len(), limits::REQUESTS_PER_CLIENT_MAX);
        let refused = slots.take(&greedy).unwrap_err();
        assert!(refused.to_string().contains("one client"), "{refused}");
        assert_eq!(fill(&slots, &other).len(), limits::REQUESTS_PER_CLIENT_MAX);
        drop(all);
        assert!(slots.take(&greedy).is_ok());
        assert_eq!(slots.meter.open_requests.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn connections_with_requests_that_nobody_uses_are_closed_for_others() {
        let (slots, busy) = (slots(), origin(1));
        let mut held = fill(&slots, &busy);
        held.truncate(limits::REQUESTS_PER_CLIENT_MAX - 100);
        let idle = origin(1);
        for _ in 0..100 {
            held.push(slots.take(&idle).unwrap());
        }
        assert!(!idle.closing.load(Ordering::Relaxed));
        held.extend(fill(&slots, &busy));
        assert!(idle.closing.load(Ordering::Relaxed) && !busy.closing.load(Ordering::Relaxed));
        assert_eq!(held.len(), limits::REQUESTS_PER_CLIENT_MAX + 100, "its places are as good as free");
        assert!(slots.take(&idle).is_err(), "it is on its way out");
        drop(held);
        assert_eq!(
            (slots.ending.load(Ordering::Relaxed), fill(&slots, &busy).len()),
            (0, limits::REQUESTS_PER_CLIENT_MAX)
        );
    }

    #[test]
    fn what_has_come_in_part_is_bounded_for_a_client_and_for_all() {
        let slots = slots();
        let half = limits::INCOMPLETE_BYTES_PER_CLIENT_MAX / 2;
        let of_one: Vec<_> = (0..3).map(|_| slots.take(&origin(1)).unwrap()).collect();
        assert!(of_one[0].holds(half).is_ok() && of_one[1].holds(half).is_ok());
        let short = limits::SHORT_MESSAGE_BYTES;
        let ordinary = limits::ORDINARY_REQUEST_BYTES;
        assert!(of_one[2].holds(ordinary + 1).is_err() && of_one[2].holds(ordinary).is_ok());
        assert!(of_one[1].holds(half + limits::INCOMPLETE_BYTES_FOR_ORDINARY).is_err());
        assert!(of_one[2].holds(short + 1).is_err());
        assert!(of_one[2].holds(short).is_ok(), "members of groups are heard");
        assert!(of_one[0].holds(0).is_ok() && of_one[2].holds(short + 1).is_ok());
        drop(of_one);
        assert_eq!(slots.meter.partial_bytes.load(Ordering::Relaxed), 0);
        let full: Vec<_> = (2..=250)
            .map_while(|host| {
                let slot = slots.take(&origin(host)).unwrap();
                slot.holds(2 * half).ok().map(|()| slot)
            })
            .collect();
        assert_eq!(full.len(), limits::INCOMPLETE_BYTES_MAX / (2 * half));
        let [last, other] = [251, 252].map(|host| slots.take(&origin(host)).unwrap());
        last.holds(limits::INCOMPLETE_BYTES_MAX % (2 * half)).unwrap();
        assert!(other.holds(short + 1).is_err() && other.holds(short).is_ok(), "the shard has a reserve too");
    }

    #[tokio::test]
    async fn where_a_client_has_much_in_memory_one_of_its_messages_goes_on() {
        let clients = ample();
        let [one, other] = [(); 2].map(|()| of_shard(&clients).take(&origin(1)).unwrap());
        one.holds(limits::INCOMPLETE_BYTES_TOGETHER).unwrap();
        let last = one.may_grow(limits::ORDINARY_REQUEST_BYTES + 1).await;
        assert!(last.is_some());
        let mut waits = std::pin::pin!(other.may_grow(limits::ORDINARY_REQUEST_BYTES + 1));
        assert!(poll_fn(|cx| Poll::Ready(waits.as_mut().poll(cx).is_pending())).await);
        drop(last);
        assert!(waits.await.is_some());
        one.holds(0).unwrap();
        assert!(other.may_grow(limits::ORDINARY_REQUEST_BYTES + 1).await.is_none(), "there is room for all");
    }

    #[tokio::test]
    async fn the_request_reserve_is_bounded_for_a_client_and_for_all() {
        let slots = slots();
        let bytes = limits::ORDINARY_REQUEST_BYTES;
        let mut held = Vec::new();
        let mut reserved = Vec::new();
        for host in 1..=5 {
            let slot = slots.take(&origin(host)).unwrap();
            slot.holds(limits::INCOMPLETE_BYTES_TOGETHER).unwrap();
            let mut permits = Vec::new();
            while let Some(permit @ ReadPermit::Reserved(_)) = slot.may_grow(bytes).await {
                assert_eq!(permit.reserved_bytes(), bytes);
                permits.push(permit);
            }
            reserved.push(permits.len() * bytes);
            held.push((slot, permits));
        }
        let full = limits::REQUEST_RESERVE_BYTES_PER_CLIENT;
        assert_eq!(reserved, [full, full, full, full, 0]);
        drop(held);
        assert_eq!(slots.clients.request_reserve.available_permits(), limits::REQUEST_RESERVE_BYTES);
    }

    #[tokio::test]
    async fn one_client_has_one_share_of_the_memory_on_all_shards() {
        let clients = ample();
        let [one, other] = [(); 2].map(|()| of_shard(&clients).take(&origin(1)).unwrap());
        assert!(one.holds(limits::INCOMPLETE_BYTES_PER_CLIENT_MAX).is_ok());
        assert!(other.holds(limits::ORDINARY_REQUEST_BYTES + 1).is_err());
        one.builds(limits::RESPONSE_BYTES_PER_CLIENT_MAX).await;
        let mut waits = std::pin::pin!(other.builds_without_reserve(1));
        assert!(poll_fn(|cx| Poll::Ready(waits.as_mut().poll(cx).is_pending())).await);
        // The task ends when the other shard wakes it.
        tokio::join!(waits, async { one.built(0) });
    }

    #[test]
    fn the_requests_of_all_clients_and_shards_share_one_limit() {
        let shards = small_shards();
        let sizes = shards[0].clients.sizes;
        let mut admitted = Vec::new();
        for host in 0..100 {
            let slot = shards[usize::from(host % 2)].take(&origin(host)).unwrap();
            let result = if host % 3 == 0 { slot.serves(3 << 20) } else { slot.holds(3 << 20) };
            admitted.extend(result.ok().map(|()| slot));
        }
        assert_eq!(admitted.len() * (3 << 20), sizes.requests.broker);
        let other = shards[0].take(&origin(200)).unwrap();
        assert!(other.holds(limits::SHORT_MESSAGE_BYTES).is_ok(), "members of groups are heard");
        drop(admitted);
        assert!(other.holds(sizes.incomplete_per_client).is_ok());
        let too_large = other.holds(sizes.incomplete_per_client + 1).unwrap_err();
        assert!(too_large.to_string().contains("memory_bytes"), "a retry would not help: {too_large}");
        drop(other);
        assert_eq!(shards[0].clients.requests.bytes(), 0);
    }

    #[test]
    fn an_expansion_counts_with_its_request_and_an_oversized_one_runs_alone() {
        let [one, other] = small_shards();
        let first = one.take(&origin(1)).unwrap();
        let second = other.take(&origin(2)).unwrap();
        first.holds(10 << 20).unwrap();
        first.expands(64 << 20).unwrap();
        assert!(matches!(second.expands(10 << 20), Err(Refusal::Throttled { .. })));
        assert!(second.holds(1 << 20).is_ok(), "smaller requests are still served");
        first.shrinks_to(1 << 20);
        assert!(second.expands(10 << 20).is_ok());
        drop((first, second));
        assert_eq!(one.clients.requests.bytes(), 0);
    }

    #[tokio::test]
    async fn kafka_requests_wait_for_the_large_requests_and_the_writes_of_other_clients() {
        let [one, other] = small_shards();
        let largest = limits::BATCH_BYTES_CEILING;
        let first = one.take(&origin(1)).unwrap();
        let second = other.take(&origin(2)).unwrap();
        first.holds(one.clients.sizes.unreserved_requests.broker).unwrap();
        let permit = first.may_grow(largest).await;
        assert!(is_pending(second.may_grow(largest)).await);
        drop((permit, first));
        one.writes.add(one.clients.sizes.writes);
        assert!(is_pending(second.may_grow(largest)).await);
        one.writes.release(1);
        assert!(second.may_grow(largest).await.is_none());
    }

    #[test]
    fn open_requests_are_limited_by_the_memory_but_other_clients_keep_some() {
        let [one, other] = small_shards();
        let greedy = fill(&one, &origin(1));
        assert_eq!(greedy.len(), 511);
        assert_eq!(fill(&other, &origin(2)).len(), limits::REQUESTS_PER_CLIENT_RESERVED);
        assert_eq!(fill(&one, &origin(1)).len(), limits::REQUESTS_PER_CONNECTION_RESERVED);
    }

    #[tokio::test]
    async fn who_takes_no_answers_waits_with_the_next() {
        let (slots, client) = (slots(), origin(1));
        let large = limits::RESPONSE_BYTES_PER_CLIENT_MAX;
        let first = slots.take(&client).unwrap();
        first.builds(large).await;
        let second = slots.take(&client).unwrap();
        let mut waits = std::pin::pin!(second.builds_without_reserve(1));
        assert!(poll_fn(|cx| Poll::Ready(waits.as_mut().poll(cx).is_pending())).await);
        slots.take(&origin(2)).unwrap().builds(large).await;
        first.built(large / 2);
        waits.await;
        drop(first);
        second.builds(large).await;
    }
}
