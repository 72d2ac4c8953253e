//! The memory budgets of one shard's state machine.

use crate::limits::{
    PARTITION_UNCOMMITTED_BYTES_MAX, QUIET_PARTITION_BYTES, SHARD_UNCOMMITTED_BYTES_MAX,
    SHARD_UNCOMMITTED_BYTES_MIN, SHARD_UNCOMMITTED_RESERVE_PART,
};

/// Only a leader reads these, so the brokers of a cluster may differ in them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShardMemory {
    /// Batches that are proposed but not committed, over all partitions.
    pub uncommitted_bytes: u64,
    /// Applied entries that leaders keep for followers that are behind, over all partitions.
    pub recent_bytes: usize,
}

impl Default for ShardMemory {
    /// The largest budgets.
    fn default() -> ShardMemory {
        ShardMemory::new(u64::MAX, usize::MAX)
    }
}

impl ShardMemory {
    /// Takes the shard's shares of the broker's memory.
    pub fn new(uncommitted_bytes: u64, recent_bytes: usize) -> ShardMemory {
        let uncommitted_bytes =
            uncommitted_bytes.clamp(SHARD_UNCOMMITTED_BYTES_MIN, SHARD_UNCOMMITTED_BYTES_MAX);
        ShardMemory { uncommitted_bytes, recent_bytes }
    }

    /// The uncommitted bytes of one partition.
    pub fn partition_bytes(&self) -> u64 {
        (self.uncommitted_bytes / 2).min(PARTITION_UNCOMMITTED_BYTES_MAX)
    }

    /// Above this many uncommitted bytes of a partition, `acks=leader` and `durability=memory` wait for the commit. So unsynced
    /// data never grows further, and no producer is rejected for it.
    pub(crate) fn early_response_bytes(&self) -> u64 {
        self.partition_bytes() / 2
    }

    /// Above this many uncommitted bytes of the shard, no sync is delayed: many partitions together must not fill its budget.
    pub(crate) fn paced_bytes(&self) -> u64 {
        if self.partition_bytes() == PARTITION_UNCOMMITTED_BYTES_MAX {
            return self.uncommitted_bytes / 4;
        }
        // A replica's own threshold, `PACED_BYTES_MAX`, would start the sync only after producers had begun to wait for it.
        self.early_response_bytes() / 2
    }

    /// Whether a batch would exceed the shard's budget, if `all` its partitions and the batch's `own` have that many bytes.
    pub(crate) fn exceeds_shard(&self, batch_bytes: u64, own: u64, all: u64) -> bool {
        let is_quiet = own + batch_bytes <= QUIET_PARTITION_BYTES;
        let reserve = if is_quiet { self.uncommitted_bytes / SHARD_UNCOMMITTED_RESERVE_PART } else { 0 };
        // Any free space admits a batch. Otherwise the small batches of other partitions could keep a large one waiting.
        all >= self.uncommitted_bytes + reserve
    }

    /// The same for the partition's budget.
    pub(crate) fn exceeds_partition(&self, batch_bytes: u64, own: u64) -> bool {
        own + self.required(batch_bytes) > self.partition_bytes()
    }

    /// The free space that a batch needs. One that is too large for a small budget may overrun it, and need not wait until it
    /// is empty.
    fn required(&self, batch_bytes: u64) -> u64 {
        batch_bytes.min(self.partition_bytes() / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::{BATCH_BYTES_CEILING, PACED_BYTES_MAX};

    #[test]
    fn partitions_that_cannot_commit_leave_a_reserve_for_the_others() {
        for memory in [ShardMemory::default(), ShardMemory::new(0, 0)] {
            let full = memory.uncommitted_bytes;
            assert!(memory.exceeds_shard(1, QUIET_PARTITION_BYTES, full));
            assert!(!memory.exceeds_shard(1 << 20, 0, full));
            assert!(memory.exceeds_shard(1, 0, full + full / SHARD_UNCOMMITTED_RESERVE_PART));
        }
    }

    #[test]
    fn the_smallest_budget_admits_the_largest_batch_once() {
        let memory = ShardMemory::new(0, 0);
        let largest = BATCH_BYTES_CEILING as u64;
        assert!(!memory.exceeds_shard(largest, 1000, 2000) && !memory.exceeds_partition(largest, 1000));
        assert!(memory.exceeds_shard(largest, 0, largest) && memory.exceeds_partition(1, largest));
    }

    #[test]
    fn a_paced_sync_begins_before_producers_wait() {
        for mebibytes in [0, 20, 127, 128, 256] {
            let memory = ShardMemory::new(mebibytes << 20, 0);
            assert!(2 * memory.paced_bytes().min(PACED_BYTES_MAX) <= memory.early_response_bytes());
        }
    }
}
