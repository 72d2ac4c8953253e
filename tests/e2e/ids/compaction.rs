//! Ids on compacted topics.

use std::fs;

use super::*;

const EAGER: &str =
    "-c cleanup.policy=compact -c segment.ms=100 -c min.cleanable.dirty.ratio=0 -c delete.retention.ms=0";

/// Waits until the topic has exactly these keys and values.
#[track_caller]
fn wait_for_records(broker: &Broker, expected: &str) {
    let read = || broker.ok(["consume", TOPIC, "-e", "-f", "%k=%v ", "--null", "NULL"]);
    wait::until("the log is cleaned", || wait::that(read(), |records| records.trim_end() == expected));
}

/// Supersedes one record with an id and deletes another, and then shortens the window with a setting.
async fn check_cleaning_after(setting: &str) {
    let (mut broker, grpc) = start(EAGER);
    assert_eq!(grpc.publish_ids("a=1#x b=1#y").await.unwrap(), "0:0 0:1");
    for records in ["a=2 b=2 c=1", "b=NULL a=3 c=2"] {
        let _: v1::PublishResponse = grpc.ask("Publish", publish_request(records)).await.unwrap();
    }
    wait_for_records(&broker, "a=1 b=1 b=NULL a=3 c=2");
    assert_eq!(grpc.publish_ids("a=1#x b=1#y").await.unwrap(), "0:0* 0:1*");

    // The index is rebuilt from the clean files.
    broker.kill().unwrap();
    fs::remove_dir_all(broker.data().join("keys")).ok();
    broker.restart().unwrap();
    broker.wait_until_usable();
    let grpc = Grpc::over(broker.channel());
    assert_eq!(grpc.publish_ids("a=1#x b=1#y").await.unwrap(), "0:0* 0:1*");
    assert_eq!(stored(&grpc).await, "a=1 b=1 b=NULL a=3 c=2");

    broker.ok(format!("topic alter --yes {TOPIC} --set {setting}"));
    wait_for_records(&broker, "a=3 c=2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_superseded_record_with_an_id_stays_until_the_window_has_passed() {
    check_cleaning_after("dedup.window.ms=1000").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_superseded_record_with_an_id_stays_until_the_maximum_lag_has_passed() {
    check_cleaning_after("max.compaction.lag.ms=1000").await;
}
