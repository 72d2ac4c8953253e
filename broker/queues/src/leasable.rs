//! The records of one partition that can begin a lease, in the orders in which leases take them.

use std::collections::BTreeSet;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Leasable {
    untried: BTreeSet<i64>,
    retries: BTreeSet<i64>,
    /// The same records as `retries`.
    by_deliveries: BTreeSet<(u32, i64)>,
}

impl Leasable {
    pub(crate) fn insert(&mut self, offset: i64, deliveries: u32) {
        if deliveries == 0 {
            self.untried.insert(offset);
        } else {
            self.retries.insert(offset);
            self.by_deliveries.insert((deliveries, offset));
        }
    }

    pub(crate) fn remove(&mut self, offset: i64, deliveries: u32) {
        if deliveries == 0 {
            self.untried.remove(&offset);
        } else {
            self.retries.remove(&offset);
            self.by_deliveries.remove(&(deliveries, offset));
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.untried.len() + self.retries.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn has_untried(&self) -> bool {
        !self.untried.is_empty()
    }

    pub(crate) fn has_retry(&self, offset: i64) -> bool {
        self.retries.contains(&offset)
    }

    pub(crate) fn oldest_first(&self) -> impl Iterator<Item = &i64> {
        self.untried.union(&self.retries)
    }

    pub(crate) fn untried_first(&self) -> impl Iterator<Item = &i64> {
        self.untried.iter().chain(&self.retries)
    }

    /// Those with the fewest deliveries lead, so that records which always fail do not keep out one that has failed once.
    pub(crate) fn retries_first(&self) -> impl Iterator<Item = &i64> {
        self.by_deliveries.iter().map(|(_, offset)| offset).chain(&self.untried)
    }
}
