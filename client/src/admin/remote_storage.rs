//! The sizes and the upload lag of topics with tiered storage.

use std::time::Duration;

use caudal_proto::{methods, v1 as wire};

use crate::admin::Admin;
use crate::error::Error;

/// The tiered storage of a partition, as its leader reports it. Recent records are both local and remote.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionStorage {
    /// The partition's number.
    pub partition: i32,
    /// The first offset on the leader's disk.
    pub local_start: i64,
    /// The size on the leader's disk.
    pub local_bytes: u64,
    /// The first offset that has not been uploaded.
    pub remote_end: i64,
    /// The size in remote storage.
    pub remote_bytes: u64,
    /// The size of the records that wait for their upload.
    pub pending_bytes: u64,
    /// How long the oldest of them has waited.
    pub upload_lag: Duration,
    /// Whether the last attempt to use remote storage failed. The cluster's problems give the cause.
    pub failing: bool,
}

impl Admin {
    /// The partitions of a topic that use tiered storage, in order. It omits those whose leader does not respond, and is empty
    /// if the topic does not exist or the user may not describe it.
    ///
    /// # Errors
    /// The call failed.
    pub async fn tiered_storage(&self, topic: &str) -> Result<Vec<PartitionStorage>, Error> {
        let request = wire::GetStatisticsRequest { topic: topic.to_owned(), ..Default::default() };
        let partitions = self.client().call(methods::GET_STATISTICS, request).await?.partitions;
        let tiered = partitions.into_iter().filter_map(|it| {
            let remote = it.remote?;
            Some(PartitionStorage {
                partition: it.partition,
                local_start: it.local_start,
                local_bytes: it.bytes,
                remote_end: it.remote_end,
                remote_bytes: remote.bytes,
                pending_bytes: remote.pending_bytes,
                upload_lag: Duration::from_millis(remote.upload_lag_ms),
                failing: remote.failing,
            })
        });
        Ok(tiered.collect())
    }
}
