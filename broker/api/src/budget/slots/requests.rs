//! Counts the memory of a request for its client, for the broker, and for its user if that has a produce quota.

use std::sync::Arc;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::pacing::outstanding::Outstanding;

use super::{RequestSlot, have_room};
use crate::budget::ABOVE_QUOTA;
use crate::budget::clients::ReadPermit;
use crate::errors::invalid;
use crate::limits;

const NO_MEMORY: Refusal = Refusal::Throttled { limit: "the memory for requests" };

#[derive(Debug, Default)]
pub(super) struct RequestMemory {
    held: Held,
    /// The counter of its user, and that counter's limit.
    user: Option<(Arc<Outstanding>, usize)>,
}

#[derive(Debug, Default, Clone, Copy)]
struct Held {
    partial: usize,
    served: usize,
    expanded: usize,
}

impl Held {
    fn total(self) -> usize {
        self.partial + self.served + self.expanded
    }
}

impl RequestSlot {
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
        let memory = &self.share.memory;
        loop {
            // A complete request adds to the writes. They end without any further request, so this wait blocks no other.
            have_room([&self.slots.writes]).await;
            if !self.share.partial.is_full() && !self.slots.requests.is_full() {
                return None;
            }
            let permit = tokio::select! {
                biased;
                Some(permit) = self.slots.clients.reserve(memory, bytes) => permit,
                permit = self.slots.clients.admit_large(memory, bytes) => permit,
                () = have_room([&self.share.partial, &self.slots.requests]) => continue,
            };
            // The requests that had the permits before may have filled the budget for writes.
            have_room([&self.slots.writes]).await;
            return Some(permit);
        }
    }

    /// Sets how many bytes of an incomplete message lie in memory.
    ///
    /// # Errors
    /// `Throttled`: the user, the client, the shard or the broker has too many such bytes. `InvalidArgument`: this request alone has.
    pub fn holds(&self, partial: usize) -> Result<(), Refusal> {
        self.holds_admitted(partial)?;
        if partial == 0 { Ok(()) } else { self.check_shares(self.extra(partial)) }
    }

    /// The same for a message that has announced a size of `whole` bytes, which decides how far it may exceed the limits.
    ///
    /// When the broker's memory runs out, an ordinary message takes its whole size at once and is then completed. Otherwise
    /// many of them would each receive a part, and all be throttled.
    ///
    /// # Errors
    /// As [`RequestSlot::holds`].
    pub fn receives(&self, partial: usize, whole: usize) -> Result<(), Refusal> {
        let is_scarce = self.slots.requests.bytes() + whole > self.slots.clients.sizes.requests.broker;
        let mut bytes = partial;
        let before = self.update(|held| {
            if whole <= limits::ORDINARY_REQUEST_BYTES && (is_scarce || held.partial >= whole) {
                bytes = whole;
            }
            Held { partial: bytes, ..held }
        });
        if bytes <= before.partial {
            return Ok(());
        }

        let extra = self.extra(whole);
        let checked = self.check_incomplete(bytes, extra).and_then(|()| self.check_shares(extra));
        if checked.is_err() {
            // The rest will not be read.
            self.update(|held| Held { partial, ..held });
        }
        checked
    }

    /// The same for a request that waits in [`RequestSlot::may_grow`], which keeps its client within its share.
    ///
    /// # Errors
    /// As [`RequestSlot::holds`].
    pub fn holds_admitted(&self, partial: usize) -> Result<(), Refusal> {
        self.update(|held| Held { partial, ..held });
        if partial == 0 { Ok(()) } else { self.check_incomplete(partial, self.extra(partial)) }
    }

    /// Sets the memory of a complete request that has no response yet.
    ///
    /// # Errors
    /// As [`RequestSlot::holds`].
    pub fn serves(&self, bytes: usize) -> Result<(), Refusal> {
        let before = self.update(|held| Held { served: bytes, ..held });
        if bytes > before.served { self.check(bytes) } else { Ok(()) }
    }

    /// Sets the memory of what is about to be built from the request, such as its batches, in addition to its own bytes.
    ///
    /// A request that needs more than the largest one may have is charged as that, so it runs alone instead of never. The listener
    /// must therefore limit `bytes`.
    ///
    /// # Errors
    /// `Throttled`: the user, the client or the broker does not have that memory now.
    pub fn expands(&self, bytes: usize) -> Result<(), Refusal> {
        // So little is within the memory of any open request.
        if bytes <= limits::SHORT_MESSAGE_BYTES {
            return Ok(());
        }
        let largest = self.slots.clients.sizes.largest_request;
        let before = self.update(|held| Held {
            expanded: bytes.min(largest.saturating_sub(held.partial + held.served)),
            ..held
        });
        let total = self.request_bytes();
        if total <= before.total() {
            return Ok(());
        }
        // Released at once, or concurrent requests would be rejected for memory that is never used.
        self.check(total).inspect_err(|_| self.shrinks_to(before.expanded))
    }

    /// At most `bytes` of what [`RequestSlot::expands`] has charged are still in memory.
    pub fn shrinks_to(&self, bytes: usize) {
        self.update(|held| Held { expanded: held.expanded.min(bytes), ..held });
    }

    pub(crate) fn request_bytes(&self) -> usize {
        self.memory.lock().held.total()
    }

    /// From now on, the request also counts against a limit of its user.
    ///
    /// # Errors
    /// `Throttled`: what has already arrived exceeds that.
    pub(crate) fn count_for_user(&self, user: Arc<Outstanding>, limit: usize) -> Result<(), Refusal> {
        let mut memory = self.memory.lock();
        assert!(memory.user.is_none(), "invariant: a request is authenticated once");
        user.add(memory.held.total());
        memory.user = Some((user, limit));
        memory.check_user()
    }

    pub(super) fn release_request(&self) {
        self.update(|_| Held::default());
    }

    /// Changes all counters. Returns what the request held before.
    fn update(&self, change: impl FnOnce(Held) -> Held) -> Held {
        let mut memory = self.memory.lock();
        let old = memory.held;
        let new = change(old);
        memory.held = new;
        self.share.partial.change(old.partial, new.partial);
        self.slots.meter.partial_bytes.change(old.partial, new.partial);
        self.slots.requests.change(old.total(), new.total());
        // One request may be larger than its client's share. It then leaves room for small ones, but not for a second such request.
        let most = self.share.request_bytes.limit() / 4 * 3;
        self.share.request_bytes.change(old.total().min(most), new.total().min(most));
        if let Some((user, _)) = &memory.user {
            user.change(old.total(), new.total());
        }
        old
    }

    /// Checks the memory of all requests, after this one has grown to `bytes`.
    fn check(&self, bytes: usize) -> Result<(), Refusal> {
        let extra = self.extra(bytes);
        self.check_broker(bytes, extra)?;
        self.check_shares(extra)
    }

    fn check_incomplete(&self, bytes: usize, extra: usize) -> Result<(), Refusal> {
        self.check_broker(bytes, extra)?;
        let sizes = &self.slots.clients.sizes;
        if self.share.partial.bytes() > sizes.incomplete_per_client + extra
            || self.slots.meter.partial_bytes.bytes() > sizes.incomplete_per_shard + extra
        {
            return Err(NO_MEMORY);
        }
        Ok(())
    }

    fn check_shares(&self, extra: usize) -> Result<(), Refusal> {
        self.memory.lock().check_user()?;
        let of_client = &self.share.request_bytes;
        if of_client.bytes() > of_client.limit() + extra { Err(NO_MEMORY) } else { Ok(()) }
    }

    fn check_broker(&self, bytes: usize, extra: usize) -> Result<(), Refusal> {
        let sizes = &self.slots.clients.sizes;
        if bytes > sizes.largest_request {
            let why = format!(
                "it takes more than the {} MiB that this broker's memory allows; send smaller requests, or raise \
                 memory_bytes",
                sizes.largest_request >> 20
            );
            return Err(invalid("request", why));
        }
        // Requests that were already arriving when the budget for writes filled up have overrun it.
        let of_broker = self.slots.requests.bytes() + self.slots.writes.bytes().saturating_sub(sizes.writes);
        if of_broker > sizes.requests.broker + extra { Err(NO_MEMORY) } else { Ok(()) }
    }

    /// How far a request of this size may exceed the limits, so that larger ones are throttled first.
    fn extra(&self, bytes: usize) -> usize {
        let sizes = &self.slots.clients.sizes;
        let short = if bytes <= limits::SHORT_MESSAGE_BYTES { sizes.extra_for_short } else { 0 };
        let ordinary = if bytes <= limits::ORDINARY_REQUEST_BYTES { sizes.extra_for_ordinary } else { 0 };
        short + ordinary
    }
}

