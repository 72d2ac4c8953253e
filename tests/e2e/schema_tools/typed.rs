//! `serde` types in the SDK.

use caudal_client::{ErrorKind, NewRecord, Record};
use caudal_harness::Fixture;
use caudal_tests::sdk;
use serde::{Deserialize, Serialize};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    id: i64,
    photo: Vec<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Option<String>,
}

const AVRO: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"photo","type":"bytes"}]}"#;
const PROTOBUF: &str =
    r#"syntax = "proto3"; message Order { int64 id = 1; bytes photo = 2; } message Other { int64 id = 1; }"#;
const JSON: &str = r#"{"type":"object","properties":{"id":{"type":"integer"},"photo":{"type":"array"}},"additionalProperties":false}"#;

fn record(topic: &str, value: &[u8]) -> Record {
    NewRecord::to(topic).value(value).to_record(0, 0)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_type_has_the_bytes_of_confluents_serializers_in_every_format() {
    let mut broker =
        Fixture::new().topic("avro protobuf json").topic("bare -c schema.subject=avro-value").broker();
    let registry = sdk::builder(&broker).connect().await.unwrap().schemas();
    assert_eq!(registry.for_topic("avro").await.unwrap_err().kind(), ErrorKind::NotFound);
    for (subject, schema) in [("avro-value", AVRO), ("protobuf-value", PROTOBUF), ("json-value", JSON)] {
        broker.input(schema).ok(["schema", "register", subject, "-"]);
    }
    let order = Order { id: 21, photo: vec![0, 255], note: None };
    for (topic, expected) in [
        ("avro", &b"\0\0\0\0\x01\x2a\x04\0\xff"[..]),
        ("protobuf", b"\0\0\0\0\x02\0\x08\x15\x12\x02\0\xff"),
        ("json", b"\0\0\0\0\x03{\"id\":21,\"photo\":[0,255]}"),
        ("bare", b"\x2a\x04\0\xff"),
    ] {
        let schema = registry.for_topic(topic).await.unwrap();
        assert_eq!(schema.encode(&order).unwrap(), expected, "{topic}");
        assert_eq!(schema.decode::<Order>(&record(topic, expected)).await.unwrap(), order, "{topic}");
        let payload = schema.payload(&record(topic, expected)).await.unwrap();
        assert_eq!(schema.frame(&payload).unwrap(), expected, "{topic}");
        let error =
            schema.encode(&Order { note: Some("new".to_owned()), photo: Vec::new(), id: 1 }).unwrap_err();
        assert!(error.kind() == ErrorKind::Invalid && error.message().contains("note"), "{error}");
    }

    let orders = registry.for_topic("protobuf").await.unwrap();
    let other = orders.clone().message("Other").unwrap().frame(b"\x08\x15").unwrap();
    assert_eq!(other, b"\0\0\0\0\x02\x02\x02\x08\x15");
    assert!(orders.payload(&record("protobuf", &other)).await.unwrap_err().message().contains("Other"));
    let tombstone = NewRecord::tombstone("protobuf", "k").to_record(0, 0);
    assert_eq!(orders.decode::<Option<Order>>(&tombstone).await.unwrap(), None);

    // A bad record can be told from a registry that is unavailable.
    for bad in [&b"\0\0\0\0\x7b\0"[..], b"\0\0\0\0\x01\x2a", b"\xff", b"{}"] {
        assert_eq!(
            orders.decode::<Order>(&record("protobuf", bad)).await.unwrap_err().kind(),
            ErrorKind::Invalid
        );
    }
    let error =
        orders.decode::<Order>(&NewRecord::to("protobuf").value("{}").to_record(3, 42)).await.unwrap_err();
    assert!(error.message().contains("in protobuf:3 at offset 42"), "{error}");
    broker.kill().unwrap();
    let error = orders.decode::<Order>(&record("protobuf", b"\0\0\0\0\x7c\0")).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unreachable);
}

