//! What no client should send: it costs its own connection, or gets a code, and others are served.

use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{metadata, produce};
use caudal_proto::batch::Codec;
use caudal_tests::api::Stage;
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::{Client, fetch_request, produce_request};

use super::{LISTEN, with_topic};

#[tokio::test(flavor = "multi_thread")]
async fn what_is_no_request_closes_its_connection_and_others_are_served() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 1, &[]).await;
    let mut other = Client::connect(&stage.broker).await;
    let nonsense: [&[u8]; 6] = [
        b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03ABCDEF",
        // Two gigabytes.
        b"\x7f\xff\xff\xff\x00\x00\x00\x09\x00\x00\x00\x01",
        b"\xff\xff\xff\xff\x00\x00\x00\x09\x00\x00\x00\x01",
        // An API that does not exist, and a version that is not offered.
        b"\x00\x00\x00\x0a\x03\xe8\x00\x00\x00\x00\x00\x01\xff\xff",
        b"\x00\x00\x00\x0a\x00\x01\x00\x63\x00\x00\x00\x01\xff\xff",
    ];
    for bytes in nonsense {
        let mut client = Client::connect(&stage.broker).await;
        client.write(bytes).await.unwrap();
        assert_eq!(client.frame().await, None, "{bytes:?}");
        assert_eq!(other.ask(9, &metadata::Request::default()).await.topics.len(), 1);
    }
    wait::until("the broker logs the cause", || wait::contains(stage.log(), "speaks HTTP"));
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_that_cannot_be_are_refused_by_their_codes_and_nothing_of_them_is_stored() {
    let (_stage, mut client) = with_topic(1, &[("max.message.bytes", "2000")]).await;
    let good = batch(&[b"x"], Codec::None);
    let mut torn = good.to_vec();
    *torn.last_mut().unwrap() ^= 1;
    let mut old = good.to_vec();
    old[16] = 1;
    let refused = [
        ([&good[..], &good].concat(), ErrorCode::INVALID_RECORD),
        (torn, ErrorCode::CORRUPT_MESSAGE),
        (old, ErrorCode::INVALID_RECORD),
        (batch(&[&[b'x'; 3000]], Codec::None).to_vec(), ErrorCode::MESSAGE_TOO_LARGE),
    ];
    for (records, code) in refused {
        let result = client.produce("t", 0, records.into()).await;
        assert_eq!((result.error_code, result.base_offset), (code, -1), "{:?}", result.error_message);
    }
    let acks = client.ask(9, &produce_request("t", 2, &[(0, good.clone())])).await;
    assert_eq!(acks.responses[0].partition_responses[0].error_code, ErrorCode::INVALID_REQUIRED_ACKS);
    assert_eq!(client.produce("t", 0, good).await.base_offset, 0);
    for offset in [-1, 2] {
        assert_eq!(client.fetch("t", 0, offset, 0).await.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
    }
    let unknown = client.fetch("nothing", 0, 0, 0).await;
    assert_eq!(unknown.error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_that_wants_no_answer_hears_of_a_refusal_by_the_end_of_its_connection() {
    let (stage, mut client) = with_topic(1, &[]).await;
    let good = batch(&[b"x"], Codec::None);
    client.send(9, &produce_request("t", 0, &[(0, good.clone())])).await;
    let answered = client.ask(9, &metadata::Request::default()).await;
    assert_eq!(answered.topics.len(), 1, "the next answer is that of the next request");
    client.send(9, &produce_request("t", 0, &[(5, good)])).await;
    assert_eq!(client.frame().await, None);
    let mut reader = Client::connect(&stage.broker).await;
    assert!(!reader.fetch("t", 0, 0, 60_000).await.records.0.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn one_request_may_have_more_batches_than_can_be_under_way() {
    let (stage, mut client) = with_topic(2, &[]).await;
    let one = batch(&[b"x"], Codec::None);
    let batches: Vec<_> = (0..9_000).map(|n| (n % 2, one.clone())).collect();
    let response = client.ask(9, &produce_request("t", -1, &batches)).await;
    let results: &Vec<produce::PartitionResult> = &response.responses[0].partition_responses;
    assert!(results.iter().all(|result| result.error_code == ErrorCode::NONE));
    let last = results.iter().map(|result| result.base_offset).max();
    assert_eq!((results.len(), last), (9_000, Some(4_499)));
    // Who leaves while it waits takes nothing along.
    let mut leaving = Client::connect(&stage.broker).await;
    leaving.send(12, &fetch_request("t", 0, 4_500, 60_000)).await;
    drop(leaving);
    assert_eq!(client.fetch("t", 0, 4_499, 0).await.error_code, ErrorCode::NONE);
}
