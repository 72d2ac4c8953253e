//! Ids and conditions on three brokers, while leaders fail.

use caudal_harness::{Fixture, wait};
use caudal_tests::access::{Grpc, TOPIC};
use caudal_tests::keys::whole_topic;
use tonic::Code;

#[tokio::test(flavor = "multi_thread")]
async fn the_broker_repeats_a_write_with_ids_at_the_successor_of_a_frozen_leader() {
    let cluster = Fixture::new().topic(format!("{TOPIC} -p 1 -r 3 -c key.index=true")).cluster(3);
    let leader = cluster.leader(TOPIC, 0);
    let [frozen, other] = [leader, (leader + 1) % 3].map(|at| Grpc::over(cluster.brokers[at].channel()));
    assert_eq!(other.publish_ids("a=1#x").await.unwrap(), "0:0");
    let first = frozen.publish_if("", "b=1").await.unwrap().version;
    other.publish_if("", "c=1").await.unwrap();

    // The frozen broker has the write in its socket, and handles it after the election.
    cluster.brokers[leader].pause().unwrap();
    assert_eq!(other.publish_ids("a=1#x a=2#y").await.unwrap(), "0:0* 0:3");
    let second = other.publish_if(&first, "b=2#z").await.unwrap().version;

    // It must not report a conflict with the version that it knows.
    let waking = async {
        wait::pause_async(std::time::Duration::from_millis(100)).await;
        cluster.brokers[leader].go_on().unwrap();
    };
    let writing =
        wait::until_async("the write succeeds", async || match frozen.publish_if(&second, "b=3#w").await {
            Err(status) if status.code() == Code::Unavailable => Err(status.into()),
            result => Ok(result.unwrap()),
        });
    tokio::join!(waking, writing);
    assert_eq!(other.read_to_end(whole_topic()).await.unwrap().0, "a=1 b=1 c=1 a=2 b=2 b=3");
}
