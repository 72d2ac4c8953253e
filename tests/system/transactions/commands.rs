//! `caudal transaction` on a cluster.

use caudal_harness::wait;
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
    for command in ["consume out -e --wait 0s", "consume out -e --wait 0s -g g"] {
        let held = setup.run(command);
        assert_eq!((held.code, held.stdout.as_str()), (4, "kept\nkept\n"), "{command}");
    }
    assert_eq!(setup.ok("consume out -e -p 0 --isolation uncommitted"), "kept\nopen\n");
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
