//! The transactional producer on a cluster.

use caudal_client::{Isolation, NewRecord};
use caudal_tests::transactions::{Setup, write};

#[tokio::test(flavor = "multi_thread")]
async fn consumers_get_committed_records_in_every_partition_and_no_others() {
    let setup = Setup::start(3).await;
    let mut producer = setup.producer("p").await;
    write(&mut producer, "first").await;
    // A second batch continues the sequence.
    producer.send(NewRecord::to("out").partition(0).value("more")).await.unwrap();
    producer.commit().await.unwrap();
    write(&mut producer, "aborted").await;
    producer.abort().await.unwrap();
    write(&mut producer, "last").await;
    assert_eq!(setup.values(1, Isolation::Committed).await, ["first"]);
    assert_eq!(setup.values(1, Isolation::Uncommitted).await, ["first", "aborted", "last"]);
    producer.commit().await.unwrap();
    setup.completed().await;
    assert_eq!(setup.values(0, Isolation::Committed).await, ["first", "more", "last"]);
    assert_eq!(setup.values(1, Isolation::Committed).await, ["first", "last"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_follows_the_coordinator_and_the_leaders() {
    let mut setup = Setup::start(3).await;
    let mut producer = setup.producer("p").await;
    write(&mut producer, "before").await;
    let node = setup.client.admin().describe_transaction("p").await.unwrap().coordinator;
    setup.cluster.brokers.iter_mut().find(|broker| broker.node() == node).unwrap().kill().unwrap();
    for partition in [0, 1] {
        producer.send(NewRecord::to("out").partition(partition).value("after")).await.unwrap();
    }
    producer.commit().await.unwrap();
    setup.completed().await;
    for partition in [0, 1] {
        assert_eq!(setup.values(partition, Isolation::Committed).await, ["before", "after"]);
    }
}
