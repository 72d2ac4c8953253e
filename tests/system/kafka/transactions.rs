//! Transactions whose coordinator and partitions are on different brokers.

use caudal_harness::{Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::describe_transactions;
use caudal_tests::kafka::client::Client;
use caudal_tests::kafka::transactions::producer::{HOUR_MS, Producer, Protocol};
use caudal_tests::kafka::transactions::{COMMITTED, fetch, values};

/// The position of the broker that coordinates an id.
async fn coordinator(addresses: &[String], id: &str) -> usize {
    let request = describe_transactions::Request { transactional_ids: vec![id.into()] };
    let mut turns = addresses.iter().enumerate().cycle();
    wait::until_async("a broker coordinates the id", async || {
        let (position, address) = turns.next().unwrap();
        let response = Client::connect_to(address).await.ask(0, &request).await;
        wait::equal(response.transaction_states[0].error_code, ErrorCode::NONE)?;
        Ok(position)
    })
    .await
}

/// What the leader of a partition returns once its last stable offset has reached `end`.
async fn read_committed(addresses: &[String], partition: i32, end: i64) -> Vec<String> {
    let mut turns = addresses.iter().cycle();
    wait::until_async("the leader has the markers", async || {
        let mut client = Client::connect_to(turns.next().unwrap()).await;
        wait::that(fetch(&mut client, partition, COMMITTED).await, |result| {
            result.last_stable_offset >= end
        })?;
        wait::that(values(&fetch(&mut client, partition, COMMITTED).await), |values| !values.is_empty())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn open_transactions_end_in_every_partition_after_their_coordinator_is_killed() {
    let mut cluster = Fixture::new().listener("kafka").topic("t -p 3 -r 3").cluster(3);
    let mut addresses: Vec<String> =
        cluster.brokers.iter().map(|it| it.ready("kafka").unwrap().to_owned()).collect();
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
