//! The lag of readers that store their offsets outside a consumer group.

use super::Admin;
use crate::consumer::Isolation;
use crate::error::Error;
use crate::offsets;
use crate::topic::EachPartition;

impl Admin {
    /// The number of records from an offset to the end of its partition. `from` has one offset for each partition.
    ///
    /// Deleted records, and offsets that a recovery has skipped, are not counted. The result is an upper bound with compaction or
    /// transactions.
    ///
    /// # Errors
    /// See [`Admin::list_offsets`].
    pub async fn count_records(
        &self,
        topic: &str,
        from: &[(i32, i64)],
        isolation: Isolation,
    ) -> Result<EachPartition<u64>, Error> {
        offsets::count_records(self.client(), topic, from, isolation).await
    }
}
