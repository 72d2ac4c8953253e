//! Where the source's partitions begin and end.

use std::collections::BTreeMap;

use caudal_kafka::messages::list_offsets;

use crate::client::{Client, Results, is_retriable, retry};
use crate::error::{Error, check};
use crate::routes::{Partition, Routed, by_topic};

const EARLIEST: i64 = -2;
const LATEST: i64 = -1;
const READ_UNCOMMITTED: i8 = 0;
pub(crate) const READ_COMMITTED: i8 = 1;

/// The bounds of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Offsets {
    /// The first offset that can be fetched.
    pub log_start: i64,
    /// The first offset of the oldest open transaction, or the high watermark.
    pub last_stable: i64,
    /// The offset after the last replicated record.
    pub high_watermark: i64,
}

impl Client {
    /// Reads the bounds of each partition. Retriable errors are returned after a few seconds.
    pub async fn offsets(&self, partitions: &[Partition]) -> Vec<Result<Offsets, Error>> {
        let partitions: Vec<&Partition> = partitions.iter().collect();
        let request = |address, routed, _| self.clone().offsets_on(address, routed);
        retry(|| self.on_leaders(&partitions, request), |results| results.iter().any(is_retriable)).await
    }

    /// The timestamp of each partition's first record at or after a time, in milliseconds since the epoch.
    pub async fn next_timestamps(
        &self,
        partitions: &[Partition],
        time_ms: i64,
    ) -> Vec<Result<Option<i64>, Error>> {
        let partitions: Vec<&Partition> = partitions.iter().collect();
        let request = |address, routed, _| self.clone().timestamps_on(address, routed, time_ms.max(0));
        retry(|| self.on_leaders(&partitions, request), |results| results.iter().any(is_retriable)).await
    }

    async fn timestamps_on(self, address: String, routed: Vec<Routed>, time_ms: i64) -> Results<Option<i64>> {
        let found = self.list(&address, &routed, time_ms, READ_UNCOMMITTED).await?;
        Ok(found.into_iter().map(|found| Ok(Some(found?.timestamp).filter(|ms| *ms >= time_ms))).collect())
    }

    async fn offsets_on(self, address: String, routed: Vec<Routed>) -> Results<Offsets> {
        // All three only grow, so reading them in this order keeps them in order.
        let starts = self.list(&address, &routed, EARLIEST, READ_UNCOMMITTED).await?;
        let stable = self.list(&address, &routed, LATEST, READ_COMMITTED).await?;
        let ends = self.list(&address, &routed, LATEST, READ_UNCOMMITTED).await?;
        let offsets = starts.into_iter().zip(stable).zip(ends).map(|((start, stable), end)| {
            Ok(Offsets { log_start: start?.offset, last_stable: stable?.offset, high_watermark: end?.offset })
        });
        Ok(offsets.collect())
    }

    async fn list(
        &self,
        address: &str,
        routed: &[Routed],
        timestamp: i64,
        isolation: i8,
    ) -> Results<list_offsets::PartitionResult> {
        let entry = |one: &Routed| list_offsets::Partition {
            partition_index: one.partition.index,
            current_leader_epoch: one.leader_epoch,
            timestamp,
        };
        let topics = by_topic(routed).map(|(first, run)| list_offsets::Topic {
            name: first.topic.as_str().into(),
            partitions: run.iter().map(entry).collect(),
        });
        let topics = topics.collect();
        let request =
            list_offsets::Request { replica_id: -1, isolation_level: isolation, topics, timeout_ms: 0 };
        let response = self.call(address, &request).await?;
        let mut results = BTreeMap::new();
        for topic in &response.topics {
            results.extend(topic.partitions.iter().map(|one| ((&*topic.name, one.partition_index), one)));
        }
        let offsets = routed.iter().map(|Routed { partition, .. }| {
            let omitted = || Error::Omitted { subject: format!("the offsets of {partition}") };
            let result = results.get(&(partition.topic.as_str(), partition.index)).ok_or_else(omitted)?;
            check(result.error_code, partition)?;
            // Only a search by time may find nothing.
            if result.offset < 0 && timestamp < 0 { Err(omitted()) } else { Ok((*result).clone()) }
        });
        Ok(offsets.collect())
    }
}
