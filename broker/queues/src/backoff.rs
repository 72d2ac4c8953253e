//! How long a record waits after a failed delivery.

use crate::limits::{CLOCK_STEP_MS, LEASE_RECORDS_MAX};
use crate::window::State;
use crate::{Action, Outcome, Queues, Request, Rules};

impl Rules {
    /// With `grows_from_zero`, a minimum of 0 gives 0, 100, 200, 400 ms and so on.
    pub(crate) fn backoff_ms(&self, deliveries: u32, grows_from_zero: bool) -> u32 {
        let doubled = match (self.backoff_min_ms, deliveries) {
            (0, 2..) if grows_from_zero => CLOCK_STEP_MS << (deliveries - 2).min(31),
            (min_ms, _) => u64::from(min_ms) << deliveries.saturating_sub(1).min(31),
        };
        doubled.min(self.backoff_max_ms.into()) as u32
    }
}

impl Queues {
    /// Below format level 4, replicas keep a backoff of 0 at 0. So the leader writes the delays into a request's releases.
    pub fn add_delays(&self, request: &mut Request) {
        let Some(Action::Exchange(exchange)) = &mut request.action else { return };
        let Some(queue) = self.queues.get(&request.queue) else { return };
        let rules = &queue.definition.rules;
        if rules.backoff_min_ms > 0 || rules.backoff_max_ms == 0 {
            return;
        }
        let visits = (LEASE_RECORDS_MAX as usize).div_ceil(exchange.settlements.len().max(1));
        for settlement in &mut exchange.settlements {
            if (settlement.outcome(), settlement.duration_ms) == (Outcome::Release, None)
                && settlement.span.first <= settlement.span.last
                && let Some(window) = queue.windows.get(&settlement.partition)
            {
                let records = window.open.range(settlement.span.first..=settlement.span.last).take(visits);
                let leased = records.filter(|(_, record)| matches!(record.state, State::Leased { .. }));
                settlement.duration_ms = leased.map(|(_, it)| rules.backoff_ms(it.deliveries, true)).min();
            }
        }
    }
}
