//! The topics in the remote store of tiered storage.

use std::collections::BTreeMap;

use caudal_proto::{methods, v1 as wire};

use crate::admin::Admin;
use crate::error::Error;

/// The contents of a remote store.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemoteTopics {
    /// The store's URL, or its path on the broker.
    pub url: String,
    /// Sorted by name. Topics of different clusters may have the same name.
    pub topics: Vec<RemoteTopic>,
}

/// A topic in a remote store.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemoteTopic {
    /// Its name.
    pub name: String,
    /// Its topic id.
    pub id: String,
    /// The number of its partitions.
    pub partitions: i32,
    /// `local`, `deleting` or `taken-over` if this cluster has or had it; otherwise `in-use`, `recoverable` or `unknown`.
    pub state: String,
    /// Identifies its cluster in the store.
    pub store_id: Option<String>,
    /// When that cluster was last active, in milliseconds since the epoch.
    pub last_active_ms: Option<i64>,
    /// When its description was written.
    pub updated_ms: Option<i64>,
    /// Which file of the topic or its cluster is unreadable.
    pub problem: Option<String>,
}

/// The options of [`Admin::recover_remote_topic`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemoteRecovery {
    /// By default, the topic's previous name.
    pub name: Option<String>,
    /// By default, its previous replication factor, as far as the cluster has brokers.
    pub replicas: Option<i32>,
    /// Settings that replace its previous ones.
    pub configs: BTreeMap<String, String>,
    /// Takes the topic even if its cluster may be running. That cluster can never upload it again.
    pub force: bool,
    /// Checks the request without changing anything.
    pub validate_only: bool,
}

/// A topic that was taken over from a remote store.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveredTopic {
    /// Its name in this cluster.
    pub name: String,
    /// The number of its partitions.
    pub partitions: i32,
    /// Its replication factor.
    pub replicas: i32,
    /// The cluster already had it, and nothing was changed.
    pub existed: bool,
}

/// The part of a partition that is in the remote store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemoteOffsets {
    /// The first offset.
    pub start: i64,
    /// The first offset that has not been uploaded.
    pub end: i64,
    /// The end when the partition was last recovered; 0 if it never was.
    pub recovered_end: i64,
}

/// The result of [`Admin::verify_remote_partition`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemoteVerification {
    /// The offsets that were checked.
    pub offsets: RemoteOffsets,
    /// The number of objects.
    pub objects: u64,
    /// Their size.
    pub bytes: u64,
    /// What is missing or damaged, with the first and last offset if records are concerned.
    pub damage: Vec<(String, Option<(i64, i64)>)>,
}

/// The result of [`Admin::preview_remote_partition`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemotePreview {
    /// The offsets that a recovery would adopt. Objects, bytes and damage are counted only by a verification.
    pub contents: RemoteVerification,
    /// Retention would delete the records below this offset at once.
    pub retained_start: i64,
    /// Why a recovery could not open the partition.
    pub problem: Option<String>,
}

impl RemoteVerification {
    fn add(&mut self, objects: u64, bytes: u64, damage: Vec<wire::RemoteDamage>) {
        self.objects += objects;
        self.bytes += bytes;
        for wire::RemoteDamage { message, offsets } in damage {
            self.damage.push((message, offsets.map(|range| (range.first_offset, range.last_offset))));
        }
    }
}

/// How much [`Admin::preview_remote_partition`] reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PreviewDepth {
    /// Only enough to find the offsets.
    Offsets,
    /// A broker also downloads and checks the objects.
    Objects,
}

impl Admin {
    /// The topics in the remote store, including those of other clusters.
    ///
    /// # Errors
    /// `Busy` if the store is unavailable.
    pub async fn list_remote_topics(&self) -> Result<RemoteTopics, Error> {
        let response =
            self.client().call(methods::LIST_REMOTE_TOPICS, wire::ListRemoteTopicsRequest {}).await?;
        let topics = response.topics.into_iter().map(|topic| RemoteTopic {
            name: topic.name,
            id: topic.id,
            partitions: topic.partitions,
            state: topic.state,
            store_id: Some(topic.store_id).filter(|id| !id.is_empty()),
            last_active_ms: topic.last_active_ms,
            updated_ms: topic.updated_ms,
            problem: Some(topic.problem).filter(|problem| !problem.is_empty()),
        });
        Ok(RemoteTopics { url: response.url, topics: topics.collect() })
    }

