//! The only way from a request to the shards. What writes, or reads a group, takes an [`Allowed`]: without a check of rights it
//! does not compile. The calls and their errors are those of [`Handle`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::{PartitionId, ShardId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_node::balancer::Status;
use caudal_broker_node::{Acks, Batch, Release, ShardStats};
use caudal_broker_runtime::mail::handle::{Handle, Pending, Submission, Submissions};
use caudal_broker_runtime::mail::outcomes::Outcomes;
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_broker_state::{GroupReply, GroupRequest, TransactionRequest};

use crate::access::check::Allowed;

#[derive(Debug, Clone)]
pub(crate) struct Shards(Handle);

/// A batch whose sender may write it.
pub(crate) struct Admitted {
    pub batch: Batch,
    pub(crate) allowed: Allowed,
}

/// Admitted batches that will be sent together, by shard.
#[derive(Default)]
pub(crate) struct Gathered(Vec<(ShardId, Submissions)>);

impl Gathered {
    pub(crate) fn push(&mut self, partition: &PartitionView, admitted: Admitted, acks: Acks, number: usize) {
        let submission = Submission { partition: partition.id, batch: admitted.batch, acks, number };
        match self.0.iter_mut().find(|(shard, _)| *shard == partition.shard) {
            Some((_, batches)) => batches.push(submission),
            None => {
                // Most connections never have batches for more than one shard.
                self.0.reserve_exact(1);
                self.0.push((partition.shard, Submissions::from_buf([submission])));
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Shards {
    pub(crate) fn new(handle: Handle) -> Shards {
        Shards(handle)
    }

    /// For a request whose right was checked.
    pub(crate) fn with(&self, _: Allowed) -> &Handle {
        &self.0
    }

    pub(crate) async fn produce(
        &self,
        partition: PartitionId,
        admitted: Admitted,
        acks: Acks,
    ) -> Result<Pending, Refusal> {
        self.with(admitted.allowed).produce(partition, admitted.batch, acks).await
    }

    pub(crate) async fn submit(&self, gathered: &mut Gathered, to: &Arc<Outcomes>) {
        for (shard, batches) in gathered.0.drain(..) {
            self.0.submit(shard, batches, to).await;
        }
    }

    /// Every group of a partition: `coordinator::list` leaves out those that its caller may not see.
    pub(crate) async fn list_groups(&self, home: PartitionId) -> Result<GroupReply, Refusal> {
        self.0.group(home, GroupRequest::List).await
    }

    pub(crate) async fn all_stats(&self, wait: Duration) -> Vec<ShardStats> {
        self.0.all_stats(wait).await
    }

    /// `None` unless this broker is the controller, and has completed a pass.
    pub(crate) async fn balancer_status(&self) -> Option<Arc<Status>> {
        self.0.stats(ShardId(0)).await?.balancer
    }

    pub(crate) fn release(&self, release: Release) {
        self.0.release(release);
    }

    pub(crate) fn count(&self) -> u32 {
        self.0.shards()
    }

    pub(crate) fn shard_of(&self, partition: PartitionId) -> ShardId {
        self.0.shard_of(partition)
    }

    pub(crate) async fn not_led(&self, partitions: BTreeSet<PartitionId>) -> BTreeMap<PartitionId, Refusal> {
        self.0.not_led(partitions).await
    }

    pub(crate) fn damaged(&self, partition: PartitionId) {
        self.0.damaged(partition);
    }

    /// The transactional ids of a coordinator partition. The caller leaves out those that its client may not see.
    pub(crate) async fn list_transactions(&self, home: PartitionId) -> Result<GroupReply, Refusal> {
        self.0.group(home, GroupRequest::Transaction(TransactionRequest::List)).await
    }
}
