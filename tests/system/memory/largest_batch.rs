//! A cluster with the least memory still replicates and returns the largest batch.
//!
//! The greedy clients of the neighbouring tests can starve this cluster until it elects another leader, so each request goes to the
//! current one. Any other error fails the test.

use bytes::Bytes;
use caudal_harness::{Broker, Cluster, Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_proto::batch::Codec;
use caudal_proto::v1::{FetchFormat, Reason};
use caudal_tests::api::Api;
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::Client;

use super::loads::LARGEST_VALUE_BYTES;

const ELECTION_REASONS: [Reason; 3] = [Reason::NotLeader, Reason::LeaderNotReady, Reason::UnknownOutcome];

fn leader(cluster: &Cluster) -> &Broker {
    &cluster.brokers[cluster.leader("t", 0)]
}

/// Returns the offset of the batch.
async fn write_over_grpc(cluster: &Cluster, batch: &Bytes) -> i64 {
    let result = wait::until_async("the leader responds to the gRPC write", async || {
        let result = Api::connect(leader(cluster)).await.send_batch("t", 0, batch.clone()).await;
        wait::that(result, |result| !matches!(result, Err(error) if ELECTION_REASONS.contains(&error.reason)))
    });
    result.await.unwrap().base_offset
}

/// Returns the offset of the batch.
async fn write_over_kafka(cluster: &Cluster, batch: &Bytes) -> i64 {
    let election_codes = [ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::REQUEST_TIMED_OUT];
    let result = wait::until_async("the leader responds to the Kafka write", async || {
        let result = Client::connect(leader(cluster)).await.produce("t", 0, batch.clone()).await;
        wait::that(result, |result| !election_codes.contains(&result.error_code))
    })
    .await;
    assert_eq!(result.error_code, ErrorCode::NONE);
    result.base_offset
}

async fn value_bytes_at(cluster: &Cluster, offset: i64) -> usize {
    let fetched = wait::until_async("the leader responds to the fetch", async || {
        let api = Api::connect(leader(cluster)).await;
        let fetched = api.fetch_now("t", 0, offset, FetchFormat::Records).await;
        wait::that(
            fetched,
            |fetched| !matches!(&fetched.error, Some(error) if ELECTION_REASONS.contains(&error.reason())),
        )
    })
    .await;
    assert_eq!(fetched.error, None);
    fetched.records[0].record.as_ref().unwrap().value.as_ref().unwrap().len()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_largest_batch_is_replicated_with_the_least_memory_and_many_shards() {
    let largest = batch(&[&vec![7; LARGEST_VALUE_BYTES]], Codec::None);
    let compressed = batch(&[&vec![7; 60 << 20]], Codec::Zstd);
    // A demoted broker would close the connections.
    let settings = ["memory_bytes=256MiB", "shards=8", "cluster.demotion=false"];
    let fixture = Fixture::new().listener("kafka").settings(&settings);
    let cluster = fixture.topic("t -r 3 -c max.message.bytes=16777216").cluster(3);

    let first = write_over_grpc(&cluster, &largest).await;
    let second = write_over_kafka(&cluster, &largest).await;
    let third = write_over_grpc(&cluster, &compressed).await;
    assert!(first < second && second < third, "{first}, {second}, {third}");
    assert_eq!(value_bytes_at(&cluster, second).await, LARGEST_VALUE_BYTES);
    assert_eq!(value_bytes_at(&cluster, third).await, 60 << 20);
    cluster.wait_until_healthy();
}
