//! The disk space that discarded logs take. A partition may have some without a replica here.

use std::collections::BTreeMap;

use caudal_broker_base::ids::PartitionId;
use parking_lot::RwLock;

/// The size of each partition's discarded logs, in bytes.
#[derive(Default)]
pub struct DiscardedSizes(RwLock<BTreeMap<PartitionId, u64>>);

impl DiscardedSizes {
    pub fn set(&self, partition: PartitionId, bytes: u64) {
        if bytes == 0 {
            self.0.write().remove(&partition);
        } else {
            self.0.write().insert(partition, bytes);
        }
    }

    pub fn of(&self, partition: PartitionId) -> u64 {
        self.0.read().get(&partition).copied().unwrap_or(0)
    }

    pub fn total(&self) -> u64 {
        self.0.read().values().sum()
    }
}
