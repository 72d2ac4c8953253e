//! Kafka's protocol in clusters, and against greedy clients.

mod admin;
mod first_sequences;
mod followers;
mod greedy;
mod idle_partitions;
mod isolation;
mod metadata;
mod overload;
mod sequence_gaps;
mod share_groups;
mod slow_clients;
mod stalled_leader;
mod timeouts;
mod topics;
mod transactions;

use caudal_harness::{Cluster, wait};
use caudal_kafka::ErrorCode;
use caudal_tests::kafka::client::{Client, at};

/// Waits until one of these brokers leads the first partition of `t`.
async fn find_leader(cluster: &Cluster, candidates: &[usize]) -> (usize, Client) {
    let mut turns = candidates.iter().cycle();
    wait::until_async("the partition has a leader", async || {
        let candidate = *turns.next().unwrap();
        let mut client = Client::connect(&cluster.brokers[candidate]).await;
        wait::equal(client.ask(7, &at("t", -1)).await.topics[0].partitions[0].error_code, ErrorCode::NONE)?;
        Ok((candidate, client))
    })
    .await
}
