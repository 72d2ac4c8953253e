//! A consumer that is far behind: the broker reads ahead for it, and gives it only what it asks for.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{delete_records, fetch};
use caudal_proto::batch::{Codec, Header};
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::Client;

use super::with_topic;

/// The error and the offsets of the batches in the answer to a fetch.
async fn fetched(client: &mut Client, fetch_offset: i64, partition_max_bytes: i32) -> (ErrorCode, Vec<i64>) {
    let partitions = vec![fetch::Partition { fetch_offset, partition_max_bytes, ..Default::default() }];
    let topics = vec![fetch::Topic { topic: "t".into(), partitions, ..Default::default() }];
    let answer = client.ask(12, &fetch::Request { topics, ..Default::default() }).await;
    let told = &answer.responses[0].partitions[0];
    let bytes = told.records.0.concat().into();
    let offset = |batch: Result<bytes::Bytes, _>| Header::parse(&batch.unwrap()).unwrap().base_offset;
    (told.error_code, caudal_proto::batch::batches(&bytes).map(offset).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_read_ahead_answers_only_the_fetch_that_it_was_read_for() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    // The newest 8 MiB are not read ahead.
    for _ in 0..40 {
        client.produce("t", 0, batch(&[&vec![7; 500_000]], Codec::None)).await;
    }
    let (one, two) = (501_000, 1_002_000);
    // On, on, elsewhere, back, on with another limit, and on.
    for (offset, limit, batches) in
        [(0, two, 2), (2, two, 2), (9, two, 2), (4, two, 2), (6, one, 1), (7, one, 1)]
    {
        let expected = (ErrorCode::NONE, (offset..offset + batches).collect());
        assert_eq!(fetched(&mut client, offset, limit).await, expected);
    }
    let partitions = vec![delete_records::Partition { offset: 12, ..Default::default() }];
    let topics = vec![delete_records::Topic { name: "t".into(), partitions }];
    client.ask(2, &delete_records::Request { topics, timeout_ms: 60_000 }).await;
    assert_eq!(fetched(&mut client, 8, one).await, (ErrorCode::OFFSET_OUT_OF_RANGE, Vec::new()));
}
