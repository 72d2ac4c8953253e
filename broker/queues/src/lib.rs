//! The queues of one coordinator partition, as a replicated state machine. `docs/internals/queues.md` has its rules.
//!
//! * `messages.rs`: requests and responses; `settings.rs`, `filter.rs`: what users configure;
//! * `queue.rs`: one queue; `window.rs`: the open records of one partition; `ledger.rs`: leases and deadlines;
//! * `admit.rs`, `lease.rs`, `settle.rs`: how records enter, are handed out, and leave; `sharing.rs`: the space for them;
//! * `isolation.rs`: which leases the leader holds back after a client's crash;
//! * `status.rs`, `progress.rs`, `backlog.rs`, `selection.rs`: what is read from the state; `snapshot.rs`: the whole state as bytes.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod admit;
mod backlog;
mod backoff;
mod cursor;
mod filter;
mod isolation;
pub mod ladder;
mod leasable;
mod lease;
mod ledger;
pub mod limits;
mod messages;
mod offset_set;
mod progress;
mod queue;
mod selection;
pub mod settings;
mod settle;
mod sharing;
mod snapshot;
mod status;
mod window;

use std::collections::BTreeMap;

use caudal_broker_base::refusal::GroupRefusal;
use caudal_proto::name::GroupName;

pub use self::backlog::Backlog;
pub use self::filter::Filter;
pub use self::isolation::{Isolation, Suspects};
pub use self::lease::Supply;
use self::limits::{
    ALTERED_BYTES_MAX, FIXED_BYTES_MAX, IDLE_MS, LOST_SPANS_SHARED, QUEUES_MAX, SMALL_GROWTH_BYTES,
};
pub use self::messages::*;
use self::queue::{Queue, Usage};
pub use self::snapshot::Snapshot;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Queues {
    queues: BTreeMap<String, Queue>,
    clock_ms: u64,
    /// Leases, revisions and seek marks are numbered together, and no number is used twice.
    last_id: u64,
    /// The sum over all queues.
    usage: Usage,
    is_fair: bool,
}

impl Queues {
    pub fn contains(&self, name: &str) -> bool {
        self.queues.contains_key(name)
    }

    pub fn definition(&self, name: &str) -> Option<&Definition> {
        self.queues.get(name).map(|queue| &queue.definition)
    }

    pub fn clock_ms(&self) -> u64 {
        self.clock_ms
    }

    /// Rises with every change of the state.
    pub fn version(&self) -> u64 {
        self.last_id
    }

    /// The next deadline of each queue that has one.
    pub fn deadlines(&self) -> impl Iterator<Item = (&str, u64)> {
        self.queues.iter().filter_map(|(name, queue)| Some((&**name, queue.ledger.deadlines().next()?.0)))
    }

    /// Applies a command. Whatever is due in its queue expires first.
    ///
    /// # Errors
    /// The queue does not exist, exists already, or would exceed a limit.
    pub fn apply(&mut self, command: Command) -> Result<Response, GroupRefusal> {
        let Command { clock_ms, request, enables_fairness } = command;
        let is_eviction_due = self.is_fair && clock_ms / IDLE_MS > self.clock_ms / IDLE_MS;
        self.clock_ms = self.clock_ms.max(clock_ms);
        self.last_id += 1;
        if enables_fairness && !self.is_fair {
            self.enable_fairness();
        }
        if is_eviction_due {
            self.evict_idle(&request.queue);
        }
        let Some((name, mut queue)) = self.queues.remove_entry(&request.queue) else {
            return self.create(request);
        };
        self.usage.subtract(queue.usage());
        let is_current = [0, queue.definition.revision].contains(&request.revision);
        if is_current && matches!(request.action, Some(Action::Delete(()))) {
            return Ok(Response::default());
        }
        queue.advance(self.clock_ms);
        let response = self.change(&mut queue, request, is_current);
        queue.ledger.forget_above(queue.definition.rules.lost_spans_max.into());
        self.insert(name, queue);
        self.limit_lost_spans();
        response
    }

    /// The queue that remembers most forgets first, so that failing queues do not take the memory of healthy ones.
    fn limit_lost_spans(&mut self) {
        while self.usage.lost_spans > LOST_SPANS_SHARED
            && let Some(largest) = self.queues.values_mut().max_by_key(|queue| queue.ledger.lost.len())
        {
            let spans = largest.ledger.lost.len() as u64;
            largest.ledger.forget_above(spans / 2);
            self.usage.lost_spans -= spans - spans / 2;
        }
    }

