//! Holds back the scans in which a filter has skipped every record. Otherwise each batch of a topic would cost a replicated
//! command for each of its queues.

use std::collections::BTreeMap;

use caudal_broker_queues::{Partition, Scan, WantedScan};

/// By partition and start of a wanted scan: the offset up to which the log has no record for the queue.
#[derive(Default)]
pub(super) struct Skipped(BTreeMap<(Partition, i64), i64>);

impl Skipped {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Where to continue reading for a scan.
    pub(super) fn next(&self, wanted: &WantedScan) -> i64 {
        self.0.get(&(wanted.partition, wanted.from)).copied().unwrap_or(wanted.from)
    }

    /// Takes a scan that began at [`Skipped::next`]. Returns a scan from the wanted offset, unless it can wait.
    pub(super) fn merge(&mut self, wanted: &WantedScan, mut scan: Scan) -> Option<Scan> {
        let WantedScan { partition, from, .. } = *wanted;
        if scan.steps.is_empty() && !scan.removed {
            self.0.insert((partition, from), scan.to);
            return None;
        }
        self.0.remove(&(partition, from));
        if scan.removed && from < scan.from {
            // The skipped records must not count as lost. The next scan finds the removal again.
            return Some(Scan { partition, from, to: scan.from, ..Scan::default() });
        }
        if let Some(step) = scan.steps.first_mut() {
            *step += scan.from.abs_diff(from);
        }
        Some(Scan { from, ..scan })
    }

    pub(super) fn take(&mut self) -> impl Iterator<Item = Scan> + use<> {
        let scan = |((partition, from), to)| Scan { partition, from, to, ..Scan::default() };
        std::mem::take(&mut self.0).into_iter().map(scan)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipped_offsets_join_the_next_scan_but_never_count_as_removed() {
        let (mut skipped, wanted) = (Skipped::default(), WantedScan { from: 5, ..Default::default() });
        let scan = |from, to, steps: &[u64]| Scan { from, to, steps: steps.to_vec(), ..Scan::default() };
        let removal = Scan { removed: true, ..scan(9, 20, &[]) };
        for (last, merged) in [(scan(9, 20, &[1, 2]), scan(5, 20, &[5, 2])), (removal, scan(5, 9, &[]))] {
            assert_eq!(skipped.merge(&wanted, scan(5, 7, &[])), None);
            assert_eq!(skipped.merge(&wanted, scan(7, 9, &[])), None);
            assert_eq!(skipped.next(&wanted), 9);
            assert_eq!(skipped.next(&WantedScan { from: 2, ..wanted }), 2);
            assert_eq!(skipped.merge(&wanted, last), Some(merged));
            assert!(skipped.is_empty());
        }
    }
}
