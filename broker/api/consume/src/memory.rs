//! The memory of streams, by group and by user. It is not divided by address, because a load balancer hides that.
//!
//! Once half of the broker's or the user's budget is in use, memory is *short*: each group may then hold only a little.
//! A record can be large, so many clients that have stopped reading may still fill the budget. Therefore a group that holds
//! little may overdraw it. If that overdraft is used up too, those clients are disconnected.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

use caudal_broker_api::budget::{Charge, SharedBudget, Usage};
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::extension::{ByClient, ClientBudgets, Privileged};
use caudal_broker_api::limits::OPEN_REQUEST_BYTES;
use caudal_broker_base::rights::UserId;
use caudal_broker_runtime::pacing::outstanding::Outstanding;
use caudal_proto::name::GroupName;

use super::limits::{GROUP_BYTES_MIN, OVERDRAFT_FACTOR, SCARCE_GROUP_BYTES};

const RECORDS: SharedBudget = SharedBudget {
    name: "consume_record_bytes",
    unit: "bytes for the records of Consume streams",
    advice: "at the limit, these streams slow down; look for clients that do not read, or raise memory_bytes",
};
const STREAMS: SharedBudget = SharedBudget {
    name: "consume_stream_bytes",
    unit: "bytes for open Consume streams",
    advice: "at the limit, new ones are rejected; spread them over more brokers, or raise memory_bytes",
};

/// What a broker keeps for all streams.
pub(crate) struct ConsumeMemory {
    clients: ClientBudgets,
    broker: Arc<Holder>,
    users: ByClient<Holder, UserId>,
    groups: ByClient<Holder, GroupName>,
}

/// What a group, a user or the broker holds.
struct Holder {
    /// Batches, decoded records, and responses that have not left. Its limit includes the overdraft.
    records: Outstanding,
    /// The limit of those without the overdraft.
    budget: usize,
    /// The state of open streams.
    streams: Arc<Outstanding>,
    /// Orders the streams of a group that wait.
    turn: tokio::sync::Mutex<()>,
}

impl Holder {
    fn new(record_bytes: usize, stream_bytes: usize) -> Holder {
        Holder {
            records: Outstanding::new(OVERDRAFT_FACTOR * record_bytes),
            budget: record_bytes,
            streams: Arc::new(Outstanding::new(stream_bytes)),
            turn: tokio::sync::Mutex::default(),
        }
    }
}

impl ConsumeMemory {
    pub(crate) fn new(clients: ClientBudgets) -> ConsumeMemory {
        // A quarter of the memory for open requests stays free for other calls.
        let broker = Holder::new(clients.responses.limit(), clients.streams.limit() / 4 * 3);
        ConsumeMemory {
            clients,
            broker: Arc::new(broker),
            users: ByClient::default(),
            groups: ByClient::default(),
        }
    }

    /// Reports the broker's two budgets.
    pub(crate) fn usage(&self) -> impl Fn() -> Vec<Usage> + Send + use<> {
        let broker = Arc::clone(&self.broker);
        move || {
            vec![
                RECORDS.usage(broker.records.bytes() as u64, broker.budget as u64),
                STREAMS.usage(broker.streams.bytes() as u64, broker.streams.limit() as u64),
            ]
        }
    }

    /// What [`crate::install`] has given to the broker.
    pub(super) fn of(context: &Privileged) -> &ConsumeMemory {
        let installed = context.extensions().consume.get().and_then(|memory| memory.downcast_ref());
        installed.expect("invariant: the server has installed the memory for streams")
    }

