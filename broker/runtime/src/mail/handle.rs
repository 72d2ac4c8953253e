//! Sends requests to the shards: cheap to clone, routes by partition, waits while a shard's inbox is full.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, Offset, PartitionId, ShardId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{OffsetRange, ProducerFrame};
use caudal_broker_node::{Acks, Batch, Call, Import, Receipt, Release, ShardStats, shard_of};
use caudal_broker_state::Producer;
use caudal_broker_state::{GroupReply, GroupRequest, Reply as ControlReply, Request as ControlRequest};
use smallvec::SmallVec;
use tokio::sync::{mpsc, oneshot};

use super::outcomes::{Outcome, Outcomes};
use super::sleepers::Sleeper;
use super::tickets::ReplyTo;

/// A request to a shard.
#[derive(Debug)]
pub enum ShardCall {
    /// For its state machine, with the receiver of the reply.
    Machine(Call, ReplyTo),
    /// The batches of one request, in order. Each gets one outcome.
    Batches(Submissions, Arc<Outcomes>),
    /// A read found damage that may be repaired.
    Damaged(PartitionId),
    /// Queues no longer need these expired records.
    Release(Arc<Release>),
    /// Asks for the shard's counters.
    Stats(oneshot::Sender<ShardStats>),
    /// Refuse new requests, finish the others, and end.
    Stop,
}

impl ShardCall {
    /// How many inputs of the state machine it has.
    pub(crate) fn inputs(&self) -> usize {
        match self {
            ShardCall::Batches(batches, _) => batches.len(),
            _ => 1,
        }
    }
}

/// A batch on its way to its shard.
#[derive(Debug)]
pub struct Submission {
    pub partition: PartitionId,
    pub batch: Batch,
    pub acks: Acks,
    /// Identifies its [`Outcome`].
    pub number: usize,
}

/// Batches for one shard. A single one takes no allocation.
pub type Submissions = SmallVec<[Submission; 1]>;

/// The answer to a batch, once there is one.
#[derive(Debug)]
pub struct Pending(oneshot::Receiver<Result<Receipt, Refusal>>);

impl Pending {
    /// Waits for the answer. If the shard ends without one, the outcome is unknown.
    pub async fn outcome(self) -> Result<Receipt, Refusal> {
        self.0.await.unwrap_or(Err(Refusal::UnknownOutcome))
    }
}

/// Calls the shards of this broker.
#[derive(Debug, Clone)]
pub struct Handle {
    inboxes: Arc<[mpsc::Sender<ShardCall>]>,
}

impl Handle {
    /// A handle to the inboxes of all shards, in order.
    pub fn new(inboxes: Vec<mpsc::Sender<ShardCall>>) -> Handle {
        Handle { inboxes: inboxes.into() }
    }

    /// How many shards there are.
    pub fn shards(&self) -> u32 {
        u32::try_from(self.inboxes.len()).unwrap_or(u32::MAX)
    }

    /// The shard of a partition.
    pub fn shard_of(&self, partition: PartitionId) -> ShardId {
        shard_of(partition, self.shards())
    }

    /// Sends a batch to its shard. Waits only if the shard's inbox is full.
    ///
    /// # Errors
    /// The broker stops.
    pub async fn produce(
        &self,
        partition: PartitionId,
        batch: Batch,
        acks: Acks,
    ) -> Result<Pending, Refusal> {
        let (to, outcome) = oneshot::channel();
        self.send(
            partition,
            ShardCall::Machine(Call::Produce { partition, batch, acks }, ReplyTo::Produce(to)),
        )
        .await?;
        Ok(Pending(outcome))
    }

    /// Sends batches to their shard, in one message. Waits only if the shard's inbox is full. Each batch gets an outcome, also
    /// if the broker stops.
    pub async fn submit(&self, shard: ShardId, batches: Submissions, to: &Arc<Outcomes>) {
        let Ok(permit) = self.inboxes[shard.0 as usize].reserve().await else {
            let outcome =
                |batch: Submission| Outcome { number: batch.number, result: Err(Refusal::ShuttingDown) };
            return batches.into_iter().filter_map(|batch| to.push(outcome(batch))).for_each(Sleeper::wake);
        };
        permit.send(ShardCall::Batches(batches, Arc::clone(to)));
    }