#[tokio::test(flavor = "multi_thread")]
async fn nan_and_infinity_are_rejected_instead_of_becoming_null() {
    #[derive(Serialize)]
    struct Position {
        speed: Option<f64>,
        track: Vec<Point>,
    }
    #[derive(Serialize)]
    struct Point {
        height: f32,
    }

    let broker = Fixture::new().topic("positions").broker();
    let text = r#"syntax = "proto3";
        message Position { double speed = 1; repeated Point track = 2; } message Point { float height = 1; }"#;
    broker.input(text).ok("schema register positions-value -");
    let registry = sdk::builder(&broker).connect().await.unwrap().schemas();
    let schema = registry.for_topic("positions").await.unwrap();
    let encode = |speed, height| schema.encode(&Position { speed, track: vec![Point { height }] });

    encode(None, 1.5).unwrap();
    for (result, expected) in
        [(encode(Some(f64::NAN), 1.5), "speed: NaN"), (encode(Some(1.0), f32::INFINITY), "height: inf")]
    {
        let error = result.unwrap_err();
        assert!(error.kind() == ErrorKind::Invalid && error.message().contains(expected), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pinned_version_reads_a_field_that_a_producer_has_renamed() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Payment {
        amount: Option<i64>,
    }
    let protobuf = r#"syntax = "proto3"; message Payment { int64 amount = 1; }"#;
    let avro = r#"{"type":"record","name":"Payment","fields":[{"name":"amount","type":"long"}]}"#;
    let broker = Fixture::new().topic("avro protobuf").topic("bare -c schema.subject=bare-value").broker();
    let registry = sdk::connect(&broker).await.schemas();
    for (topic, old, new) in [
        ("protobuf", protobuf, protobuf.replace("amount", "cents")),
        ("bare", protobuf, protobuf.replace("amount", "cents")),
        ("avro", avro, avro.replace(r#""amount""#, r#""cents","aliases":["amount"]"#)),
    ] {
        broker.input(old).ok(format!("schema register {topic}-value -"));
        let running = registry.for_topic(topic).await.unwrap();
        broker.input(&new).ok(format!("schema register {topic}-value -"));
        let value =
            registry.for_topic(topic).await.unwrap().encode(&serde_json::json!({"cents": 500})).unwrap();
        let restarted = registry.for_topic_version(topic, 1).await.unwrap();
        for schema in [running, restarted] {
            let payment: Payment = schema.decode(&record(topic, &value)).await.unwrap();
            assert_eq!(payment.amount, Some(500), "{topic}");
        }
        assert_eq!(registry.for_topic_version(topic, 3).await.unwrap_err().kind(), ErrorKind::NotFound);
    }

    let key = registry.for_topic("protobuf").await.unwrap().encode(&serde_json::json!({"cents": 7})).unwrap();
    let keys = registry.for_subject("protobuf-value", Some(1)).await.unwrap();
    let keyed = NewRecord::to("avro").key(&key).to_record(0, 0);
    assert_eq!(keys.decode_key::<Payment>(&keyed).await.unwrap().amount, Some(7));
    let plain = NewRecord::to("avro").key("customer-7").to_record(0, 0);
    assert_eq!(registry.decoder().key::<String>(&plain).await.unwrap(), "customer-7");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_validating_topic_accepts_a_time_that_was_truncated() {
    let text = r#"{"type":"record","name":"Visit","fields":[{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}]}"#;
    #[derive(Serialize, Deserialize)]
    struct Visit<T> {
        at: T,
    }
    let broker = Fixture::new().broker();
    let client = sdk::connect(&broker).await;
    let producer = client.producer().build().await.unwrap();
    for (topic, settings) in
        [("framed", ""), ("json", " -c schema.subject=json-value -c schema.encoding=json")]
    {
        broker.input(text).ok(format!("schema register {topic}-value -"));
        broker.ok(format!("topic create {topic} -c schema.validation.value=full{settings}"));
        let schema = client.schemas().for_topic(topic).await.unwrap();
        let value = schema.encode(&Visit { at: "1970-01-01T00:00:01.234999999Z" }).unwrap();
        producer.send(NewRecord::to(topic).value(&value)).await.unwrap().await.unwrap();
        assert_eq!(schema.decode::<Visit<i64>>(&record(topic, &value)).await.unwrap().at, 1234);
    }
}
