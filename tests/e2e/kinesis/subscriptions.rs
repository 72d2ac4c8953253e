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
