//! When a batch that is not full waits for the response to the previous one.

use std::time::Duration;

use caudal_client::{NewRecord, Producer};

use crate::fake::{Cluster, Fault, soon};

const PROBE: i32 = 9;

async fn send(producer: &Producer, partition: i32, value: &str) {
    drop(producer.send(NewRecord::to("t").partition(partition).value(value)).await.unwrap());
}

/// Leaves a batch of each of the first partitions without a response, and lets the linger time of a second record for
/// partition 0 pass.
async fn second_record(partitions: usize, linger_ms: u64) -> (Cluster, Producer) {
    let cluster = Cluster::start(1).await;
    cluster.topic("t", 10);
    cluster.faults(vec![Fault::Hold; partitions]);
    let builder = cluster.client().await.producer().linger(Duration::from_millis(linger_ms));
    let producer = builder.batch_bytes(1024).build().await.unwrap();
    for partition in (0..).take(partitions) {
        send(&producer, partition, "first").await;
    }
    cluster.until("the first batches", |state| state.held.len() == partitions).await;
    send(&producer, 0, "second").await;
    // The same stream carries these later records, of a partition that has nothing in flight.
    for _ in 0..2 {
        let probe = producer.send(NewRecord::to("t").partition(PROBE)).await.unwrap();
        soon("a record of an idle partition", probe).await.unwrap();
    }
    (cluster, producer)
}

async fn second_batch(cluster: &Cluster) {
    cluster.until("the second batch", |state| state.topics["t"].partitions[0].log.batches.len() >= 2).await;
}

#[tokio::test]
async fn with_many_batches_in_flight_a_small_one_fills_until_the_response() {
    let (cluster, producer) = second_record(5, 1).await;
    assert_eq!(cluster.values("t", 0), ["first"]);
    send(&producer, 0, "third").await;
    cluster.release().await;
    second_batch(&cluster).await;
    assert_eq!(cluster.values("t", 0), ["first", "second", "third"]);
}

#[tokio::test]
async fn it_does_not_wait_with_few_in_flight_or_without_linger() {
    for (partitions, linger_ms) in [(3, 1), (5, 0)] {
        let (cluster, _producer) = second_record(partitions, linger_ms).await;
        assert_eq!(cluster.values("t", 0), ["first", "second"]);
    }
}

#[tokio::test]
async fn a_full_batch_does_not_wait() {
    let (cluster, producer) = second_record(5, 1).await;
    send(&producer, 0, &"x".repeat(1024)).await;
    second_batch(&cluster).await;
    assert_eq!(cluster.values("t", 0)[1], "second");
}

#[tokio::test]
async fn a_flushed_batch_does_not_wait() {
    let (cluster, producer) = second_record(5, 1).await;
    tokio::spawn(async move { producer.flush().await });
    second_batch(&cluster).await;
    assert_eq!(cluster.values("t", 0), ["first", "second"]);
}
