//! The heads at which reads have begun.
//!
//! Any head that covers an offset leads to it. If reads always began at the newest, each upload would interrupt them, and a fetch
//! that does not wait for downloads might never find the newest header cached.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_log::{Epoch, Head};
use parking_lot::Mutex;

use super::limits::ROOTS_MAX;

/// By their ends.
#[derive(Default)]
pub(super) struct Roots(Mutex<BTreeMap<(PartitionId, Epoch, Offset), Head>>);

impl Roots {
    /// The oldest known head of the current epoch that ends after an offset. Retention keeps it as long as the offset.
    pub(super) fn covering(&self, partition: PartitionId, current: &Head, offset: Offset) -> Head {
        let (mut roots, key) = (self.0.lock(), |end| (partition, current.link.object.epoch, end));
        if let Some((_, head)) = roots.range(key(offset.plus(1))..=key(Offset(i64::MAX))).next() {
            return *head;
        }
        if roots.len() >= ROOTS_MAX {
            roots.clear();
        }
        *roots.entry(key(current.link.end)).or_insert(*current)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_head_serves_its_offsets_until_the_epoch_changes() {
        let roots = Roots::default();
        let root = |(revision, end, offset)| {
            let mut head = Head::default();
            (head.link.object.epoch.revision, head.link.end) = (revision, Offset(end));
            roots.covering(PartitionId::CONTROL, &head, Offset(offset)).link.end.0
        };
        assert_eq!([(0, 10, 0), (0, 20, 10), (0, 30, 9), (1, 40, 9)].map(root), [10, 20, 10, 40]);
    }
}
