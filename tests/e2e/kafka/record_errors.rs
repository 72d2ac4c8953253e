//! Produce and ListOffsets return the results that Kafka returns for unusual requests.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::produce;
use caudal_proto::batch::Codec;
use caudal_tests::batches::{ATTRIBUTES, COUNT, LAST_OFFSET_DELTA, PRODUCER_ID, WHEN, batch, forged};
use caudal_tests::kafka::client::produce_request;

use super::{at, with_topic};

#[tokio::test(flavor = "multi_thread")]
async fn a_malformed_batch_gets_a_code_that_clients_do_not_retry() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    let two = batch(&[b"a", b"b"], Codec::None);
    let counted = |count: i32| {
        forged(&forged(&two, COUNT, &count.to_be_bytes()), LAST_OFFSET_DELTA, &(count - 1).to_be_bytes())
    };
    let malformed = [
        ("count too large", counted(3)),
        ("count too small", counted(1)),
        ("producer id without a sequence", forged(&two, PRODUCER_ID, &5_i64.to_be_bytes())),
        ("control batch", forged(&two, ATTRIBUTES, &[0, 0x20])),
        ("truncated", two.slice(..two.len() - 1)),
        ("empty", two.slice(..0)),
    ];
    for (name, batch) in malformed {
        assert_eq!(client.produce("t", 0, batch).await.error_code, ErrorCode::INVALID_RECORD, "{name}");
    }
    assert_eq!(client.produce("not valid", 0, two).await.error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_timeout_of_a_produce_request_only_bounds_the_wait_for_other_replicas() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    for (offset, (acks, timeout_ms)) in (0..).zip([(1, 0), (1, -1), (-1, 0)]) {
        let request = produce_request("t", acks, &[(0, batch(&[b"x"], Codec::None))]);
        let response = client.ask(9, &produce::Request { timeout_ms, ..request }).await;
        let result = &response.responses[0].partition_responses[0];
        assert_eq!((result.error_code, result.base_offset), (ErrorCode::NONE, offset));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn list_offsets_returns_no_epoch_without_an_offset() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    let none = ErrorCode::NONE;
    for (timestamp, code) in
        [(WHEN, none), (-3, none), (-5, none), (-6, none), (-7, ErrorCode::UNSUPPORTED_VERSION)]
    {
        let found = client.ask(11, &at("t", timestamp)).await.topics.remove(0).partitions.remove(0);
        assert_eq!((found.error_code, found.offset, found.leader_epoch), (code, -1, -1), "{timestamp}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn list_offsets_returns_the_current_epoch_only_for_the_end() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    assert_eq!(client.produce("t", 0, batch(&[b"a"], Codec::None)).await.error_code, ErrorCode::NONE);
    let current = client.topics(&["t"], false).await.topics[0].partitions[0].leader_epoch;
    for (timestamp, offset, epoch) in [(-1, 1, current), (-2, 0, -1), (-3, 0, -1), (-4, 0, -1), (0, 0, -1)] {
        let found = client.ask(11, &at("t", timestamp)).await.topics.remove(0).partitions.remove(0);
        assert_eq!((found.offset, found.leader_epoch), (offset, epoch), "{timestamp}");
    }
}
