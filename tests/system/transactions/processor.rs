//! The consume-transform-produce loop, while processors and a broker fail.

use std::sync::Arc;
use std::time::Duration;

use caudal_harness::wait;
use caudal_tests::transactions::{Setup, copy, feed, outputs, processor};
use tokio::sync::Notify;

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
