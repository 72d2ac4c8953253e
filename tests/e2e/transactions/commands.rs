//! Metrics and consumer lag on topics with transactions.

use caudal_harness::wait;
use caudal_tests::http::scrape;
use caudal_tests::transactions::{Setup, write};

#[tokio::test(flavor = "multi_thread")]
async fn metrics_show_an_open_transaction_and_its_marker_is_not_lag() {
    let setup = Setup::start(1).await;
    let metrics = || {
        let page = scrape(&setup.brokers[0]);
        (page["caudal_transactions_unfinished"], page["caudal_transaction_oldest_age_seconds"])
    };
    let mut producer = setup.producer("one").await;
    write(&mut producer, "kept").await;
    wait::until("a transaction is open", || wait::that(metrics(), |(open, age)| *open == 1.0 && *age > 0.0));
    producer.commit().await.unwrap();
    setup.completed().await;
    wait::until("no transaction is open", || wait::equal(metrics(), (0.0, 0.0)));

    // Each partition has the record at offset 0, and the marker at offset 1.
    for (offset, lag) in [("0", 2), ("1", 0)] {
        setup.ok(["group", "seek", "g", "--topic", "out", "--to", offset, "--execute"]);
        let group = setup.json("group describe g");
        assert_eq!(group["groups"][0]["partitions"][0]["lag_records"], lag, "{group}");
    }
}
