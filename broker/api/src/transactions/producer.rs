//! The requests of a transactional producer. Each checks the caller's permissions, whatever its listener declares.
//!
//! All fail with `NotCoordinator` on a broker that does not coordinate the transactional id or the group.

use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_base::refusal::{Refusal, TransactionRefusal};
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_state::{
    Commit, CommittedOffset, GroupReply, GroupRequest, OffsetCommit, Producer, TransactionReply,
    TransactionRequest,
};
use caudal_proto::name::GroupName;

use crate::RequestContext;
use crate::access::check::Allowed;
use crate::errors::mismatched_reply;
use crate::limits::TRANSACTION_TIMEOUT_MS_MAX;
use crate::topics::locate;

/// How a client ends its transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// As in KIP-890: the end raises the epoch.
    RaisesEpoch,
    /// The client keeps its epoch. This is [`RequestContext::steady_micros`] at the time when its connection was accepted.
    KeepsEpoch { accepted_micros: u64 },
}

/// Offsets to commit in a transaction.
pub struct TransactionalCommit<'a> {
    pub id: &'a str,
    pub producer: Producer,
    /// Whether the group joins the transaction, as in KIP-890. Otherwise the client must have added it.
    pub adds: bool,
    pub instance: Option<Arc<str>>,
    /// The listener has checked the permission to read each topic.
    pub commit: Commit,
}

/// The committed offsets of a group.
pub struct StableOffsets {
    pub offsets: Vec<(PartitionId, CommittedOffset)>,
    /// The partitions whose offsets an unfinished transaction may still change.
    pub pending: Vec<PartitionId>,
}

impl RequestContext {
    /// The broker's steady clock, for the order of connections.
    pub fn steady_micros(&self) -> u64 {
        self.clock.micros()
    }

    /// The broker that coordinates a transactional id; `None` during an election.
    ///
    /// # Errors
    /// The caller may not describe the id, or it is invalid.
    pub fn transaction_coordinator(&self, id: &str) -> Result<Option<NodeId>, Refusal> {
        self.on_transactional_id(Operation::Describe, id)?;
        Ok(self.views.leader(self.coordinator_partition(id)?).0)
    }

    /// Takes a transactional id over, and returns when the earlier transactions of the id are complete. With `current`, that
    /// producer aborts its transaction and gets its next epoch.
    ///
    /// # Errors
    /// See [`TransactionRefusal`].
    pub async fn init_transactions(
        &self,
        id: &str,
        timeout_ms: i64,
        current: Option<Producer>,
    ) -> Result<Producer, Refusal> {
        let (allowed, id) = self.on_transactional_id(Operation::Write, id)?;
        let limit = TRANSACTION_TIMEOUT_MS_MAX;
        let valid = u32::try_from(timeout_ms).ok().filter(|ms| (1..=limit).contains(ms));
        let timeout_ms = valid.ok_or(TransactionRefusal::InvalidTimeout { timeout_ms, limit })?;
        match self
            .call(allowed, &id, TransactionRequest::Init { id: Arc::clone(&id), timeout_ms, current })
            .await?
        {
            TransactionReply::Initialized { producer, .. } => Ok(producer),
            _ => Err(mismatched_reply()),
        }
    }

    /// Adds existing partitions to the transaction of a client from before KIP-890, all or none. The listener has checked the
    /// permission to write each topic.
    ///
    /// # Errors
    /// See [`TransactionRefusal`].
    pub async fn add_partitions_to_transaction(
        &self,
        (id, producer): (&str, Producer),
        participants: Vec<PartitionId>,
        accepted_micros: u64,
    ) -> Result<(), Refusal> {
        let (allowed, id) = self.on_transactional_id(Operation::Write, id)?;
        let request =
            TransactionRequest::Add { id: Arc::clone(&id), producer, participants, accepted_micros };
        self.call(allowed, &id, request).await.map(drop)
    }

