//! SubscribeToShard.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_continues_from_any_event_and_ends_with_its_shard() {
    let (stage, client) = start(1).await;
    let (consumer, mut position) = (client.register("app").await, json!({"Type": "LATEST"}));
    for (is_http2, expected, next) in [(false, "", "a"), (true, "a", "b"), (false, "b", "c")] {
        let mut events =
            Client { is_http2, ..client.clone() }.subscribe(&consumer, 0, position).await.unwrap();
        let event = events.next().await.unwrap().unwrap();
        assert_eq!(texts(&event).concat(), expected);
        position =
            json!({"Type": "AFTER_SEQUENCE_NUMBER", "SequenceNumber": event["ContinuationSequenceNumber"]});
        client.put_texts(&[next]).await;
        assert_eq!(texts(&events.news().await.unwrap()), [next]);
    }
    // Its long poll begins before the growth, and is woken by a record of the child shard.
    let mut events = client.subscribe(&consumer, 0, json!({"Type": "LATEST"})).await.unwrap();
    stage.ok("topic add-partitions orders -n 1");
    client.put_texts(&["child"]).await;
    let last = events.news().await.unwrap();
    assert!(texts(&last).is_empty(), "{last}");
    assert_eq!(column(&last["ChildShards"], "ShardId"), [1, 2].map(shard_id));
    assert_eq!(last["ChildShards"][1]["ParentShards"], json!([shard_id(0)]));
    assert_eq!(events.next().await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_subscription_gets_events_until_its_consumer_or_broker_is_gone() {
    let stage = Stage::with(&[LISTEN, "stall_timeout_ms=2000"]).await;
    let client = Client::to(&stage.broker);
    client.ok("CreateStream", json!({})).await;
    let subscribe = async |name| {
        client.subscribe(&client.register(name).await, 0, json!({"Type": "LATEST"})).await.unwrap()
    };
    let (mut kept, mut removed) = (subscribe("kept").await, subscribe("removed").await);
    client.ok("DeregisterStreamConsumer", json!({"ConsumerName": "removed"})).await;
    assert_fails(removed.news().await, "ResourceNotFound", "removed");
    let first = kept.next().await.unwrap().unwrap();
    assert_eq!(kept.next().await, Some(Ok(first.clone())));
    stage.broker.terminate().unwrap();
    let reading = async {
        while let Some(event) = kept.next().await {
            assert_eq!(event.unwrap(), first);
        }
    };
    wait::done("the end of the subscription", reading).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_that_does_not_read_loses_its_connection() {
    let stage = Stage::with(&[LISTEN, "stall_timeout_ms=2000"]).await;
    let client = Client { is_http2: true, ..Client::to(&stage.broker) };
    client.ok("CreateStream", json!({})).await;
    let _unread =
        client.subscribe(&client.register("app").await, 0, json!({"Type": "LATEST"})).await.unwrap();
    stage.api.send_values("orders", 0, &[&"x".repeat(3 << 20)]).await;
    let stalls = || caudal_tests::http::scrape(&stage)["caudal_stalled_total{at=\"response\"}"];
    wait::until("the stall is counted", || wait::that(stalls(), |count| *count > 0.0));
}