    /// Takes over the topic with this id from a lost cluster, without copying it. It may be repeated. A partition is readable
    /// once [`Admin::remote_offsets`] succeeds. It reserves that cluster's schema ids, but imports no schemas: see
    /// [`SchemaRegistry::remote_export`](crate::SchemaRegistry::remote_export).
    ///
    /// # Errors
    /// `Invalid` if the store lacks the topic or its cluster may be running; otherwise as for creating a topic.
    pub async fn recover_remote_topic(
        &self,
        id: &str,
        options: RemoteRecovery,
    ) -> Result<RecoveredTopic, Error> {
        let RemoteRecovery { name, replicas, configs, force, validate_only } = options;
        let (id, configs) = (id.to_owned(), configs.into_iter().collect());
        let request = wire::RecoverRemoteTopicRequest { id, name, replicas, configs, force, validate_only };
        let wire::RecoverRemoteTopicResponse { name, partitions, replicas, existed } =
            self.client().call(methods::RECOVER_REMOTE_TOPIC, request).await?;
        Ok(RecoveredTopic { name, partitions, replicas, existed })
    }

    /// Which offsets of a partition are in the remote store.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if the topic is not tiered; `Busy` if the partition has no leader.
    pub async fn remote_offsets(&self, topic: &str, partition: i32) -> Result<RemoteOffsets, Error> {
        let request = wire::VerifyRemotePartitionRequest { topic: topic.to_owned(), partition, cursor: None };
        Ok(offsets(&self.client().call(methods::VERIFY_REMOTE_PARTITION, request).await?))
    }

    /// Makes the partition's leader download and check all of its objects.
    ///
    /// # Errors
    /// As [`Admin::remote_offsets`], and `Busy` if the store is unavailable.
    pub async fn verify_remote_partition(
        &self,
        topic: &str,
        partition: i32,
    ) -> Result<RemoteVerification, Error> {
        let (mut result, mut cursor) = (RemoteVerification::default(), Some(0));
        while cursor.is_some() {
            let request = wire::VerifyRemotePartitionRequest { topic: topic.to_owned(), partition, cursor };
            let page = self.client().call(methods::VERIFY_REMOTE_PARTITION, request).await?;
            (result.offsets, cursor) = (offsets(&page), page.cursor);
            result.add(page.objects, page.bytes, page.damage);
        }
        Ok(result)
    }

    /// What a recovery of the topic with this id would find in one partition, if `configs` replaced its settings.
    /// It only reads the store, so the topic's cluster may be running.
    ///
    /// # Errors
    /// `Invalid` if the store lacks the partition; `Busy` if it is unavailable.
    pub async fn preview_remote_partition(
        &self,
        id: &str,
        partition: i32,
        configs: &BTreeMap<String, String>,
        depth: PreviewDepth,
    ) -> Result<RemotePreview, Error> {
        let call = |cursor| {
            let (id, configs) = (id.to_owned(), configs.clone().into_iter().collect());
            let request = wire::InspectRemotePartitionRequest { id, partition, configs, cursor };
            self.client().call(methods::INSPECT_REMOTE_PARTITION, request)
        };
        let (mut page, mut contents) = (call(String::new()).await?, RemoteVerification::default());
        contents.offsets = RemoteOffsets { start: page.log_start, end: page.end_offset, recovered_end: 0 };
        let retained_start = page.retained_start;
        while depth == PreviewDepth::Objects && !page.cursor.is_empty() {
            page = call(page.cursor).await?;
            contents.add(page.objects, page.bytes, std::mem::take(&mut page.damage));
        }
        let problem = Some(page.problem).filter(|problem| !problem.is_empty());
        Ok(RemotePreview { contents, retained_start, problem })
    }
}

fn offsets(response: &wire::VerifyRemotePartitionResponse) -> RemoteOffsets {
    RemoteOffsets {
        start: response.log_start,
        end: response.end_offset,
        recovered_end: response.recovered_end,
    }
}
