//! `caudal cluster recover` on the partitions that hold groups and transactions.

use caudal_broker::ids::TopicId;
use caudal_broker::log::paths;

use super::*;
use crate::rebuild::{recover_all, restart_all, wait_until_stored};

#[tokio::test]
async fn a_coordinator_that_lost_its_latest_commands_keeps_offsets_and_commits_no_lost_transaction() {
    let mut setup = Setup::start(3).await;
    let mut producer = setup.producer("billing-1").await;
    write(&mut producer, "kept").await;
    producer.commit().await.unwrap();
    setup.completed().await;
    setup.command(&["group", "seek", "accounting", "--topic", "out", "--to", "1", "--execute"]);
    for stored in ["accounting", "billing-1"] {
        wait_until_stored(&setup.cluster.brokers[..1], Some(TopicId::GROUPS), stored);
    }

    // Only the two brokers that will lose their group partitions learn of the next transaction.
    setup.cluster.brokers[0].kill().unwrap();
    write(&mut producer, "orphaned").await;
    for broker in &mut setup.cluster.brokers[1..] {
        broker.kill().unwrap();
        std::fs::remove_dir_all(paths::topic_dir(broker.data(), TopicId::GROUPS)).unwrap();
    }
    drop(producer);
    restart_all(&mut setup.cluster.brokers);
    let addresses = setup.cluster.addresses();
    recover_all(|arguments| caudal(&addresses, arguments, b"").unwrap());

    // The state must also be in the successor's files, and reach the other replicas.
    crate::recover::healthy(&setup.cluster);
    setup.cluster.brokers[0].kill().unwrap();
    setup.cluster.brokers[0].restart().unwrap();
    let group = setup.command(&["group", "describe", "accounting", "--json"]);
    let group: serde_json::Value = serde_json::from_str(&group).unwrap();
    assert_eq!(group["groups"][0]["partitions"][0]["committed"], 1, "{group}");
    let mut producer = setup.producer("billing-1").await;
    write(&mut producer, "later").await;
    producer.commit().await.unwrap();
    setup.completed().await;
    assert_eq!(setup.values(0, Isolation::Uncommitted).await, ["kept", "orphaned", "later"]);
    assert_eq!(
        setup.values(0, Isolation::Committed).await,
        ["kept"],
        "the orphaned transaction is still open"
    );
}
