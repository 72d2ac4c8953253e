//! Chooses the writes that the journal takes. Each is written twice, so when bandwidth is scarce, the largest ones are better
//! synced directly.

use std::collections::BTreeSet;

use caudal_broker_base::ids::PartitionId;

use crate::SyncFile;
use crate::limits::{JOURNAL_BLOCK_BYTES_MAX, JOURNAL_TINY_WRITE_BYTES};

/// Returns the segments whose copies go into the next block, and the partitions of the others.
pub(super) fn admit(
    mut offered: Vec<&SyncFile>,
    journal_device: Option<u64>,
    budget: u64,
) -> (Vec<&SyncFile>, BTreeSet<PartitionId>) {
    let budget = budget.min(JOURNAL_BLOCK_BYTES_MAX);
    if offered.iter().map(|segment| copy_bytes(segment)).sum::<u64>() > budget {
        offered.sort_by_key(|segment| copy_bytes(segment));
    }
    let mut declined = BTreeSet::new();
    let mut block_bytes = 0;
    offered.retain(|segment| {
        let bytes = copy_bytes(segment);
        let limit = if bytes <= JOURNAL_TINY_WRITE_BYTES { JOURNAL_BLOCK_BYTES_MAX } else { budget };
        // Another device may be missing when the journal is replayed.
        let is_admitted = segment.file.device() == journal_device && block_bytes + bytes <= limit;
        if is_admitted {
            block_bytes += bytes;
        } else {
            declined.insert(segment.partition);
        }
        is_admitted
    });
    (offered, declined)
}

fn copy_bytes(segment: &SyncFile) -> u64 {
    segment.copy.as_ref().map_or(0, |copy| copy.bytes.len() as u64)
}
