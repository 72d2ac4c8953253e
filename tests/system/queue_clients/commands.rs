//! `caudal consume --queue` during an outage, and `caudal bench queue`.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn consume_to_the_end_continues_after_a_broker_is_killed() {
    let mut fixture = Jobs::start(&[]).await;
    fixture.produce("ab").await;
    let holder = fixture.client.queue_receiver("jobs").prefetch(0).build().await.unwrap();
    let held = done("a record", holder.next()).await.unwrap();
    let consuming = fixture.spawn("consume --queue jobs -e");
    wait_for(&fixture.client, |queue| queue.lag == Some(1)).await;
    fixture.broker.kill().unwrap();
    // Several checks of the end fall into the outage.
    wait::pause_async(Duration::from_secs(1)).await;
    fixture.broker.restart().unwrap();
    held.release().await.unwrap();
    assert_eq!(consuming.finish().success().unwrap(), "b\na\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_benchmark_verifies_every_record_and_cleans_up() {
    let fixture = Jobs::start(&[]).await;
    for (flags, records) in [("--hold", 5000), ("--keys 10 --workers 3 -p 2", 1000), ("--one-at-a-time", 20)]
    {
        assert_eq!(fixture.json(format!("bench queue --records {records} {flags}"))["verified"], records);
    }
    assert!(!(fixture.ok("queue list") + &fixture.ok("topic list")).contains("bench"));
}