    fn insert(&mut self, name: String, mut queue: Queue) {
        queue.ledger.is_fair = self.is_fair;
        self.usage.add(queue.usage());
        self.queues.insert(name, queue);
    }

    fn create(&mut self, request: Request) -> Result<Response, GroupRefusal> {
        let (0, Some(Action::Configure(configure))) = (request.revision, request.action) else {
            return Err(GroupRefusal::UnknownQueue { queue: request.queue });
        };
        if GroupName::new(&request.queue).is_err() {
            return Err(GroupRefusal::UnknownQueue { queue: request.queue });
        }
        if self.queues.len() >= QUEUES_MAX {
            let what = "the number of queues of one coordinator partition";
            return Err(GroupRefusal::Full { what, limit: QUEUES_MAX as u64 });
        }
        // The mark makes the tokens of an earlier queue of this name stale.
        let mut queue = Queue { mark: self.last_id, last_change: request.nonce, ..Queue::default() };
        self.check_space(&queue, &configure.definition, &configure.positions)?;
        queue.configure(*configure, self.last_id);
        let response = queue.defined();
        self.insert(request.queue, queue);
        Ok(response)
    }

    /// `queue` is taken out, so `self.usage` is that of the others.
    fn change(
        &self,
        queue: &mut Queue,
        request: Request,
        is_current: bool,
    ) -> Result<Response, GroupRefusal> {
        let (Request { nonce, revision, .. }, id) = (&request, self.last_id);
        let (nonce, creates) = (*nonce, *revision == 0);
        match request.action {
            Some(Action::Configure(_) | Action::Seek(_)) if nonce == queue.last_change => {
                return Ok(queue.defined());
            }
            Some(Action::Configure(_)) if creates => {
                return Err(GroupRefusal::QueueExists { queue: request.queue });
            }
            _ if !is_current => return Ok(Response { outdated: true, ..queue.defined() }),
            Some(Action::Configure(configure)) => {
                self.check_space(queue, &configure.definition, &configure.positions)?;
                queue.configure(*configure, id);
                queue.last_change = nonce;
                return Ok(queue.defined());
            }
            Some(Action::Seek(Seek { positions })) => {
                self.check_space(queue, &queue.definition, &positions)?;
                queue.seek(positions, id);
                queue.last_change = nonce;
            }
            Some(Action::Admit(admit)) => queue.admit(admit, self.usage),
            Some(Action::Exchange(Exchange { receiver, settlements, lease })) => {
                let failures = queue.settle(&receiver, &settlements, (id, nonce));
                let has_space = queue.may_lease(self.usage.open_bytes + queue.usage().open_bytes);
                let (lease, leased) = match (lease, queue.ledger.by_nonce.get(&nonce)) {
                    (Some(_), Some(&earlier)) => (earlier, queue.held_by(earlier)),
                    (Some(lease), None) if has_space => (id, queue.lease(&receiver, &lease, (id, nonce))),
                    _ => (0, Vec::new()),
                };
                return Ok(Response { failures, lease, leased, ..Response::default() });
            }
            Some(Action::Abandon(())) => queue.abandon(nonce),
            Some(Action::DeadLettered(dead)) => queue.dead_lettered(&dead),
            _ => {}
        }
        Ok(Response::default())
    }

    fn check_space(
        &self,
        queue: &Queue,
        new: &Definition,
        positions: &[Position],
    ) -> Result<(), GroupRefusal> {
        let growth = queue.growth(new, positions);
        let uses_reserve = self.is_fair && queue.definition.revision != 0 && growth <= SMALL_GROWTH_BYTES;
        let limit = if uses_reserve { ALTERED_BYTES_MAX } else { FIXED_BYTES_MAX };
        if growth > 0 && self.usage.fixed_bytes + queue.usage().fixed_bytes + growth > limit {
            let what = "the size of the queue definitions of one coordinator partition, in bytes,";
            return Err(GroupRefusal::Full { what, limit });
        }
        Ok(())
    }

    /// Called when the latest commands may be lost: ends all leases, and skips the numbers that those commands may have used.
    pub fn after_loss(&mut self, time_ms: i64) {
        if self.last_id == 0 {
            return;
        }
        self.last_id = (self.last_id + (1 << 32)).max(time_ms.unsigned_abs().saturating_mul(1024));
        self.usage = Usage::default();
        for (name, mut queue) in std::mem::take(&mut self.queues) {
            queue.seek(Vec::new(), self.last_id);
            self.insert(name, queue);
        }
    }
}
