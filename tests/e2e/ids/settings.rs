//! The settings that the brokers maintain for ids disturb no tool that manages topics.

use caudal_harness::{Broker, Fixture};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{alter_configs, describe_configs};
use caudal_tests::kafka::admin::{TOPIC, alter_some, configs};
use caudal_tests::kafka::client::Client;
use caudal_tests::migrate::setting;
use caudal_tests::outcome::Outcome;

use super::copies::publish;

const MAINTAINED: [&str; 2] = ["dedup.since.ms", "dedup.routes"];

/// Kafka's number for a value that is set on the topic.
const SET_ON_TOPIC: i8 = 1;

/// A broker whose topic `t` has both maintained settings.
async fn start() -> Broker {
    let broker = Fixture::new().listener("kafka").topic("t -p 1 -c retention.ms=30d").broker();
    publish(&broker, "t", 0..1).await;
    broker.ok("topic add-partitions t -n 1 --yes");
    broker
}

fn maintained(broker: &Broker) -> [String; 2] {
    MAINTAINED.map(|name| setting(broker, "t", name).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_of_topics_neither_lists_nor_changes_the_maintained_settings() {
    let broker = start().await;
    let before = maintained(&broker);
    let file = broker.ok("topic export t");
    assert!(!file.contains("dedup"), "{file}");

    broker.input(&file).ok("topic apply - --check");
    let changed = broker.input(format!("{file}dedup.window.ms = '1d'\n")).ok("topic apply - --yes");
    assert!(MAINTAINED.iter().all(|name| !changed.contains(name)), "{changed}");
    assert_eq!(maintained(&broker), before);

    broker
        .input(format!("{file}dedup.since.ms = 0\n"))
        .run("topic apply -")
        .assert_fails(1, "set by the brokers");
}

#[tokio::test(flavor = "multi_thread")]
async fn kafka_tools_see_no_drift_and_copy_no_setting_of_ids() {
    let broker = start().await;
    let before = maintained(&broker);
    let mut client = Client::connect(&broker).await;

    // Terraform compares the values that are set on the topic with its own.
    let described = configs(&mut client, TOPIC, "t").await;
    let set = described.iter().filter(|(.., source)| *source == SET_ON_TOPIC).map(|(name, ..)| name);
    assert_eq!(Vec::from_iter(set), ["retention.ms"]);

    // MirrorMaker skips read-only settings.
    let resource = describe_configs::Resource {
        resource_type: TOPIC,
        resource_name: "t".into(),
        configuration_keys: None,
    };
    let request = describe_configs::Request { resources: vec![resource], ..Default::default() };
    let response = client.ask(4, &request).await;
    let own = response.results[0].configs.iter().filter(|config| config.name.starts_with("dedup."));
    assert_eq!(Vec::from_iter(own.map(|config| config.read_only)), [true; 3]);

    let resources = vec![alter_configs::Resource {
        resource_type: TOPIC,
        resource_name: "t".into(),
        configs: Vec::new(),
    }];
    let response = client.ask(2, &alter_configs::Request { resources, validate_only: false }).await;
    assert_eq!(response.responses[0].error_code, ErrorCode::NONE);
    assert_eq!(alter_some(&mut client, "t", &MAINTAINED.map(|name| (1, name, None))).await, ErrorCode::NONE);
    assert_eq!(maintained(&broker), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_description_shows_the_effective_window_once_the_topic_has_ids() {
    let broker = Fixture::new().topic("t -c retention.ms=30d").broker();
    let window = || broker.json("topic describe t")["topics"][0]["id_window_ms"].as_i64();
    assert_eq!(window(), None);

    publish(&broker, "t", 0..1).await;
    assert_eq!(window(), Some(604_800_000));

    broker.ok("topic alter t --set retention.ms=36h --yes");
    let text = broker.ok("topic describe t");
    assert!(text.lines().any(|line| line.split_whitespace().eq(["id-window", "36h"])), "{text}");
}
