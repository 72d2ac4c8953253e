//! Streams, their shards, retention, tags and consumers.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_keeps_its_settings_tags_and_consumers_through_a_crash() {
    let (mut stage, client) = start(2).await;
    assert_fails(client.call("CreateStream", json!({})).await, "ResourceInUse", "orders");
    let hours = |hours| json!({"RetentionPeriodHours": hours});
    assert_fails(client.call("DecreaseStreamRetentionPeriod", hours(25)).await, "InvalidArgument", "longer");
    client.ok("IncreaseStreamRetentionPeriod", hours(72)).await;
    assert_fails(client.call("IncreaseStreamRetentionPeriod", hours(48)).await, "InvalidArgument", "shorter");
    client.ok("DecreaseStreamRetentionPeriod", hours(48)).await;
    let tag = |key: &str| client.ok("AddTagsToStream", json!({"Tags": {key: "\"é"}}));
    let (consumer, ..) =
        tokio::join!(client.register("x"), client.register("y"), tag("a"), tag("b"), tag("c"), tag("d"));
    client.ok("UntagResource", json!({"ResourceARN": ARN, "TagKeys": ["b", "missing"]})).await;
    assert_fails(
        client.call("RegisterStreamConsumer", json!({"ConsumerName": "x"})).await,
        "ResourceInUse",
        "x",
    );

    stage.crash().await;
    let client = Client::to(&stage.broker);
    let summary = client.ok("DescribeStreamSummary", json!({"StreamName": null, "StreamARN": ARN})).await;
    let fields = ["StreamARN", "StreamStatus", "OpenShardCount", "ConsumerCount", "RetentionPeriodHours"];
    assert_eq!(
        json!(fields.map(|field| &summary["StreamDescriptionSummary"][field])),
        json!([ARN, "ACTIVE", 2, 2, 48])
    );
    let tags = client.ok("ListTagsForStream", json!({"ExclusiveStartTagKey": "a", "Limit": 1})).await;
    assert_eq!(tags, json!({"Tags": [{"Key": "c", "Value": "\"é"}], "HasMoreTags": true}));
    let first = client.ok("ListStreamConsumers", json!({"MaxResults": 1})).await;
    assert_eq!(json!(column(&first["Consumers"], "ConsumerARN")), json!([consumer]));
    let rest = client.ok("ListStreamConsumers", json!({"NextToken": first["NextToken"]})).await;
    assert_eq!(column(&rest["Consumers"], "ConsumerName"), ["y"]);

    client.ok("CreateStream", json!({"StreamName": "a", "Tags": {"t": ""}})).await;
    assert_eq!(client.ok("ListTagsForStream", json!({"StreamName": "a"})).await["Tags"][0]["Key"], "t");
    let first = client.ok("ListStreams", json!({"Limit": 1})).await;
    assert_eq!(first["StreamSummaries"][0]["StreamModeDetails"]["StreamMode"], "ON_DEMAND");
    assert_eq!(
        client.ok("ListStreams", json!({"NextToken": first["NextToken"]})).await["StreamNames"],
        json!(["orders"])
    );
    let metrics = caudal_tests::http::scrape(&stage.broker);
    let calls = metrics
        .iter()
        .filter(|(name, _)| name.starts_with("caudal_requests_total{method=\"kinesis.ListStreams\""));
    assert_eq!(calls.map(|(_, count)| *count as u64).sum::<u64>(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn shards_are_listed_with_their_parents_by_every_filter() {
    let (_stage, client) = start(2).await;
    let last = client.put_texts(&["a"]).await[0]["SequenceNumber"].take();
    client.grow(3).await.unwrap();
    assert_fails(client.grow(2).await, "InvalidArgument", "not supported");
    let shards = client.ok("DescribeStream", json!({})).await["StreamDescription"]["Shards"].take();
    let [first, second] = &[0, 1].map(shard_id);
    assert_eq!(column(&shards, "ParentShardId"), ["", "", first, first, second]);
    assert_eq!(column(&shards, "AdjacentParentShardId"), ["", "", "", second, ""]);
    assert_eq!(shards[0]["SequenceNumberRange"]["EndingSequenceNumber"], last);
    assert_eq!(shards[1]["HashKeyRange"]["StartingHashKey"], (1_u128 << 127).to_string());
    for (filter, expected) in [
        (json!({"Type": "AFTER_SHARD_ID", "ShardId": first}), 1..5),
        (json!({"Type": "AT_TRIM_HORIZON"}), 0..2),
        (json!({"Type": "FROM_TRIM_HORIZON"}), 0..5),
        (json!({"Type": "AT_LATEST"}), 2..5),
        (json!({"Type": "AT_TIMESTAMP", "Timestamp": 1}), 0..2),
        (json!({"Type": "FROM_TIMESTAMP", "Timestamp": 1}), 0..5),
        (json!({"Type": "FROM_TIMESTAMP", "Timestamp": 1e11}), 2..5),
    ] {
        let page = client.ok("ListShards", json!({"ShardFilter": filter, "MaxResults": 1})).await;
        let rest = client.ok("ListShards", json!({"StreamName": null, "NextToken": page["NextToken"]})).await;
        let listed = [&page, &rest].map(|it| column(&it["Shards"], "ShardId")).concat();
        assert_eq!(listed, expected.map(shard_id).collect::<Vec<_>>(), "{filter}");
        assert!(rest["NextToken"].is_null());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn iterators_tokens_and_subscriptions_do_not_reach_a_recreated_stream() {
    let (_stage, client) = start(2).await;
    let (iterator, consumer) = (client.iterator(0, "LATEST").await, client.register("app").await);
    let token = client.ok("ListShards", json!({"MaxResults": 1})).await["NextToken"].take();
    let mut events = client.subscribe(&consumer, 0, json!({"Type": "LATEST"})).await.unwrap();
    assert_fails(client.call("DeleteStream", json!({})).await, "ResourceInUse", "EnforceConsumerDeletion");
    client.ok("DeleteStream", json!({"EnforceConsumerDeletion": true})).await;
    assert_fails(client.call("PutRecord", entry("k", "")).await, "ResourceNotFound", "orders");
    client.ok("CreateStream", json!({})).await;
    client.put_texts(&["new"]).await;
    assert_fails(client.get(&iterator).await, "ResourceNotFound", "deleted");
    assert_fails(client.call("ListShards", json!({"NextToken": token})).await, "ResourceNotFound", "deleted");
    assert_fails(events.news().await, "ResourceNotFound", "");
    assert_fails(client.subscribe(&consumer, 0, json!({"Type": "LATEST"})).await, "ResourceNotFound", "app");
}
