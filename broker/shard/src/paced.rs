//! Syncs the logs of paced topics together, one set at a time, and apart from the direct syncs of other topics: their large syncs
//! must not hold up synced topics.

use caudal_broker_log::Round;
use caudal_broker_node::Now;

use super::direct_syncs::{DirectSync, Stage};
use super::{OpenLog, Shard};

impl OpenLog {
    /// Whether entries wait for a truncation, the next segment, or room.
    pub(super) fn has_unwritten(&self) -> bool {
        self.log.written() < self.log.last().0
    }

    /// Whether the log's work can wait, because the state machine has yet to ask for the sync of its entries.
    pub(super) fn waits_for_pace(&self) -> bool {
        (self.sync_to..self.log.written()).contains(&self.log.synced()) && !self.has_unwritten()
    }
}

impl Shard {
    /// The next paced sync, after [`Shard::take_round`]; `None` while another one runs, or if none is due.
    pub fn take_paced_sync(&mut self, now: Now) -> Option<DirectSync> {
        if self.direct_syncs.paced.is_some() {
            return None;
        }
        let mut plans = Vec::new();
        for partition in std::mem::take(&mut self.paced_due).iter() {
            let Some(open) = self.logs.get_mut(&partition) else { continue };
            let in_round = self.in_flight.as_ref().is_some_and(|round| round.logs.contains(&partition));
            if in_round || !matches!(open.stage, Stage::Idle) {
                self.paced_due.insert(partition);
                continue;
            }
            let mut plan = Round::default();
            open.log.plan(now.wall_ms, &mut plan);
            if !plan.is_empty() {
                plans.push((partition, plan));
            }
        }
        if plans.is_empty() {
            return None;
        }
        let (number, sync) = self.begin_direct_sync(plans);
        self.direct_syncs.paced = Some(number);
        Some(sync)
    }
}
