//! A queue delivers past failing records, and says why when it cannot deliver.

use caudal_client::NewRecord;
use caudal_harness::wait::until;

use super::{Fixture, next};

#[tokio::test]
async fn one_worker_reaches_the_records_behind_ten_that_always_fail() {
    let fixture = Fixture::start(&[]).await;
    fixture.produce("xxxxxxxxxxabcde").await;
    let receiver = fixture.client.queue_receiver("jobs").prefetch(0).build().await.unwrap();
    for _ in 0..30 {
        let message = next(&receiver).await;
        (if message.record().offset < 10 { message.release() } else { message.accept() }).await.unwrap();
    }
    assert_eq!(fixture.describe().await.totals.accepted, 5);
}

#[tokio::test]
async fn a_recreated_topic_is_reported_by_explain_workers_and_health() {
    let fixture = Fixture::start(&[]).await;
    fixture.run("topic delete tasks --yes", 0);
    fixture.run("topic create tasks", 0);
    fixture.produce("a").await;
    let explained = fixture.run("queue explain jobs", 0).0;
    assert!(explained.contains("created again") && !explained.contains("No lag"), "{explained}");
    assert!(fixture.run("consume --queue jobs -e", 0).1.contains("created again"));
    until("the warning", || fixture.broker.log().contains("queue-blocked")).await;
    assert!(fixture.json("cluster health").to_string().contains("created again"));
    fixture.run("queue alter jobs --add-topic tasks", 0);
    assert_eq!(fixture.run("consume --queue jobs -e", 0).0, "a\n");
}

#[tokio::test]
async fn an_open_transaction_is_reported_instead_of_no_lag() {
    let fixture = Fixture::start(&[]).await;
    let mut producer = fixture.client.transactional_producer("slow").build().await.unwrap();
    producer.begin().unwrap();
    producer.send(NewRecord::to("tasks").value("v")).await.unwrap();
    producer.flush().await.unwrap();
    let explained = fixture.run("queue explain jobs", 0).0;
    assert!(explained.contains("tasks:0 from offset 0") && !explained.contains("No lag"), "{explained}");
    fixture.run("queue alter jobs --set share.isolation.level=read_uncommitted", 0);
    assert!(!fixture.run("queue explain jobs", 0).0.contains("transaction"));
}
