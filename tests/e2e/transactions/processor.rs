//! The consume-transform-produce loop.

use std::sync::Arc;
use std::time::Duration;

use caudal_client::{ErrorKind, Isolation, OutputRecord};
use caudal_harness::wait;
use caudal_tests::transactions::{Setup, copy, feed, outputs, processor};
use tokio::sync::Notify;

use super::grpc::Raw;

#[tokio::test(flavor = "multi_thread")]
async fn every_input_has_its_outputs_once_while_processors_and_a_broker_are_killed() {
    const ROUNDS: i32 = 6;
    const EACH: i32 = 200;
    let mut setup = Setup::start(3).await;
    let mut steady = processor(&setup.client, "steady").await;
    let steady = tokio::spawn(async move { steady.run(copy).await.unwrap() });
    for round in 0..ROUNDS {
        let mut dropped = processor(&setup.client, "dropped").await;
        let progress = Arc::new(Notify::new());
        let called = Arc::clone(&progress);
        let dropped = tokio::spawn(async move {
            dropped
                .run(|input| {
                    called.notify_one();
                    copy(input)
                })
                .await
                .unwrap()
        });
        wait::until_async("both have a partition", async || {
            let members = setup.client.admin().describe_group("g").await?.members;
            wait::that(members, |members| {
                members.len() == 2 && members.iter().all(|one| !one.assigned.is_empty())
            })
        })
        .await;
        let (client, fed) = (setup.client.clone(), Arc::clone(&progress));
        let feeding = tokio::spawn(async move {
            feed(&client, round * EACH..(round + 1) * EACH).await;
            fed.notify_one();
        });
        // The processor is dropped just after its function was called, at varying steps of its transaction.
        wait::done("a call of the function, or the end of the input", progress.notified()).await;
        wait::pause_async(Duration::from_millis(3 * round as u64)).await;
        dropped.abort();
        if round == ROUNDS / 2 {
            setup.cluster.brokers[0].kill().unwrap();
        }
        assert!(dropped.await.unwrap_err().is_cancelled());
        wait::done("the end of the input", feeding).await.unwrap();
    }
    // This aborts what the last one has left open.
    setup.producer("dropped").await;
    let expected: Vec<i32> = (0..ROUNDS * EACH).collect();
    assert_eq!(outputs(&setup, (ROUNDS * EACH).into()).await, [expected.clone(), expected]);
    assert!(!steady.is_finished());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_waits_for_the_pending_offsets_of_its_partition() {
    let setup = Setup::start(1).await;
    feed(&setup.client, 0..6).await;
    let mut previous = Raw::init(&setup).await;
    previous.commit_offset(2).await.unwrap();
    let mut next = processor(&setup.client, "next").await;
    let has_joined = async {
        wait::until_async("the member has its partitions", async || {
            let members = setup.client.admin().describe_group("g").await?.members;
            wait::that(members, |members| members.iter().any(|one| !one.assigned.is_empty()))
        })
        .await;
        // The assignment was made without the pending offset. A member that did not wait would now read from offset 0.
        wait::pause_async(Duration::from_millis(500)).await;
    };
    tokio::select! {
        result = next.run(copy) => panic!("the processor has stopped: {result:?}"),
        () = has_joined => {}
    }
    previous.end(true).await.unwrap();
    let _running = tokio::spawn(async move { next.run(copy).await });
    assert_eq!(outputs(&setup, 6).await[0], [1, 3, 4, 5]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_processor_reads_again_after_a_failure_and_stops_when_it_is_replaced() {
    let setup = Setup::start(1).await;
    feed(&setup.client, 0..4).await;
    let mut first = processor(&setup.client, "p").await;
    let missing = wait::done("an error", first.run(|_| [OutputRecord::to("missing")])).await;
    assert_eq!(missing.unwrap_err().kind(), ErrorKind::NotFound);
    // The records that it took are read again.
    let running = tokio::spawn(async move { first.run(copy).await });
    assert_eq!(outputs(&setup, 4).await[1], [0, 1, 2, 3]);
    setup.producer("p").await;
    feed(&setup.client, 4..6).await;
    assert_eq!(wait::done("its end", running).await.unwrap().unwrap_err().kind(), ErrorKind::Fenced);
    assert_eq!(setup.values(1, Isolation::Committed).await.len(), 4);
}