    /// Admits a stream whose state takes `bytes` more than any open request.
    ///
    /// # Errors
    /// `Throttled`: its group, its user or the broker has too many streams.
    pub(super) fn open(
        &self,
        group: &GroupName,
        user: Option<UserId>,
        bytes: usize,
    ) -> Result<Account, Refusal> {
        let record_bytes = self.clients.responses.limit();
        let stream_bytes = self.clients.streams.limit();
        let new_group = || Holder::new((record_bytes / 16).max(GROUP_BYTES_MIN), stream_bytes / 2);
        let new_user = || Holder::new(record_bytes / 2, stream_bytes / 8 * 5);
        let group = self.groups.of(group.clone(), new_group);
        let user = user.map(|user| self.users.of(user, new_user));

        let mut charges = Vec::new();
        for (holder, limit) in [
            (Some(&group), "the memory for the Consume streams of one group"),
            (user.as_ref(), "the memory for the Consume streams of one user"),
            (Some(&self.broker), "the memory for Consume streams"),
        ] {
            if let Some(holder) = holder {
                charges.push(
                    holder
                        .streams
                        .try_charge(OPEN_REQUEST_BYTES + bytes)
                        .ok_or(Refusal::Throttled { limit })?,
                );
            }
        }
        let shared = self.clients.streams.try_charge(bytes);
        charges.push(shared.ok_or(Refusal::Throttled { limit: "the memory for open requests" })?);

        let wider = user.into_iter().chain([Arc::clone(&self.broker)]).collect();
        let responses = Arc::clone(&self.clients.responses);
        Ok(Account(Arc::new(Budgets { group, wider, responses, _charges: charges })))
    }
}

/// The budgets of one stream; cheap to clone.
#[derive(Clone)]
pub(super) struct Account(Arc<Budgets>);

struct Budgets {
    group: Arc<Holder>,
    /// The user's, if there is one, and the broker's.
    wider: Vec<Arc<Holder>>,
    /// The unread responses of all listeners.
    responses: Arc<Outstanding>,
    _charges: Vec<Charge>,
}

impl Account {
    pub(super) fn is_short(&self) -> bool {
        self.0.responses.is_full() || self.0.wider.iter().any(|it| it.records.bytes() >= it.budget / 2)
    }

    /// Whether other streams may be waiting for what this one holds.
    pub(super) fn is_contended(&self) -> bool {
        self.is_short() || self.0.group.records.bytes() >= self.0.group.budget
    }

    /// Whether its group holds more than a little, while groups that hold nothing have to wait.
    pub(super) fn starves_others(&self) -> bool {
        self.0.group.records.bytes() >= SCARCE_GROUP_BYTES
            && self.0.wider.iter().any(|it| it.records.is_full())
    }

    /// Counts memory that is in use already.
    pub(super) fn hold(&self, bytes: usize) -> Held {
        let mut held = Held { account: self.clone(), bytes: 0 };
        held.set(bytes);
        held
    }

    /// Waits until a read may begin, and counts `bytes` for it.
    pub(super) async fn reserve(&self, bytes: usize) -> Held {
        let _turn = self.0.group.turn.lock().await;
        poll_fn(|cx| if self.has_space(cx.waker()) { Poll::Ready(()) } else { Poll::Pending }).await;
        self.hold(bytes)
    }

    /// If there is none, the waker is woken when that may have changed.
    fn has_space(&self, waker: &Waker) -> bool {
        let Budgets { group, wider, responses, .. } = &*self.0;
        let is_below = |used: &Outstanding, bytes: usize| used.has_room_for(used.limit() - bytes + 1, waker);
        if !wider.iter().all(|it| it.records.has_room(waker)) || !is_below(&group.records, group.budget) {
            return false;
        }
        is_below(&group.records, SCARCE_GROUP_BYTES)
            || (responses.has_room(waker) && wider.iter().all(|it| is_below(&it.records, it.budget / 2)))
    }
}

/// Memory that counts until this is dropped.
pub(super) struct Held {
    account: Account,
    bytes: usize,
}

impl Held {
    pub(super) fn set(&mut self, bytes: usize) {
        let Budgets { group, wider, responses, .. } = &*self.account.0;
        for holder in wider.iter().chain([group]) {
            holder.records.change(self.bytes, bytes);
        }
        responses.change(self.bytes, bytes);
        self.bytes = bytes;
    }

    pub(super) fn release(&mut self, bytes: usize) {
        self.set(self.bytes - bytes);
    }

