//! The consume-transform-produce loop.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use caudal_client::{ErrorKind, OutputRecord, Processor, Record};

use super::grpc::Raw;
use super::*;

async fn processor(client: &Client, id: &str) -> Processor {
    client.processor(id).group("g").subscribe(["in"]).build().await.unwrap()
}

/// Copies a record to both partitions of `out`.
fn copy(input: &Record) -> [OutputRecord; 2] {
    [0, 1].map(|partition| OutputRecord::to("out").partition(partition).value(input.value.clone().unwrap()))
}

/// Writes numbers to `in`; even ones go to partition 0.
async fn feed(client: &Client, numbers: std::ops::Range<i32>) {
    let producer = client.producer().build().await.unwrap();
    let mut deliveries = Vec::new();
    for number in numbers {
        let value = number.to_string();
        deliveries
            .push(producer.send(NewRecord::to("in").partition(number % 2).value(&value)).await.unwrap());
    }
    for delivery in deliveries {
        delivery.await.unwrap();
    }
}

/// Waits until the group has committed all of `in`, and returns the sorted numbers in each partition of `out`.
async fn outputs(setup: &Setup, inputs: i64) -> [Vec<i32>; 2] {
    eventually("the input to be processed", async || {
        let group = setup.client.admin().describe_group("g").await;
        group
            .is_ok_and(|group| group.partitions.iter().filter_map(|one| one.committed).sum::<i64>() == inputs)
    })
    .await;
    setup.completed().await;
    let mut all = [Vec::new(), Vec::new()];
    for (partition, numbers) in (0..).zip(&mut all) {
        numbers.extend(
            setup
                .values(partition, Isolation::Committed)
                .await
                .iter()
                .map(|value| value.parse::<i32>().unwrap()),
        );
        numbers.sort_unstable();
    }
    all
}

#[tokio::test]
async fn every_input_has_its_outputs_once_while_processors_and_a_broker_are_killed() {
    const ROUNDS: i32 = 6;
    const EACH: i32 = 200;
    let mut setup = Setup::start(3).await;
    let mut steady = processor(&setup.client, "steady").await;
    let steady = tokio::spawn(async move { steady.run(copy).await.unwrap() });
    for round in 0..ROUNDS {
        let mut dropped = processor(&setup.client, "dropped").await;
        let calls = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&calls);
        let dropped = tokio::spawn(async move {
            dropped
                .run(|input| {
                    counted.fetch_add(1, Ordering::Relaxed);
                    copy(input)
                })
                .await
                .unwrap()
        });
        eventually("both to have a partition", async || {
            let group = setup.client.admin().describe_group("g").await;
            group.is_ok_and(|group| {
                group.members.len() == 2 && group.members.iter().all(|one| !one.assigned.is_empty())
            })
        })
        .await;
        let client = setup.client.clone();
        let feeding = tokio::spawn(async move { feed(&client, round * EACH..(round + 1) * EACH).await });
        // This runtime has one thread, so the processor is dropped just after its function was called, at varying steps.
        while calls.load(Ordering::Relaxed) == 0 && !feeding.is_finished() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        tokio::time::sleep(Duration::from_millis(3 * round as u64)).await;
        if round == ROUNDS / 2 {
            setup.cluster.brokers[0].kill().unwrap();
        }
        dropped.abort();
        assert!(dropped.await.unwrap_err().is_cancelled());
        feeding.await.unwrap();
    }
    // This aborts what the last one has left open.
    setup.producer("dropped").await;
    let expected: Vec<i32> = (0..ROUNDS * EACH).collect();
    assert_eq!(outputs(&setup, (ROUNDS * EACH).into()).await, [expected.clone(), expected]);
    assert!(!steady.is_finished());
}

#[tokio::test]
async fn a_new_member_waits_for_the_pending_offsets_of_its_partition() {
    let setup = Setup::start(1).await;
    feed(&setup.client, 0..6).await;
    let mut previous = Raw::init(&setup).await;
    previous.commit_offset(2).await.unwrap();
    let mut next = processor(&setup.client, "next").await;
    // The assignment was made without the pending offset. A longer wait could only make a failure more likely.
    assert!(tokio::time::timeout(Duration::from_millis(500), next.run(copy)).await.is_err());
    previous.end(true).await.unwrap();
    let _running = tokio::spawn(async move { next.run(copy).await });
    assert_eq!(outputs(&setup, 6).await[0], [1, 3, 4, 5]);
}

#[tokio::test]
async fn a_processor_reads_again_after_a_failure_and_stops_when_it_is_replaced() {
    let setup = Setup::start(1).await;
    feed(&setup.client, 0..4).await;
    let mut first = processor(&setup.client, "p").await;
    let missing = done("an error", first.run(|_| [OutputRecord::to("missing")])).await;
    assert_eq!(missing.unwrap_err().kind(), ErrorKind::NotFound);
    // The records that it took are read again.
    let running = tokio::spawn(async move { first.run(copy).await });
    assert_eq!(outputs(&setup, 4).await[1], [0, 1, 2, 3]);
    setup.producer("p").await;
    feed(&setup.client, 4..6).await;
    assert_eq!(done("its end", running).await.unwrap().unwrap_err().kind(), ErrorKind::Fenced);
    assert_eq!(setup.values(1, Isolation::Committed).await.len(), 4);
}
