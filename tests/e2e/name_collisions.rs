//! Topic names that differ only in `.` and `_`: new ones are rejected, and existing ones keep working.

use caudal_harness::{Broker, Fixture};
use caudal_kafka::ErrorCode;
use caudal_tests::backup::Directory;
use caudal_tests::kafka::admin::{create, topic};
use caudal_tests::kafka::client::Client;
use caudal_tests::migrate::Sites;
use caudal_tests::outcome::Outcome;
use caudal_tests::{pubsub, sdk};

const COLLIDES: &str = r#"collides with topic "shop.orders""#;

/// Creates a topic that is exempt from the check, as one of an earlier release is.
async fn create_unchecked(broker: &Broker, name: &str) {
    broker.ok(format!("topic create {name} -c import.source=test"));
    sdk::connect(broker).await.admin().finish_import(&[name]).await.unwrap();
}

fn collisions(broker: &Broker) -> Vec<String> {
    let health = broker.json("cluster health");
    let warnings = health["warnings"].as_array().unwrap().iter();
    let collisions = warnings.filter(|warning| warning["kind"] == "name-collision");
    collisions.map(|warning| warning["subject"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_way_to_create_a_topic_rejects_a_colliding_name() {
    let broker = Fixture::new().listener("kafka").topic("shop.orders").broker();
    broker.run("topic create shop_orders --if-not-exists").assert_fails(1, COLLIDES);
    broker.run("queue create jobs --topic shop_orders --delays").assert_fails(1, COLLIDES);

    let mut kafka = Client::connect(&broker).await;
    let created = create(&mut kafka, topic("shop_orders", 1, &[]), false).await;
    assert_eq!(created.error_code, ErrorCode::INVALID_TOPIC_EXCEPTION);
    let automatic = kafka.topics(&["shop_orders"], true).await;
    assert_eq!(automatic.topics[0].error_code, ErrorCode::INVALID_TOPIC_EXCEPTION);

    let status =
        pubsub::Client::to(&broker).create_topic("projects/default/topics/shop_orders").await.unwrap_err();
    assert!(status.message().contains(COLLIDES), "{status}");

    let file = broker.path("topics.toml");
    std::fs::write(&file, "[[topic]]\nname = \"a.b\"\n\n[[topic]]\nname = \"a_b\"\n").unwrap();
    let applied = broker.run(format!("topic apply {}", file.display()));
    assert!(applied.code != 0 && applied.stderr.contains(r#"collides with topic "a.b""#), "{applied:?}");

    assert_eq!(collisions(&broker), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn colliding_topics_are_migrated_and_restored_and_health_names_them() {
    let sites = Sites::start();
    sites.source.ok("topic create shop.orders");
    create_unchecked(&sites.source, "shop_orders").await;
    for name in ["shop.orders", "shop_orders"] {
        sites.source.input(format!("{name}\n")).ok(["produce", name]);
    }

    sites.migrate("--once").success().unwrap();
    sites.finish("").success().unwrap();
    let target = &sites.target;
    assert_eq!(target.ok("consume shop.orders -e"), "shop.orders\n");

    // The other topic exists when this one is restored.
    let backup = Directory::new();
    target.ok(format!("backup create {backup} --topic shop_orders"));
    target.ok("topic delete shop_orders --yes");
    target.ok(format!("backup restore {backup}"));
    assert_eq!(target.ok("consume shop_orders -e"), "shop_orders\n");

    let [subject] = &collisions(target)[..] else { panic!("expected one warning") };
    assert!(subject.starts_with("shop.orders and shop_orders"), "{subject}");

    // The remedy of the troubleshooting guide.
    target.ok(format!("backup restore {backup} --topic shop_orders --as shop-orders"));
    target.ok("topic delete shop_orders --yes");
    assert_eq!(target.ok("consume shop-orders -e"), "shop_orders\n");
    assert_eq!(collisions(target), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_is_restored_although_its_new_dead_letter_topic_collides() {
    let broker = Fixture::new().topic("jobs").broker();
    broker.ok("queue create a.b --topic jobs");
    let backup = Directory::new();
    broker.ok(format!("backup create {backup}"));

    let target = Fixture::new().topic("a_b.dead").broker();
    target.ok(format!("backup restore {backup} --topic jobs"));

    target.ok("queue describe a.b");
    target.input("letter\n").ok("produce a.b.dead");
}
