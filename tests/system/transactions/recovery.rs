//! `caudal cluster recover` on the partitions that hold groups and transactions.

use caudal_broker::ids::TopicId;
use caudal_broker::log::paths;
use caudal_client::Isolation;
use caudal_tests::disk::wait_until_stored;
use caudal_tests::transactions::{Setup, write};

use crate::rebuild::recover_all;

#[tokio::test(flavor = "multi_thread")]
async fn a_coordinator_that_lost_its_latest_commands_keeps_offsets_and_commits_no_lost_transaction() {
    let mut setup = Setup::start(3).await;
    let mut producer = setup.producer("billing-1").await;
    write(&mut producer, "kept").await;
    producer.commit().await.unwrap();
    setup.completed().await;
    setup.ok("group seek accounting --topic out --to 1 --execute");
    for stored in ["accounting", "billing-1"] {
        wait_until_stored(&setup.brokers[..1], Some(TopicId::GROUPS), stored);
    }

    // Only the two brokers that will lose their group partitions learn of the next transaction.
    setup.cluster.brokers[0].kill().unwrap();
    write(&mut producer, "orphaned").await;
    for broker in &mut setup.cluster.brokers[1..] {
        broker.kill().unwrap();
        std::fs::remove_dir_all(paths::topic_dir(broker.data(), TopicId::GROUPS)).unwrap();
    }
    drop(producer);
    setup.cluster.restart(&[0, 1, 2]);
    recover_all(&setup);

    // The state must also be in the successor's files, and reach the other replicas.
    setup.wait_until_healthy();
    setup.cluster.brokers[0].kill().unwrap();
    setup.cluster.brokers[0].restart().unwrap();
    let group = setup.json("group describe accounting");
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
