//! `Produce` requests whose batches get no outcome in time.

use caudal_harness::Fixture;
use caudal_kafka::messages::produce;
use caudal_proto::batch::Codec;
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::produce_request;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_that_times_out_is_not_acknowledged_and_its_late_outcome_reaches_no_other_request() {
    let cluster = Fixture::new().listener("kafka").topic("t -r 3").cluster(3);
    let (leader, mut client) = find_leader(&cluster, &[0, 1, 2]).await;
    let followers = || cluster.brokers.iter().enumerate().filter(|(at, _)| *at != leader).map(|it| it.1);
    followers().for_each(|follower| follower.pause().unwrap());
    let request = produce_request("t", -1, &[(0, batch(&[b"x"], Codec::None))]);
    let response = client.ask(9, &produce::Request { timeout_ms: 1, ..request.clone() }).await;
    let result = &response.responses[0].partition_responses[0];
    assert!(result.error_code != ErrorCode::NONE && result.base_offset == -1, "{result:?}");
    let next = client.send(9, &request).await;
    followers().for_each(|follower| follower.go_on().unwrap());
    let response = client.answer::<produce::Request>(9, next).await;
    // Offset 0 belongs to the first batch, unless the leadership was lost.
    let result = &response.responses[0].partition_responses[0];
    assert_eq!(result.base_offset, if result.error_code == ErrorCode::NONE { 1 } else { -1 });
}
