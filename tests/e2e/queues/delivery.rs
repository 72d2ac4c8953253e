//! Which records a queue delivers, and to whom.

use caudal_client::NewRecord;
use caudal_proto::batch::{self, Codec};
use caudal_tests::batches::batch;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn leases_and_acknowledgements_survive_a_crash_and_one_acknowledgement_wins() {
    let mut setup = Setup::start(&[]).await;
    setup.stage.api.send_values("t", 0, &["a", "b", "c"]).await;
    let expiring = setup.receive_with(v1::ReceiveRequest { lease_ms: 1000, ..request("q", 1) }).await;
    setup.until("q", |queue| queue.totals.unwrap().expired == 1).await;
    let held = setup.receive("q", 3).await;
    assert_eq!(held.spans.iter().map(|span| span.delivery_count).collect::<Vec<_>>(), [2, 1]);
    assert_eq!(setup.settle("q", &expiring, 0..=0, Outcome::Accept).await, [SettleError::Stale]);
    assert_eq!(setup.settle("q", &held, 0..=1, Outcome::Accept).await, []);
    setup.stage.crash().await;
    assert_eq!(setup.settle("q", &expiring, 0..=0, Outcome::Accept).await, [SettleError::Stale]);
    assert_eq!(setup.settle("q", &held, 0..=1, Outcome::Accept).await, [], "a repetition succeeds");
    setup.stage.api.send_values("t", 0, &["d"]).await;
    assert_eq!(values(&setup.receive("q", 9).await), ["d"]);
    assert_eq!(setup.settle("q", &held, 2..=2, Outcome::Accept).await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn forged_foreign_and_old_tokens_settle_nothing() {
    let setup = Setup::start(&[]).await;
    setup.create("other", "t", &[]).await.unwrap();
    setup.stage.api.send_values("t", 0, &["a"]).await;
    let (old, foreign) = (setup.receive("q", 1).await, setup.receive("other", 1).await);
    setup.stage.ok("queue delete q --yes");
    setup.create("q", "t", &[]).await.unwrap();
    let held = setup.receive("q", 1).await;
    let forged = v1::LeasedRecords { token: vec![7; 32].into(), ..held.clone() };
    for invalid in [&foreign, &forged] {
        assert_eq!(setup.settle("q", invalid, 0..=0, Outcome::Accept).await, [SettleError::InvalidToken]);
    }
    assert_eq!(setup.settle("q", &held, 1..=i64::MAX, Outcome::Accept).await, [SettleError::Stale]);
    assert_eq!(setup.describe("q").await.lag, Some(1));
    assert_eq!(setup.settle("q", &held, 0..=0, Outcome::Accept).await, []);
    assert_eq!(setup.settle("q", &old, 0..=0, Outcome::Accept).await, [SettleError::Stale]);
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_and_aborted_transactions_are_not_delivered() {
    let setup = Setup::start(&[]).await;
    setup.create("all", "t", &[("share.isolation.level", "read_uncommitted")]).await.unwrap();
    let client = caudal_tests::sdk::connect(&setup.stage).await;
    let mut producer = client.transactional_producer("p").build().await.unwrap();
    setup.stage.api.send_values("t", 0, &["before"]).await;
    producer.begin().unwrap();
    producer.send(NewRecord::to("t").partition(0).value("aborted")).await.unwrap();
    producer.flush().await.unwrap();
    assert_eq!(values(&setup.receive("all", 9).await), ["before", "aborted"]);
    assert_eq!(values(&setup.receive("q", 9).await), ["before"]);
    producer.abort().await.unwrap();
    setup.stage.api.send_values("t", 0, &["after"]).await;
    assert_eq!(values(&setup.receive("q", 9).await), ["after"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_records_are_counted_and_new_partitions_are_read_from_their_start() {
    let setup = Setup::start(&[("share.auto.offset.reset", "latest")]).await;
    setup.create("idle", "t", &[]).await.unwrap();
    setup.stage.api.send_values("t", 0, &["a", "b", "c"]).await;
    let held = setup.receive("q", 3).await;
    setup.stage.ok("topic trim t --before-offset 2 --yes");
    setup.settle("q", &held, 0..=2, Outcome::Release).await;
    for queue in ["q", "idle"] {
        assert_eq!(values(&setup.receive(queue, 9).await), ["c"]);
        assert_eq!(setup.describe(queue).await.totals.unwrap().removed, 2);
    }
    setup.stage.ok("topic add-partitions t -n 1");
    setup.stage.api.send_values("t", 1, &["new"]).await;
    assert_eq!(values(&setup.receive("q", 9).await), ["new"]);
    setup.stage.ok("topic delete t --yes");
    assert_eq!(setup.describe("q").await.findings[0].kind, "topic_deleted");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_key_delays_no_other_and_its_backlog_follows_in_order() {
    let setup = Setup::start(&[("order", "key")]).await;
    let record = |key: &'static str| v1::Record { key: Some(key.into()), ..Default::default() };
    let records = [vec![record("hot"); 700], vec![record("cold")]].concat();
    setup
        .stage
        .api
        .send("t", 0, v1::produce_item::Data::Records(v1::PlainRecords { records }))
        .await
        .unwrap();
    let mut held = setup.receive("q", 1).await;
    assert_eq!(offsets(&setup.receive("q", 9).await), [700]);
    let mut handled = offsets(&held);
    while handled.len() < 700 {
        assert_eq!(setup.settle("q", &held, 0..=*handled.last().unwrap(), Outcome::Accept).await, []);
        held = setup.receive("q", 150).await;
        handled.extend(offsets(&held));
    }
    assert_eq!(handled, Vec::from_iter(0..700));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_gets_only_its_part_of_a_compressed_batch() {
    let setup = Setup::start(&[]).await;
    setup.stage.api.send_batch("t", 0, batch(&[&[b'x'; 100][..]; 100], Codec::Zstd)).await.unwrap();
    setup.receive("q", 40).await;
    let part = setup.receive_with(v1::ReceiveRequest { format: 0, ..request("q", 2) }).await;
    let records = part.batches.iter().flat_map(|bytes| batch::records(bytes, 1 << 20).unwrap());
    assert_eq!(records.map(|record| record.unwrap().offset).collect::<Vec<_>>(), [40, 41]);
}

/// On one thread, the client sends a cancellation before the next request.
#[tokio::test(flavor = "current_thread")]
async fn a_receiver_that_has_gone_away_keeps_no_record() {
    let setup = Setup::start(&[]).await;
    let mut service = setup.service();
    let has_no_receivers = |queue: &v1::QueueDescription| queue.findings[0].kind == "no_receivers";
    // The record makes the lag visible, and is in a partition that the request does not name.
    setup.stage.ok("topic add-partitions t -n 1");
    setup.stage.api.send_values("t", 1, &["other"]).await;
    let partitions =
        vec![v1::TopicPartitions { topic: "t".into(), partitions: vec![0], ..Default::default() }];
    let waiting = v1::ReceiveRequest { partitions, ..request("q", 1) };
    assert!(has_no_receivers(&setup.describe("q").await));
    tokio::select! {
        response = service.receive(waiting.clone()) => panic!("{response:?}"),
        _ = setup.until("q", |queue| !has_no_receivers(queue)) => {}
    }
    // This response follows the cancellation on the same connection.
    service
        .describe_queue(v1::DescribeQueueRequest { queue: "q".into(), with_finished: false })
        .await
        .unwrap();
    setup.stage.api.send_values("t", 0, &["a"]).await;
    assert_eq!(setup.receive_with(waiting).await.spans[0].delivery_count, 1);
}
