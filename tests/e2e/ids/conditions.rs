//! Conditional writes in `Publish`.

use caudal_client::Codec;
use caudal_tests::keys::{change, write, write_records};
use caudal_tests::sdk;
use futures_util::future::join_all;

use super::*;

const INDEXED: &str = "-p 2 -c key.index=true";

#[track_caller]
fn assert_conflict(result: Result<v1::PublishResponse, Status>, part: &str) {
    assert_status(&result.unwrap_err(), Code::Aborted, "VERSION_CONFLICT", part);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_needs_the_current_version_and_a_retry_of_it_gets_its_position() {
    let (broker, grpc) = start(INDEXED);
    let first = grpc.publish_if("", "a=1#x").await.unwrap();
    assert_eq!(grpc.versioned("a").await.unwrap().1, first.version);
    assert_conflict(grpc.publish_if("", "a=2").await, &first.version);
    assert_conflict(grpc.publish_if("999", "a=2 a=3").await, &first.version);

    let second = grpc.publish_if(&first.version, "a=2 a=3").await.unwrap();
    assert_conflict(grpc.publish_if(&first.version, "a=4").await, &second.version);
    let retry = grpc.publish_if("", "a=1#x").await.unwrap();
    assert_eq!((&retry.version, retry.positions[0].duplicate), (&first.version, true));

    // Another producer's record is a version, and a tombstone is no record.
    write(&sdk::connect(&broker).await, "a=NULL").await;
    assert_conflict(grpc.publish_if(&second.version, "a=4").await, "has no record");
    grpc.publish_if("", "a=5").await.unwrap();
    assert_eq!(stored(&grpc).await, "a=1 a=2 a=3 a=NULL a=5");

    broker.ok(format!("topic delete {TOPIC} --yes"));
    broker.ok(format!("topic create {TOPIC} {INDEXED}"));
    grpc.publish_if("", "a=1").await.unwrap();
    assert_conflict(grpc.publish_if(&first.version, "a=2").await, "has version");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_condition_that_cannot_be_checked_is_rejected() {
    let (broker, grpc) = start("-c max.message.bytes=1000");
    let status = grpc.publish_if("", "a=1").await.unwrap_err();
    assert_status(&status, Code::FailedPrecondition, "CANNOT_CHECK", "-c key.index=true`");

    broker.ok(format!("topic alter {TOPIC} -c key.index=true"));
    let large = format!("a={0} a={0}", "v".repeat(600));
    for (records, part) in [("a=1 b=1", "the same key"), ("keyless", "the same key"), (&large, "together")] {
        assert_status(
            &grpc.publish_if("", records).await.unwrap_err(),
            Code::InvalidArgument,
            "INVALID_ARGUMENT",
            part,
        );
    }
    assert_eq!(stored(&grpc).await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_in_an_open_transaction_has_no_version_yet() {
    let (broker, grpc) = start("");
    let mut producer = sdk::connect(&broker).await.transactional_producer("t").build().await.unwrap();
    producer.begin().unwrap();
    producer.send(change("a=open")).await.unwrap();
    producer.flush().await.unwrap();

    // As after an election, the index has to vouch for a record that it cannot reach yet.
    broker.ok(format!("topic alter {TOPIC} -c key.index=true"));
    wait::until("the index is active", || {
        let described = broker.json(format!("topic describe {TOPIC}"));
        wait::that(described["topics"][0]["key_index"].clone(), |index| index["active"] == true)
    });

    grpc.publish_if("", "b=1").await.unwrap();
    let status = grpc.publish_if("", "a=1").await.unwrap_err();
    assert_status(&status, Code::Unavailable, "TRANSACTION_IN_PROGRESS", "open transaction");
    producer.commit().await.unwrap();
    assert_conflict(grpc.publish_if("", "a=1").await, "has version");
}

/// Each conditional record names the value before it, so the log shows whether its condition was true.
#[tokio::test(flavor = "multi_thread")]
async fn no_false_condition_is_stored_beside_other_writers_of_the_key() {
    let (broker, grpc) = start(INDEXED);
    let client = sdk::connect(&broker).await;
    let grpc = &grpc;
    let conditional = |writer| async move {
        let mut written = 0;
        while written < 10 {
            let (value, version) = grpc.versioned("a").await.unwrap();
            let before = value.split('<').next().unwrap();
            match grpc.publish_if(&version, &format!("a={writer}.{written}<{before}")).await {
                Ok(_) => written += 1,
                Err(status) => {
                    assert!(matches!(status.code(), Code::Aborted | Code::Unavailable), "{status:?}")
                }
            }
        }
    };
    let plain = async {
        for n in 0..40 {
            write_records(&client, [Codec::None, Codec::Zstd][n % 2], [change(&format!("a=plain{n}"))]).await;
        }
    };
    wait::done("the writers", async { tokio::join!(join_all((0..6).map(conditional)), plain) }).await;

    let records = stored(grpc).await;
    let mut previous = "";
    for value in records.split(' ').map(|record| &record[2..]) {
        let (own, before) = value.split_once('<').unwrap_or((value, previous));
        assert_eq!(before, previous, "{records}");
        previous = own;
    }
    assert_eq!(records.split(' ').count(), 100);
}
