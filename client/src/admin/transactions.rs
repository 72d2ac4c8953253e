//! Administration of transactions. Any broker accepts these calls, and asks the coordinators.

use std::time::Duration;

use caudal_proto::{methods, v1 as wire};

use super::{Admin, RunMode, TopicPartitions};
use crate::error::Error;

/// A transactional id and its latest transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionDescription {
    /// The transactional id.
    pub id: String,
    /// The state of the latest transaction.
    pub state: TransactionState,
    /// The id of its producer.
    pub producer_id: i64,
    /// The epoch of its producer.
    pub producer_epoch: i32,
    /// How long a transaction may be open.
    pub timeout: Duration,
    /// When the unfinished transaction began, in milliseconds since the epoch.
    pub started_ms: Option<i64>,
    /// The node id of the coordinator.
    pub coordinator: i32,
    /// The partitions in which it is unfinished; empty in a list. Those of `__groups` stand for committed offsets.
    pub partitions: Vec<TopicPartitions>,
}

/// The state of a transaction, with Kafka's names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum TransactionState {
    /// The producer has not begun a transaction.
    Empty,
    /// It is open.
    Ongoing,
    /// It has committed, but not every partition shows that yet.
    PrepareCommit,
    /// It is aborted, but not every partition shows that yet.
    PrepareAbort,
    /// It has committed.
    CompleteCommit,
    /// It is aborted.
    CompleteAbort,
    /// A state of a newer broker.
    Unknown,
}

/// The transactional ids of a cluster.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct TransactionList {
    /// Sorted by id.
    pub transactions: Vec<TransactionDescription>,
    /// Coordinators that did not respond: their ids are missing.
    pub errors: Vec<Error>,
}

impl Admin {
    /// The transactional ids that the user may describe. With `unfinished_only`, those whose latest transaction is not complete.
    ///
    /// # Errors
    /// The call failed. Coordinators that could not be reached are listed in the result.
    pub async fn list_transactions(&self, unfinished_only: bool) -> Result<TransactionList, Error> {
        let request = wire::ListTransactionsRequest { unfinished_only, local_only: false };
        let response = self.client().call(methods::LIST_TRANSACTIONS, request).await?;
        Ok(TransactionList {
            transactions: response.transactions.into_iter().map(description).collect(),
            errors: response.errors.into_iter().map(Error::refused).collect(),
        })
    }

    /// A transactional id, with the partitions of its unfinished transaction.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn describe_transaction(&self, id: &str) -> Result<TransactionDescription, Error> {
        let request = wire::DescribeTransactionRequest { transactional_id: id.to_owned() };
        self.client().call(methods::DESCRIBE_TRANSACTION, request).await.map(description)
    }

    /// Aborts the open transaction of an id, as its timeout would, and returns it as it was. With [`RunMode::ValidateOnly`], only returns
    /// what would be aborted.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if no transaction is open; `UnknownOutcome` if the broker was lost during the call.
    pub async fn abort_transaction(
        &self,
        id: &str,
        mode: impl Into<RunMode>,
    ) -> Result<TransactionDescription, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let request = wire::AbortTransactionRequest { transactional_id: id.to_owned(), validate_only };
        self.client().call(methods::ABORT_TRANSACTION, request).await.map(description)
    }
}

fn description(described: wire::TransactionDescription) -> TransactionDescription {
    let state = match described.state() {
        wire::TransactionState::Unspecified => TransactionState::Unknown,
        wire::TransactionState::Empty => TransactionState::Empty,
        wire::TransactionState::Ongoing => TransactionState::Ongoing,
        wire::TransactionState::PrepareCommit => TransactionState::PrepareCommit,
        wire::TransactionState::PrepareAbort => TransactionState::PrepareAbort,
        wire::TransactionState::CompleteCommit => TransactionState::CompleteCommit,
        wire::TransactionState::CompleteAbort => TransactionState::CompleteAbort,
    };
    let producer = described.producer.unwrap_or_default();
    let partitions = described.partitions.into_iter();
    TransactionDescription {
        id: described.transactional_id,
        state,
        producer_id: producer.producer_id,
        producer_epoch: producer.epoch,
        timeout: Duration::from_millis(described.timeout_ms.into()),
        started_ms: described.started_ms,
        coordinator: described.coordinator,
        partitions: partitions
            .map(|one| TopicPartitions { topic: one.topic, partitions: one.partitions })
            .collect(),
    }
}
