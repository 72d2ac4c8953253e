//! Clients and tools read from the store what they read from disk.

use caudal_client::NewRecord;
use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::offset_for_leader_epoch as epochs;
use caudal_proto::batch::{self, Codec, Header};
use caudal_proto::v1::OffsetAnchor;
use caudal_tests::batches::WHEN;
use caudal_tests::kafka::client::{Client, fetch_request};
use caudal_tests::kafka::share_consumer::{Consumer, SETTINGS, configure};
use caudal_tests::tiered::{COLD, Tiered, lines, offset_at, until_cold};

const ENABLE: &str = "topic alter t --set remote.storage.enable=true --set local.retention.ms=1";

/// The bytes that a Kafka consumer of `t` receives.
async fn fetch_all(setup: &Tiered, isolation_level: i8) -> Vec<u8> {
    let (mut client, mut all) = (Client::connect(&setup.stage.broker).await, Vec::new());
    let (mut next, end) = (0, setup.stage.api.offset("t", 0, OffsetAnchor::End).await);
    while next < end {
        let mut request = fetch_request("t", 0, next, 20_000);
        request.isolation_level = isolation_level;
        let result = client.ask(12, &request).await.responses.remove(0).partitions.remove(0);
        assert_eq!(result.error_code, ErrorCode::NONE);
        for batch in result.records.0.iter().flat_map(batch::batches).map(Result::unwrap) {
            next = Header::parse(&batch).unwrap().last_offset() + 1;
            all.extend_from_slice(&batch);
        }
    }
    all
}

