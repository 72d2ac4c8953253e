//! An idempotent producer continues in a partition that does not know it, but never out of order.

use bytes::Bytes;
use caudal_harness::{Cluster, Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{delete_topics, produce};
use caudal_proto::batch::{Builder, Codec, Producer};
use caudal_proto::v1::Reason;
use caudal_tests::api::Stage;
use caudal_tests::batches::WHEN;
use caudal_tests::kafka::client::{Client, produce_request};

use super::{LISTEN, at, with_topic};

const RETRY: (ErrorCode, i64) = (ErrorCode::NOT_LEADER_OR_FOLLOWER, -1);

fn written(offset: i64) -> (ErrorCode, i64) {
    (ErrorCode::NONE, offset)
}

fn sized(sequence: i32, bytes: usize) -> Bytes {
    let mut builder = Builder::new();
    builder.push(WHEN, None, Some(&vec![0; bytes]), []).expect("a small record");
    builder.finish(Codec::None, Some(Producer { id: 7, epoch: 0, sequence })).expect("a small batch")
}

/// Sends all batches before it reads the first response. Returns their codes and offsets.
async fn pipeline(client: &mut Client, sequences: &[i32]) -> Vec<(ErrorCode, i64)> {
    let (mut numbers, mut results) = (Vec::new(), Vec::new());
    for sequence in sequences {
        numbers.push(client.send(9, &produce_request("t", -1, &[(0, sized(*sequence, 1))])).await);
    }
    for number in numbers {
        let response = client.answer::<produce::Request>(9, number).await;
        let result = &response.responses[0].partition_responses[0];
        results.push((result.error_code, result.base_offset));
    }
    results
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_continues_after_its_topic_was_recreated() {
    let (mut stage, mut client) = with_topic(1, &[]).await;
    assert_eq!(pipeline(&mut client, &[0, 1]).await, [written(0), written(1)]);
    let topic = delete_topics::Topic { name: Some("t".into()), ..Default::default() };
    client.ask(6, &delete_topics::Request { topics: vec![topic], ..Default::default() }).await;
    stage.api.create("t", 1, &[]).await;
    assert_eq!(stage.api.send_batch("t", 0, sized(2, 1)).await.unwrap_err().reason, Reason::ProducerUnknown);
    assert_eq!(pipeline(&mut client, &[2, 3]).await, [written(0), written(1)]);

    stage.crash().await;
    stage.api.send_values("t", 0, &["other"]).await;
    let mut client = Client::connect(&stage.broker).await;
    let gap = (ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, -1);
    assert_eq!(pipeline(&mut client, &[2, 3, 4, 6]).await, [written(0), written(1), written(3), gap]);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_batch_overtakes_one_that_was_rejected() {
    let stage = Stage::with(&[LISTEN]).await;
    let mut client = Client::connect(&stage.broker).await;
    assert_eq!(pipeline(&mut client, &[5]).await, [(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, -1)]);
    stage.api.create("t", 1, &[("max.message.bytes", "2000")]).await;
    // These were on their way when the first one was rejected.
    assert_eq!(pipeline(&mut client, &[6, 7]).await, [RETRY; 2]);
    assert_eq!(client.produce("t", 0, sized(5, 3000)).await.error_code, ErrorCode::MESSAGE_TOO_LARGE);
    assert_eq!(pipeline(&mut client, &[6, 7]).await, [RETRY; 2]);
    assert_eq!(pipeline(&mut client, &[5, 6, 7]).await, [written(0), written(1), written(2)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_batch_overtakes_one_that_went_to_another_broker() {
    let mut cluster = Fixture::new().listener("kafka").topic("t -p 1 -r 3").cluster(3);
    let (leader, mut client) = find_leader(&cluster, &[0, 1, 2]).await;
    // Sequence 5 went to a broker that no longer leads, and the producer has no response yet.
    assert_eq!(pipeline(&mut client, &[6, 7]).await, [RETRY; 2]);
    assert_eq!(pipeline(&mut client, &[5, 6, 7]).await, [RETRY; 3]);
    let mut client = Client::connect(&cluster.brokers[leader]).await;
    assert_eq!(pipeline(&mut client, &[5, 6, 7]).await, [written(0), written(1), written(2)]);

    cluster.brokers[leader].kill().unwrap();
    let (_, mut client) = find_leader(&cluster, &[(leader + 1) % 3, (leader + 2) % 3]).await;
    assert_eq!(pipeline(&mut client, &[5, 7, 8]).await, [written(0), written(2), written(3)]);
}

/// Waits until one of these brokers leads the partition.
pub(super) async fn find_leader(cluster: &Cluster, candidates: &[usize]) -> (usize, Client) {
    let mut turns = candidates.iter().cycle();
    wait::until_async("the partition has a leader", async || {
        let candidate = *turns.next().unwrap();
        let mut client = Client::connect(&cluster.brokers[candidate]).await;
        wait::equal(client.ask(7, &at("t", -1)).await.topics[0].partitions[0].error_code, ErrorCode::NONE)?;
        Ok((candidate, client))
    })
    .await
}