    /// Sends a request to the control partition.
    ///
    /// # Errors
    /// What it refuses, or the broker stops.
    pub async fn control(&self, request: ControlRequest) -> Result<ControlReply, Refusal> {
        let (to, outcome) = oneshot::channel();
        self.send(PartitionId::CONTROL, ShardCall::Machine(Call::Control(request), ReplyTo::Control(to)))
            .await?;
        outcome.await.unwrap_or(Err(Refusal::UnknownOutcome))
    }

    /// Sends a request to the coordinator of a consumer group: the broker that leads the partition which holds it. A `Watch` is
    /// answered when something has changed, which may be never: drop the call to stop waiting.
    ///
    /// # Errors
    /// What it refuses. [`caudal_broker_base::refusal::GroupRefusal::NotCoordinator`] if another broker leads the partition. Or the broker
    /// stops.
    pub async fn group(&self, partition: PartitionId, request: GroupRequest) -> Result<GroupReply, Refusal> {
        let (to, outcome) = oneshot::channel();
        self.send(partition, ShardCall::Machine(Call::Group { partition, request }, ReplyTo::Group(to)))
            .await?;
        outcome.await.unwrap_or(Err(Refusal::UnknownOutcome))
    }

    /// Moves a partition's log start. Returns the start before and after.
    ///
    /// # Errors
    /// What it refuses, or the broker stops.
    pub async fn trim(
        &self,
        partition: PartitionId,
        before: Offset,
        validate_only: bool,
    ) -> Result<(Offset, Offset), Refusal> {
        let (to, outcome) = oneshot::channel();
        let call = ShardCall::Machine(Call::Trim { partition, before, validate_only }, ReplyTo::Trim(to));
        self.send(partition, call).await?;
        outcome.await.unwrap_or(Err(Refusal::UnknownOutcome))
    }

    /// Changes a partition in import mode. Returns its committed log start and end.
    ///
    /// # Errors
    /// What it refuses, or the broker stops.
    pub async fn import(&self, partition: PartitionId, import: Import) -> Result<(Offset, Offset), Refusal> {
        let (to, outcome) = oneshot::channel();
        self.send(partition, ShardCall::Machine(Call::Import(partition, import), ReplyTo::Trim(to))).await?;
        outcome.await.unwrap_or(Err(Refusal::UnknownOutcome))
    }

    /// Gives up the records of a compacted partition that no replica has. Returns their offsets; they become an ordinary gap within
    /// seconds.
    ///
    /// # Errors
    /// Another broker leads, one that is down may have the records, or the broker stops.
    pub async fn skip_lost(
        &self,
        partition: PartitionId,
        validate_only: bool,
    ) -> Result<Vec<OffsetRange>, Refusal> {
        let (to, outcome) = oneshot::channel();
        self.send(
            partition,
            ShardCall::Machine(Call::SkipLost { partition, validate_only }, ReplyTo::Skip(to)),
        )
        .await?;
        outcome.await.unwrap_or(Err(Refusal::UnknownOutcome))
    }

    /// The last batch of each producer of a partition.
    ///
    /// # Errors
    /// Another broker leads, or the broker stops.
    pub async fn producers(&self, partition: PartitionId) -> Result<Vec<ProducerFrame>, Refusal> {
        let (to, outcome) = oneshot::channel();
        self.send(partition, ShardCall::Machine(Call::Producers(partition), ReplyTo::Producers(to))).await?;
        outcome.await.unwrap_or(Err(Refusal::ShuttingDown))
    }

    /// Aborts a producer's open transaction in one partition.
    ///
    /// # Errors
    /// What it refuses, or the broker stops.
    pub async fn abort_transaction(&self, partition: PartitionId, producer: Producer) -> Result<(), Refusal> {
        let (to, outcome) = oneshot::channel();
        self.send(
            partition,
            ShardCall::Machine(Call::AbortTransaction { partition, producer }, ReplyTo::Produce(to)),
        )
        .await?;
        Pending(outcome).outcome().await.map(drop)
    }

