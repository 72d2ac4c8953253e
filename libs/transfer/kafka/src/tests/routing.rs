//! Requests reach the leaders, and their results reach the right partitions.

use std::time::Duration;

use caudal_kafka::messages::{fetch, list_offsets};
use caudal_kafka::{Api, ErrorCode, Records};

use super::broker::{Broker, cluster};
use super::{batch, partition};
use crate::{Client, Error, Fetched, Offsets, Partition, Security, Uuid};

/// Responds to fetches with the result of `respond` for each partition and its place in the request.
fn serve(
    broker: &Broker,
    respond: impl Fn(&fetch::Request, usize, &fetch::Partition) -> fetch::PartitionResult + Send + 'static,
) {
    broker.on(move |request: fetch::Request| {
        assert_eq!(request.isolation_level, 1);
        let responses = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().enumerate().rev().map(|(place, one)| {
                fetch::PartitionResult { partition_index: one.partition, ..respond(&request, place, one) }
            });
            let partitions = partitions.collect();
            fetch::TopicResult { topic: topic.topic.clone(), topic_id: topic.topic_id, partitions }
        });
        Some(fetch::Response { responses: responses.collect(), ..Default::default() })
    });
}

fn records(offset: i64) -> fetch::PartitionResult {
    fetch::PartitionResult { records: Records(vec![batch(offset, None)]), ..Default::default() }
}

/// Fetches partition N at offset 10 N.
async fn fetch_all(client: &Client, count: i32) -> Vec<Result<Fetched, Error>> {
    let positions: Vec<_> = (0..count).map(|index| (partition(index), i64::from(index) * 10)).collect();
    client.fetch(&positions, 1000, Duration::from_secs(1)).await
}

#[tokio::test]
async fn each_partition_gets_its_own_batches_from_its_leader_in_old_and_new_versions() {
    let (new, old) = (Broker::start(None).await, Broker::start(None).await);
    old.downgrade();
    new.publish(cluster(&[&new, &old], &[0, 1, 0, 1, 0, 1, -1]));
    for (broker, node) in [(&new, 0), (&old, 1)] {
        serve(broker, move |request, _, one| {
            assert_eq!((one.partition % 2, one.current_leader_epoch, request.max_bytes), (node, 7, 500));
            records(one.fetch_offset)
        });
    }
    let client = new.client().await;
    for _ in 0..5 {
        let results = fetch_all(&client, 8).await;
        for (result, index) in results[..6].iter().zip(0..) {
            assert_eq!(result.as_ref().unwrap().batches, [batch(index * 10, None)]);
        }
        assert_eq!(results[6], Err(Error::NoLeader { partition: partition(6) }));
        assert_eq!(results[7], Err(Error::UnknownPartition { partition: partition(7) }));
    }
}

#[tokio::test]
async fn no_partition_starves_if_the_first_fills_every_response() {
    let broker = Broker::start(None).await;
    broker.publish(cluster(&[&broker], &[0; 10]));
    serve(&broker, |_, place, one| if place == 0 { records(one.fetch_offset) } else { Default::default() });
    let (client, mut served) = (broker.client().await, [false; 10]);
    for _ in 0..20 {
        for (served, result) in served.iter_mut().zip(fetch_all(&client, 10).await) {
            *served |= !result.unwrap().batches.is_empty();
        }
    }
    assert_eq!(served, [true; 10]);
}

#[tokio::test]
async fn a_fetch_waits_only_without_records_and_keeps_the_errors_of_its_first_round() {
    let broker = Broker::start(None).await;
    broker.publish(cluster(&[&broker], &[0, 0]));
    serve(&broker, |request, _, one| match (request.max_wait_ms, one.partition) {
        (0, 0) => fetch::PartitionResult { error_code: ErrorCode::OFFSET_OUT_OF_RANGE, ..Default::default() },
        (0, _) => Default::default(),
        _ => records(one.fetch_offset),
    });
    let results = fetch_all(&broker.client().await, 2).await;
    assert!(matches!(results[0], Err(Error::OffsetOutOfRange { offset: 0, .. })));
    assert_eq!(results[1].as_ref().unwrap().next_offset, 12);

    serve(&broker, |request, _, one| records(one.fetch_offset + i64::from(request.max_wait_ms)));
    assert_eq!(fetch_all(&broker.client().await, 1).await[0].as_ref().unwrap().next_offset, 2);
}

