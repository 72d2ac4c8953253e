//! The statuses that end a `Consume` stream, and what is committed before them.

use caudal_proto::v1::Operation::Read;
use caudal_proto::v1::consume_request::Message;
use caudal_tests::access::{PASSWORD, Secured, on_group, on_topic, password};
use caudal_tests::disk::flip;
use caudal_tests::http::{get, window};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn invalid_messages_end_the_stream_at_once() {
    let (broker, client) = start("-p 1");
    broker.ok(["queue", "create", "jobs", "--topic", TOPIC]);
    for (open, code, part) in [
        (ConsumeOpen { group_id: String::new(), ..reading(0) }, Code::InvalidArgument, "group"),
        (ConsumeOpen { topics: Vec::new(), ..reading(0) }, Code::InvalidArgument, "topics"),
        (ConsumeOpen { topics: vec![TOPIC.into(), "absent".into()], ..reading(0) }, Code::NotFound, "absent"),
        (reading(100_001), Code::InvalidArgument, "window"),
        (ConsumeOpen { max_record_bytes: 4, ..reading(0) }, Code::InvalidArgument, "max_record_bytes"),
        (ConsumeOpen { ack_timeout_ms: 30, ..reading(0) }, Code::InvalidArgument, "ack_timeout_ms"),
        (ConsumeOpen { client_id: "a\nb".into(), ..reading(0) }, Code::InvalidArgument, "client_id"),
        (ConsumeOpen { group_id: "jobs".into(), ..reading(0) }, Code::FailedPrecondition, "queue"),
    ] {
        assert_status(&client.consume(open).await.error().await, code, &[part]);
    }
    assert_status(
        &client.consume_with(Message::Done(0)).await.error().await,
        Code::InvalidArgument,
        &["`open`"],
    );

    client.publish_numbers(0..3).await;
    let mut consumer = client.consume(reading(10)).await;
    consumer.take(3).await;
    consumer.done(2).await;
    consumer.done(4).await;
    assert_status(&consumer.error().await, Code::InvalidArgument, &["4 is beyond 3"]);
    assert_eq!(client.group_state().await, (2, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_and_lost_records_are_named_and_skipped_only_on_request() {
    let (broker, client) = start("-p 1");
    let idle = client.consume(reading(0)).await;
    client.wait_for_members(1).await;
    idle.close().await.unwrap();
    for value in ["value-0", "value-1", "value-2", "value-3", "value-4"] {
        client.publish(TOPIC, vec![v1::Record { value: Some(value.into()), ..numbered(0) }]).await.unwrap();
    }
    broker.ok(["topic", "trim", TOPIC, "--before-offset", "2", "--yes"]);
    flip(broker.data(), "value-3");
    broker.run("cluster scrub");

    let trimmed = client.consume(reading(0)).await.error().await;
    assert_status(&trimmed, Code::OutOfRange, &["orders:0 at offset 0", "before offset 2", "skip_deleted"]);

    let other = || ConsumeOpen { group_id: "other".into(), ..reading(0) };
    let mut strict = client.consume(other()).await;
    assert_eq!(values(&strict.handle(1).await), ["value-2"]);
    assert_status(&strict.error().await, Code::DataLoss, &["orders:0 at offset 3", "skip_deleted"]);

    let mut skipping = client.consume(ConsumeOpen { skip_deleted: true, ..reading(0) }).await;
    assert_eq!(values(&skipping.handle(2).await), ["value-2", "value-4"]);
    let skipped = skipping.skipped.iter().map(|range| (range.first_offset, range.last_offset, range.lost));
    assert_eq!(Vec::from_iter(skipped), [(0, 1, false), (3, 3, true)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_response_exceeds_the_clients_limit_and_a_larger_record_is_named() {
    let (_broker, client) = start("-p 1");
    client.publish(TOPIC, [vec![sized(600); 3], vec![sized(2_000)]].concat()).await.unwrap();

    let mut small = client.consume(ConsumeOpen { max_record_bytes: 1_024, ..reading(10) }).await;
    let mut count = 0;
    while count < 3 {
        let response = small.response().await.unwrap().unwrap();
        assert!(prost::Message::encoded_len(&response) <= 1_024);
        count += response.records.len();
    }
    small.assert_idle().await;
    small.done(3).await;
    assert_status(
        &small.error().await,
        Code::FailedPrecondition,
        &["orders:0 at offset 3", "max_record_bytes is 1024"],
    );

    assert_eq!(client.consume(reading(10)).await.take(1).await[0].offset, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_acknowledges_nothing_loses_its_partitions() {
    let (_broker, client) = start("-p 1");
    client.publish_numbers(0..3).await;
    let mut consumer = client.consume(ConsumeOpen { ack_timeout_ms: 1_000, ..reading(0) }).await;
    consumer.take(1).await;
    assert_status(
        &consumer.error().await,
        Code::DeadlineExceeded,
        &["orders:0 at offset 0", "ack_timeout_ms"],
    );
    assert_eq!(client.group_state().await, (0, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_ends_with_its_permission_or_its_login_after_a_commit() {
    let secured = Secured::start(1, &[]);
    let operator = secured.operator();
    secured.user("ann", &[on_group(Read), on_topic(Read)]).await;
    let ann = secured.basic(0, "ann", PASSWORD);
    let opened = async || {
        operator.publish_numbers(0..1).await;
        let mut consumer = ann.consume(reading(10)).await;
        consumer.handle(1).await;
        consumer
    };

    for (round, rule) in (1..).zip([on_group(Read), on_topic(Read)]) {
        let consumer = opened().await;
        secured.withdraw("ann", rule.clone()).await;
        assert_status(&consumer.error().await, Code::PermissionDenied, &["ann"]);
        assert_eq!(operator.group_state().await, (round, 0));
        secured.add("ann", &[rule]).await;
    }

    // No record that is written after the change arrives.
    let consumer = opened().await;
    secured.alter("ann", password("another password", 0)).await;
    operator.publish_numbers(0..1).await;
    assert_status(&consumer.error().await, Code::Unavailable, &["password was changed"]);
    assert_eq!(operator.group_state().await, (3, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_awaits_acknowledgements_and_commits_them() {
    let (mut broker, client) = start("-p 1");
    client.publish_numbers(0..5).await;
    let mut consumer = client.consume(reading(10)).await;
    consumer.take(5).await;

    broker.terminate().unwrap();
    wait::until("the broker is not ready", || wait::equal(get(window(&broker), "/readyz").0, 503));
    consumer.done(5).await;
    assert_status(&consumer.error().await, Code::Unavailable, &["shutting down"]);
    assert!(broker.wait().unwrap().success());

    broker.restart().unwrap();
    broker.wait_until_usable();
    assert_eq!(Grpc::over(broker.channel()).group_state().await, (5, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_broker_removes_the_members_that_it_held_before_its_crash() {
    let (mut broker, client) = start("-p 1");
    client.publish_numbers(0..1).await;
    let mut consumer = client.consume(reading(0)).await;
    consumer.take(1).await;

    broker.kill().unwrap();
    broker.restart().unwrap();
    broker.wait_until_usable();

    let mut again = Grpc::over(broker.channel()).consume(reading(0)).await;
    assert_eq!(numbers(&again.handle(1).await), [0]);
    wait::until("no session has had to expire", || wait::contains(broker.log(), "a broker that has exited"));
    again.assert_idle().await;
}
