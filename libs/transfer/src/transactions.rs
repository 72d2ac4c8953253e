//! Finds the transactions that keep a copy from reaching the end of a partition.

use caudal_client::Admin;
use caudal_client::administration::transactions::TransactionDescription;

use crate::tasks::{SMALL_REQUESTS, to_completion};

/// The transactions that were unfinished at one moment. Those that the user may not describe are missing.
#[derive(Debug, Default)]
pub(crate) struct OpenTransactions(Vec<TransactionDescription>);

impl OpenTransactions {
    /// Lists them without their partitions. A failure gives an empty list, because a copy does not depend on it.
    pub(crate) async fn list(admin: &Admin) -> OpenTransactions {
        let list = admin.list_transactions(true).await.ok().filter(|list| list.errors.is_empty());
        OpenTransactions(list.map(|list| list.transactions).unwrap_or_default())
    }

    /// Looks up the partitions of those that are still unfinished.
    pub(crate) async fn locate(mut self, admin: &Admin) -> OpenTransactions {
        let requests = self.0.iter_mut().map(|listed| async move {
            if let Ok(described) = admin.describe_transaction(&listed.id).await
                && described.started_ms == listed.started_ms
            {
                *listed = described;
            }
        });
        to_completion(SMALL_REQUESTS, requests).await;
        self
    }

    /// The transactional ids that are open in a partition.
    pub(crate) fn ids(&self, topic: &str, partition: i32) -> Vec<&str> {
        self.0.iter().filter(|it| includes(it, topic, partition)).map(|it| it.id.as_str()).collect()
    }

    /// When the oldest one began that may have been open in a partition.
    pub(crate) fn oldest_ms(&self, topic: &str, partition: i32) -> Option<i64> {
        let possible = self.0.iter().filter(|it| it.partitions.is_empty() || includes(it, topic, partition));
        possible.filter_map(|it| it.started_ms).min()
    }
}

fn includes(transaction: &TransactionDescription, topic: &str, partition: i32) -> bool {
    transaction.partitions.iter().any(|it| it.topic == topic && it.partitions.contains(&partition))
}
