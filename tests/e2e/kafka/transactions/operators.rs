//! Finding coordinators, and the requests of `kafka-transactions.sh`.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{
    api_versions, describe_producers, find_coordinator, list_transactions, write_txn_markers,
};
use caudal_tests::kafka::client::Client;
use caudal_tests::kafka::transactions::producer::{HOUR_MS, Producer, Protocol, TEMPORARY};

use super::{completed, describe, read_committed};
use crate::kafka::group_client::start;

#[tokio::test(flavor = "multi_thread")]
async fn a_client_finds_the_transaction_version_and_its_coordinator() {
    let (stage, mut client) = start().await;
    Producer::start(&stage, Protocol::Kip890, "id").await;
    for (version, min_version) in [(3, 1), (4, 0)] {
        let response = client.ask(version, &api_versions::Request::default()).await;
        let (supported, finalized) = (&response.supported_features[0], &response.finalized_features[0]);
        assert_eq!((supported.min_version, supported.max_version), (min_version, 2));
        assert_eq!((&*finalized.name, finalized.max_version_level), ("transaction.version", 2));
        assert!(response.finalized_features_epoch >= 0);
    }
    // The longest id is no valid name of a group.
    let coordinator_keys = vec!["id".into(), "".into(), "x".repeat(1024).into()];
    let request = find_coordinator::Request { key_type: 1, coordinator_keys, ..Default::default() };
    let is_final = |response: &find_coordinator::Response| {
        response.coordinators.iter().all(|it| !TEMPORARY.contains(&it.error_code))
    };
    let found = client.ask_until("the coordinators are available", 6, &request, is_final).await.coordinators;
    let found: Vec<_> = found.iter().map(|it| (it.error_code, it.node_id)).collect();
    assert_eq!(found, [(ErrorCode::NONE, 1), (ErrorCode::INVALID_REQUEST, -1), (ErrorCode::NONE, 1)]);
}

async fn listed(client: &mut Client, request: list_transactions::Request) -> Vec<String> {
    let response = client
        .ask_until("the coordinators are available", 2, &request, |response| {
            !TEMPORARY.contains(&response.error_code)
        })
        .await;
    assert_eq!(response.error_code, ErrorCode::NONE);
    response.transaction_states.iter().map(|it| it.transactional_id.to_string()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_are_listed_by_filters_and_described() {
    use list_transactions::Request;
    let (stage, mut client) = start().await;
    let empty = Producer::start(&stage, Protocol::Old, "empty").await;
    let mut done = Producer::start(&stage, Protocol::Old, "job-1").await;
    let mut open = Producer::start(&stage, Protocol::Kip890, "job-2").await;
    done.write(0, "x").await;
    done.commit().await;
    assert_eq!(completed(&mut client, "job-1").await, "CompleteCommit");
    open.write(1, "x").await;
    open.commit_offset(0, 1).await;

    let pattern = |text: &str| Request { transactional_id_pattern: Some(text.into()), ..Request::default() };
    let states =
        Request { state_filters: vec!["Ongoing".into(), "Dead".into(), "Typo".into()], ..Request::default() };
    for (request, expected) in [
        (Request::default(), &["empty", "job-1", "job-2"][..]),
        (states.clone(), &["job-2"]),
        (Request { producer_id_filters: vec![empty.id], ..Request::default() }, &["empty"]),
        (Request { duration_filter: 0, ..Request::default() }, &["job-2"]),
        (Request { duration_filter: HOUR_MS.into(), ..Request::default() }, &[]),
        (pattern(r"\Qjob-\E.*"), &["job-1", "job-2"]),
        (pattern("job"), &[]),
    ] {
        assert_eq!(listed(&mut client, request.clone()).await, expected, "{request:?}");
    }
    assert_eq!(client.ask(0, &states).await.unknown_state_filters, ["Typo"]);
    assert_eq!(client.ask(2, &pattern("a)(b")).await.error_code, ErrorCode::INVALID_REGULAR_EXPRESSION);

    let described = describe(&mut client, "job-2").await;
    assert_eq!((described.producer_id, described.transaction_timeout_ms), (open.id, HOUR_MS));
    assert!(described.transaction_start_time_ms > 0);
    let topics: Vec<_> = described.topics.iter().map(|it| (&*it.topic, it.partitions.clone())).collect();
    assert_eq!((&*described.transaction_state, topics), ("Ongoing", vec![("t", vec![1])]));
    assert_eq!(describe(&mut client, "empty").await.transaction_state, "Empty");
    assert_eq!(describe(&mut client, "other").await.error_code, ErrorCode::TRANSACTIONAL_ID_NOT_FOUND);
}

/// The epoch, last sequence and first open offset of the only producer of partition 0.
async fn only_producer(client: &mut Client) -> (i32, i32, i64) {
    let topic = describe_producers::Topic { name: "t".into(), partition_indexes: vec![0, 2] };
    let results =
        client.ask(0, &describe_producers::Request { topics: vec![topic] }).await.topics.remove(0).partitions;
    assert_eq!(
        (results[0].active_producers.len(), results[1].error_code),
        (1, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    );
    let producer = &results[0].active_producers[0];
    (producer.producer_epoch, producer.last_sequence, producer.current_txn_start_offset)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_finds_an_open_transaction_in_a_partition_and_can_only_abort_it() {
    let (stage, mut client) = start().await;
    let mut producer = Producer::start(&stage, Protocol::Old, "id").await;
    producer.write(0, "committed").await;
    producer.commit().await;
    completed(&mut client, "id").await;
    assert_eq!(only_producer(&mut client).await, (0, 0, -1));
    producer.write(0, "open").await;
    producer.write(0, "open").await;
    assert_eq!(only_producer(&mut client).await, (0, 2, 2));

    for (version, producer_epoch, transaction_result, code) in [
        (1, 0, true, ErrorCode::INVALID_REQUEST),
        (1, 1, false, ErrorCode::INVALID_PRODUCER_EPOCH),
        (2, 0, false, ErrorCode::NONE),
        (2, 0, false, ErrorCode::INVALID_TXN_STATE),
    ] {
        let topics = vec![write_txn_markers::Topic { name: "t".into(), partition_indexes: vec![0] }];
        let marker = write_txn_markers::Marker {
            producer_id: producer.id,
            producer_epoch,
            transaction_result,
            topics,
            ..Default::default()
        };
        let response = client.ask(version, &write_txn_markers::Request { markers: vec![marker] }).await;
        assert_eq!(response.markers[0].topics[0].partitions[0].error_code, code);
    }
    assert_eq!(read_committed(&mut client, 0, 5).await, ["committed", "COMMIT", "ABORT"]);
    assert_eq!(only_producer(&mut client).await, (1, -1, -1));
    assert_eq!(producer.produce(0, "late").await, ErrorCode::INVALID_PRODUCER_EPOCH);
}