#[tokio::test]
async fn a_lost_leader_is_reported_once_and_the_next_fetch_finds_the_new_one() {
    let (first, second) = (Broker::start(None).await, Broker::start(None).await);
    first.publish(cluster(&[&first, &second], &[0]));
    second.publish(cluster(&[&first, &second], &[1]));
    serve(&second, |_, _, one| records(one.fetch_offset));
    let client = first.client().await;
    first.on_bytes(Api::Metadata, |_, _| None);
    assert!(fetch_all(&client, 1).await[0].as_ref().unwrap_err().is_retriable());
    assert_eq!(fetch_all(&client, 1).await[0].as_ref().unwrap().next_offset, 2);
}

#[tokio::test]
async fn a_recreated_topic_and_a_replaced_cluster_are_not_read() {
    let broker = Broker::start(None).await;
    serve(&broker, |_, _, one| records(one.fetch_offset));
    let client = broker.client().await;
    let deleted = Partition { topic_id: Uuid::from_u128(2), ..partition(0) };
    let results = client.fetch(&[(deleted.clone(), 0)], 1000, Duration::ZERO).await;
    assert_eq!(results, [Err(Error::Recreated { partition: deleted })]);

    let mut replaced = cluster(&[&broker], &[0]);
    replaced.cluster_id = Some("second".into());
    broker.publish(replaced);
    assert!(matches!(client.cluster().await, Err(Error::OtherCluster { .. })));
    assert!(matches!(fetch_all(&client, 1).await[..], [Err(Error::OtherCluster { .. })]));
}

#[tokio::test]
async fn offsets_are_read_again_after_an_election() {
    let broker = Broker::start(None).await;
    let mut error_code = ErrorCode::OFFSET_NOT_AVAILABLE;
    broker.on(move |request: list_offsets::Request| {
        let offset = match (request.topics[0].partitions[0].timestamp, request.isolation_level) {
            (-2, _) => 10,
            (_, 1) => 20,
            _ => 30,
        };
        let error_code = std::mem::take(&mut error_code);
        let partitions = vec![list_offsets::PartitionResult { offset, error_code, ..Default::default() }];
        let topics = vec![list_offsets::TopicResult { name: "orders".into(), partitions }];
        Some(list_offsets::Response { topics, ..Default::default() })
    });
    let offsets = broker.client().await.offsets(&[partition(0)]).await;
    assert_eq!(offsets, [Ok(Offsets { log_start: 10, last_stable: 20, high_watermark: 30 })]);
}

#[tokio::test]
async fn the_wrong_kind_of_server_is_named() {
    let broker = Broker::start(None).await;
    let failure =
        async || Client::connect(&broker.bootstrap(), Security::default()).await.unwrap_err().to_string();
    broker.on_bytes(Api::Metadata, |_, _| None);
    assert!(failure().await.contains("may require SASL"));
    broker.on_bytes(Api::Metadata, |_, _| Some(vec![0x7f; 4]));
    assert!(failure().await.contains("the limit is"));
    broker.offer(&[(Api::Fetch, 8), (Api::Metadata, 6)]);
    assert!(failure().await.contains("Kafka 2.1 or later"));
    broker.on_bytes(Api::ApiVersions, |_, _| Some(b"HTTP/1.1 400".to_vec()));
    assert!(failure().await.contains("does not speak Kafka's protocol"));
    broker.on_bytes(Api::ApiVersions, |_, _| Some(vec![0x15, 3, 3, 0, 2, 2, 80]));
    assert!(failure().await.contains("requires TLS"));
    for address in ["kafka", "kafka:x", ":9092", "PLAINTEXT://kafka:9092"] {
        let error = Client::connect(&[address.to_owned()], Security::default()).await.unwrap_err();
        assert_eq!(error, Error::Address { address: address.to_owned() });
    }
}
