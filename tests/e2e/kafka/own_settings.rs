//! Caudal's own topic settings, which MirrorMaker must not copy to Kafka.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{alter_configs, describe_configs};
use caudal_tests::api::Stage;
use caudal_tests::kafka::LISTEN;
use caudal_tests::kafka::admin::{TOPIC, alter_some, configs, value};
use caudal_tests::kafka::client::Client;

const OWN: [(&str, &str); 7] = [
    ("durability", "memory"),
    ("memory.sync", "immediate"),
    ("key.index", "true"),
    ("key.partitioner", "crc32"),
    ("dedup.window.ms", "60000"),
    ("schema.validation.value", "id"),
    ("confluent.key.schema.validation", "true"),
];

async fn replace(client: &mut Client, settings: &[(&str, &str)]) {
    let config = |&(name, value): &(&str, &str)| alter_configs::Config {
        name: name.into(),
        value: Some(value.into()),
    };
    let configs = settings.iter().map(config).collect();
    let resources =
        vec![alter_configs::Resource { resource_type: TOPIC, resource_name: "t".into(), configs }];
    let response = client.ask(2, &alter_configs::Request { resources, validate_only: false }).await;
    assert_eq!(response.responses[0].error_code, ErrorCode::NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn exactly_the_settings_that_kafka_lacks_are_reported_as_read_only() {
    let stage = Stage::with(&[LISTEN]).await;
    let mut client = Client::connect(&stage.broker).await;
    stage.api.create("t", 1, &OWN).await;

    let resource = describe_configs::Resource {
        resource_type: TOPIC,
        resource_name: "t".into(),
        configuration_keys: None,
    };
    let response =
        client.ask(4, &describe_configs::Request { resources: vec![resource], ..Default::default() }).await;
    let read_only = response.results[0].configs.iter().filter(|config| config.read_only);
    let read_only: Vec<_> =
        read_only.map(|config| (&*config.name, config.value.as_deref().unwrap())).collect();
    assert_eq!(read_only, OWN);
}

#[tokio::test(flavor = "multi_thread")]
async fn tools_set_read_and_reset_own_settings() {
    let stage = Stage::with(&[LISTEN]).await;
    let mut client = Client::connect(&stage.broker).await;
    stage.api.create("t", 1, &[]).await;

    // Terraform replaces all settings.
    replace(&mut client, &OWN).await;
    let replaced = configs(&mut client, TOPIC, "t").await;
    for (name, expected) in OWN {
        assert_eq!(value(&replaced, name), (expected, 1), "{name}");
    }

    let changes = [(1, "durability", None), (0, "schema.validation.value", Some("full"))];
    assert_eq!(alter_some(&mut client, "t", &changes).await, ErrorCode::NONE);
    let changed = configs(&mut client, TOPIC, "t").await;
    assert_eq!(value(&changed, "durability"), ("synced", 5));
    assert_eq!(value(&changed, "schema.validation.value"), ("full", 1));

    // A tool that writes back only the writable settings keeps ours, which are reported as read-only.
    replace(&mut client, &OWN).await;
    replace(&mut client, &[("retention.ms", "5000")]).await;
    let kept = configs(&mut client, TOPIC, "t").await;
    for (name, expected) in OWN {
        assert_eq!(value(&kept, name), (expected, 1), "{name}");
    }
    replace(&mut client, &[("schema.validation.value", "none")]).await;
    assert_eq!(value(&configs(&mut client, TOPIC, "t").await, "schema.validation.value"), ("none", 1));
}
