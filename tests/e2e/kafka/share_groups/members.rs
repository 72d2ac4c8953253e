//! Members of share groups: their assignments, and a failover.

use caudal_harness::cluster_bin::Cluster;
use caudal_kafka::messages::{create_partitions, share_group_heartbeat};
use caudal_tests::api::Api;
use caudal_tests::load::pause;

use super::*;

fn partition_counts(response: &share_group_heartbeat::Response) -> Option<Vec<usize>> {
    assert_eq!(response.error_code, ErrorCode::NONE, "{response:?}");
    assert!((1..1 << 24).contains(&response.member_epoch), "librdkafka 2.16 misreads larger epochs");
    Some(response.assignment.as_ref()?.topic_partitions.iter().map(|topic| topic.partitions.len()).collect())
}

#[tokio::test]
async fn a_new_group_starts_at_the_end_and_follows_new_topics_and_partitions() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create(TOPIC, 1, &[]).await;
    stage.api.send_values(TOPIC, 0, &["before"]).await;
    let addresses = [stage.broker.ready("kafka").unwrap().to_owned()];
    let (_, joined) =
        at_coordinator(&addresses, &heartbeat("a", 0, Some(&[TOPIC, "later", "in/valid"]))).await;
    assert_eq!(partition_counts(&joined), Some(vec![1]));
    stage.api.send_values(TOPIC, 0, &["after"]).await;
    assert_eq!(join(&stage, "b").await.take(1).await, [(1, 1)]);

    let (mut client, next) =
        (Client::connect(&stage.broker).await, heartbeat("a", joined.member_epoch, None));
    assert_eq!(partition_counts(&client.ask(1, &next).await), None);
    stage.api.create("later", 3, &[]).await;
    assert_eq!(partition_counts(&client.ask(1, &next).await), Some(vec![3, 1]));
    let topics = vec![create_partitions::Topic { name: TOPIC.into(), count: 2, ..Default::default() }];
    client.ask(3, &create_partitions::Request { topics, timeout_ms: 30_000, ..Default::default() }).await;
    // With the old epoch, as after a lost response.
    assert_eq!(partition_counts(&client.ask(1, &next).await), Some(vec![3, 2]));

    assert_eq!(client.ask(1, &heartbeat("c", 7, None)).await.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    let topics = Some(&[TOPIC][..]);
    for invalid in [
        heartbeat("", 0, topics),
        heartbeat(&"x".repeat(129), 0, topics),
        heartbeat("c", -2, topics),
        heartbeat("c", 0, None),
    ] {
        assert_eq!(client.ask(1, &invalid).await.error_code, ErrorCode::INVALID_REQUEST, "{invalid:?}");
    }
}

/// The position of the coordinator, and its response.
async fn at_coordinator(
    addresses: &[String],
    request: &share_group_heartbeat::Request,
) -> (usize, share_group_heartbeat::Response) {
    for (position, address) in addresses.iter().enumerate().cycle().take(3_000) {
        let response = Client::connect_to(address).await.ask(1, request).await;
        if !matches!(response.error_code, ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_NOT_AVAILABLE) {
            return (position, response);
        }
        pause(20);
    }
    panic!("no broker coordinates the group");
}

/// Opens a session of member `a` at the broker that leads the partition, and acquires up to three records.
async fn at_leader(addresses: &[String]) -> (usize, Consumer, Vec<(i64, i16)>) {
    for (position, address) in addresses.iter().enumerate().cycle().take(1_000) {
        let mut consumer = Consumer::new(Client::connect_to(address).await, "a").await;
        let records = acquired(&consumer.fetch(3, &[]).await);
        if !records.is_empty() {
            return (position, consumer, records);
        }
        pause(20);
    }
    panic!("no broker delivers records");
}

/// Three brokers with their Kafka addresses, a configured group, and three records.
async fn cluster(directory: &std::path::Path) -> (Cluster, Vec<String>) {
    let cluster = Cluster::start_with(directory, 3, &[LISTEN]).unwrap();
    Api::connect(&cluster.brokers[0]).await.create(TOPIC, 1, &[]).await;
    let addresses: Vec<_> =
        cluster.brokers.iter().map(|broker| broker.ready("kafka").unwrap().to_owned()).collect();
    for address in &addresses {
        while Client::connect_to(address).await.topics(&[TOPIC], false).await.topics[0].partitions.is_empty()
        {
            pause(20);
        }
    }
    let batch = caudal_tests::batches::batch(&[b"0", b"1", b"2"], caudal_proto::batch::Codec::None);
    for address in addresses.iter().cycle() {
        let mut client = Client::connect_to(address).await;
        if client.produce(TOPIC, 0, batch.clone()).await.error_code == ErrorCode::NONE {
            assert_eq!(client.ask(1, &configure(SETTINGS)).await.responses[0].error_code, ErrorCode::NONE);
            break;
        }
        pause(20);
    }
    (cluster, addresses)
}

#[tokio::test]
async fn a_member_need_not_rejoin_after_its_coordinator_is_killed() {
    let directory = tempfile::tempdir().unwrap();
    let (mut cluster, mut addresses) = cluster(directory.path()).await;
    let (coordinator, joined) = at_coordinator(&addresses, &heartbeat("a", 0, Some(&[TOPIC]))).await;
    cluster.brokers[coordinator].kill().unwrap();
    addresses.remove(coordinator);
    let (_, response) = at_coordinator(&addresses, &heartbeat("a", joined.member_epoch, None)).await;
    assert_eq!((partition_counts(&response), response.member_epoch), (None, joined.member_epoch));
    assert_eq!(at_leader(&addresses).await.2, [(0, 1), (1, 1), (2, 1)]);
}

#[tokio::test]
async fn only_unacknowledged_records_return_after_their_leader_is_killed() {
    let directory = tempfile::tempdir().unwrap();
    let (mut cluster, mut addresses) = cluster(directory.path()).await;
    at_coordinator(&addresses, &heartbeat("a", 0, Some(&[TOPIC]))).await;
    let (leader, mut a, _) = at_leader(&addresses).await;
    assert_eq!(a.acknowledge(&[(1, 1, &[ACCEPT])]).await, ErrorCode::NONE);
    cluster.brokers[leader].kill().unwrap();
    addresses.remove(leader);
    assert_eq!(at_leader(&addresses).await.2, [(0, 2), (2, 2)]);
}
