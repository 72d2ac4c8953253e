//! Producer ids stay unique when a single broker loses the end of its control log, and when it grows into a cluster.

use caudal_broker::ids::PartitionId;
use caudal_broker::log::paths;
use caudal_harness::{Broker, Fixture, wait};
use caudal_proto::v1::InitProducerRequest;
use caudal_tests::api::Api;
use caudal_tests::disk::{frames, tear};

/// Kills the broker, and restarts it without the last entry of its control log.
fn lose_last_command(broker: &mut Broker) {
    broker.kill().unwrap();
    let segment = paths::segment_path(&paths::partition_dir(broker.data(), PartitionId::CONTROL, 1), 1);
    let (_, last) = frames(&segment).pop().unwrap();
    tear(broker.data(), &segment, last.index);
    broker.restart().unwrap();
    broker.wait_until_usable();
    assert!(!paths::rebuilt_path(broker.data()).exists(), "the loss looks like a torn write");
}

/// Returns a new id and its epoch, or continues an id that has epoch 0.
async fn init_producer(broker: &Broker, producer_id: Option<i64>) -> (i64, i32) {
    let api = Api::connect(broker).await;
    let request = InitProducerRequest { producer_id, producer_epoch: producer_id.map(|_| 0) };
    wait::until_async("the controller responds", async || {
        let response = api.produce.clone().init_producer(request).await?.into_inner();
        Ok((response.producer_id, response.producer_epoch))
    })
    .await
}

#[test]
fn a_new_producers_record_is_stored_after_the_control_log_has_lost_its_last_entry() {
    let mut broker = Fixture::new().topic("orders -p 1").broker();
    broker.input("first\n").ok("produce orders");
    lose_last_command(&mut broker);
    broker.input("second\n").ok("produce orders");
    assert_eq!(broker.ok("consume orders -e"), "first\nsecond\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn brokers_that_join_continue_a_lost_producer_id_and_do_not_issue_it_again() {
    let mut cluster = Fixture::new().cluster(1);
    let (lost, _) = init_producer(&cluster.brokers[0], None).await;
    lose_last_command(&mut cluster.brokers[0]);
    cluster.join(2);
    wait::until("all brokers vote in the control partition", || {
        let state = cluster.run("cluster partitions __control --json").success()?;
        wait::that(state, |state| state.matches(r#""voter": true"#).count() == 3)
    });
    cluster.wait_until_healthy();
    assert!(cluster.brokers[0].stop().unwrap().success());

    assert_ne!(init_producer(&cluster.brokers[1], None).await.0, lost);
    assert_eq!(init_producer(&cluster.brokers[1], Some(lost)).await, (lost, 1));
}
