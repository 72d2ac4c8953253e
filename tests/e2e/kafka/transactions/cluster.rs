//! Transactions whose coordinator and partitions are on different brokers.

use caudal_harness::cluster_bin::Cluster;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::describe_transactions;
use caudal_tests::api::Api;
use caudal_tests::kafka::LISTEN;
use caudal_tests::kafka::client::Client;
use caudal_tests::load::pause;

use super::producer::{HOUR_MS, Producer, Protocol};
use super::{COMMITTED, fetch, values};

/// The position of the broker that coordinates an id.
async fn coordinator(addresses: &[String], id: &str) -> usize {
    let request = describe_transactions::Request { transactional_ids: vec![id.into()] };
    loop {
        for (position, address) in addresses.iter().enumerate() {
            let response = Client::connect_to(address).await.ask(0, &request).await;
            if response.transaction_states[0].error_code == ErrorCode::NONE {
                return position;
            }
        }
        pause(20);
    }
}

/// What the leader of a partition returns once its last stable offset has reached `end`.
async fn read_committed(addresses: &[String], partition: i32, end: i64) -> Vec<String> {
    loop {
        for address in addresses {
            let mut client = Client::connect_to(address).await;
            let is_stable = fetch(&mut client, partition, COMMITTED).await.last_stable_offset >= end;
            let values = values(&fetch(&mut client, partition, COMMITTED).await);
            if is_stable && !values.is_empty() {
                return values;
            }
        }
        pause(20);
    }
}

#[tokio::test]
async fn open_transactions_end_in_every_partition_after_their_coordinator_is_killed() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start_with(directory.path(), 3, &[LISTEN]).unwrap();
    Api::connect(&cluster.brokers[0]).await.create("t", 3, &[]).await;
    let mut addresses: Vec<String> =
        cluster.brokers.iter().map(|it| it.ready("kafka").unwrap().to_owned()).collect();
    for address in &addresses {
        while Client::connect_to(address).await.topics(&["t"], false).await.topics[0].partitions.is_empty() {
            pause(20);
        }
    }
    let mut old = Producer::connect_to(addresses.clone(), Protocol::Old, "old").await;
    let mut new = Producer::connect_to(addresses.clone(), Protocol::Kip890, "new").await;
    for (producer, value) in [(&mut old, "committed"), (&mut new, "aborted")] {
        assert_eq!(producer.init(HOUR_MS).await, ErrorCode::NONE);
        for partition in 0..3 {
            producer.write(partition, value).await;
        }
    }

    let killed = coordinator(&addresses, "old").await;
    cluster.brokers[killed].kill().unwrap();
    addresses.remove(killed);
    old.move_to(addresses.clone()).await;
    new.move_to(addresses.clone()).await;
    old.commit().await;
    new.abort().await;
    for partition in 0..3 {
        let mut values = read_committed(&addresses, partition, 4).await;
        // The markers of two transactions may be written in either order.
        values.sort();
        assert_eq!(values, ["ABORT", "COMMIT", "committed"]);
    }
}
