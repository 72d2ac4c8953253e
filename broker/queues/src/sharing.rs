//! How the queues of a coordinator partition share its space for open records and leases.

use caudal_broker_base::usage::{SharedBudget, Usage};

use crate::Queues;
use crate::limits::{
    EVICTION_BYTES, FIXED_BYTES_MAX, IDLE_MS, ITEM_BYTES, LEASE_TIERS, OPEN_BYTES_MAX, OPEN_BYTES_SHARED,
    OPEN_RECORDS_RESERVED, OPEN_TIERS, QUEUES_MAX,
};
use crate::queue::Queue;
use crate::window::Editor;

const COUNT: SharedBudget = SharedBudget {
    name: "queues",
    unit: "queues of a coordinator",
    advice: "at the limit, new queues are rejected; delete unused ones",
};

const DEFINITIONS: SharedBudget = SharedBudget {
    name: "queue_definition_bytes",
    unit: "bytes for the queue definitions of a coordinator",
    advice: "at the limit, new queues are rejected; delete unused ones",
};

const OPEN: SharedBudget = SharedBudget {
    name: "queue_open_bytes",
    unit: "bytes for the open queue records of a coordinator",
    advice: "at the limit, queues get fewer records at a time; find those with many leased, delayed or dead records with \
             `caudal queue list`",
};

impl Queues {
    pub fn budgets(&self) -> [Usage; 3] {
        [
            COUNT.usage(self.queues.len() as u64, QUEUES_MAX as u64),
            DEFINITIONS.usage(self.usage.fixed_bytes, FIXED_BYTES_MAX),
            OPEN.usage(self.usage.open_bytes, if self.is_fair { OPEN_TIERS[0].1 } else { OPEN_BYTES_SHARED }),
        ]
    }

    /// Whether the rules of format level 4 apply.
    pub fn is_fair(&self) -> bool {
        self.is_fair
    }

    pub(crate) fn enable_fairness(&mut self) {
        self.is_fair = true;
        for queue in self.queues.values_mut() {
            queue.ledger.is_fair = true;
            // The earlier rules did not track which records were delivered.
            queue.windows.values_mut().for_each(|window| window.untouched_from = window.next);
        }
    }

    /// While space is scarce, idle queues forget the records that they have only read ahead. They scan them again later.
    pub(crate) fn evict_idle(&mut self, active: &str) {
        for (name, queue) in &mut self.queues {
            if self.usage.open_bytes <= EVICTION_BYTES {
                return;
            }
            if name != active
                && queue.ledger.counts.ready > 0
                && self.clock_ms - queue.ledger.now_ms >= IDLE_MS
            {
                let before = queue.usage();
                queue.edit_all(|editor| editor.evict());
                if queue.usage() != before {
                    queue.last_eviction = self.last_id;
                }
                self.usage.subtract(before);
                self.usage.add(queue.usage());
            }
        }
    }

    pub(crate) fn space_of(&self, queue: &Queue) -> u64 {
        queue.space(self.usage.open_bytes)
    }
}

/// `used_bytes` is the size of the open records and leases of all queues.
impl Queue {
    /// How many more records may be open.
    pub(crate) fn space(&self, used_bytes: u64) -> u64 {
        let open = self.ledger.open_records();
        let own = u64::from(self.definition.rules.open_records_max).saturating_sub(open);
        self.shared_space(used_bytes).max(OPEN_RECORDS_RESERVED.saturating_sub(open)).min(own)
    }

    pub(crate) fn shared_space(&self, used_bytes: u64) -> u64 {
        let free = |limit: u64| limit.saturating_sub(used_bytes) / ITEM_BYTES;
        if !self.ledger.is_fair {
            return free(OPEN_BYTES_SHARED);
        }
        let own = self.ledger.open_records() + self.ledger.counts.parked_keys;
        OPEN_TIERS.iter().map(|(items, bytes)| items.saturating_sub(own).min(free(*bytes))).fold(0, u64::max)
    }

    pub(crate) fn may_lease(&self, used_bytes: u64) -> bool {
        if !self.ledger.is_fair {
            return used_bytes < OPEN_BYTES_MAX;
        }
        LEASE_TIERS.iter().any(|(own, all)| self.ledger.lease_bytes <= *own && used_bytes < *all)
    }
}

impl Editor<'_> {
    /// Notes that a scan of the offsets before `end` must not be repeated.
    pub(crate) fn touch(&mut self, end: i64) {
        if self.ledger.is_fair {
            self.window.untouched_from = self.window.untouched_from.max(end);
        }
    }

    fn evict(&mut self) {
        let untouched = self.window.open.range(self.window.untouched_from..);
        let offsets: Vec<i64> = untouched.map(|(offset, _)| *offset).collect();
        let Some(&first) = offsets.first() else { return };
        offsets.into_iter().rev().for_each(|offset| self.remove(offset));
        self.window.next = first;
        self.ledger.counts.parked_keys -= self.window.parked.len() as u64;
        self.window.parked.retain(|_, from| *from < first);
        self.ledger.counts.parked_keys += self.window.parked.len() as u64;
    }
}
