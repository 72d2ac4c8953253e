//! Ids in `Publish`.

use std::fs;

use caudal_proto::record_id;
use caudal_tests::access::{Secured, on_topic};
use caudal_tests::tiered::{COLD, Tiered, until_cold};
use futures_util::future::join_all;

use super::*;

fn as_duplicates(positions: &str) -> String {
    positions.split(' ').map(|position| format!("{position}*")).collect::<Vec<_>>().join(" ")
}

fn restart_without_indexes(broker: &mut Broker) -> Grpc {
    broker.kill().unwrap();
    let _ = fs::remove_dir_all(broker.data().join("keys"));
    broker.restart().unwrap();
    broker.wait_until_usable();
    Grpc::over(broker.channel())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_gets_the_first_position_and_only_new_records_are_stored() {
    let (mut broker, grpc) = start("");
    assert_eq!(grpc.publish_ids("a=1#x a=2#y plain").await.unwrap(), "0:0 0:1 0:2");
    assert_eq!(
        grpc.publish_ids("a=0#w a=1#x plain a=3#z a=2#y a=3#z").await.unwrap(),
        "0:3 0:0* 0:4 0:5 0:1* 0:5*"
    );

    // The scope of an id is its key.
    assert_eq!(grpc.publish_ids("b=1#x 1#x =1#x").await.unwrap(), "0:6 0:7 0:8");
    let grpc = restart_without_indexes(&mut broker);
    assert_eq!(grpc.publish_ids("1#x a=3#z a=0#w").await.unwrap(), "0:7* 0:5* 0:3*");
    assert_eq!(stored(&grpc).await, "a=1 a=2 NULL=plain a=0 NULL=plain a=3 b=1 NULL=1 =1");

    broker.ok(format!("topic delete {TOPIC} --yes"));
    broker.ok(format!("topic create {TOPIC}"));
    assert_eq!(grpc.publish_ids("a=other#x").await.unwrap(), "0:0");
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_requests_with_one_id_store_one_record() {
    let (_broker, grpc) = start("-p 3");
    for round in 0..10 {
        let records = format!("a=1#{round} keyless#{round} b=2#{round}");
        let results = join_all((0..8).map(|_| grpc.publish_ids(&records))).await;
        let results: Vec<String> = results.into_iter().map(Result::unwrap).collect();
        assert!(results.iter().all(|it| it.replace('*', "") == results[0].replace('*', "")), "{results:?}");
    }
    assert_eq!(stored(&grpc).await.split(' ').count(), 30);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reused_or_invalid_id_is_rejected_and_nothing_is_written() {
    let (_broker, grpc) = start("");
    grpc.publish_ids("a=1#x").await.unwrap();
    for records in ["b=1#new a=2#x", "a=NULL#x", "c=1#x c=2#x"] {
        assert_status(
            &grpc.publish_ids(records).await.unwrap_err(),
            Code::AlreadyExists,
            "ID_REUSED",
            "\"x\"",
        );
    }
    for id in [String::new(), "i".repeat(256)] {
        let status = grpc.publish_ids(&format!("b=1 b=2#{id}")).await.unwrap_err();
        assert_status(&status, Code::InvalidArgument, "INVALID_ARGUMENT", "records[1]");
    }

    let data = Some(v1::produce_item::Data::Records(v1::PlainRecords { records: vec![identified("a=1#y")] }));
    let items =
        vec![v1::ProduceItem { topic: Some(caudal_tests::api::named(TOPIC)), partition: Some(0), data }];
    let response: v1::ProduceResponse =
        grpc.ask("Produce", v1::ProduceRequest { items, acks: 0 }).await.unwrap();
    assert!(format!("{response:?}").contains("only StreamService.Publish checks ids"), "{response:?}");
    assert_eq!(stored(&grpc).await, "a=1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_is_published_again_has_no_id() {
    let (_broker, grpc) = start("");
    grpc.publish_ids("a=1#x").await.unwrap();
    let mut response: v1::GetResponse =
        grpc.ask("Get", caudal_tests::keys::get_request(TOPIC, "a")).await.unwrap();
    let received = response.results.remove(0).latest.unwrap();
    assert_eq!(received.id.as_deref(), Some("x"));

    // Alone, and beside a record with an id.
    let mut copy = received.record.unwrap();
    assert_eq!(copy.headers[0].key, record_id::HEADER);
    copy.key = Some("b".into());
    for (others, expected) in [(vec![], "0:1"), (vec![], "0:2"), (vec![identified("c=1#y")], "0:3 0:4")] {
        let records = [vec![copy.clone()], others].concat();
        let request = v1::PublishRequest { records, ..publish_request("") };
        assert_eq!(positions_text(&grpc.ask("Publish", request).await.unwrap()), expected);
    }
    assert_eq!(grpc.publish_ids("b=2#x").await.unwrap(), "0:5");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_finds_its_original_after_partitions_were_added_or_the_partitioner_has_changed() {
    let (broker, grpc) = start("-p 2");
    let records =
        |round| (0..20).map(|n| format!("k{n}=1#{round} {n}#{round}-{n}")).collect::<Vec<_>>().join(" ");
    let mut positions = vec![grpc.publish_ids(&records(0)).await.unwrap()];
    for change in ["add-partitions {} -n 3 --yes", "alter {} -c key.partitioner=crc32 --yes"] {
        broker.ok(format!("topic {}", change.replace("{}", TOPIC)));
        for (round, first) in positions.iter().enumerate() {
            assert_eq!(grpc.publish_ids(&records(round)).await.unwrap(), as_duplicates(first));
        }
        positions.push(grpc.publish_ids(&records(positions.len())).await.unwrap());
    }
    assert_eq!(stored(&grpc).await.split(' ').count(), 120);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_is_forgotten_after_its_window() {
    let (mut broker, grpc) = start("-c dedup.window.ms=1000");
    assert_eq!(grpc.publish_ids("a=1#x").await.unwrap(), "0:0");

    // The window moves at a start, and otherwise twice a minute.
    wait::pause_async(std::time::Duration::from_millis(1100)).await;
    let grpc = restart_without_indexes(&mut broker);
    assert_eq!(grpc.publish_ids("a=2#x").await.unwrap(), "0:1");

    broker.ok(format!("topic alter {TOPIC} -c dedup.window.ms=1d"));
    assert_eq!(grpc.publish_ids("a=2#x").await.unwrap(), "0:1*");
}

#[tokio::test(flavor = "multi_thread")]
async fn ids_in_the_remote_store_are_found_by_a_replica_that_has_lost_its_index() {
    let mut setup = Tiered::start(&[]).await;
    setup.stage.api.create(TOPIC, 1, COLD).await;
    let grpc = Grpc::over(setup.channel());
    let first = grpc.publish_ids("a=1#x b=2#y").await.unwrap();
    until_cold(&setup, TOPIC, 0).await;
    assert_eq!(grpc.publish_ids("a=1#x b=2#y").await.unwrap(), as_duplicates(&first));

    let grpc = restart_without_indexes(&mut setup.stage.broker);
    assert_eq!(grpc.publish_ids("b=2#y c=3#z").await.unwrap(), "0:1* 0:2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_writer_needs_no_other_permission_and_is_not_charged_for_lookups() {
    let secured = Secured::start(1, &[]);
    let reader = secured.grpc(0, secured.user("reader", &[on_topic(v1::Operation::Read)]).await);
    assert_eq!(reader.publish_ids("a=1#x").await.unwrap_err().code(), Code::PermissionDenied);
    assert!(!secured.ok(format!("topic describe {TOPIC}")).contains("id-window"));

    let writer = secured.grpc(0, secured.user("writer", &[on_topic(v1::Operation::Write)]).await);
    secured.alter("writer", v1::UserChange { fetch_bytes_per_second: Some(1), ..Default::default() }).await;
    let first = writer.publish_ids("a=1#x").await.unwrap();
    for _ in 0..3 {
        assert_eq!(writer.publish_ids("a=1#x").await.unwrap(), as_duplicates(&first));
    }
}
