//! The requests of operators as gRPC messages. Any broker accepts them, and asks the coordinators.

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_broker_state::{TransactionDescription, TransactionState};
use caudal_proto::{methods, v1};

use crate::RequestContext;
use crate::errors::Failed;
use crate::remote::{Leaders, Policy};
use crate::topics::coordinators;
use crate::topics::messages;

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
        let partitions = &coordinators::partitions(&self.views);
        if partitions.is_empty() {
            return Err(Refusal::LeaderNotReady);
        }
        let request = v1::ListTransactionsRequest { local_only: true, ..request };
        let send = |leader, indexes: Vec<usize>| async move {
            let response = match leader {
                Some(leader) => self.call_broker(leader, methods::LIST_TRANSACTIONS, request).await?,
                None => self.list_here(request).await?,
            };
            if indexes.iter().any(|at| response.other_partitions.contains(&partitions[*at].partition)) {
                return Err(Refusal::LeaderNotReady.into());
            }

            // After an election, the response includes partitions that have been listed already.
            let mut by_home = vec![Vec::new(); partitions.len()];
            for one in response.transactions {
                by_home[self.transaction_home(&one.transactional_id)?.partition as usize].push(one);
            }
            Ok(indexes.into_iter().map(|at| std::mem::take(&mut by_home[at])).collect::<Vec<_>>())
        };
        let leaders = Leaders { context: self, partitions, policy: Policy::QUERY, send, error: |_| None };
        let mut all = v1::ListTransactionsResponse::default();
        for (listed, home) in leaders.all().await.into_iter().zip(partitions) {
            match listed {
                Ok(listed) => all.transactions.extend(listed),
                Err(failed) => all.errors.push(coordinators::missing(self, "transactions", *home, &failed)),
            }
        }
        all.transactions.sort_by(|one, other| one.transactional_id.cmp(&other.transactional_id));
        Ok(all)
    }

    async fn list_here(
        &self,
        request: v1::ListTransactionsRequest,
    ) -> Result<v1::ListTransactionsResponse, Refusal> {
        let (all, homes) = self.coordinated_transactions().await?;
        let wanted = all.iter().filter(|one| !request.unfinished_only || one.started_ms.is_some());
        let transactions = wanted.map(|one| self.description(one)).collect();
        let others = coordinators::partitions(&self.views).into_iter().filter(|home| !homes.contains(home));
        let other_partitions = others.map(|home| home.partition).collect();
        Ok(v1::ListTransactionsResponse { transactions, errors: Vec::new(), other_partitions })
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
        let home = self.transaction_home(&request.transactional_id)?;
        if let Some(response) = self.forward(home, methods::DESCRIBE_TRANSACTION, &request).await? {
            return Ok(response);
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
        let home = self.transaction_home(&request.transactional_id)?;
        if let Some(response) = self.forward(home, methods::ABORT_TRANSACTION, &request).await? {
            return Ok(response);
        }
        Ok(self.description(&self.abort_transaction(&request.transactional_id, request.validate_only).await?))
    }

    fn transaction_home(&self, id: &str) -> Result<PartitionId, Refusal> {
        self.views.catalog().coordinator_partition(id).ok_or(Refusal::LeaderNotReady)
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
            partitions: messages::partitions(&self.views, &described.participants),
        }
    }
}
