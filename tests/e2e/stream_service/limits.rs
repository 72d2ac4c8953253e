//! Clients that stop reading or acknowledging, at the same address as one that works.

use caudal_tests::http::scrape;
use caudal_tests::stream_service::Consumer;
use tonic::transport::Channel;

use super::*;

/// A connection of its own, whose flow-control window is that of a client that has stopped reading.
fn narrow(broker: &Broker) -> Grpc {
    let endpoint = Channel::from_shared(broker.uri()).unwrap().initial_stream_window_size(1024);
    Grpc::over(endpoint.connect_lazy())
}

/// Together they would hold 120 MiB of batches, and streams have 16 MiB.
#[tokio::test(flavor = "multi_thread")]
async fn stalled_clients_hold_bounded_memory_and_stop_no_other_group() {
    let fixture = Fixture::new().setting("memory_bytes=256MiB").setting("stall_timeout_ms=3600000");
    let broker = fixture.topic(format!("{TOPIC} -p 1")).broker();
    let client = Grpc::over(broker.channel());
    for _ in 0..3 {
        client.publish(TOPIC, vec![sized(10_000); 100]).await.unwrap();
    }

    let mut stalled = Vec::new();
    for number in 0..120 {
        let open = ConsumeOpen { group_id: format!("stalled-{number}"), ..reading(number % 2 * 1_000) };
        let mut consumer = narrow(&broker).consume(open).await;
        // The first response shows that this stream has read a batch.
        consumer.take(1).await;
        stalled.push(consumer);
    }

    assert_eq!(client.consume(reading(0)).await.handle(300).await.len(), 300);
    assert_eq!(client.fetch(TOPIC).await.error, None);
    let used = || scrape(&broker)[r#"caudal_budget_used{budget="consume_record_bytes"}"#] as usize;
    assert!((1..24 << 20).contains(&used()), "{}", used());

    drop(stalled);
    wait::until("the memory is free", || wait::equal(used(), 0));
}

/// A broker with 16 MiB for streams and three records of this size, and 70 groups whose clients read nothing.
async fn with_frozen_groups(record_bytes: usize) -> (Broker, Vec<Consumer>) {
    let fixture = Fixture::new().setting("memory_bytes=256MiB").setting("stall_timeout_ms=3600000");
    let broker = fixture.topic(format!("{TOPIC} -p 1")).broker();
    for _ in 0..3 {
        Grpc::over(broker.channel()).publish(TOPIC, vec![sized(record_bytes)]).await.unwrap();
    }

    let mut frozen = Vec::new();
    for number in 0..70 {
        let open = ConsumeOpen { group_id: format!("frozen-{number}"), ..reading(10) };
        frozen.push(narrow(&broker).consume(open).await);
    }
    (broker, frozen)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_holds_nothing_reads_although_frozen_ones_fill_the_budget() {
    let (broker, _frozen) = with_frozen_groups(250_000).await;
    let client = Grpc::over(broker.channel());
    let used = || scrape(&broker)[r#"caudal_budget_used{budget="consume_record_bytes"}"#] as usize;
    wait::until("the budget is full", || wait::that(used(), |bytes| *bytes >= 16 << 20));

    assert_eq!(client.consume(reading(0)).await.handle(3).await.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_clients_that_use_up_the_overdraft_too_are_disconnected() {
    let (broker, _frozen) = with_frozen_groups(900_000).await;
    wait::until("a client is disconnected", || wait::contains(broker.log(), "other groups need its memory"));

    assert_eq!(Grpc::over(broker.channel()).consume(reading(0)).await.handle(3).await.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_handler_keeps_its_connection_beyond_the_stall_timeout() {
    let broker = Fixture::new().setting("stall_timeout_ms=4000").topic(format!("{TOPIC} -p 1")).broker();
    let client = Grpc::over(broker.channel());
    client.publish(TOPIC, vec![sized(10_000); 100]).await.unwrap();

    let mut slow = narrow(&broker).consume(reading(100)).await;
    slow.take(1).await;
    wait::pause_async(std::time::Duration::from_secs(6)).await;
    assert_eq!(slow.take(99).await[98].offset, 99);
}
