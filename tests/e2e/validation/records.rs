//! Which records a topic accepts, and how it reports the others.

use caudal_client::administration::schemas::Deletion;
use caudal_client::administration::schemas::SchemaExport;
use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_proto::v1::Reason;
use caudal_tests::api::Stage;
use caudal_tests::batches::batch;
use caudal_tests::{http, kafka};

use super::*;

async fn send(stage: &Stage, topic: &str, value: &[u8]) -> Result<(), String> {
    stage
        .api
        .send_batch(topic, 0, batch(&[value], Codec::None))
        .await
        .map(drop)
        .map_err(|error| error.message)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_with_an_invalid_record_is_rejected_whole_in_every_codec() {
    let stage = Stage::with(&[kafka::LISTEN]).await;
    stage.api.create("t", 1, &[FULL]).await;
    let id = register(&stage.broker, "t-value", "AVRO", AVRO).await;
    let (valid, mut client) = (framed(id, &[126; 64]), kafka::client::Client::connect(&stage.broker).await);
    for (offset, codec) in (0..).step_by(9).zip(Codec::ALL) {
        let mixed = batch(&[&valid, &valid[..60], &valid, &[b'x'; 900]], codec);
        let result = client.produce("t", 0, mixed.clone()).await;
        let invalid: Vec<_> = result.record_errors.iter().map(|error| error.batch_index).collect();
        assert_eq!((result.error_code, invalid), (ErrorCode::INVALID_RECORD, vec![1, 3]));
        assert!(result.record_errors[0].batch_index_error_message.as_ref().unwrap().contains("field `item`"));
        let error = stage.api.send_batch("t", 0, mixed).await.unwrap_err();
        assert_eq!((error.reason, error.retriable), (Reason::SchemaViolation, false));
        assert_eq!(["record", "part", "field"].map(|key| &*error.metadata[key]), ["1", "value", "item"]);
        assert_eq!(client.produce("t", 0, batch(&[&valid[..]; 9], codec)).await.base_offset, offset);
    }
    assert_eq!(http::scrape(&stage.broker)[r#"caudal_topic_validation_failures_total{topic="t"}"#], 10.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_must_belong_to_the_subject_that_the_strategy_names() {
    let stage = Stage::new().await;
    let topics =
        [("a", "Topic", "a-value"), ("b", "Record", "shop.Order"), ("c", "TopicRecord", "c-shop.Order")];
    let id = register(&stage.broker, "other", "AVRO", AVRO).await;
    for (topic, strategy, subject) in topics {
        let strategy = format!("io.confluent.kafka.serializers.subject.{strategy}NameStrategy");
        let settings = [
            ("confluent.value.schema.validation", "true"),
            ("confluent.value.subject.name.strategy", &strategy),
        ];
        stage.api.create(topic, 1, &settings).await;
        let value = framed(id, b"not inspected");
        assert_rejected(send(&stage, topic, &value).await, "is not registered under");
        register(&stage.broker, subject, "AVRO", AVRO).await;
        send(&stage, topic, &value).await.unwrap();
        let mixed = batch(&[&value, &framed(id + 1, b"")], Codec::None);
        assert_eq!(stage.api.send_batch(topic, 0, mixed).await.unwrap_err().metadata["record"], "1");
        assert_rejected(send(&stage, topic, b"").await, "has no schema id");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_validated_ids_can_be_in_headers_and_nulls_pass() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[FULL, ("schema.validation.key", "full")]).await;
    let id =
        register(&stage.broker, "t-key", "PROTOBUF", "syntax = 'proto3'; message K { string s = 1; }").await;
    let guid = sdk::connect(&stage).await.schemas().by_id(id).await.unwrap().schema.guid.unwrap();
    let header = [&[1][..], &guid, &[0]].concat();
    let send = async |key: Option<&[u8]>| {
        let mut builder = Builder::new();
        builder.push(WHEN, key, None, [("__key_schema_id", Some(&header[..]))]).unwrap();
        stage
            .api
            .send_batch("t", 0, builder.finish(Codec::None, None).unwrap())
            .await
            .map_err(|error| error.message)
    };
    send(None).await.unwrap();
    send(Some(b"\x0a\x01a")).await.unwrap();
    assert_rejected(send(Some(b"\x0a\x01\xff")).await, "invalid key: field `s`");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_without_an_id_must_match_a_live_version_also_after_a_restart() {
    let mut stage = Stage::new().await;
    stage.api.create("binary", 1, &[FULL, ("schema.subject", "s")]).await;
    stage.api.create("json", 1, &[FULL, ("schema.subject", "s"), JSON]).await;
    assert_rejected(send(&stage, "json", b"{}").await, "subject s has no schema");
    register(&stage.broker, "s", "AVRO", AVRO).await;
    register(&stage.broker, "s", "AVRO", &AVRO.replace("}]", r#"},{"name":"n","type":"int","default":0}]"#))
        .await;
    stage.crash().await;
    send(&stage, "json", br#"{"item":"a","n":1}"#).await.unwrap();
    assert_rejected(send(&stage, "json", br#"{"item":1}"#).await, "field `item`");
    send(&stage, "binary", b"\x02a").await.unwrap();
    sdk::connect(&stage).await.schemas().delete("s", Some(1), Deletion::Soft).await.unwrap();
    assert_rejected(send(&stage, "binary", b"\x02a").await, "field `n`");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_id_is_retriable_while_the_registry_is_being_migrated() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[FULL]).await;
    for following in [true, false] {
        sdk::connect(&stage)
            .await
            .schemas()
            .import(&SchemaExport::default())
            .following(following)
            .run()
            .await
            .unwrap();
        let error = stage.api.send_batch("t", 0, sequenced(0, &framed(7, b""))).await.unwrap_err();
        assert_eq!(error.retriable, following, "{}", error.message);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn health_names_a_stored_schema_that_does_not_compile_until_it_is_deleted() {
    let source = Stage::new().await;
    register(&source.broker, "broken", "JSON", r#"{"pattern":"a"}"#).await;
    register(&source.broker, "t-value", "JSON", r#"{"pattern":"^\\p{Alphabetic}+$"}"#).await;
    let mut export = sdk::connect(&source).await.schemas().export().await.unwrap();
    export.schemas[0].definition.text = r#"{"pattern":"\\p{Secret}"}"#.into();

    let mut stage = Stage::new().await;
    sdk::connect(&stage).await.schemas().import(&export).run().await.unwrap();
    stage.api.create("t", 1, &[FULL, JSON]).await;
    stage.crash().await;
    send(&stage, "t", "\"José\"".as_bytes()).await.unwrap();
    let warnings = || stage.json("cluster health")["warnings"].to_string();
    let text = wait::until("health names the schema", || wait::contains(warnings(), "schema-invalid"));
    assert!(text.contains("broken") && !text.contains("t-value") && !text.contains("Secret"), "{text}");

    sdk::connect(&stage).await.schemas().delete("broken", None, Deletion::Soft).await.unwrap();
    wait::until("the warning ends", || wait::that(warnings(), |text| !text.contains("schema-invalid")));
}
