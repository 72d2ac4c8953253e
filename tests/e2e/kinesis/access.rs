//! Signatures, ACLs and the audit trail on a secured broker, and web pages at an open one.

use super::*;
use caudal_tests::kinesis::secured::{ORDERS, Secured};

#[tokio::test(flavor = "multi_thread")]
async fn each_operation_needs_its_permission() {
    let secured = Secured::start(1);
    secured.ok("access allow alice read --group app");
    let mut request = json!({
        "StreamName": "orders", "ShardCount": 1, "TargetShardCount": 2, "ScalingType": "UNIFORM_SCALING",
        "RetentionPeriodHours": 24, "Tags": {}, "TagKeys": ["a"], "ConsumerName": "app", "ShardId": shard_id(0),
        "Records": [entry("k", "")], "PartitionKey": "k", "Data": "", "ShardIteratorType": "LATEST",
        "StartingPosition": {"Type": "LATEST"}, "StreamModeDetails": {"StreamMode": "PROVISIONED"},
        "ShardLevelMetrics": ["ALL"], "MaxRecordSizeInKiB": 1024,
    });
    for (permission, others, operations) in [
        ("create", "read,write,alter,alter-configs,delete", "CreateStream"),
        ("write", "create,read,alter,alter-configs,delete", "PutRecord PutRecords"),
        (
            "read",
            "create,write,alter,alter-configs,delete",
            "GetShardIterator GetRecords RegisterStreamConsumer SubscribeToShard",
        ),
        (
            "describe",
            "create",
            "DescribeStream DescribeStreamSummary ListShards ListTagsForStream ListTagsForResource \
             DescribeStreamConsumer ListStreamConsumers",
        ),
        ("read", "create,write,alter,alter-configs,delete", "DeregisterStreamConsumer"),
        (
            "alter-configs",
            "create,read,write,alter,delete",
            "IncreaseStreamRetentionPeriod DecreaseStreamRetentionPeriod AddTagsToStream \
             RemoveTagsFromStream TagResource UntagResource UpdateStreamMode UpdateMaxRecordSize \
             EnableEnhancedMonitoring DisableEnhancedMonitoring",
        ),
        ("alter", "create,read,write,alter-configs,delete", "UpdateShardCount"),
        ("delete", "create,read,write,alter,alter-configs", "DeleteStream"),
    ] {
        for granted in [others, permission] {
            secured.ok(format!("access allow alice {granted} orders"));
            for operation in operations.split(' ') {
                let outcome =
                    secured.alice.exchange(secured.alice.request(operation, request.to_string())).await;
                match granted == permission {
                    true => assert_eq!(outcome.err(), None, "{operation}"),
                    false => assert_fails(outcome, "AccessDenied", "alice"),
                }
            }
            secured.ok(format!("access revoke alice {granted} orders"));
        }
        if permission == "create" {
            request["ShardIterator"] = secured.root.iterator(0, "TRIM_HORIZON").await;
            assert_eq!(secured.alice.ok("ListStreams", json!({})).await["StreamNames"], json!([]));
            assert_eq!(secured.alice.ok("DescribeLimits", json!({})).await["OpenShardCount"], 0);
        }
    }
    let audited = ["created topic", "set tags of topic", "deregistered Kinesis consumer", "write"];
    wait::until("the changes are audited", || {
        let trail = secured.ok("consume __audit -e");
        let is_audited = |what: &&str| {
            trail.lines().any(|line| ["\"alice\"", "\"kinesis\"", what].iter().all(|it| line.contains(it)))
        };
        wait::that(&trail, |_| audited.iter().all(is_audited)).map(drop)
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_needs_only_read_and_loses_its_subscription_with_that_or_its_key() {
    let secured = Secured::start(1);
    let Secured { alice, root, .. } = &secured;
    secured.create_topic(ORDERS);
    secured.ok("access allow alice read orders");
    assert!(alice.read(0).await.is_empty());
    secured.ok("topic add-partitions orders -n 1");
    assert!(alice.read(2).await.is_empty());
    let consumer = alice.register("app").await;
    assert_fails(
        alice.call("DeregisterStreamConsumer", json!({"ConsumerARN": consumer})).await,
        "AccessDenied",
        "app",
    );
    let revoke_key = format!("user revoke-key alice {} --yes", alice.key_id);
    for (revocation, kind) in
        [("access revoke alice read orders", "AccessDenied"), (&revoke_key, "UnrecognizedClient")]
    {
        secured.ok("access allow alice read orders");
        let mut events = alice.subscribe(&consumer, 1, json!({"Type": "LATEST"})).await.unwrap();
        root.put_texts(&["public"]).await;
        assert_eq!(texts(&events.news().await.unwrap()), ["public"]);
        secured.ok(revocation);
        root.put_texts(&["secret"]).await;
        assert_fails(events.news().await, kind, "");
        assert_eq!(events.next().await, None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_unchanged_current_request_with_the_right_key_is_served() {
    let secured = Secured::start(1);
    secured.create_topic(ORDERS);
    for is_http2 in [false, true] {
        let root = Client { is_http2, ..secured.root.clone() };
        let body = |text| json!({"StreamName": "orders", "Records": [entry("k", text)]}).to_string();
        for (client, kind) in [
            (Client { secret: secured.alice.secret.clone(), ..root.clone() }, "InvalidSignature"),
            (Client { signed_ms: root.signed_ms - 20 * 60_000, ..root.clone() }, "InvalidSignature"),
            (Client { key_id: "UNKNOWN".into(), ..root.clone() }, "UnrecognizedClient"),
            (Client { tls: None, ..root.clone() }, "AccessDenied"),
        ] {
            assert_fails(client.send(client.request("PutRecords", body("wrong"))).await, kind, "");
        }
        let signed =
            || root.request("PutRecords", body("signed") + &" ".repeat(300_000 * usize::from(is_http2)));
        for (request, kind) in [
            (signed().map(|_| body("changed").into()), "InvalidSignature"),
            (with_header(signed(), "x-amz-target", "Kinesis_20131202.PutRecord"), "InvalidSignature"),
            (with_header(signed(), "x-amz-content-sha256", "UNSIGNED-PAYLOAD"), "IncompleteSignature"),
            (with_header(signed(), "authorization", ""), "IncompleteSignature"),
        ] {
            assert_fails(root.send(request).await, kind, "");
        }
        root.send(signed()).await.unwrap();
    }
    assert_eq!(secured.root.read(0).await, ["signed"; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_web_page_cannot_use_an_open_broker() {
    let stage = Stage::with(&[LISTEN, "http.hosts=kinesis.example.org"]).await;
    let client = Client::to(&stage.broker);
    let create =
        |name, value| with_header(client.request("CreateStream", r#"{"StreamName": "s"}"#), name, value);
    for (name, value) in
        [("origin", "null"), ("sec-fetch-site", "same-origin"), ("host", "rebound.example.org:4567")]
    {
        assert_fails(client.send(create(name, value)).await, "AccessDenied", "");
    }
    let mut preflight = create("access-control-request-method", "POST");
    *preflight.method_mut() = hyper::Method::OPTIONS;
    for request in [preflight, create("x-amz-target", "")] {
        assert_fails(client.send(request).await, "UnknownOperation", "expected POST");
    }
    client.send(with_header(create("host", "kinesis.example.org:4567"), "authorization", "")).await.unwrap();
}
