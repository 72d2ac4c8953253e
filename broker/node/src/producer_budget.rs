//! Keeps the producer ids of a shard's partitions within its part of `max_producer_ids`.
//!
//! Only the partitions with the most producers are affected. They forget idle ones first. Forgetting a recent one could duplicate
//! its batch, so at the limit new producers wait instead.

use caudal_broker_base::ids::{Index, PartitionId};
use caudal_broker_base::usage::{SharedBudget, Usage};

use super::Node;
use crate::event::Now;
use crate::limits::{MARKER_REMEMBERED_MS, PRODUCERS_EXPIRED_AT_ONCE, PRODUCERS_RESERVED};

const BUDGET: SharedBudget = SharedBudget {
    name: "producer_ids",
    unit: "producer ids in the partitions of a shard",
    advice: "at the limit, new producers of the fullest partitions wait; reuse producers and transactional ids, or raise \
             max_producer_ids",
};

impl Node {
    /// To be called once a second. Returns the producers that each log must forget too.
    pub fn expire_producers(&mut self, now: Now) -> Vec<(PartitionId, Vec<(Index, i64)>)> {
        let limit = self.producer_limit();
        let tables = self.partitions.iter_mut().filter_map(|(id, it)| Some((*id, it.producer_table()?)));
        let mut tables: Vec<_> = tables.collect();
        // Idle producers alone stay below the threshold of the warning.
        let share = fair_share(tables.iter().map(|(_, table)| table.len()).collect(), limit / 4 * 3);
        let (mut all, mut left) = (Vec::new(), PRODUCERS_EXPIRED_AT_ONCE);
        for (id, table) in &mut tables {
            let expired = table.expire_idle(now.ago(MARKER_REMEMBERED_MS), share, left);
            left -= expired.len();
            all.extend((!expired.is_empty()).then_some((*id, expired)));
        }
        let share = fair_share(tables.iter().map(|(_, table)| table.len()).collect(), limit);
        tables.iter_mut().for_each(|(_, table)| table.limit_new(share, now.latest_ms));
        all
    }

    pub(super) fn producer_usage(&self, used: u64) -> Usage {
        BUDGET.usage(used, self.producer_limit() as u64)
    }

    fn producer_limit(&self) -> usize {
        self.options.budgets.producer_ids / self.options.shards.max(1) as usize
    }
}

/// The size to which the largest tables must shrink so that all fit into `total`.
fn fair_share(mut sizes: Vec<usize>, mut total: usize) -> usize {
    sizes.sort_unstable();
    for (position, size) in sizes.iter().enumerate() {
        let share = total / (sizes.len() - position);
        if *size > share {
            return share.max(PRODUCERS_RESERVED);
        }
        total -= size;
    }
    usize::MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_tables_share_what_the_others_leave() {
        let shares = [6200, 6199, 1200, 10].map(|total| fair_share(vec![5000, 0, 200, 1000], total));
        assert_eq!(shares, [usize::MAX, 4999, 500, PRODUCERS_RESERVED]);
    }
}