    /// The same for the offsets of a group.
    ///
    /// # Errors
    /// See [`TransactionRefusal`]; the caller may not read the group.
    pub async fn add_group_to_transaction(
        &self,
        producer: (&str, Producer),
        group: &GroupName,
        accepted_micros: u64,
    ) -> Result<(), Refusal> {
        self.on_transactional_id(Operation::Write, producer.0)?;
        self.check(Right::group(Operation::Read, group.as_str()))?;
        let participants = vec![self.coordinator_partition(group.as_str())?];
        self.add_partitions_to_transaction(producer, participants, accepted_micros).await
    }

    /// Commits offsets in a transaction, all or none. This is a request to the coordinator of the group.
    ///
    /// # Errors
    /// See [`TransactionRefusal`]; those of an ordinary commit; `NotAssigned`.
    pub async fn commit_offsets_in_transaction(
        &self,
        request: TransactionalCommit<'_>,
    ) -> Result<(), Refusal> {
        let TransactionalCommit { id, producer, adds, instance, commit } = request;
        let (_, id) = self.on_transactional_id(Operation::Write, id)?;
        let (allowed, group) =
            (self.check(Right::group(Operation::Read, commit.group.as_str()))?, commit.group.clone());
        let offsets = Box::new(OffsetCommit { id, producer, adds, instance, commit });
        self.call(allowed, group.as_str(), TransactionRequest::CommitOffsets(offsets)).await.map(drop)
    }

    /// Commits or aborts the transaction. Returns the producer id and epoch for the next one. A repeated request gets the same result.
    ///
    /// # Errors
    /// See [`TransactionRefusal`]. After `UnknownOutcome`, repeat the request.
    pub async fn end_transaction(
        &self,
        (id, producer): (&str, Producer),
        commit: bool,
        ending: Ending,
    ) -> Result<Producer, Refusal> {
        let (allowed, id) = self.on_transactional_id(Operation::Write, id)?;
        let accepted_micros = match ending {
            Ending::RaisesEpoch => None,
            Ending::KeepsEpoch { accepted_micros } => Some(accepted_micros),
        };
        match self
            .call(
                allowed,
                &id,
                TransactionRequest::End { id: Arc::clone(&id), producer, commit, accepted_micros },
            )
            .await?
        {
            TransactionReply::Ended(producer) => Ok(producer),
            _ => Err(mismatched_reply()),
        }
    }

    /// The committed offsets of these partitions, or of all if the list is empty, without topics that the caller may not see.
    ///
    /// # Errors
    /// The caller lacks the permission that its request needs on the group.
    pub async fn stable_offsets(
        &self,
        group: &GroupName,
        partitions: Vec<PartitionId>,
    ) -> Result<StableOffsets, Refusal> {
        let request = TransactionRequest::StableOffsets { group: group.clone(), partitions };
        let reply = self.call(self.on_group(group.as_str())?, group.as_str(), request).await?;
        let TransactionReply::StableOffsets { mut offsets, mut pending } = reply else {
            return Err(mismatched_reply());
        };
        offsets.retain(|(id, _)| self.shows_topic_id(id.topic));
        pending.retain(|id| self.shows_topic_id(id.topic));
        Ok(StableOffsets { offsets, pending })
    }

    fn coordinator_partition(&self, name: &str) -> Result<PartitionId, Refusal> {
        self.views.catalog().coordinator_partition(name).ok_or(Refusal::LeaderNotReady)
    }

    /// Sends a request to the coordinator of a transactional id or a group.
    pub(super) async fn call(
        &self,
        allowed: Allowed,
        name: &str,
        request: TransactionRequest,
    ) -> Result<TransactionReply, Refusal> {
        let home = self.coordinator_partition(name)?;
        match self.shards.with(allowed).group(home, GroupRequest::Transaction(request)).await {
            Ok(GroupReply::Transaction(reply)) => Ok(reply),
            Ok(_) => Err(mismatched_reply()),
            Err(refusal) => Err(locate::addressed(&self.views, refusal)),
        }
    }
}
