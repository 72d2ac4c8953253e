//! The only way from a request to the shards. What writes, or reads a group, takes an [`Allowed`]: without a check of rights it
//! does not compile. The calls and their errors are those of [`Handle`].

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::mpsc;

use super::access::Allowed;
use super::batches::Admitted;
use crate::ids::{PartitionId, ShardId};
use crate::node::Acks;
use crate::refusal::Refusal;
use crate::runtime::handle::{Handle, Pending};
use crate::runtime::tickets::Sent;
use crate::state::{GroupReply, GroupRequest};

#[derive(Debug, Clone)]
pub struct Shards(Handle);

impl Shards {
    pub fn new(handle: Handle) -> Shards {
        Shards(handle)
    }

    /// For a request whose right was checked.
    pub fn with(&self, _: Allowed) -> &Handle {
        &self.0
    }

    pub async fn produce(
        &self,
        partition: PartitionId,
        admitted: Admitted,
        acks: Acks,
    ) -> Result<Pending, Refusal> {
        self.with(admitted.allowed).produce(partition, admitted.batch, acks).await
    }

    pub async fn submit(
        &self,
        partition: PartitionId,
        admitted: Admitted,
        acks: Acks,
        to: &mpsc::Sender<Sent>,
        number: (u64, u32),
    ) -> Result<(), Refusal> {
        self.with(admitted.allowed).submit(partition, admitted.batch, acks, to, number).await
    }

    /// Every group of a partition: [`super::coordinator::list`] leaves out those that its caller may not see.
    pub(super) async fn list_groups(&self, home: PartitionId) -> Result<GroupReply, Refusal> {
        self.0.group(home, GroupRequest::List).await
    }

    pub fn count(&self) -> u32 {
        self.0.shards()
    }

    pub fn shard_of(&self, partition: PartitionId) -> ShardId {
        self.0.shard_of(partition)
    }

    pub async fn not_led(&self, partitions: BTreeSet<PartitionId>) -> BTreeMap<PartitionId, Refusal> {
        self.0.not_led(partitions).await
    }

    pub fn damaged(&self, partition: PartitionId) {
        self.0.damaged(partition);
    }
}