impl RequestMemory {
    /// Only the user's other requests are compared with the limit, so that a request of any size can pass. Short ones, such as
    /// heartbeats, always do.
    fn check_user(&self) -> Result<(), Refusal> {
        let own = self.held.total();
        match &self.user {
            Some((user, limit)) if own > limits::SHORT_MESSAGE_BYTES && user.bytes() - own >= *limit => {
                Err(ABOVE_QUOTA)
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::task::Poll;

    use caudal_broker_config::sizing::Sizing;

    use super::super::tests::{ample, of_shard, origin, slots, small_shards};
    use super::*;
    use crate::budget::clients::Clients;

    async fn is_pending(future: impl Future) -> bool {
        let mut future = std::pin::pin!(future);
        poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx).is_pending())).await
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
        assert_eq!(slots.meter.partial_bytes.bytes(), 0);
        let full: Vec<_> = (2..=250)
            .map_while(|host| {
                let slot = slots.take(&origin(host)).unwrap();
                slot.holds(2 * half).ok().map(|()| slot)
            })
            .collect();
        assert_eq!(full.len(), limits::INCOMPLETE_BYTES_MAX / (2 * half));
        let [last, other] = [251, 252].map(|host| slots.take(&origin(host)).unwrap());
        last.holds(limits::INCOMPLETE_BYTES_MAX % (2 * half)).unwrap();
        assert!(other.holds(ordinary + 1).is_err() && other.holds(ordinary).is_ok(), "the shard has one too");
        assert!(last.holds(last.request_bytes() + limits::INCOMPLETE_BYTES_FOR_ORDINARY).is_err());
        assert!(other.holds(short + 1).is_err() && other.holds(short).is_ok());
    }

