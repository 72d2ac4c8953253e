//! `caudal transaction`, and other commands on topics with transactions.

use caudal_tests::http::scrape;
use serde_json::{Value, json};

use super::*;

fn document(setup: &Setup, arguments: &[&str]) -> Value {
    serde_json::from_str(&setup.command(&[arguments, &["--json"]].concat())).unwrap()
}

#[tokio::test]
async fn an_operator_finds_and_aborts_the_transaction_that_blocks_a_group() {
    let setup = Setup::start(3).await;
    let (mut finished, mut hung) = (setup.producer("finished").await, setup.producer("hung").await);
    write(&mut finished, "kept").await;
    finished.commit().await.unwrap();
    setup.completed().await;
    write(&mut hung, "open").await;
    assert_eq!(setup.command(&["consume", "out", "-e"]), "kept\nkept\n");
    assert_eq!(
        setup.command(&["consume", "out", "-e", "-p", "0", "--isolation", "uncommitted"]),
        "kept\nopen\n"
    );
    assert_eq!(setup.command(&["consume", "out", "-e", "-g", "g"]), "kept\nkept\n");
    for broker in &setup.cluster.brokers {
        let admin = Client::connect(broker.address()).await.unwrap().admin();
        eventually("an explanation", async || {
            admin
                .explain_group("g")
                .await
                .is_ok_and(|explained| explained.text.contains("transaction \"hung\""))
        })
        .await;
        assert_eq!(admin.describe_transaction("hung").await.unwrap().partitions[0].partitions, [0, 1]);
    }

    let ids = |list: Value| {
        list["transactions"].as_array().unwrap().iter().map(|one| one["id"].clone()).collect::<Value>()
    };
    assert_eq!(ids(document(&setup, &["transaction", "list"])), json!(["hung"]));
    assert_eq!(ids(document(&setup, &["transaction", "list", "--all"])), json!(["finished", "hung"]));
    assert!(setup.command(&["transaction", "list", "fin*", "--all"]).contains("complete_commit"));
    let planned = document(&setup, &["transaction", "abort", "hung", "--dry-run"]);
    assert_eq!(
        (&planned["dry_run"], &planned["partitions"][1]),
        (&json!(true), &json!({"topic": "out", "partition": 1}))
    );
    let code = |arguments: &[&str]| caudal(&setup.cluster.addresses(), arguments, b"").unwrap().status.code();
    assert_eq!(code(&["transaction", "abort", "hung"]), Some(2), "it needs a confirmation");
    assert_eq!(document(&setup, &["transaction", "describe", "hung"])["state"], "ongoing");

    assert!(setup.command(&["transaction", "abort", "hung", "--yes"]).contains("out:0 out:1"));
    setup.completed().await;
    assert_eq!(document(&setup, &["transaction", "describe", "hung"])["state"], "complete_abort");
    assert_eq!(code(&["transaction", "abort", "hung", "--yes"]), Some(1));
    assert_eq!(code(&["transaction", "describe", "nobody"]), Some(1));
    // Both end although the last offsets hold no record for them.
    assert_eq!(setup.command(&["consume", "out", "-e"]), "kept\nkept\n");
    assert_eq!(setup.command(&["consume", "out", "-e", "-g", "g"]), "");
}

#[tokio::test]
async fn metrics_show_an_open_transaction_and_its_marker_is_not_lag() {
    let setup = Setup::start(1).await;
    let metrics = || {
        let page = scrape(&setup.cluster.brokers[0]);
        (page["caudal_transactions_unfinished"], page["caudal_transaction_oldest_age_seconds"])
    };
    let mut producer = setup.producer("one").await;
    write(&mut producer, "kept").await;
    eventually("an open transaction", async || matches!(metrics(), (1.0, age) if age > 0.0)).await;
    producer.commit().await.unwrap();
    setup.completed().await;
    eventually("no open transaction", async || matches!(metrics(), (0.0, 0.0))).await;

    // Each partition has the record at offset 0, and the marker at offset 1.
    for (offset, lag) in [("0", 2), ("1", 0)] {
        setup.command(&["group", "seek", "g", "--topic", "out", "--to", offset, "--execute"]);
        let group = document(&setup, &["group", "describe", "g"]);
        assert_eq!(group["groups"][0]["partitions"][0]["lag_records"], lag, "{group}");
    }
}
