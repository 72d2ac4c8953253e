//! Quotas of Kafka clients: the response has a throttle time, and the connection is muted.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{metadata, produce as kafka_produce};
use caudal_tests::kafka::client::{fetch_request, produce_request};

use super::*;

/// A broker with a user that has these quotas, and that user's certificate.
async fn limited(quotas: UserChange) -> (Secured, ClientConfig) {
    let secured = Secured::start(1, &[]);
    let certificate = secured.user("ann", &[on_topic(Operation::All)]).await;
    secured.alter("ann", quotas).await;
    (secured, certificate)
}

fn produce_rate(rate: u64) -> UserChange {
    UserChange { produce_bytes_per_second: Some(rate), ..Default::default() }
}

fn outcome(response: &kafka_produce::Response) -> (ErrorCode, bool) {
    (response.responses[0].partition_responses[0].error_code, response.throttle_time_ms > 0)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_gets_its_throttle_time_and_cannot_escape_it() {
    let (secured, certificate) = limited(produce_rate(1)).await;
    let (mut client, mut other) =
        (secured.kafka(0, certificate.clone()).await, secured.kafka(0, certificate.clone()).await);
    let request = produce_request(TOPIC, -1, &[(0, record())]);
    assert_eq!(
        outcome(&other.ask(9, &produce_request(TOPIC, -1, &[(9, record())])).await),
        (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, false)
    );
    // One record is what the quota allows in a quarter of an hour.
    let first = client.ask(9, &request).await;
    assert_eq!(outcome(&first), (ErrorCode::NONE, true));
    assert!((900_000..1_100_000).contains(&first.throttle_time_ms), "{first:?}");
    let ignored = client.send(9, &request).await;

    // A connection that has not been told to wait is not held back, but a new one gets nothing through.
    assert_eq!(outcome(&other.ask(9, &request).await), (ErrorCode::NONE, true));
    let reconnected = secured.kafka(0, certificate.clone()).await.ask(9, &request).await;
    assert_eq!(outcome(&reconnected), (ErrorCode::NOT_ENOUGH_REPLICAS, true));
    let old = secured.kafka(0, certificate).await.ask(2, &request).await;
    assert_eq!(outcome(&old), (ErrorCode::LEADER_NOT_AVAILABLE, true), "old producers retry only such codes");
    assert_eq!(secured.operator().fetch(TOPIC).await.high_watermark, 2);

    secured.alter("ann", produce_rate(0)).await;
    assert_eq!(outcome(&client.answer::<kafka_produce::Request>(9, ignored).await), (ErrorCode::NONE, false));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_continues_when_its_throttle_time_is_over() {
    let (secured, certificate) = limited(produce_rate(10_000)).await;
    let mut client = secured.kafka(0, certificate).await;
    let request = produce_request(TOPIC, -1, &vec![(0, record()); 13]);
    assert_eq!(outcome(&client.ask(9, &request).await).0, ErrorCode::NONE);
    assert_eq!(client.produce(TOPIC, 0, record()).await.base_offset, 13);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_gets_a_throttle_time_and_no_records_above_its_quota() {
    let (secured, certificate) =
        limited(UserChange { fetch_bytes_per_second: Some(1), ..Default::default() }).await;
    secured.operator().ask::<()>("Produce", produce(TOPIC)).await.unwrap();
    for has_records in [true, false] {
        let response =
            secured.kafka(0, certificate.clone()).await.ask(12, &fetch_request(TOPIC, 0, 0, 0)).await;
        let records = response.responses[0].partitions[0].records.0.concat();
        assert_eq!((!records.is_empty(), response.throttle_time_ms), (has_records, 10_000));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn any_request_gets_a_throttle_time_above_the_quota_of_requests() {
    let (secured, certificate) =
        limited(UserChange { requests_per_second: Some(1), ..Default::default() }).await;
    let mut client = secured.kafka(0, certificate).await;
    let request = metadata::Request::default();
    let numbers =
        [client.send(9, &request).await, client.send(9, &request).await, client.send(9, &request).await];
    let mut longest = 0;
    for number in numbers {
        longest = longest.max(client.answer::<metadata::Request>(9, number).await.throttle_time_ms);
    }
    assert!((1..1500).contains(&longest), "{longest}: a request that was not muted would owe two seconds");
}
