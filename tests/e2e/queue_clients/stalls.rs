//! A queue delivers past failing records, and says why when it cannot deliver.

use caudal_client::NewRecord;
use caudal_harness::wait;

use super::{Jobs, next};

#[tokio::test(flavor = "multi_thread")]
async fn one_worker_reaches_the_records_behind_ten_that_always_fail() {
    let fixture = Jobs::start(&[]).await;
    fixture.produce("xxxxxxxxxxabcde").await;
    let receiver = fixture.client.queue_receiver("jobs").prefetch(0).build().await.unwrap();
    for _ in 0..30 {
        let message = next(&receiver).await;
        (if message.record().offset < 10 { message.release() } else { message.accept() }).await.unwrap();
    }
    assert_eq!(fixture.describe().await.totals.accepted, 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recreated_topic_that_the_queue_cannot_follow_is_reported_by_explain_workers_and_health() {
    let fixture = Jobs::start(&[]).await;
    fixture.ok("topic delete tasks --yes");
    fixture.ok("topic create tasks -c cleanup.policy=compact");
    fixture.input("a\n").ok("produce tasks -k k");
    let explained = fixture.ok("queue explain jobs");
    assert!(explained.contains("created again") && !explained.contains("No lag"), "{explained}");
    let output = fixture.run("consume --queue jobs -e");
    assert!(output.code == 0 && output.stderr.contains("created again"), "{output:?}");
    wait::until("the warning is logged", || wait::contains(fixture.log(), "queue-blocked"));
    assert!(fixture.json("cluster health").to_string().contains("created again"));
    fixture.ok("queue alter jobs --add-topic tasks --allow-compacted");
    assert_eq!(fixture.ok("consume --queue jobs -e"), "a\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_transaction_is_reported_instead_of_no_lag() {
    let fixture = Jobs::start(&[]).await;
    let mut producer = fixture.client.transactional_producer("slow").build().await.unwrap();
    producer.begin().unwrap();
    producer.send(NewRecord::to("tasks").value("v")).await.unwrap();
    producer.flush().await.unwrap();
    let explained = fixture.ok("queue explain jobs");
    assert!(explained.contains("tasks:0 from offset 0") && !explained.contains("No lag"), "{explained}");
    fixture.ok("queue alter jobs --set share.isolation.level=read_uncommitted");
    assert!(!fixture.ok("queue explain jobs").contains("transaction"));
}
