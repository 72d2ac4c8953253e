//! Modes, limits, enhanced monitoring, and what the consumers of a stream share.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn the_mode_the_record_size_and_the_metrics_are_stored() {
    let (_stage, client) = start(3).await;
    for (mode, count) in [("ON_DEMAND", 1), ("PROVISIONED", 0)] {
        client.ok("UpdateStreamMode", json!({"StreamModeDetails": {"StreamMode": mode}})).await;
        let described = client.ok("DescribeStream", json!({})).await;
        assert_eq!(described["StreamDescription"]["StreamModeDetails"]["StreamMode"], mode);
        let limits = client.ok("DescribeLimits", json!({})).await;
        assert_eq!(json!([limits["OpenShardCount"], limits["OnDemandStreamCount"]]), json!([3, count]));
    }
    let change = async |operation: &str, metric: &str| {
        let response = client.ok(operation, json!({"ShardLevelMetrics": [metric]})).await;
        ["CurrentShardLevelMetrics", "DesiredShardLevelMetrics"]
            .map(|it| response[it].as_array().unwrap().len())
    };
    assert_eq!(change("EnableEnhancedMonitoring", "ALL").await, [0, 7]);
    assert_eq!(change("DisableEnhancedMonitoring", "IncomingBytes").await, [7, 6]);
    assert_eq!(change("DisableEnhancedMonitoring", "ALL").await, [6, 0]);
    assert_eq!(change("EnableEnhancedMonitoring", "OutgoingBytes").await, [0, 1]);
    client.ok("UpdateMaxRecordSize", json!({"MaxRecordSizeInKiB": 2048})).await;
    let summary = client.ok("DescribeStreamSummary", json!({})).await["StreamDescriptionSummary"].take();
    assert_eq!(summary["EnhancedMonitoring"], json!([{"ShardLevelMetrics": ["OutgoingBytes"]}]));
    assert_eq!(summary["MaxRecordSizeInKiB"], 2048);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_has_its_own_tags_until_it_is_deregistered() {
    let (_stage, client) = start(1).await;
    let request = json!({"ConsumerName": "app", "Tags": {"a": "1", "b": "2"}});
    let arn = client.ok("RegisterStreamConsumer", request).await["Consumer"]["ConsumerARN"].take();
    let tag = json!({"ResourceARN": arn, "Tags": {"c": "3"}});
    tokio::join!(
        client.ok("TagResource", tag.clone()),
        client.ok("UntagResource", json!({"ResourceARN": arn, "TagKeys": ["a"]}))
    );
    let keys = async |arn: &Value| {
        column(&client.ok("ListTagsForResource", json!({"ResourceARN": arn})).await["Tags"], "Key").concat()
    };
    assert_eq!([keys(&arn).await, keys(&json!(ARN)).await], ["bc", ""]);
    client.ok("DeregisterStreamConsumer", json!({"ConsumerARN": arn})).await;
    assert_fails(client.call("TagResource", tag).await, "ResourceNotFound", "app");
    assert_eq!(keys(&client.register("app").await).await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn consumers_and_tags_warn_before_their_limits_and_leave_half_of_the_annotations_to_shards() {
    let (stage, client) = start(1).await;
    let tags =
        |count: usize| -> Value { (0..count).map(|key| (format!("{key:128}"), "v".repeat(256))).collect() };
    let name = |number: usize| format!("{number:0128}");
    let register = |number, count| {
        client.call("RegisterStreamConsumer", json!({"ConsumerName": name(number), "Tags": tags(count)}))
    };
    client.ok("AddTagsToStream", json!({"Tags": tags(50)})).await;
    client.ok("EnableEnhancedMonitoring", json!({"ShardLevelMetrics": ["ALL"]})).await;
    assert_fails(register(0, 6).await, "InvalidArgument", "2048 bytes");
    for number in 0..19 {
        register(number, if number < 4 { 5 } else { 0 }).await.unwrap();
    }
    let health = stage.run("cluster health --json").stdout;
    assert!(health.contains("19 of 20 consumers") && health.contains("tags of a Kinesis stream"), "{health}");
    assert_fails(register(19, 2).await, "InvalidArgument", "28672 bytes");
    register(19, 1).await.unwrap();
    assert_fails(register(20, 0).await, "LimitExceeded", "20 consumers");
    client.ok("DeregisterStreamConsumer", json!({"ConsumerName": name(0)})).await;
    register(20, 5).await.unwrap();

    let sdk = caudal_tests::sdk::connect(&stage).await;
    let longest_history = [("kinesis.shards".to_owned(), "0".repeat(32 * 1024))].into();
    sdk.admin().annotate_topic("orders", &longest_history).await.unwrap();
}
