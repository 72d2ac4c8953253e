//! A replica's part in the recovery that gives up missing entries (ADR 101).
//!
//! 1. it reports what its repair waits for;
//! 2. the controller *holds* it out of Raft, so that no election overtakes the recovery;
//! 3. the command gives one log to a successor, which alone may write loss entries, and only before it has ever led.

use std::collections::BTreeSet;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::mark;
use caudal_broker_log::{Log, PartitionMeta};
use caudal_broker_node::{LogEvent, Now, RepairStatus};

use super::verdict::Wait;
use crate::Shard;
use crate::limits::RECOVERY_HOLD_TICKS;

impl Shard {
    /// Whether a recovery has given this log to the replica here, and no other replica can have received any of it yet.
    pub(super) fn may_give_up(&self, partition: PartitionId, meta: &PartitionMeta, log: &Log) -> bool {
        let has_not_led = self.node.successor_term(partition).is_some_and(|term| log.last().1 < term);
        has_not_led && meta.is_alone() && !partition.topic.holds_state()
    }

    /// Handles the controller's order, which it repeats until the recovery can proceed. A healthy replica with a leader ignores it.
    pub(crate) fn hold_for_recovery(&mut self, now: Now, partition: PartitionId, has_leader: bool) {
        let is_reopening = self.repairs.is_reopening(partition);
        let state = self.repairs.state(partition);
        if let Some(tick) = &mut state.held {
            *tick = self.ticks;
            return;
        }
        let open = self.logs.get(&partition).filter(|open| !is_reopening && !open.log.has_lost_end());
        let Some(open) = open.filter(|open| open.log.is_damaged() || !has_leader) else { return };

        mark!("recovery: a replica is held");
        tracing::warn!(%partition, topic = %open.topic, "the replica stops for a recovery");
        state.held = Some(self.ticks);
        self.begin_quarantine(now, partition);
    }

    /// Called once a second, before the replicas report to the controller: ends old holds, and updates the reports.
    pub(super) fn report_repairs(&mut self, now: Now, damaged: &BTreeSet<PartitionId>) {
        let mut partitions = self.repairs.matching(|state| state.held.is_some() || state.has_status);
        partitions.extend(damaged);
        for partition in partitions {
            let is_expired = |tick: &mut u64| self.ticks > *tick + RECOVERY_HOLD_TICKS;
            let state = self.repairs.state(partition);
            if state.reopening.is_none() && state.held.take_if(is_expired).is_some() {
                mark!("recovery: a hold ends, because no recovery followed");
                self.end_quarantine(now, partition);
            }

            let log = self.logs.get(&partition).map(|open| &open.log);
            let state = self.repairs.state(partition);
            let is_damaged = state.reopening.is_some() || log.is_some_and(Log::is_damaged);
            let reason = state.wait.map(|wait| wait.reason);
            let status = RepairStatus {
                has_damage: is_damaged && !partition.topic.holds_state(),
                lacks_entries: reason.is_some_and(|reason| reason != Wait::Uncommitted),
                is_held: state.held.is_some(),
            };
            state.has_status = status != RepairStatus::default();
            self.log_event(now, partition, LogEvent::RepairStatus(status));
        }
    }
}
