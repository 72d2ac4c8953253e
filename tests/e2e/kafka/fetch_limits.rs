//! How far a fetch reads: its limits in bytes, and the end of the log.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{delete_records, fetch, produce};
use caudal_proto::batch::{Codec, batches};
use caudal_tests::api::Stage;
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::{Client, fetch_request, produce_request};

use super::with_topic;

/// Three partitions, each with ten batches of a little over 1,000 bytes.
async fn filled() -> (Stage, Client) {
    let (stage, mut client) = with_topic(3, &[]).await;
    let all: Vec<_> = (0..30).map(|n| (n % 3, batch(&[&[0; 1000]], Codec::None))).collect();
    client.ask(9, &produce_request("t", -1, &all)).await;
    (stage, client)
}

fn request(offsets: [i64; 3], max_bytes: i32, partition_max_bytes: i32) -> fetch::Request {
    let partition = |(partition, fetch_offset)| fetch::Partition {
        partition,
        fetch_offset,
        partition_max_bytes,
        ..Default::default()
    };
    let topic = fetch::Topic {
        topic: "t".into(),
        partitions: (0..).zip(offsets).map(partition).collect(),
        ..Default::default()
    };
    fetch::Request { max_bytes, topics: vec![topic], ..Default::default() }
}

/// The number of batches of each partition.
fn counts(response: &fetch::Response) -> [i64; 3] {
    let mut counts = [0; 3];
    for result in response.responses.iter().flat_map(|topic| &topic.partitions) {
        assert_eq!(result.error_code, ErrorCode::NONE);
        counts[result.partition_index as usize] = batches(&result.records.0.concat().into()).map(|_| 1).sum();
    }
    counts
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_first_batch_of_a_response_may_exceed_a_limit() {
    let (_stage, mut client) = filled().await;
    for (max_bytes, partition_max_bytes, expected) in [
        (1500, 9000, [1, 0, 0]),
        (1, 9000, [1, 0, 0]),
        (9000, 1, [1, 0, 0]),
        (9000, 1500, [1, 1, 1]),
        (3500, 2500, [2, 1, 0]),
    ] {
        let response = client.ask(12, &request([0; 3], max_bytes, partition_max_bytes)).await;
        assert_eq!(counts(&response), expected, "{max_bytes}, {partition_max_bytes}");
    }
    assert_eq!(counts(&client.ask(12, &request([10, 0, 0], 1, 1)).await), [0, 1, 0]);
    // A full response does not wait for `min_bytes`.
    let patient = fetch::Request { min_bytes: 1500, max_wait_ms: 60_000, ..request([0; 3], 1500, 9000) };
    assert_eq!(counts(&client.ask(12, &patient).await), [1, 0, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_partition_starves_with_or_without_a_session() {
    let (stage, _) = filled().await;
    for (max_bytes, partition_max_bytes) in [(1500, 9000), (9000, 500)] {
        for has_session in [false, true] {
            let (mut client, mut offsets, mut session_id) = (Client::connect(&stage.broker).await, [0; 3], 0);
            for epoch in 0..7 {
                let session_epoch = if has_session { epoch } else { -1 };
                let request = fetch::Request {
                    session_id,
                    session_epoch,
                    ..request(offsets, max_bytes, partition_max_bytes)
                };
                let response = client.ask(12, &request).await;
                let read = counts(&response);
                assert_eq!(read.iter().sum::<i64>(), 1, "{read:?}");
                (session_id, offsets) = (response.session_id, [0, 1, 2].map(|at| offsets[at] + read[at]));
            }
            assert!(!offsets.contains(&0), "{offsets:?}, session: {has_session}, max_bytes: {max_bytes}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offset_that_was_acknowledged_by_the_leader_is_in_range() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    client.io.set_nodelay(true).unwrap();
    // The fetch is waiting in the broker when the record is acknowledged, and its sync takes longer than that.
    for end in 1..=50 {
        let written = client.send(9, &produce_request("t", 1, &[(0, batch(&[b"x"], Codec::None))])).await;
        let read = client.send(12, &fetch_request("t", 0, end, 1)).await;
        client.answer::<produce::Request>(9, written).await;
        assert_eq!(counts(&client.answer::<fetch::Request>(12, read).await), [0; 3]);
    }
    assert_eq!(client.fetch("t", 0, 51, 0).await.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
}

/// With a log start in this response, `kcat -o -1000 -X auto.offset.reset=earliest` never reads a trimmed partition.
#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_out_of_range_returns_no_offsets() {
    let (_stage, mut client) = filled().await;
    let partitions = vec![delete_records::Partition { partition_index: 0, offset: 4 }];
    let topics = vec![delete_records::Topic { name: "t".into(), partitions }];
    client.ask(2, &delete_records::Request { topics, timeout_ms: 60_000 }).await;

    let out_of_range = (ErrorCode::OFFSET_OUT_OF_RANGE, [-1; 3]);
    for (offset, expected) in [(3, out_of_range), (11, out_of_range), (4, (ErrorCode::NONE, [4, 10, 10]))] {
        let result = client.fetch("t", 0, offset, 0).await;
        let offsets = [result.log_start_offset, result.last_stable_offset, result.high_watermark];
        assert_eq!((result.error_code, offsets), expected, "offset {offset}");
    }
}
