//! A batch that follows a rejected one gets a retriable error, even if its broker has become the leader in between.

use caudal_harness::{Cluster, Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::produce;
use caudal_tests::kafka::client::{Client, produce_request};
use caudal_tests::kafka::sequences::{RETRY, pipeline, written};
use caudal_tests::kafka::transactions::producer::{HOUR_MS, Producer, Protocol, TEMPORARY};

use super::find_leader;

const GAP: (ErrorCode, i64) = (ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, -1);

/// The balancer must not undo a transfer of the leadership, so the test makes its broker the preferred leader.
async fn make_leader(cluster: &Cluster, at: usize) -> Client {
    let nodes = [0, 1, 2].map(|next| cluster.brokers[(at + next) % 3].node().to_string());
    let reorder = format!("cluster move t:0 --to {} --yes", nodes.join(","));
    wait::until("the replicas are in that order", || {
        wait::that(cluster.run(&reorder), |it| it.code == 0 || it.stderr.contains("already on these brokers"))
    });
    wait::until("the leadership moves", || {
        cluster.run(format!("cluster transfer-leader t:0 --to {}", nodes[0]));
        wait::equal(cluster.leader("t", 0), at)
    });
    find_leader(cluster, &[at]).await.1
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gap_after_a_rejection_is_retriable_and_a_real_one_is_reported() {
    let cluster = Fixture::new().listener("kafka").topic("t -p 1 -r 3").cluster(3);
    let mut client = make_leader(&cluster, 0).await;
    assert_eq!(pipeline(&mut client, &[0]).await, [written(0)]);
    let follower = 1;
    let mut client = Client::connect(&cluster.brokers[follower]).await;
    let mut stale = Client::connect(&cluster.brokers[follower]).await;
    assert_eq!(pipeline(&mut client, &[1]).await, [RETRY]);
    assert_eq!(pipeline(&mut stale, &[6]).await, [RETRY]);

    make_leader(&cluster, follower).await;
    // These were on their way when the first one was rejected.
    assert_eq!(pipeline(&mut client, &[2]).await, [RETRY]);
    assert_eq!(pipeline(&mut client, &[3]).await, [RETRY]);
    assert_eq!(pipeline(&mut client, &[1, 2, 3, 5]).await, [written(1), written(2), written(3), GAP]);

    // As if another broker had acknowledged the batches up to 8, and they were lost: 6 is never sent again.
    assert_eq!(pipeline(&mut stale, &[9, 10]).await, [RETRY; 2]);
    assert_eq!(pipeline(&mut stale, &[9, 10]).await, [GAP; 2]);
}

async fn send_in_transaction(client: &mut Client, producer: &mut Producer, sequence: i32) -> ErrorCode {
    producer.sequences.insert(0, sequence);
    let request = produce::Request {
        transactional_id: Some("p".into()),
        ..produce_request("t", -1, &[(0, producer.batch(0, "x"))])
    };
    client.ask(11, &request).await.responses[0].partition_responses[0].error_code
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_continues_after_a_gap_that_follows_a_rejection() {
    let cluster = Fixture::new().listener("kafka").topic("t -p 1 -r 3").cluster(3);
    make_leader(&cluster, 0).await;
    let addresses = cluster.brokers.iter().map(|it| it.ready("kafka").unwrap().to_owned());
    let mut producer = Producer::connect_to(addresses.collect(), Protocol::Old, "p").await;
    assert_eq!(producer.init(HOUR_MS).await, ErrorCode::NONE);
    producer.write(0, "first").await;
    let follower = 1;
    let mut client = Client::connect(&cluster.brokers[follower]).await;
    assert_eq!(send_in_transaction(&mut client, &mut producer, 1).await, RETRY.0);

    make_leader(&cluster, follower).await;
    let code = send_in_transaction(&mut client, &mut producer, 2).await;
    assert!(TEMPORARY.contains(&code), "{code}");

    producer.sequences.insert(0, 1);
    producer.write(0, "second").await;
    producer.write(0, "third").await;
    producer.commit().await;
}
