//! Saves a search that visits partitions in turn from spending a round trip on each.

use caudal_broker_queues::{Partition, Rules};
use tokio::time::timeout;

use crate::QueueContext;
use crate::chunks::Read;
use crate::limits::{READ_AHEAD_PARTITIONS, READ_AHEAD_WAIT, READ_BYTES};

impl QueueContext {
    /// Caches the first records from each of these offsets, with one fetch. What this misses, the search reads itself.
    pub(crate) async fn read_ahead(&self, rules: &Rules, mut starts: Vec<(Partition, i64)>) {
        starts.sort_unstable();
        starts.dedup();
        starts.truncate(READ_AHEAD_PARTITIONS);
        if starts.len() < 2 {
            return;
        }

        let bytes = READ_BYTES / starts.len();
        let reads: Vec<_> =
            starts.into_iter().map(|(partition, from)| Read { partition, from, bytes }).collect();
        drop(timeout(READ_AHEAD_WAIT, self.chunks(rules, &reads)).await);
    }
}
