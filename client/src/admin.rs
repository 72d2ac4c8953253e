//! Administration: topics, partitions, configuration, offsets, brokers, consumer groups, users, rules.
//!
//! Any broker accepts topic calls, and forwards them. Offsets are requested from the leader of each partition.

mod annotations;
mod balancer;
mod cluster;
mod committed_ends;
mod credentials;
mod export;
mod format_level;
mod forwarding;
mod group_state;
mod group_wire;
mod groups;
mod import;
mod losses;
mod move_rate;
mod named_enum;
mod nodes;
mod options;
mod placement;
mod queue_delays;
mod queue_state;
mod queue_wire;
mod queues;
mod record_counts;
mod recovery;
mod redrive;
mod remote;
mod remote_storage;
mod replication;
mod rules;
pub(crate) mod schemas;
mod security;
mod topic_builder;
mod topic_use;
mod transactions;
mod users;

use std::collections::BTreeMap;

use caudal_proto::{methods, v1 as wire};

pub use balancer::{
    BalancerChange, BalancerMode, BalancerMove, BalancerNode, BalancerState, BalancerStatus, BalancerWait,
};
pub use cluster::{ClusterDescription, NodeScrub, NodeState, Problem, ProblemReport};
pub use committed_ends::CommittedEnds;
pub use credentials::Credential;
pub use export::{ExportedBatches, TopicExport};
pub use format_level::FormatLevel;
pub use group_state::{
    CommittedOffset, DeletedGroup, GroupDescription, GroupExplanation, GroupKind, GroupList, GroupMember,
    GroupPartition, GroupState, GroupSummary, SeekTo, SoughtPartition, TopicPartitions,
};
pub use import::{IMPORT_SOURCE, ImportedLog, RejectedOffset, TopicImport};
pub use losses::{HiddenTransaction, PartitionLosses};
pub use move_rate::NodeMoveRate;
pub use nodes::{Demotion, Removal};
pub use options::{GrowthOptions, MoveOptions, RunMode};
pub use placement::{MoveReason, PartitionScope, PartitionState, Pin, PinScope, ReplicaState};
pub use queue_delays::{WaitingJob, WaitingJobs};
pub use queue_state::{
    Queue, QueueCounts, QueueDescription, QueueFinding, QueueForwarding, QueueHolder, QueueList, QueueOffset,
    QueueOwner, QueuePartition, QueuePosition, QueueReport, QueueTopic, QueueTotals,
};
pub use queues::{QueueAlteration, QueueBuilder};
pub use recovery::{Recovery, ReplicaCondition, ReplicaRemains};
pub use redrive::{DeadLetter, Discarded, RedriveBuilder, Redriven};
pub use remote::{
    PreviewDepth, RecoveredTopic, RemoteOffsets, RemotePreview, RemoteRecovery, RemoteTopic, RemoteTopics,
    RemoteVerification,
};
pub use remote_storage::PartitionStorage;
pub use replication::{ReplicaMove, Replication, ReplicationProgress};
pub use rules::{AccessExplanation, AlteredRules, Operation, Resource, Rule};
pub use security::{BrokerSecurity, SaslPlaintext, ToleratedClient};
pub use topic_builder::TopicBuilder;
pub use topic_use::{PartitionSize, TopicGroups, TopicSize};
pub use transactions::{TransactionDescription, TransactionList, TransactionState};
pub use users::{Quota, User, UserBuilder, UserKey};

use crate::client::Client;
use crate::consumer::Isolation;
use crate::error::Error;
use crate::offsets;
use crate::topic::{
    ConfigChange, CreateOptions, CreatedTopic, DeletedTopic, Each, EachPartition, ListedOffset, NewTopic,
    OffsetSpec, TopicAlteration, TopicDescription, TopicSummary, TrimBefore, TrimmedPartition,
};
use crate::topic_wire as convert;

/// Topics, partitions, configuration, offsets, brokers, consumer groups, queues, users, ACLs. Cheap to clone.
///
/// Methods for several topics return one result for each topic. The outer error means that the entire call failed.
#[derive(Debug, Clone)]
pub struct Admin {
    client: Client,
}

impl Admin {
    pub(crate) fn new(client: Client) -> Self {
        Admin { client }
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Describes a topic to create: set what differs from the defaults, then call [`TopicBuilder::create`].
    ///
    /// ```no_run
    /// # async fn run(client: caudal_client::Client) -> Result<(), caudal_client::Error> {
    /// client.admin().new_topic("orders").partitions(12).config("retention.ms", "-1").create().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn new_topic(&self, name: impl Into<String>) -> TopicBuilder {
        TopicBuilder::new(self.clone(), NewTopic::new(name))
    }

