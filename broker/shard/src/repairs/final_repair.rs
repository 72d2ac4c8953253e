//! The last repair of a log that `caudal cluster recover` will keep (ADR 83).
//!
//! An ordinary repair waits at the first entry that a stopped broker may have. The operator has now accepted that loss, so loss
//! entries replace whatever the remaining replicas lack, and the repair goes on to the entries that they have.

use std::collections::BTreeSet;

use caudal_broker_base::ids::{PartitionId, ReplicaId};
use caudal_broker_base::mark;
use caudal_broker_node::{LogEvent, Now};
use caudal_broker_state::FinalRepair;

use super::Repairs;
use crate::limits::{FINAL_REPAIR_FAILED_TICKS, FINAL_REPAIR_HOLD_TICKS};
use crate::{OpenLog, Shard};

/// The state of a controller's order.
pub(super) enum Order {
    Active {
        /// The replicas whose records the operator expects to be kept.
        sources: Vec<ReplicaId>,
        /// When the order last arrived.
        tick: u64,
    },
    Failed {
        tick: u64,
    },
}

impl Repairs {
    /// The replicas that must respond before an entry is given up; `None` unless a final repair is active.
    pub(super) fn final_sources(&self, partition: PartitionId) -> Option<&[ReplicaId]> {
        match self.get(partition)?.order.as_ref()? {
            Order::Active { sources, .. } => Some(sources),
            Order::Failed { .. } => None,
        }
    }
}

impl OpenLog {
    fn needs_final_repair(&self, partition: PartitionId) -> bool {
        self.log.is_damaged() && self.meta.can_be_quarantined(partition)
    }
}

impl Shard {
    /// Handles the controller's order, which it repeats until the recovery can proceed.
    pub(crate) fn begin_final_repair(&mut self, now: Now, partition: PartitionId, sources: Vec<ReplicaId>) {
        match &mut self.repairs.state(partition).order {
            Some(Order::Active { tick, .. }) => {
                *tick = self.ticks;
                return;
            }
            Some(Order::Failed { .. }) => return,
            None => {}
        }
        let open = self.logs.get(&partition).filter(|_| !self.repairs.is_reopening(partition));
        let Some(open) = open.filter(|open| open.needs_final_repair(partition)) else { return };
        mark!("recovery: a final repair begins");
        let place = format!("{}:{}", open.topic, partition.partition);
        tracing::warn!(partition = %place, "a recovery will keep this replica: fetching its damaged records from the remaining replicas, and giving up the rest");

        self.repairs.state(partition).order = Some(Order::Active { sources, tick: self.ticks });
        // This also ends a repair that waits.
        self.begin_quarantine(now, partition);
    }

    /// Ends a final repair, if there is one, because it cannot keep what the recovery's plan has promised.
    pub(super) fn fail_final_repair(&mut self, partition: PartitionId, why: &str) {
        if self.repairs.final_sources(partition).is_none() {
            return;
        }
        mark!("recovery: a final repair fails");
        let place = format!("{}:{}", self.logs.topic(&partition).name, partition.partition);
        tracing::error!(partition = %place, "cannot fetch the damaged records for a recovery: {why}");
        self.repairs.state(partition).order = Some(Order::Failed { tick: self.ticks });
    }

    /// Called once a second, before the replicas report to the controller: ends old orders, and updates the reports.
    pub(super) fn look_at_final_repairs(&mut self, now: Now, damaged: &BTreeSet<PartitionId>) {
        let mut partitions =
            self.repairs.matching(|state| state.is_reported_pending || state.order.is_some());
        partitions.extend(damaged);
        for partition in partitions {
            let state = self.final_repair_state(now, partition);
            self.repairs.state(partition).is_reported_pending = state != FinalRepair::Unneeded;
            self.log_event(now, partition, LogEvent::FinalRepair(state));
        }
    }

    fn final_repair_state(&mut self, now: Now, partition: PartitionId) -> FinalRepair {
        let open = self.logs.get(&partition);
        let is_needed = self.repairs.is_reopening(partition)
            || open.is_some_and(|open| open.needs_final_repair(partition));
        let is_expired = match &self.repairs.state(partition).order {
            Some(Order::Active { tick, .. }) => !is_needed && self.ticks > tick + FINAL_REPAIR_HOLD_TICKS,
            Some(Order::Failed { tick }) => !is_needed || self.ticks > tick + FINAL_REPAIR_FAILED_TICKS,
            None => false,
        };
        if is_expired {
            self.repairs.state(partition).order = None;
            if !is_needed && open.is_some_and(|open| open.log.is_quarantined()) {
                mark!("recovery: a repaired replica returns to Raft, because no recovery followed");
                self.end_quarantine(now, partition);
            }
        }

        match &self.repairs.state(partition).order {
            _ if !is_needed => FinalRepair::Unneeded,
            Some(Order::Failed { .. }) => FinalRepair::Failed,
            Some(Order::Active { .. }) | None => FinalRepair::Pending,
        }
    }
}
