//! Requests about topics that Kafka accepts, or rejects in a certain way.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{create_partitions, create_topics, delete_topics, describe_configs};
use caudal_proto::batch::Codec;
use caudal_tests::api::Stage;
use caudal_tests::batches::batch;
use caudal_tests::kafka::admin::{Change, TOPIC, alter_some, configs, create, topic, value};
use caudal_tests::kafka::client::Client;

use super::{LISTEN, with_topic};

const SET: i8 = 0;
const DELETE: i8 = 1;
const SEGMENT: &str = "segment.bytes";
const MESSAGE: &str = "max.message.bytes";

/// `max.message.bytes` and its source, by default.
const DEFAULT: (&str, i8) = ("1048588", 5);

#[tokio::test(flavor = "multi_thread")]
async fn a_small_segment_size_alone_is_accepted_by_every_interface() {
    let stage = Stage::with(&[LISTEN]).await;
    let mut client = Client::connect(&stage.broker).await;
    let small = [(SEGMENT, "1048576")];
    assert_eq!(create(&mut client, topic("kafka", 1, &small), false).await.error_code, ErrorCode::NONE);
    stage.api.create("grpc", 1, &small).await;
    stage.api.create("altered", 1, &[]).await;
    stage.ok("topic create cli -c segment.bytes=1MiB");
    stage.ok("topic alter altered --set segment.bytes=1MiB");
    for name in ["kafka", "grpc", "cli", "altered"] {
        assert_eq!(value(&configs(&mut client, TOPIC, name).await, MESSAGE), DEFAULT, "{name}");
        let written = client.produce(name, 0, batch(&[&vec![7; 500_000][..]], Codec::None)).await;
        assert_eq!(written.error_code, ErrorCode::NONE, "{name}");
    }
    let both = topic("both", 1, &[(SEGMENT, "52428800"), (MESSAGE, "10485760")]);
    assert_eq!(create(&mut client, both, false).await.error_code, ErrorCode::NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_may_be_larger_than_a_segment() {
    let (stage, mut client) = with_topic(1, &[(MESSAGE, "4000000")]).await;
    let small: Change = (SET, SEGMENT, Some("1048576"));
    assert_eq!(alter_some(&mut client, "t", &[small]).await, ErrorCode::NONE);
    let sizes = [10, 3_000_000, 1_500_000, 10];
    for size in sizes {
        let written = client.produce("t", 0, batch(&[&vec![b'x'; size][..]], Codec::None)).await;
        assert_eq!(written.error_code, ErrorCode::NONE);
    }
    assert_eq!(stage.ok("consume t -e").lines().map(str::len).collect::<Vec<_>>(), sizes);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_whose_batches_may_be_larger_than_a_segment_survives_a_restart() {
    let mut stage = Stage::with(&[]).await;
    stage.api.create("t", 1, &[(SEGMENT, "1048576")]).await;
    stage.input("a\n").ok("produce t");
    stage.crash().await;
    assert_eq!(stage.ok("consume t -e"), "a\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_settings_can_be_removed_and_equivalent_values_are_accepted() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    let unknown = (DELETE, "message.format.version", None);
    assert_eq!(alter_some(&mut client, "t", &[unknown]).await, ErrorCode::NONE);
    assert_eq!(alter_some(&mut client, "missing", &[unknown]).await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    let changes =
        [unknown, (SET, "retention.bytes", Some("-2")), (SET, "cleanup.policy", Some("delete, delete"))];
    assert_eq!(alter_some(&mut client, "t", &changes).await, ErrorCode::NONE);
    let stored = configs(&mut client, TOPIC, "t").await;
    assert_eq!(
        (value(&stored, "retention.bytes"), value(&stored, "cleanup.policy")),
        (("-1", 1), ("delete", 1))
    );

    let configuration_keys = Some(Vec::new());
    let resource =
        describe_configs::Resource { resource_type: TOPIC, resource_name: "t".into(), configuration_keys };
    let request = describe_configs::Request { resources: vec![resource], ..Default::default() };
    assert_eq!(client.ask(4, &request).await.results[0].configs.len(), stored.len(), "no keys means all");
}

#[tokio::test(flavor = "multi_thread")]
async fn create_topics_returns_the_settings_that_describe_configs_shows() {
    let stage = Stage::with(&[LISTEN, "topic.segment.ms=1000000"]).await;
    let mut client = Client::connect(&stage.broker).await;
    let new = topic("t", 1, &[(SEGMENT, "1048576"), ("durability", "memory")]);
    let results = [create(&mut client, new.clone(), true).await, create(&mut client, new, false).await];
    assert_eq!(results.each_ref().map(|result| result.error_code), [ErrorCode::NONE; 2]);
    let described = configs(&mut client, TOPIC, "t").await;
    for result in results {
        let entry = |config: create_topics::ConfigResult| {
            (config.name.to_string(), config.value.unwrap().to_string(), config.config_source)
        };
        assert_eq!(Vec::from_iter(result.configs.unwrap().into_iter().map(entry)), described);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ambiguous_requests_get_one_error_and_change_nothing() {
    let stage = Stage::with(&[LISTEN]).await;
    let mut client = Client::connect(&stage.broker).await;
    let topic_id = create(&mut client, topic("t", 1, &[]), false).await.topic_id;
    let invalid = [ErrorCode::INVALID_REQUEST];

    let grow = create_partitions::Topic { name: "t".into(), count: 2, assignments: None };
    let request = create_partitions::Request { topics: vec![grow; 2], ..Default::default() };
    assert_eq!(Vec::from_iter(client.ask(3, &request).await.results.iter().map(|of| of.error_code)), invalid);
    let request = create_topics::Request { topics: vec![topic("new", 1, &[]); 2], ..Default::default() };
    assert_eq!(Vec::from_iter(client.ask(7, &request).await.topics.iter().map(|of| of.error_code)), invalid);
    let by_name = delete_topics::Topic { name: Some("t".into()), ..Default::default() };
    let both = delete_topics::Topic { name: Some("other".into()), topic_id };
    for topics in [vec![by_name.clone(); 2], vec![both], vec![delete_topics::Topic::default()]] {
        let results = client.ask(6, &delete_topics::Request { topics, ..Default::default() }).await.responses;
        assert_eq!(Vec::from_iter(results.iter().map(|result| result.error_code)), invalid);
    }
    assert_eq!(client.topics(&["t"], false).await.topics[0].partitions.len(), 1);
    let request = delete_topics::Request { topics: vec![by_name], ..Default::default() };
    assert_eq!(client.ask(6, &request).await.responses[0].topic_id, topic_id);
}
