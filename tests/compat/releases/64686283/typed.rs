//! A service that encodes and decodes its own types with the schemas of the registry.

use caudal_client::{Error, ErrorKind, NewRecord, Record, RecordDecoder, RecordSchema, SchemaRegistry};
use serde::{Deserialize, Serialize};

const AVRO: &str = r#"{"type": "record", "name": "Order", "fields": [
    {"name": "id", "type": "long"},
    {"name": "price", "type": "double"},
    {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["Open", "Paid"]}},
    {"name": "hash", "type": "bytes"},
    {"name": "tags", "type": {"type": "array", "items": "string"}},
    {"name": "created", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    {"name": "gift_note", "type": ["null", "string"], "default": null}]}"#;

const PROTOBUF: &str = r#"syntax = "proto3";
    import "google/protobuf/timestamp.proto";
    message Order {
        int64 id = 1; double price = 2; State state = 3; bytes hash = 4; repeated string tags = 5;
        google.protobuf.Timestamp created = 6; optional string gift_note = 7;
    }
    message Refund { int64 id = 1; }
    enum State { Open = 0; Paid = 1; }"#;

const JSON: &str = r#"{"type": "object", "properties": {"id": {"type": "integer"}}, "required": ["id"]}"#;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum State {
    Open,
    Paid,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    id: i64,
    price: f64,
    state: State,
    hash: Vec<u8>,
    tags: Vec<String>,
    created: String,
    gift_note: Option<String>,
}

fn record(value: &[u8]) -> Record {
    NewRecord::to("orders").value(value).to_record(0, 17)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_struct_is_encoded_and_decoded_in_every_format() -> Result<(), Error> {
    let (_broker, client) = super::setup().await?;
    let registry: SchemaRegistry = client.schemas();
    for (format, text) in [("AVRO", AVRO), ("PROTOBUF", PROTOBUF), ("JSON", JSON)] {
        let id = super::register(&client, format, format, text).await?;
        let schema: RecordSchema = registry.for_subject(format, Some(1)).await?;
        assert_eq!((schema.id(), schema.version()), (id, 1));
        for (id, state, gift_note) in [(0, State::Open, None), (i64::MAX, State::Paid, Some("née".into()))] {
            let created = "2026-01-05T10:20:30.123Z".to_owned();
            let order = Order {
                id,
                price: 2.5,
                state,
                hash: vec![0, 255],
                tags: vec!["x".into()],
                created,
                gift_note,
            };
            let encoded: Vec<u8> = schema.encode(&order)?;
            // Services decode in spawned tasks, so the future must stay `Send`.
            let schema = schema.clone();
            let decoded = tokio::spawn(async move { schema.decode::<Order>(&record(&encoded)).await });
            assert_eq!(decoded.await.unwrap()?, order, "{format}");
        }
        assert_eq!(schema.encode("no order").unwrap_err().kind(), ErrorKind::Invalid);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_values_and_tombstones_are_decoded() -> Result<(), Error> {
    let (_broker, client) = super::setup().await?;
    let registry = client.schemas();
    assert_eq!(registry.for_topic("orders").await.unwrap_err().kind(), ErrorKind::NotFound);
    super::register(&client, "orders-key", "AVRO", r#""string""#).await?;
    super::register(&client, "orders-value", "AVRO", r#""long""#).await?;
    let key = registry.for_subject("orders-key", None).await?.encode("a")?;
    let value = registry.for_topic("orders").await?.encode(&3)?;
    assert_eq!(key, [0, 0, 0, 0, 1, 2, b'a']);
    assert_eq!(value, [0, 0, 0, 0, 2, 6]);

    let decoder: RecordDecoder = registry.decoder();
    let mut record = NewRecord::to("orders").key(&key).value(&value).to_record(0, 17);
    assert_eq!(decoder.key::<String>(&record).await?, "a");
    assert_eq!(decoder.value::<i64>(&record).await?, 3);
    assert_eq!(decoder.key_json(&record).await?.as_deref(), Some(r#""a""#));
    assert_eq!(decoder.value_json(&record).await?.as_deref(), Some("3"));
    assert_eq!(decoder.value::<Order>(&record).await.unwrap_err().kind(), ErrorKind::Invalid);
    record.value = None;
    assert_eq!(decoder.value::<Option<i64>>(&record).await?, None);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_output_of_generated_code_is_framed() -> Result<(), Error> {
    let (_broker, client) = super::setup().await?;
    super::register(&client, "orders-value", "PROTOBUF", PROTOBUF).await?;
    let orders = client.schemas().for_topic("orders").await?;
    let refunds = orders.clone().message("Refund")?;
    let framed = refunds.frame(&[8, 7])?;
    assert_eq!(framed, [0, 0, 0, 0, 1, 2, 2, 8, 7]);
    assert_eq!(*refunds.payload(&record(&framed)).await?, [8, 7]);
    assert_eq!(orders.payload(&record(&framed)).await.unwrap_err().kind(), ErrorKind::Invalid);
    Ok(())
}
