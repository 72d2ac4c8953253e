//! Identifies the transaction that is open in a partition of the source.

use caudal_kafka::messages::{describe_producers, list_transactions};

use crate::client::Client;
use crate::routes::Partition;

impl Client {
    /// The transactional id of the oldest open transaction in a partition. `None` if the source does not reveal it: that needs
    /// Kafka 3.0, and the permission to describe the id.
    pub async fn oldest_transaction(&self, partition: &Partition) -> Option<String> {
        let routes = self.routes().await.ok()?;
        let (leader, _) = routes.route(0, partition).ok()?;
        let (name, partition_indexes) = (partition.topic.as_str().into(), vec![partition.index]);
        let request = describe_producers::Request {
            topics: vec![describe_producers::Topic { name, partition_indexes }],
        };
        let producers =
            self.call(leader, &request).await.ok()?.topics.pop()?.partitions.pop()?.active_producers;
        let open = producers.iter().filter(|producer| producer.current_txn_start_offset >= 0);
        let id = open.min_by_key(|producer| producer.current_txn_start_offset)?.producer_id;
        let request = list_transactions::Request { producer_id_filters: vec![id], ..Default::default() };
        for address in routes.brokers.values() {
            if let Ok(response) = self.call(address, &request).await
                && let Some(found) = response.transaction_states.iter().find(|it| it.producer_id == id)
            {
                return Some(found.transactional_id.to_string());
            }
        }
        None
    }
}
