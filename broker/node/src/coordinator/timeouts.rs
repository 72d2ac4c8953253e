//! The timeouts of open transactions. They count ticks, so no clock can shorten them.
//!
//! Every replica counts, so a follower that takes over continues. For replicas that restart, the leader replicates the age of
//! long transactions.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_state::{TransactionCommand, TransactionEvent, TransactionState, Transactions};

use crate::limits::{TICK_MS, TRANSACTION_AGE_STEPS, TRANSACTION_AGE_TICKS, TRANSACTION_HOLD_TICKS};

#[derive(Default)]
pub(super) struct Timeouts {
    open: BTreeMap<Arc<str>, Timer>,
    is_started: bool,
}

struct Timer {
    /// The producer id and the number of the transaction.
    transaction: (i64, i32),
    timeout_ticks: u64,
    deadline: u64,
    /// The earliest tick for the next `Age`, and for the next `Expire`.
    age_at: u64,
    expire_at: u64,
}

impl Timeouts {
    /// Starts the timers of the transactions that the replica was opened with. Later calls do nothing.
    pub(super) fn start(&mut self, known: &Transactions, tick: u64) {
        if !std::mem::replace(&mut self.is_started, true) {
            known.list().filter(|it| it.started_ms.is_some()).for_each(|it| self.track(&it.id, known, tick));
        }
    }

    /// Called with the events of each applied round.
    pub(super) fn applied(&mut self, events: &[TransactionEvent], known: &Transactions, tick: u64) {
        for event in events {
            if let TransactionEvent::Changed(id) = event {
                self.track(id, known, tick);
            }
        }
    }

    /// Starts or stops the timer of an id, or advances it to the replicated age.
    pub(super) fn track(&mut self, id: &Arc<str>, known: &Transactions, tick: u64) {
        let running = self.open.remove(id);
        let Some(open) = known.summary(id).filter(|it| it.state == TransactionState::Ongoing) else { return };
        let (transaction, timeout_ticks) =
            ((open.producer.id, open.number), u64::from(open.timeout_ms).div_ceil(TICK_MS));
        let deadline = tick + timeout_ticks.saturating_sub(u64::from(known.age_ms(id)) / TICK_MS);
        let timer = match running.filter(|timer| timer.transaction == transaction) {
            Some(timer) => Timer { deadline: deadline.min(timer.deadline), ..timer },
            None => Timer {
                transaction,
                timeout_ticks,
                deadline,
                age_at: tick + age_step(timeout_ticks),
                expire_at: 0,
            },
        };
        self.open.insert(Arc::clone(id), timer);
    }

    /// The commands that a leader has to propose at this tick.
    pub(super) fn due(&mut self, tick: u64) -> Vec<TransactionCommand> {
        let mut commands = Vec::new();
        for (id, timer) in &mut self.open {
            let (_, number) = timer.transaction;
            if tick > timer.deadline.max(timer.expire_at) {
                // The entry may be rejected, for example on a full disk.
                timer.expire_at = tick + TRANSACTION_HOLD_TICKS;
                commands.push(TransactionCommand::Expire { id: Arc::clone(id), number });
            } else if (timer.age_at..timer.deadline).contains(&tick) {
                timer.age_at = tick + age_step(timer.timeout_ticks);
                // The first tick may have come at once.
                let ticks = timer.timeout_ticks.saturating_sub(timer.deadline - tick + 1);
                let age_ms = u32::try_from(ticks * TICK_MS).unwrap_or(0);
                commands.push(TransactionCommand::Age { id: Arc::clone(id), number, age_ms });
            }
        }
        commands
    }

    /// The ids with an open transaction.
    pub(super) fn ids(&self) -> impl Iterator<Item = &Arc<str>> {
        self.open.keys()
    }
}

fn age_step(timeout_ticks: u64) -> u64 {
    (timeout_ticks / TRANSACTION_AGE_STEPS)
        .clamp(*TRANSACTION_AGE_TICKS.start(), *TRANSACTION_AGE_TICKS.end())
}
