//! Share groups survive the loss of their coordinator or of a leader.

use caudal_harness::{Cluster, Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::share_group_heartbeat;
use caudal_proto::batch::Codec;
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::Client;
use caudal_tests::kafka::share_consumer::*;

/// The position of the coordinator, and its response.
async fn at_coordinator(
    addresses: &[String],
    request: &share_group_heartbeat::Request,
) -> (usize, share_group_heartbeat::Response) {
    let mut turns = addresses.iter().enumerate().cycle();
    wait::until_async("a broker coordinates the group", async || {
        let (position, address) = turns.next().unwrap();
        let response = Client::connect_to(address).await.ask(1, request).await;
        wait::that(response.error_code, |code| {
            !matches!(*code, ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_NOT_AVAILABLE)
        })?;
        Ok((position, response))
    })
    .await
}

/// Opens a session of member `a` at the broker that leads the partition, and acquires up to three records.
async fn at_leader(addresses: &[String]) -> (usize, Consumer, Vec<(i64, i16)>) {
    let mut turns = addresses.iter().enumerate().cycle();
    wait::until_async("a broker delivers records", async || {
        let (position, address) = turns.next().unwrap();
        let mut consumer = Consumer::new(Client::connect_to(address).await, "a").await;
        let response = wait::that(consumer.fetch(3, &[]).await, |response| !acquired(response).is_empty())?;
        Ok((position, consumer, acquired(&response)))
    })
    .await
}

/// Three brokers with their Kafka addresses, a configured group, and three records.
async fn cluster() -> (Cluster, Vec<String>) {
    let cluster = Fixture::new().listener("kafka").topic(format!("{TOPIC} -p 1 -r 3")).cluster(3);
    let addresses = cluster.brokers.iter().map(|broker| broker.ready("kafka").unwrap().to_owned()).collect();
    // One batch, so that one fetch acquires all three records.
    let (batch, mut turns) = (batch(&[b"0", b"1", b"2"], Codec::None), cluster.brokers.iter().cycle());
    let mut client = wait::until_async("the leader accepts the records", async || {
        let mut client = Client::connect(turns.next().unwrap()).await;
        wait::equal(client.produce(TOPIC, 0, batch.clone()).await.error_code, ErrorCode::NONE)?;
        Ok(client)
    })
    .await;
    assert_eq!(client.ask(1, &configure(SETTINGS)).await.responses[0].error_code, ErrorCode::NONE);
    (cluster, addresses)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_need_not_rejoin_after_its_coordinator_is_killed() {
    let (mut cluster, mut addresses) = cluster().await;
    let (coordinator, joined) = at_coordinator(&addresses, &heartbeat("a", 0, Some(&[TOPIC]))).await;
    cluster.brokers[coordinator].kill().unwrap();
    addresses.remove(coordinator);
    let (_, response) = at_coordinator(&addresses, &heartbeat("a", joined.member_epoch, None)).await;
    assert_eq!((partition_counts(&response), response.member_epoch), (None, joined.member_epoch));
    assert_eq!(at_leader(&addresses).await.2, [(0, 1), (1, 1), (2, 1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_unacknowledged_records_return_after_their_leader_is_killed() {
    let (mut cluster, mut addresses) = cluster().await;
    at_coordinator(&addresses, &heartbeat("a", 0, Some(&[TOPIC]))).await;
    let (leader, mut a, _) = at_leader(&addresses).await;
    assert_eq!(a.acknowledge(&[(1, 1, &[ACCEPT])]).await, ErrorCode::NONE);
    cluster.brokers[leader].kill().unwrap();
    addresses.remove(leader);
    assert_eq!(at_leader(&addresses).await.2, [(0, 2), (2, 2)]);
}
