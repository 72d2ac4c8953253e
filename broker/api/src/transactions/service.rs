//! The requests of operators as gRPC messages. Any broker accepts them, and asks the coordinators.

use std::collections::BTreeSet;
use std::time::Duration;

use caudal_broker_base::ids::NodeId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_broker_state::{TransactionDescription, TransactionState};
use caudal_proto::v1;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::transport::Channel;

use crate::RequestContext;
use crate::cluster::forward::{self, answered};
use crate::errors::{Failed, partition_error};
use crate::groups::{coordinator, responses};
use crate::limits::GROUP_PLACES_WAIT_MS;

impl RequestContext {
    /// The transactional ids of all coordinators that the caller may describe, and which coordinators did not respond.
    ///
    /// # Errors
    /// The cluster has no coordinator partitions yet.
    pub async fn list_transactions(
        &self,
        request: v1::ListTransactionsRequest,
    ) -> Result<v1::ListTransactionsResponse, Refusal> {
        if request.local_only {
            return self.list_here(request).await;
        }
        let homes = coordinator::partitions(&self.views);
        let leaders: BTreeSet<Option<NodeId>> = homes.iter().map(|home| self.views.leader(*home).0).collect();
        if leaders.is_empty() {
            return Err(Refusal::LeaderNotReady);
        }
        let mut asking = JoinSet::new();
        for leader in leaders {
            let context = self.clone();
            asking.spawn(async move { (leader, context.list_at(leader, request).await) });
        }
        let mut all = v1::ListTransactionsResponse::default();
        for (leader, listed) in asking.join_all().await {
            match listed {
                Ok(listed) => all.transactions.extend(listed.transactions),
                Err(error) => {
                    let whose = leader.map_or("a coordinator".to_owned(), |node| format!("node {node}"));
                    let message = format!("the transactions of {whose} are missing: {}", error.message);
                    all.errors.push(v1::PartitionError { message, ..error });
                }
            }
        }
        all.transactions.sort_by(|one, other| one.transactional_id.cmp(&other.transactional_id));
        Ok(all)
    }

    async fn list_at(
        &self,
        leader: Option<NodeId>,
        request: v1::ListTransactionsRequest,
    ) -> Result<v1::ListTransactionsResponse, v1::PartitionError> {
        let listing = async {
            let node = leader.ok_or(Refusal::LeaderNotReady)?;
            if leader == self.views.node() {
                return Ok(self.list_here(request).await?);
            }
            let request = self.forward(v1::ListTransactionsRequest { local_only: true, ..request });
            answered(forward::transactions(self.channel(node)?).list_transactions(request)).await
        };
        let listed = timeout(Duration::from_millis(GROUP_PLACES_WAIT_MS), listing).await;
        listed.map_err(|_| partition_error(&Refusal::TimedOut))?.map_err(|failed: Failed| failed.error())
    }

    async fn list_here(
        &self,
        request: v1::ListTransactionsRequest,
    ) -> Result<v1::ListTransactionsResponse, Refusal> {
        let all = self.local_transactions().await?;
        let wanted = all.iter().filter(|one| !request.unfinished_only || one.started_ms.is_some());
        let transactions = wanted.map(|one| self.description(one)).collect();
        Ok(v1::ListTransactionsResponse { transactions, errors: Vec::new() })
    }

    /// [`RequestContext::describe_transaction`] on the id's coordinator.
    ///
    /// # Errors
    /// The caller may not describe the id, it is unknown, or it has no coordinator at the moment.
    pub async fn describe_at_coordinator(
        &self,
        request: v1::DescribeTransactionRequest,
    ) -> Result<v1::TransactionDescription, Failed> {
        self.on_transactional_id(Operation::Describe, &request.transactional_id)?;
        if let Some(channel) = self.transaction_elsewhere(&request.transactional_id)? {
            return answered(forward::transactions(channel).describe_transaction(self.forward(request)))
                .await;
        }
        Ok(self.description(&self.describe_transaction(&request.transactional_id).await?))
    }

    /// [`RequestContext::abort_transaction`] on the id's coordinator.
    ///
    /// # Errors
    /// The caller may not alter the cluster, nothing is open, or the id has no coordinator at the moment.
    pub async fn abort_at_coordinator(
        &self,
        request: v1::AbortTransactionRequest,
    ) -> Result<v1::TransactionDescription, Failed> {
        if let Some(channel) = self.transaction_elsewhere(&request.transactional_id)? {
            return answered(forward::transactions(channel).abort_transaction(self.forward(request))).await;
        }
        Ok(self.description(&self.abort_transaction(&request.transactional_id, request.validate_only).await?))
    }

    fn transaction_elsewhere(&self, id: &str) -> Result<Option<Channel>, Refusal> {
        let home = self.views.catalog().coordinator_partition(id);
        self.leader_elsewhere(home.ok_or(Refusal::LeaderNotReady)?)
    }

    fn description(&self, described: &TransactionDescription) -> v1::TransactionDescription {
        let state = match described.state {
            TransactionState::Empty => v1::TransactionState::Empty,
            TransactionState::Ongoing => v1::TransactionState::Ongoing,
            TransactionState::PrepareCommit => v1::TransactionState::PrepareCommit,
            TransactionState::PrepareAbort => v1::TransactionState::PrepareAbort,
            TransactionState::CompleteCommit => v1::TransactionState::CompleteCommit,
            TransactionState::CompleteAbort => v1::TransactionState::CompleteAbort,
        };
        let producer = described.producer;
        v1::TransactionDescription {
            transactional_id: described.id.to_string(),
            producer: Some(v1::ProducerEpoch { producer_id: producer.id, epoch: producer.epoch.into() }),
            state: state.into(),
            timeout_ms: described.timeout_ms,
            started_ms: described.started_ms,
            coordinator: self.node(),
            partitions: responses::partitions(&self.views, &described.participants),
        }
    }
}