    /// Creates one topic.
    ///
    /// # Errors
    /// `Exists`, `Invalid` or `Unsupported`, as the broker decides; `UnknownOutcome` if the broker was lost during the call.
    pub async fn create_topic(&self, topic: NewTopic) -> Result<CreatedTopic, Error> {
        one(self.create_topics(vec![topic], CreateOptions::default()).await?)
    }

    /// Creates topics. Each can fail on its own.
    ///
    /// # Errors
    /// Outer: the entire call failed. Inner: see [`Admin::create_topic`].
    pub async fn create_topics(
        &self,
        topics_new: Vec<NewTopic>,
        options: CreateOptions,
    ) -> Result<Each<CreatedTopic>, Error> {
        let request = wire::CreateTopicsRequest {
            topics: topics_new.into_iter().map(convert::new_topic).collect(),
            validate_only: options.validate_only,
            if_not_exists: options.if_not_exists,
        };
        let call = self.client.call_idempotent_if(options.if_not_exists, methods::CREATE_TOPICS, request);
        let created = |result| convert::created(result, options.validate_only);
        Ok(call.await?.results.into_iter().map(created).collect())
    }

    /// Deletes topics. Each can fail on its own. With [`RunMode::ValidateOnly`], returns what would be deleted.
    ///
    /// # Errors
    /// Inner: `NotFound`, `Invalid`. Outer: the entire call failed.
    pub async fn delete_topics(
        &self,
        names: &[&str],
        mode: impl Into<RunMode>,
    ) -> Result<Each<DeletedTopic>, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let request = wire::DeleteTopicsRequest { names: owned(names), validate_only };
        let call = self.client.call(methods::DELETE_TOPICS, request);
        Ok(call.await?.results.into_iter().map(convert::deleted).collect())
    }

    /// All topics by name; with `internal`, also the brokers' own topics.
    ///
    /// # Errors
    /// The call failed.
    pub async fn list_topics(&self, internal: bool) -> Result<Vec<TopicSummary>, Error> {
        let request = wire::ListTopicsRequest { internal };
        let call = self.client.call(methods::LIST_TOPICS, request);
        call.await?.topics.into_iter().map(convert::summary).collect()
    }

    /// Everything about these topics.
    ///
    /// # Errors
    /// Inner: `NotFound`. Outer: the entire call failed.
    pub async fn describe_topics(&self, names: &[&str]) -> Result<Each<TopicDescription>, Error> {
        let request = wire::DescribeTopicsRequest { names: owned(names) };
        let response = self.client.call(methods::DESCRIBE_TOPICS, request).await?;
        Ok(response.topics.into_iter().map(convert::description).collect())
    }

    /// Changes the configuration of topics, and returns the changes. With [`RunMode::ValidateOnly`], returns what would change.
    ///
    /// # Errors
    /// Inner: `NotFound`, `Invalid`, `Unsupported`. Outer: the entire call failed.
    pub async fn alter_topics(
        &self,
        alterations: Vec<TopicAlteration>,
        mode: impl Into<RunMode>,
    ) -> Result<Each<Vec<ConfigChange>>, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let request = wire::AlterTopicsRequest {
            topics: alterations.into_iter().map(convert::alteration).collect(),
            validate_only,
        };
        let call = self.client.call(methods::ALTER_TOPICS, request);
        Ok(call.await?.results.into_iter().map(convert::altered).collect())
    }

    /// Adds `count` partitions, and returns the new total. From then on, records with the same key may go to another partition.
    ///
    /// # Errors
    /// `NotFound` or `Invalid`; `UnknownOutcome` if the broker was lost during the call.
    pub async fn add_partitions(
        &self,
        name: &str,
        count: i32,
        options: impl Into<GrowthOptions>,
    ) -> Result<i32, Error> {
        let GrowthOptions { mode, expected_count } = options.into();
        let validate_only = mode == RunMode::ValidateOnly;
        let request = wire::AddPartitionsRequest {
            name: name.to_owned(),
            count,
            validate_only,
            from: expected_count,
            ..Default::default()
        };
        Ok(self.client.call(methods::ADD_PARTITIONS, request).await?.partitions)
    }

    /// Moves the log start of one partition, or of all, forward. With [`RunMode::ValidateOnly`], returns where it would be.
    ///
    /// # Errors
    /// Inner: `OutOfRange` and others by partition. Outer: the entire call failed.
    pub async fn trim_topic(
        &self,
        name: &str,
        partition: Option<i32>,
        before: TrimBefore,
        mode: impl Into<RunMode>,
    ) -> Result<EachPartition<TrimmedPartition>, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let before = match before {
            TrimBefore::Offset(offset) => wire::trim_topic_request::Before::BeforeOffset(offset),
            TrimBefore::TimestampMs(ms) => wire::trim_topic_request::Before::BeforeTimestampMs(ms),
        };
        let request =
            wire::TrimTopicRequest { name: name.to_owned(), partition, before: Some(before), validate_only };
        let call = self.client.call(methods::TRIM_TOPIC, request);
        Ok(call.await?.results.into_iter().map(convert::trimmed).collect())
    }

    /// Looks up offsets in partitions of one topic. The request goes to each partition's leader.
    ///
    /// # Errors
    /// Inner: `NotFound` and other errors of single partitions. Outer: the topic was not found, or no broker could be reached.
    pub async fn list_offsets(
        &self,
        topic: &str,
        partitions: &[i32],
        spec: OffsetSpec,
    ) -> Result<EachPartition<ListedOffset>, Error> {
        let wanted: Vec<(i32, OffsetSpec)> = partitions.iter().map(|&p| (p, spec)).collect();
        offsets::list(&self.client, topic, &wanted, Isolation::Uncommitted).await
    }

    /// The ends of partitions for a consumer with this isolation level. With [`Isolation::Committed`] that is the last stable
    /// offset, where the oldest unfinished transaction begins. Otherwise it is the high watermark, like [`OffsetSpec::End`].
    ///
    /// # Errors
    /// See [`Admin::list_offsets`].
    pub async fn list_end_offsets(
        &self,
        topic: &str,
        partitions: &[i32],
        isolation: Isolation,
    ) -> Result<EachPartition<ListedOffset>, Error> {
        let wanted: Vec<(i32, OffsetSpec)> = partitions.iter().map(|&p| (p, OffsetSpec::End)).collect();
        offsets::list(&self.client, topic, &wanted, isolation).await
    }

    /// When the leader appended the first record at or after an offset, in milliseconds since the epoch; `None` if there is no
    /// such record. Retention counts from this time. `from` has one offset for each partition.
    ///
    /// # Errors
    /// See [`Admin::list_offsets`].
    pub async fn list_append_times(
        &self,
        topic: &str,
        from: &[(i32, i64)],
    ) -> Result<EachPartition<Option<i64>>, Error> {
        offsets::append_times(&self.client, topic, from).await
    }

    /// The numbers of a topic's partitions.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn partitions(&self, topic: &str) -> Result<Vec<i32>, Error> {
        let topic = offsets::topic_metadata(&self.client, topic).await?;
        Ok(topic.partitions.iter().map(|p| p.partition).collect())
    }

    /// Like [`Admin::partitions`], for many topics in one request. Each can fail on its own.
    ///
    /// # Errors
    /// No broker could be reached.
    pub async fn partitions_of(&self, topics: &[&str]) -> Result<Each<Vec<i32>>, Error> {
        let found = offsets::each_leaders(&self.client, topics).await?;

        let numbers = |leaders: offsets::Leaders| (0..leaders.topic.count()).collect();
        Ok(owned(topics).into_iter().zip(found.into_iter().map(|leaders| leaders.map(numbers))).collect())
    }

    /// The addresses at which clients reach the brokers, by node id.
    ///
    /// # Errors
    /// No broker could be reached.
    pub async fn broker_addresses(&self) -> Result<BTreeMap<i32, String>, Error> {
        let brokers = self.client.get_metadata(Vec::new()).await?.brokers;
        Ok(brokers.into_iter().map(|broker| (broker.node_id, broker.address)).collect())
    }
}

fn owned(names: &[&str]) -> Vec<String> {
    names.iter().map(|&name| name.to_owned()).collect()
}

/// The only result of a call about one thing.
fn one<T>(answers: Each<T>) -> Result<T, Error> {
    let mut answers = answers.into_iter();
    match (answers.next(), answers.next()) {
        (Some((_, answer)), None) => answer,
        _ => Err(convert::malformed("expected exactly one result for one topic")),
    }
}
