//! Decides which requests may enter the log, so that one application cannot take what the others need to keep running.

use std::collections::BTreeMap;

use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_base::usage::Usage;
use caudal_broker_state::Budgets;

use super::Coordinator;
use super::rounds::PendingRequest;
use crate::event::Ticket;
use crate::limits::{
    BUDGET_REJECTION_TICKS, COMMAND_BYTES_MAX, GROUP_GATHERED_BYTES_MAX, GROUP_GATHERED_RESERVE_BYTES,
    GROUP_SMALL_REQUEST_BYTES,
};

#[cfg(test)]
mod tests;

const BUSY: Refusal = Refusal::Throttled { limit: "the coordinator's budget for changes that wait" };

/// The bytes of new work that are admitted, and may not be applied yet.
#[derive(Default)]
pub(super) struct Admitted {
    by_ticket: BTreeMap<Ticket, u64>,
    total: u64,
}

/// The last request that did not fit into the budget.
pub(super) struct Rejected {
    pub(super) bytes: u64,
    ticks_left: u64,
}

impl Admitted {
    pub(super) fn finished(&mut self, ticket: Ticket) {
        self.total -= self.by_ticket.remove(&ticket).unwrap_or(0);
    }
}

impl Coordinator {
    pub(crate) fn set_budgets(&mut self, budgets: Budgets) {
        self.budgets = budgets;
    }

    pub(crate) fn group_usage(&self) -> [Usage; 2] {
        self.groups.group_usage(self.budgets.group_bytes)
    }

    /// The budget, if it recently rejected a request that still would not fit. A large one can be rejected at any usage.
    pub(crate) fn rejecting_budget(&self) -> Option<Usage> {
        let [usage, _] = self.group_usage();
        (usage.used + self.rejected.as_ref()?.bytes > usage.limit).then_some(usage)
    }

    pub(super) fn age_rejection(&mut self) {
        self.rejected.take_if(|rejected| {
            rejected.ticks_left -= 1;
            rejected.ticks_left == 0
        });
    }

    pub(super) fn admit(&mut self, pending: &PendingRequest, ticket: Ticket) -> Result<(), Refusal> {
        let bytes = pending.bytes();
        if bytes > COMMAND_BYTES_MAX {
            let (what, limit) = ("one change of a group, in bytes,", COMMAND_BYTES_MAX as u64);
            return Err(GroupRefusal::Full { what, limit }.into());
        }
        let reserve = if bytes <= GROUP_SMALL_REQUEST_BYTES { GROUP_GATHERED_RESERVE_BYTES } else { 0 };
        if self.rounds.gathered_bytes() + bytes > GROUP_GATHERED_BYTES_MAX + reserve {
            return Err(BUSY);
        }
        let PendingRequest::Change(command, _) = pending else { return Ok(()) };
        let added = self.groups.new_work_bytes(command);
        if added == 0 {
            return Ok(());
        }
        let (after, limit) = (self.groups.used_bytes() + added, self.budgets.group_bytes);
        if after > limit {
            self.rejected = Some(Rejected { bytes: added, ticks_left: BUDGET_REJECTION_TICKS });
            let what = "this coordinator's space for groups (delete unused ones, or raise max_group_bytes)";
            return Err(GroupRefusal::Full { what, limit }.into());
        }
        // Requests in progress may fail or repeat each other, so this one may still fit later.
        if after + self.admitted.total > limit {
            return Err(BUSY);
        }
        *self.admitted.by_ticket.entry(ticket).or_default() += added;
        self.admitted.total += added;
        Ok(())
    }
}