    /// Waits until a majority of each partition's replicas confirms that this broker leads it. What is published then contains
    /// everything that was acknowledged before this call. Returns the partitions that are led elsewhere, or may be, with the
    /// refusals to send.
    pub async fn not_led(&self, partitions: BTreeSet<PartitionId>) -> BTreeMap<PartitionId, Refusal> {
        let mut asked = Vec::with_capacity(partitions.len());
        for partition in partitions {
            let (to, outcome) = oneshot::channel();
            let sent = self
                .send(partition, ShardCall::Machine(Call::Confirm(partition), ReplyTo::Confirm(to)))
                .await;
            asked.push((partition, sent.map(|()| outcome)));
        }
        let mut refused = BTreeMap::new();
        for (partition, outcome) in asked {
            let answer = match outcome {
                Ok(outcome) => outcome.await.unwrap_or(Err(Refusal::ShuttingDown)),
                Err(refusal) => Err(refusal),
            };
            refused.extend(answer.err().map(|refusal| (partition, refusal)));
        }
        refused
    }

    /// Begins to hand a partition's leadership to another broker.
    ///
    /// # Errors
    /// What it refuses, or the broker stops.
    pub async fn transfer(&self, partition: PartitionId, to: NodeId) -> Result<(), Refusal> {
        let (waits, outcome) = oneshot::channel();
        let call = ShardCall::Machine(Call::Transfer { partition, to }, ReplyTo::Transfer(waits));
        self.send(partition, call).await?;
        outcome.await.unwrap_or(Err(Refusal::UnknownOutcome))
    }

    /// Reports to a shard that a read found damage. If its inbox is full, the shard finds the damage by itself within a second.
    pub fn damaged(&self, partition: PartitionId) {
        // So a lost report does no harm.
        let _ = self.inboxes[self.shard_of(partition).0 as usize].try_send(ShardCall::Damaged(partition));
    }

    /// Lets all shards delete expired records. A shard whose inbox is full reports them again.
    pub fn release(&self, release: Release) {
        let release = Arc::new(release);
        for inbox in self.inboxes.iter() {
            let _ = inbox.try_send(ShardCall::Release(Arc::clone(&release)));
        }
    }

    /// Asks a shard for its counters; `None` if it has ended.
    pub async fn stats(&self, shard: ShardId) -> Option<ShardStats> {
        let (to, told) = oneshot::channel();
        self.inboxes.get(shard.0 as usize)?.send(ShardCall::Stats(to)).await.ok()?;
        told.await.ok()
    }

    /// The counters of the shards that respond within `wait`. Several that are stuck cost only one wait.
    pub async fn all_stats(&self, wait: std::time::Duration) -> Vec<ShardStats> {
        let requests = (0..self.shards()).map(|number| {
            let handle = self.clone();
            async move { tokio::time::timeout(wait, handle.stats(ShardId(number))).await.ok().flatten() }
        });
        let (mut requests, mut stats) = (requests.collect::<tokio::task::JoinSet<_>>(), Vec::new());
        while let Some(response) = requests.join_next().await {
            stats.extend(response.ok().flatten());
        }
        stats
    }

    /// How many calls wait in each shard's inbox, in order.
    pub fn waiting(&self) -> impl Iterator<Item = usize> {
        self.inboxes.iter().map(|inbox| inbox.max_capacity() - inbox.capacity())
    }

    /// Lets a partition that lost its majority go on with the records that are left, or says what would be lost.
    ///
    /// # Errors
    /// What it refuses, or the broker stops.
    pub async fn recover(
        &self,
        topic: String,
        partition: i32,
        validate_only: bool,
        conflict: Option<caudal_broker_state::RemoteConflict>,
    ) -> Result<ControlReply, Refusal> {
        let (to, outcome) = oneshot::channel();
        let call = ShardCall::Machine(
            Call::Recover { topic, partition, validate_only, conflict },
            ReplyTo::Control(to),
        );
        self.send(PartitionId::CONTROL, call).await?;
        outcome.await.unwrap_or(Err(Refusal::UnknownOutcome))
    }

    /// Tells every shard to finish its requests and end.
    pub async fn stop(&self) {
        for inbox in self.inboxes.iter() {
            // A shard that has ended needs no message.
            let _ = inbox.send(ShardCall::Stop).await;
        }
    }

    async fn send(&self, partition: PartitionId, call: ShardCall) -> Result<(), Refusal> {
        let inbox = &self.inboxes[self.shard_of(partition).0 as usize];
        match inbox.try_send(call) {
            Ok(()) => Ok(()),
            Err(mpsc::error::TrySendError::Full(call)) => {
                inbox.send(call).await.map_err(|_| Refusal::ShuttingDown)
            }
            Err(mpsc::error::TrySendError::Closed(_)) => Err(Refusal::ShuttingDown),
        }
    }
}
