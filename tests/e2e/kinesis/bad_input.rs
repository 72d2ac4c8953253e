//! Invalid requests get Kinesis's errors and write nothing.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn malformed_and_oversized_bodies_are_rejected() {
    let (_stage, client) = start(1).await;
    for is_http2 in [false, true] {
        let client = Client { is_http2, ..client.clone() };
        for (content_type, body, text) in [
            ("", b"{\"a\": ".to_vec(), "invalid JSON"),
            ("", b"{} {}".to_vec(), "invalid JSON"),
            ("", b"[]".to_vec(), "must be an object"),
            ("", vec![b'['; 1 << 20], "nested"),
            ("", [b"[", &b"0,".repeat(1 << 20)[..]].concat(), "more than 16384"),
            (CBOR, vec![0x9f; 1 << 20], "nested"),
            (CBOR, vec![0xc1; 1 << 20], "nested"),
            (CBOR, [&[0x5b][..], &[0xff; 8]].concat(), "ends in the middle"),
            (CBOR, [vec![0xbb, 0xff], vec![0; 1 << 20]].concat(), "more than 16384"),
        ] {
            let request = with_header(client.request("PutRecords", body), "content-type", content_type);
            assert_fails(client.send(request).await, "Serialization", text);
        }
        assert_fails(
            client.send(client.request("ListStreams", vec![b' '; 270_000])).await,
            "Validation",
            "262144",
        );
    }
    let chunked =
        with_header(client.request("ListStreams", vec![b' '; 270_000]), "transfer-encoding", "chunked");
    assert_fails(client.send(chunked).await, "Validation", "262144");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_request_changes_nothing() {
    let (stage, client) = start(2).await;
    stage.ok("topic alter orders --set max.message.bytes=2000");
    for (bad, kind, text) in [
        (entry("", ""), "Validation", "Records[1]: PartitionKey must have 1 to 256"),
        (entry(&"k".repeat(257), ""), "Validation", "1 to 256"),
        (entry("k", [0; 2000]), "InvalidArgument", "max.message.bytes is 2000"),
        (json!({"PartitionKey": "k"}), "Validation", "Data is required"),
        (json!({"PartitionKey": "k", "Data": "!"}), "Serialization", "base64"),
        (
            json!({"PartitionKey": "k", "Data": "", "ExplicitHashKey": "9".repeat(39)}),
            "InvalidArgument",
            "2^128",
        ),
        (aggregate(&[&"k".repeat(200_000)], &vec![(0, ""); 20_000]), "InvalidArgument", "expand"),
    ] {
        assert_fails(client.call("PutRecords", json!({"Records": [entry("k", ""), bad]})).await, kind, text);
    }
    let tags: Value = (0..51).map(|key| (key.to_string(), "")).collect();
    for (operation, request, kind, text) in [
        ("PutRecords", json!({"Records": vec![entry("k", ""); 501]}), "Validation", "1 to 500"),
        ("PutRecords", json!({"Records": [entry("k", "")], "DryRun": true}), "InvalidArgument", "DryRun"),
        ("GetRecords", json!({"ShardIterator": "A".repeat(52)}), "InvalidArgument", "ShardIterator"),
        ("CreateStream", json!({"ShardCount": 0}), "Validation", "ShardCount"),
        ("CreateStream", json!({"StreamName": "../a"}), "Validation", "../a"),
        ("ListShards", json!({"StreamName": "no spaces"}), "Validation", "no spaces"),
        ("CreateStream", json!({"RecordDistributionStrategy": "AUTO"}), "InvalidArgument", "not supported"),
        ("ListShards", json!({"StreamName": "__groups"}), "InvalidArgument", "__groups"),
        ("DeleteStream", json!({"StreamARN": format!("{ARN}2")}), "InvalidArgument", "different streams"),
        ("AddTagsToStream", json!({"Tags": tags}), "InvalidArgument", "50 tags"),
        ("CreateStream", json!({"ShardCount": 2001}), "LimitExceeded", "2000"),
        ("EnableEnhancedMonitoring", json!({"ShardLevelMetrics": ["Other"]}), "Validation", "IncomingBytes"),
        ("EnableEnhancedMonitoring", json!({"ShardLevelMetrics": []}), "Validation", "at least one"),
        ("UpdateStreamMode", json!({}), "Validation", "StreamMode"),
        ("SplitShard", json!({}), "InvalidArgument", "use UpdateShardCount"),
        ("MergeShards", json!({}), "InvalidArgument", "only increase"),
        ("CreateChannel", json!({}), "UnknownOperation", "CreateChannel"),
    ] {
        assert_fails(client.call(operation, request).await, kind, text);
    }
    assert_fails(client.iterator_at(2, "LATEST", &Value::Null).await, "ResourceNotFound", &shard_id(2));
    let shards = client.ok("ListShards", json!({})).await["Shards"].take();
    for (shard, offset) in [(1, 0), (0, 1)] {
        let start = shards[shard]["SequenceNumberRange"]["StartingSequenceNumber"].as_str().unwrap();
        let number = json!(format!("{}{offset}", start.strip_suffix('0').unwrap()));
        assert_fails(
            client.iterator_at(0, "AT_SEQUENCE_NUMBER", &number).await,
            "InvalidArgument",
            "sequence number",
        );
    }
    assert!(client.read(0).await.is_empty() && client.read(1).await.is_empty());
}