    #[test]
    fn ordinary_messages_are_completed_while_large_ones_fill_the_broker() {
        let [shard, _] = small_shards();
        let take = |host| shard.take(&origin(host)).unwrap();
        let half = shard.clients.sizes.requests.broker / 2;
        let stalled = [take(1), take(2)];
        stalled.iter().for_each(|slot| slot.receives(half, half + 1).unwrap());

        // The beginning of a large message does not count as a short one.
        assert!(take(3).receives(1000, limits::ORDINARY_REQUEST_BYTES + 1).is_err());

        // Of a hundred that arrive together, those that fit into the extra 3 MiB are admitted.
        let whole = 1 << 20;
        let mut arriving: Vec<_> = (10..110).map(take).collect();
        arriving.retain(|slot| slot.receives(1000, whole).is_ok());
        assert_eq!(arriving.len(), 3);
        assert!(take(4).receives(100, 200).is_ok(), "members of groups are heard");

        // They are completed even if a Kafka request with a permit has grown meanwhile.
        assert!(stalled[0].holds_admitted(half + (8 << 20)).is_err());
        assert!(arriving.iter().all(|slot| slot.receives(whole - 1, whole).is_ok()));

        drop((stalled, arriving));
        let alone = take(5);
        alone.receives(1000, whole).unwrap();
        assert_eq!(alone.request_bytes(), 1000, "with enough memory, only what has arrived counts");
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
        assert_eq!(slots.clients.request_reserve.bytes(), 0);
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

    #[tokio::test]
    async fn a_request_that_has_waited_for_a_permit_still_waits_for_the_writes() {
        for is_budget_freed in [false, true] {
            let [shard, _] = small_shards();
            let largest = limits::BATCH_BYTES_CEILING;
            let [first, second] = [1, 2].map(|host| shard.take(&origin(host)).unwrap());
            first.holds(shard.clients.sizes.unreserved_requests.broker).unwrap();
            let mut permit = first.may_grow(largest).await;
            let mut waiting = std::pin::pin!(second.may_grow(largest));
            assert!(is_pending(&mut waiting).await);

            shard.writes.add(shard.clients.sizes.writes);
            if is_budget_freed {
                first.holds(0).unwrap();
            } else {
                drop(permit.take());
            }
            assert!(is_pending(&mut waiting).await, "{is_budget_freed}");
            shard.writes.release(1);
            assert_eq!(waiting.await.is_none(), is_budget_freed);
        }
    }

    #[test]
    fn one_client_has_a_quarter_of_the_request_share_or_one_larger_request() {
        // The request share is 768 MiB.
        let slots = of_shard(&Arc::new(Clients::new(Sizing::new(4 << 30, 2, 2))));
        let expand = |host, mebibytes: usize| {
            let slot = slots.take(&origin(host)).unwrap();
            slot.expands(mebibytes << 20).ok().map(|()| slot)
        };
        let admitted: Vec<_> = (0..40).filter_map(|_| expand(1, 32)).collect();
        assert_eq!(admitted.len() * 32, 192);
        let _oversized = expand(2, 200).unwrap();
        drop(admitted);
        assert!(expand(2, 200).is_none() && expand(2, 32).is_some() && expand(1, 200).is_some());
    }
}
