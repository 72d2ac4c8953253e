//! How much a topic stores, and which consumer groups read it.

use std::collections::BTreeSet;

use caudal_proto::{methods, v1 as wire};

use super::{Admin, GroupDescription, owned};
use crate::concurrency::concurrently;
use crate::error::{Error, ErrorKind};

/// The records of a topic, as the leaders of its partitions report them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicSize {
    /// The records in `partitions`; an upper bound with compaction or transactions.
    pub records: u64,
    /// In order. A partition whose leader does not respond is omitted.
    pub partitions: Vec<PartitionSize>,
}

/// The records of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionSize {
    /// The partition's number.
    pub partition: i32,
    /// The first offset that readers may see.
    pub log_start: i64,
    /// The first offset on the leader's disk. Lower ones are only in tiered storage.
    pub local_start: i64,
    /// The first offset that readers may not see yet.
    pub high_watermark: i64,
    /// The size to which `retention.bytes` applies: that of one replica, including tiered storage.
    pub bytes: u64,
}

/// The consumer groups that read some topics.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct TopicGroups {
    /// Sorted by name. Each has only its partitions of those topics.
    pub groups: Vec<GroupDescription>,
    /// If there are any, groups may be missing.
    pub errors: Vec<Error>,
}

impl Admin {
    /// The number and the size of a topic's records. The result has no partitions if the topic does not exist, or if the user
    /// may not describe it.
    ///
    /// # Errors
    /// The call failed.
    pub async fn topic_size(&self, topic: &str) -> Result<TopicSize, Error> {
        let request = wire::GetStatisticsRequest { topic: topic.to_owned(), ..Default::default() };
        let response = self.client().call(methods::GET_STATISTICS, request).await?;

        let mut partitions = Vec::new();
        for reported in response.partitions {
            let tiered_bytes = reported.remote.map_or(0, |remote| remote.bytes + remote.pending_bytes);
            partitions.push(PartitionSize {
                partition: reported.partition,
                log_start: reported.log_start,
                local_start: reported.local_start.max(reported.log_start),
                high_watermark: reported.high_watermark,
                bytes: reported.bytes.max(tiered_bytes),
            });
        }
        Ok(TopicSize { records: response.topics.first().map_or(0, |topic| topic.records), partitions })
    }

    /// The groups that subscribe to any of these topics or have committed offsets in them, and that the user may describe.
    ///
    /// # Errors
    /// The call failed. Coordinators that could not be reached are listed in the result.
    pub async fn groups_reading(&self, topics: &[&str]) -> Result<TopicGroups, Error> {
        let mut found = TopicGroups { groups: Vec::new(), errors: Vec::new() };
        if topics.is_empty() {
            return Ok(found);
        }
        let request = wire::ListGroupsRequest { topics: owned(topics), ..Default::default() };
        let listed = self.client().call(methods::LIST_GROUPS, request).await?;
        found.errors.extend(listed.errors.into_iter().map(Error::refused));

        // A group may read other topics too.
        let wanted: BTreeSet<&str> = topics.iter().copied().collect();
        let descriptions =
            concurrently(listed.groups.iter().map(|group| self.describe_group(&group.group_id)));
        for described in descriptions.await {
            match described {
                Ok(mut group) => {
                    group.partitions.retain(|partition| wanted.contains(partition.topic.as_str()));
                    if !group.partitions.is_empty() {
                        found.groups.push(group);
                    }
                }
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => found.errors.push(error),
            }
        }
        Ok(found)
    }
}
