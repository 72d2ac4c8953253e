//! A partition as listeners see it.

use super::batches;
use crate::RequestContext;
use crate::topics::locate;
use caudal_broker_base::ids::Offset;
use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_broker_state::Topic;
use caudal_proto::v1;
use std::sync::Arc;

/// This broker's replica of a partition; cheap to clone. Reads and writes check the caller's permission each time.
#[derive(Debug, Clone)]
pub struct PartitionHandle(pub(crate) Arc<PartitionView>);

impl PartitionHandle {
    #[inline]
    pub fn id(&self) -> PartitionId {
        self.0.id
    }

    /// The shard that holds it.
    #[inline]
    pub fn shard(&self) -> u32 {
        self.0.shard.0
    }

    pub fn topic(&self) -> &str {
        &self.0.topic
    }

    #[inline]
    pub fn high_watermark(&self) -> Offset {
        self.0.high_watermark()
    }

    /// The first offset of the oldest unfinished transaction, or else the high watermark. Read it before the high watermark.
    #[inline]
    pub fn last_stable(&self) -> Offset {
        self.0.last_stable()
    }

    #[inline]
    pub fn log_start(&self) -> Offset {
        self.0.log_start()
    }

    pub fn leader_epoch(&self) -> i32 {
        locate::epoch(self.0.state().epoch)
    }

    /// Whether records get the time of their append, and not their producer's.
    pub fn uses_append_time(&self) -> bool {
        self.0.with_config(|config| config.append_time)
    }

    /// Whether other brokers have replicas of it.
    pub fn is_replicated(&self) -> bool {
        self.0.is_replicated()
    }

    /// Whether the topic was deleted, or the replica was moved or replaced.
    pub fn is_gone(&self) -> bool {
        self.0.is_gone()
    }

    /// # Errors
    /// The client knows another leader epoch than the partition's.
    pub fn check_epoch(&self, known: Option<i32>) -> Result<(), Refusal> {
        locate::check_epoch(known, self.0.state().epoch)
    }

    /// # Errors
    /// The topic allows no batch of this size.
    pub fn check_size(&self, bytes: usize) -> Result<(), Refusal> {
        batches::fits(&self.0, bytes)
    }
}

impl RequestContext {
    /// This broker's replica of a partition.
    ///
    /// # Errors
    /// The partition does not exist, or has no open replica here.
    pub fn partition_of(&self, topic: &Topic, number: i32) -> Result<PartitionHandle, Refusal> {
        locate::view(&self.views, locate::partition(topic, Some(number))?).map(PartitionHandle)
    }

    /// The same for a topic as gRPC requests name it.
    pub fn partition(
        &self,
        topic: Option<&v1::TopicRef>,
        number: Option<i32>,
    ) -> Result<PartitionHandle, Refusal> {
        locate::locate(self, topic, number).map(PartitionHandle)
    }
}
