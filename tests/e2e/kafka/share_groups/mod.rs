//! Share groups: acquiring and acknowledging records, and share sessions.

mod admin;
mod members;

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::share_fetch;
use caudal_tests::api::Stage;
use caudal_tests::kafka::client::Client;
use caudal_tests::kafka::share_consumer::*;

use super::LISTEN;

/// A configured group, a topic with four records in the first of its two partitions, and the member `a`.
async fn prepared(settings: &[(&str, &str)]) -> (Stage, Consumer) {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create(TOPIC, 2, &[]).await;
    stage.api.create("dead", 1, &[]).await;
    stage.api.send_values(TOPIC, 0, &["zero", "one", "two", "three"]).await;
    let mut client = Client::connect(&stage.broker).await;
    for settings in [SETTINGS, settings] {
        let response = client.ask(1, &configure(settings)).await;
        assert_eq!(response.responses[0].error_code, ErrorCode::NONE, "{response:?}");
    }
    (stage, Consumer::join(client, "a").await)
}

async fn join(stage: &Stage, member: &'static str) -> Consumer {
    Consumer::join(Client::connect(&stage.broker).await, member).await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_record_follows_its_own_acknowledgement() {
    let (stage, mut a) = prepared(&[("errors.deadletterqueue.topic.name", "dead")]).await;
    let mut b = join(&stage, "b").await;
    assert_eq!(a.take(3).await, [(0, 1), (1, 1), (2, 1)]);
    assert_eq!(b.take(1).await, [(3, 1)]);
    assert_eq!(b.acknowledge(&[(1, 1, &[ACCEPT])]).await, ErrorCode::INVALID_RECORD_STATE);
    let renewed = b.fetch(0, &[(3, 3, &[RENEW])]).await;
    assert_eq!(renewed.responses[0].partitions[0].acknowledge_error_code, ErrorCode::NONE);
    assert_eq!(renewed.acquisition_lock_timeout_ms, 3_600_000);

    let request = a.request(10, &[(0, 2, &[ACCEPT, RELEASE, REJECT])]);
    let response = a.client.ask(1, &request).await;
    assert_eq!(acquired(&response), [(1, 2)]);
    let batch = &response.responses[0].partitions[0].records.0[0];
    let mut records = caudal_proto::batch::records(batch, 1 << 20).unwrap();
    assert!(records.any(|record| record.unwrap().value.unwrap()[..] == *b"one"));
    a.client.fetch("dead", 0, 0, 60_000).await;
    assert_eq!(stage.api.read_all("dead", 0).await, [(0, "two".to_owned())]);
    assert_eq!(b.acknowledge(&[(3, 3, &[RELEASE])]).await, ErrorCode::NONE);
    assert_eq!(a.take(1).await, [(3, 2)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_acknowledgement_fails_after_its_lock_has_expired() {
    let (stage, mut a) = prepared(&[("share.record.lock.duration.ms", "1000")]).await;
    a.take(4).await;
    assert_eq!(join(&stage, "b").await.take(1).await, [(0, 2)]);
    let response = a.fetch(1, &[(0, 0, &[ACCEPT])]).await;
    assert_eq!(response.responses[0].partitions[0].acknowledge_error_code, ErrorCode::INVALID_RECORD_STATE);
}

#[tokio::test(flavor = "multi_thread")]
async fn closing_a_session_or_its_connection_releases_its_records() {
    let (stage, mut a) = prepared(&[("backoff.min.ms", "3600000")]).await;
    a.take(4).await;
    a.epoch = -1;
    assert_eq!(a.acknowledge(&[(0, 1, &[ACCEPT])]).await, ErrorCode::NONE);
    let mut b = join(&stage, "b").await;
    assert_eq!(b.take(2).await, [(2, 2), (3, 2)]);
    let waiting = share_fetch::Request { max_wait_ms: 60_000, ..b.request(1, &[]) };
    b.client.send(2, &waiting).await;
    drop(b);
    assert_eq!(a.take(2).await, [(2, 3), (3, 3)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_fetches_its_partitions_until_it_forgets_them() {
    let (stage, mut a) = prepared(&[]).await;
    a.take(1).await;
    a.partition = 1;
    let forgotten = share_fetch::ForgottenTopic { topic_id: a.topic.topic_id, partitions: vec![0] };
    let request = share_fetch::Request { forgotten_topics_data: vec![forgotten], ..a.request(9, &[]) };
    assert_eq!(acquired(&a.client.ask(2, &request).await), []);
    stage.api.send_values(TOPIC, 1, &["other"]).await;
    let request = share_fetch::Request { topics: Vec::new(), max_wait_ms: 60_000, ..a.request(9, &[]) };
    let response = a.client.ask(2, &request).await;
    assert_eq!((acquired(&response), response.responses[0].partitions[0].partition_index), (vec![(0, 1)], 1));
    a.partition = 0;
    assert_eq!(a.take(1).await, [(1, 1)], "the member still holds the first record");
    assert_eq!(a.acknowledge(&[(0, 1, &[ACCEPT])]).await, ErrorCode::NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_requests_acknowledge_nothing() {
    let (_stage, mut a) = prepared(&[]).await;
    let all: Acks<'_> = &[(0, 3, &[ACCEPT])];
    assert_eq!(a.acknowledge(all).await, ErrorCode::INVALID_SHARE_SESSION_EPOCH);
    assert_eq!(a.acknowledge(all).await, ErrorCode::SHARE_SESSION_NOT_FOUND);
    a.epoch = 0;
    assert_eq!(a.fetch(1, all).await.error_code, ErrorCode::INVALID_REQUEST);
    a.epoch = 0;
    a.take(4).await;
    let alternating = [ACCEPT, REJECT].repeat(5_001);
    let malformed: Acks<'_> = &[
        (0, 1, &[ACCEPT]),
        (2, 1, &[ACCEPT]),
        (1, 1, &[]),
        (1, 1, &[9]),
        (1, i64::MAX, &[ACCEPT; 2]),
        (1, 10_002, &alternating),
    ];
    for batch in malformed {
        assert_eq!(a.acknowledge(&[(0, 0, &[ACCEPT]), *batch]).await, ErrorCode::INVALID_REQUEST);
    }
    assert_eq!(a.acknowledge(&[(4, i64::MAX, &[ACCEPT])]).await, ErrorCode::INVALID_RECORD_STATE);
    a.partition = 7;
    assert_eq!(a.acknowledge(all).await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    (a.partition, a.member) = (0, "b");
    assert_eq!(a.acknowledge(all).await, ErrorCode::SHARE_SESSION_NOT_FOUND);
    a.member = "a";
    assert_eq!(a.acknowledge(all).await, ErrorCode::INVALID_SHARE_SESSION_EPOCH);
    a.epoch = 0;
    assert_eq!(a.take(4).await, [(0, 2), (1, 2), (2, 2), (3, 2)]);

    for (last, code) in
        [(10_000, ErrorCode::SHARE_SESSION_LIMIT_REACHED), (10_001, ErrorCode::INVALID_REQUEST)]
    {
        let mut request = a.request(1, &[]);
        let partitions = &mut request.topics[0].partitions;
        partitions.resize(last, Default::default());
        partitions.iter_mut().zip(1..).for_each(|(partition, index)| partition.partition_index = index);
        assert_eq!(a.client.ask(2, &request).await.error_code, code);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn closing_an_old_session_leaves_the_records_of_the_new_one() {
    let (stage, mut old) = prepared(&[]).await;
    old.take(4).await;
    let mut new = join(&stage, "a").await;
    assert_eq!(new.take(4).await, [(0, 2), (1, 2), (2, 2), (3, 2)]);
    old.epoch = -1;
    assert_eq!(old.acknowledge(&[]).await, ErrorCode::NONE);
    assert_eq!(new.acknowledge(&[(0, 3, &[ACCEPT])]).await, ErrorCode::NONE);
}
