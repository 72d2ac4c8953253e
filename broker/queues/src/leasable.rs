//! The records of one partition that can begin a lease, in the orders in which leases take them.

use std::collections::BTreeSet;

use crate::offset_set::OffsetSet;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Leasable {
    untried: OffsetSet<()>,
    retries: BTreeSet<i64>,
    /// The same records as `retries`.
    by_deliveries: BTreeSet<(u32, i64)>,
}

impl Leasable {
    pub(crate) fn insert(&mut self, offset: i64, deliveries: u32) {
        if deliveries == 0 {
            self.untried.insert((), offset);
        } else {
            self.retries.insert(offset);
            self.by_deliveries.insert((deliveries, offset));
        }
    }

    pub(crate) fn remove(&mut self, offset: i64, deliveries: u32) {
        if deliveries == 0 {
            self.untried.remove((), offset);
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
        self.untried.len() > 0
    }

    pub(crate) fn has_retry(&self, offset: i64) -> bool {
        self.retries.contains(&offset)
    }

    fn untried(&self) -> impl Iterator<Item = i64> {
        self.untried.iter().map(|((), offset)| offset)
    }

    pub(crate) fn oldest_first(&self) -> impl Iterator<Item = i64> {
        let mut untried = self.untried().peekable();
        let mut retries = self.retries.iter().copied().peekable();
        std::iter::from_fn(move || {
            let older_retry = retries.next_if(|retry| untried.peek().is_none_or(|first| retry < first));
            older_retry.or_else(|| untried.next())
        })
    }

    pub(crate) fn untried_first(&self) -> impl Iterator<Item = i64> {
        self.untried().chain(self.retries.iter().copied())
    }

    /// Those with the fewest deliveries lead, so that records which always fail do not keep out one that has failed once.
    pub(crate) fn retries_first(&self) -> impl Iterator<Item = i64> {
        self.by_deliveries.iter().map(|(_, offset)| *offset).chain(self.untried())
    }
}