/// The results of lookups by time and by leader epoch.
async fn look_up_all(setup: &Tiered) -> Vec<(i64, i64)> {
    let (mut client, mut all) = (Client::connect(&setup.stage.broker).await, Vec::new());
    for timestamp in [-3, -2, 0, WHEN + 22, WHEN + 30, WHEN + 43, WHEN + 99, i64::MAX] {
        let found = offset_at(&setup.stage.broker, "t", 0, timestamp).await;
        assert_eq!(found.error_code, ErrorCode::NONE);
        all.push((found.offset, found.timestamp));
    }
    for leader_epoch in 0..4 {
        let partitions = vec![epochs::Partition { partition: 0, current_leader_epoch: -1, leader_epoch }];
        let topics = vec![epochs::Topic { topic: "t".into(), partitions }];
        let found = client
            .ask(4, &epochs::Request { topics, ..Default::default() })
            .await
            .topics
            .remove(0)
            .partitions
            .remove(0);
        all.push((found.end_offset, found.leader_epoch.into()));
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn an_existing_topic_reads_the_same_after_it_has_left_the_disk() {
    let mut setup = Tiered::start(&[]).await;
    setup.stage.api.create("t", 1, &[]).await;
    for first in [20, 0, 40] {
        setup.write("t", first..first + 5).await;
    }
    setup.stage.crash().await;
    let client = caudal_tests::sdk::connect(&setup).await;
    let mut producer = client.transactional_producer("writer").build().await.unwrap();
    for value in ["aborted", "committed", "aborted"] {
        producer.begin().unwrap();
        producer.send(NewRecord::to("t").value(value)).await.unwrap();
        producer.flush().await.unwrap();
        if value == "aborted" { producer.abort().await.unwrap() } else { producer.commit().await.unwrap() }
    }
    let end = async || setup.stage.api.offset("t", 0, OffsetAnchor::End).await;
    wait::until_async("the last marker is written", async || wait::equal(end().await, 21)).await;
    for byte in b'a'..=b'j' {
        setup
            .stage
            .api
            .send_batch("t", 0, caudal_tests::batches::batch(&[&vec![byte; 300_000]], Codec::None))
            .await
            .unwrap();
    }
    let read = async || {
        let printed =
            ["committed", "uncommitted"].map(|level| setup.ok(format!("consume t -e --isolation {level}")));
        (printed, fetch_all(&setup, 0).await, fetch_all(&setup, 1).await)
    };
    let (records, offsets) = (read().await, look_up_all(&setup).await);
    assert_eq!(records.0.each_ref().map(|printed| printed.contains("aborted")), [false, true]);

    setup.ok(ENABLE);
    until_cold(&setup.stage.broker, "t", 0).await;
    assert!(read().await == records, "the records differ");
    assert_eq!(look_up_all(&setup).await, offsets);

    setup.ok("topic alter t --set remote.log.copy.disable=true --set local.retention.ms=-2");
    setup.write("t", 50..52).await;
    assert!(setup.ok("consume t -e") == records.0[0].clone() + &lines(50..52), "the read continues on disk");
    setup.ok("topic trim t --before-offset 7 --yes");
    for (timestamp, offset) in [(-1, 33), (-2, 7), (-4, 31), (-5, 30), (-6, 31), (WHEN, 7), (WHEN + 22, 10)] {
        assert_eq!(offset_at(&setup.stage.broker, "t", 0, timestamp).await.offset, offset, "{timestamp}");
    }
    let below = Client::connect(&setup.stage.broker).await.fetch("t", 0, 6, 0).await;
    assert_eq!(below.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_queues_the_console_and_backups_read_cold_records() {
    let setup = Tiered::start(&[]).await;
    let (broker, api) = (&setup.stage.broker, &setup.stage.api);
    api.create("orders", 1, COLD).await;
    api.create("dead", 1, &[]).await;
    setup.write_cold("orders", 0..3).await;
    setup.write_cold("orders", 3..6).await;

    caudal_tests::console::assert_page(broker, "/topics/orders", "value-0");
    setup.ok(format!("group seek readers --topic orders --to @{} --execute", WHEN + 2));
    let described: String = setup.ok("group describe readers --json").split_whitespace().collect();
    assert!(described.contains(r#""lag_records":4,"#), "{described}");
    assert_eq!(setup.ok("consume orders -g readers -e"), lines(2..6));

    let mut client = Client::connect(broker).await;
    client.ask(1, &configure(&[SETTINGS, &[("errors.deadletterqueue.topic.name", "dead")]].concat())).await;
    let mut consumer = Consumer::join(client, "a").await;
    assert_eq!(consumer.take(6).await, Vec::from_iter((0..6).map(|offset| (offset, 1))));
    consumer.acknowledge(&[(4, 4, &[caudal_tests::kafka::share_consumer::REJECT])]).await;
    assert_eq!(setup.ok("consume dead -n 1"), lines(4..5));

    let backup = setup.path("backup");
    setup.ok(format!("backup create {}", backup.display()));
    setup.ok(format!("backup restore {} --topic orders --as restored", backup.display()));
    assert_eq!(setup.ok("consume restored -e"), lines(0..6));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_reads_more_cold_partitions_than_it_downloads_at_a_time() {
    let setup = Tiered::start(&[]).await;
    setup.stage.api.create("t", 20, COLD).await;
    for partition in 0..20 {
        setup.stage.api.send_values("t", partition, &["x"]).await;
    }
    for partition in 0..20 {
        until_cold(&setup.stage.broker, "t", partition).await;
    }
    assert_eq!(setup.ok("consume t -e"), "x\n".repeat(20));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_formerly_compacted_topic_keeps_its_gaps_and_its_consumer_lag() {
    let setup = Tiered::start(&[]).await;
    setup.stage.api.create("t", 1, &caudal_tests::compaction::EAGER).await;
    setup.input("a 0\nb 1\na 2\na 3\n").ok(("produce t -f", [r"%k %v\n"]));
    let read = || setup.ok("consume t -e -f %o=%v,");
    wait::until("the topic is compacted", || wait::equal(read(), "1=1,3=3,"));
    setup.ok("topic alter --yes t --set cleanup.policy=delete");
    setup.ok(ENABLE);
    until_cold(&setup.stage.broker, "t", 0).await;
    assert_eq!(read(), "1=1,3=3,");
    setup.ok("group seek readers --topic t --to start --execute");
    let described: String = setup.ok("group describe readers --json").split_whitespace().collect();
    assert!(described.contains(r#""lag_records":2,"#), "{described}");
}
