//! `caudal transaction`, and other commands on topics with transactions.

use caudal_harness::wait;
use caudal_tests::http::scrape;
use caudal_tests::sdk;
use caudal_tests::transactions::{Setup, write};
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_finds_and_aborts_the_transaction_that_blocks_a_group() {
    let setup = Setup::start(3).await;
    let (mut finished, mut hung) = (setup.producer("finished").await, setup.producer("hung").await);
    write(&mut finished, "kept").await;
    finished.commit().await.unwrap();
    setup.completed().await;
    write(&mut hung, "open").await;
    assert_eq!(setup.ok("consume out -e"), "kept\nkept\n");
    assert_eq!(setup.ok("consume out -e -p 0 --isolation uncommitted"), "kept\nopen\n");
    assert_eq!(setup.ok("consume out -e -g g"), "kept\nkept\n");
    for broker in &setup.brokers {
        let admin = sdk::connect(broker).await.admin();
        wait::until_async("the explanation names the transaction", async || {
            wait::contains(admin.explain_group("g").await?.text, "transaction \"hung\"")
        })
        .await;
        assert_eq!(admin.describe_transaction("hung").await.unwrap().partitions[0].partitions, [0, 1]);
    }

    let ids = |list: Value| {
        list["transactions"].as_array().unwrap().iter().map(|one| one["id"].clone()).collect::<Value>()
    };
    assert_eq!(ids(setup.json("transaction list")), json!(["hung"]));
    assert_eq!(ids(setup.json("transaction list --all")), json!(["finished", "hung"]));
    assert!(setup.ok("transaction list fin* --all").contains("complete_commit"));
    let planned = setup.json("transaction abort hung --dry-run");
    assert_eq!(
        (&planned["dry_run"], &planned["partitions"][1]),
        (&json!(true), &json!({"topic": "out", "partition": 1}))
    );
    // It needs a confirmation.
    setup.fails("transaction abort hung", 2);
    assert_eq!(setup.json("transaction describe hung")["state"], "ongoing");

    assert!(setup.ok("transaction abort hung --yes").contains("out:0 out:1"));
    setup.completed().await;
    assert_eq!(setup.json("transaction describe hung")["state"], "complete_abort");
    setup.fails("transaction abort hung --yes", 1);
    setup.fails("transaction describe nobody", 1);
    // Both end although the last offsets hold no record for them.
    assert_eq!(setup.ok("consume out -e"), "kept\nkept\n");
    assert_eq!(setup.ok("consume out -e -g g"), "");
}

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