    /// Whether this memory may be kept, and may grow. The size of a read is known only afterwards, so only the rest is compared
    /// with the limits, and a group may exceed its own by as much again.
    pub(super) fn fits(&self) -> bool {
        let Budgets { group, wider, .. } = &*self.account.0;
        let rest = |used: &Outstanding| used.bytes().saturating_sub(self.bytes);
        let holds_little = rest(&group.records) < SCARCE_GROUP_BYTES;
        let limit = |holder: &Holder| if holds_little { holder.records.limit() } else { holder.budget };

        rest(&group.records) < group.records.limit() && wider.iter().all(|it| rest(&it.records) < limit(it))
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_api::budget::{Share, Sizes, Sizing};
    use futures_util::FutureExt;

    use super::*;

    const MIB: usize = 1 << 20;

    /// 64 MiB for records, and as much for open requests.
    fn memory() -> ConsumeMemory {
        let sizing = Sizing::new(1 << 30, 2, 2);
        ConsumeMemory::new(ClientBudgets {
            responses: Arc::new(Outstanding::new(Sizes::new(sizing).responses.broker)),
            streams: Arc::new(Outstanding::new(sizing.bytes(Share::STREAMS))),
        })
    }

    fn open(
        memory: &ConsumeMemory,
        group: &str,
        user: Option<u64>,
        bytes: usize,
    ) -> Result<Account, Refusal> {
        memory.open(&GroupName::new(group).unwrap(), user.map(UserId), bytes)
    }

    fn may_read(account: &Account) -> bool {
        account.reserve(1).now_or_never().is_some()
    }

    #[test]
    fn a_full_group_delays_only_its_own_streams() {
        let memory = memory();
        let [stalled, same, other] = ["a", "a", "b"].map(|group| open(&memory, group, None, 0).unwrap());
        let held = stalled.hold(4 * MIB);
        assert!(!may_read(&same) && same.is_contended());
        assert!(may_read(&other) && !other.is_contended());
        assert_eq!(memory.clients.responses.bytes(), 4 * MIB);

        drop(held);
        assert!(may_read(&same));
        assert_eq!(memory.clients.responses.bytes(), 0);
    }

    #[test]
    fn while_memory_is_short_a_group_reads_only_if_it_holds_little() {
        let memory = memory();
        let [stalled, working] = ["a", "b"].map(|group| open(&memory, group, None, 0).unwrap());
        let _held = stalled.hold(32 * MIB);
        assert!(working.is_short() && may_read(&working));
        let own = working.hold(SCARCE_GROUP_BYTES);
        assert!(!may_read(&working) && own.fits());
    }

    #[test]
    fn only_a_group_that_holds_little_overdraws_the_budget() {
        let memory = memory();
        let [stalled, working] = ["a", "b"].map(|group| open(&memory, group, None, 0).unwrap());
        let mut held = stalled.hold(64 * MIB);
        assert!(may_read(&working) && !stalled.starves_others());

        let first = working.hold(MIB);
        assert!(first.fits());
        assert!(!working.hold(MIB).fits() && !may_read(&working));
        drop(first);

        held.set(128 * MIB);
        assert!(!may_read(&working) && !working.hold(1).fits());
        assert!(stalled.starves_others() && !working.starves_others());
    }

    #[test]
    fn a_user_with_many_groups_leaves_memory_for_other_users() {
        let memory = memory();
        let accounts: Vec<_> = (0..9).map(|n| open(&memory, &format!("g{n}"), Some(1), 0).unwrap()).collect();
        let _held: Vec<_> = accounts[..8].iter().map(|account| account.hold(4 * MIB)).collect();
        let other = open(&memory, "other", Some(2), 0).unwrap();
        assert!(may_read(&accounts[8]) && may_read(&other));

        let _overdraft: Vec<_> = accounts[..8].iter().map(|account| account.hold(4 * MIB)).collect();
        assert!(!may_read(&accounts[8]) && may_read(&other));
    }

    #[test]
    fn streams_are_limited_by_group_by_user_and_in_all() {
        let memory = memory();
        let mut streams = Vec::new();
        for (group, user, count, limit) in
            [("a", 1, 32, "one group"), ("b", 1, 8, "one user"), ("c", 2, 8, "for Consume streams")]
        {
            let next = || open(&memory, group, Some(user), MIB - OPEN_REQUEST_BYTES);
            streams.extend((0..count).map(|_| next().unwrap()));
            assert!(next().is_err_and(|refusal| refusal.to_string().contains(limit)), "{limit}");
        }

        drop(streams);
        assert_eq!((memory.broker.streams.bytes(), memory.clients.streams.bytes()), (0, 0));
    }
}
