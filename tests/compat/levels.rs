//! Format levels of new and upgraded clusters. The generated gRPC clients never retry, so they show whether a request waits.

use caudal_harness::broker_bin::{Broker, caudal};
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::wait::until;
use caudal_proto::v1::queue_service_client::QueueServiceClient;
use caudal_proto::v1::topic_service_client::TopicServiceClient;
use caudal_proto::v1::transaction_service_client::TransactionServiceClient;
use caudal_proto::v1::{CreateQueueRequest, CreateTopicsRequest, InitTransactionsRequest, NewTopic};
use serde_json::{Value, json};

use crate::brokers::{Brokers, Kind};
use crate::releases;

fn cluster_command(broker: &Broker, words: &[&str]) -> Value {
    let output = caudal(broker.address(), &[&["cluster", "--output", "json"], words].concat(), b"").unwrap();
    assert!(output.status.success(), "{words:?}: {output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn level(broker: &Broker) -> Value {
    cluster_command(broker, &["info"])["format_level"].clone()
}

fn is_reminded(broker: &Broker) -> bool {
    cluster_command(broker, &["health"])["warnings"].to_string().contains("caudal cluster upgrade")
}

fn has_format(broker: &Broker, format: u32) -> bool {
    std::fs::read_to_string(broker.data().join("identity")).unwrap().contains(&format!("format {format}\n"))
}

/// Whether release 0.3.0 refuses the data directory.
fn has_newest_format(broker: &Broker) -> bool {
    has_format(broker, 3)
}

async fn create_compacted(broker: &Broker, name: &str) {
    let configs = [("cleanup.policy".to_owned(), "compact".to_owned())].into();
    let topics = vec![NewTopic { name: name.to_owned(), replicas: Some(1), configs, ..Default::default() }];
    let mut client = TopicServiceClient::connect(broker.uri()).await.unwrap();
    let response = client.create_topics(CreateTopicsRequest { topics, ..Default::default() }).await.unwrap();
    assert_eq!(response.get_ref().results[0].error, None);
}

#[tokio::test]
async fn a_new_cluster_starts_at_the_newest_level_and_its_first_request_succeeds() {
    for count in [1, 3] {
        let directory = tempfile::tempdir().unwrap();
        let cluster = Cluster::start(directory.path(), count).unwrap();
        create_compacted(&cluster.brokers[0], "first").await;
        for broker in &cluster.brokers {
            until("level 4 is active", || level(broker) == 4 && has_newest_format(broker)).await;
        }
    }
}

#[tokio::test]
async fn an_upgraded_cluster_activates_the_newest_level_only_by_command() {
    for release in releases::all() {
        let directory = tempfile::tempdir().unwrap();
        release.unpack(directory.path(), Kind::Alone.name());
        let mut brokers = Brokers::start(directory.path(), Kind::Alone, &[]);
        brokers.wait_until_well();
        let broker = &brokers.all[0];
        until("health mentions the command", || is_reminded(broker)).await;
        assert!(has_format(broker, if level(broker) == 3 { 2 } else { 1 }), "a rollback is still possible");

        // On the data of the first releases, this is the first request that needs level 3.
        let transactional_id = "after-upgrade".to_owned();
        let request = InitTransactionsRequest { transactional_id, timeout_ms: 60_000, current: None };
        TransactionServiceClient::connect(broker.uri())
            .await
            .unwrap()
            .init_transactions(request)
            .await
            .unwrap();
        create_compacted(broker, "after-upgrade").await;
        let (queue, topics) = ("after-upgrade".to_owned(), vec!["after-upgrade".to_owned()]);
        let request = CreateQueueRequest { queue, topics, ..Default::default() };
        QueueServiceClient::connect(broker.uri()).await.unwrap().create_queue(request).await.unwrap();

        let raised =
            |from, dry_run| json!({"previous_format_level": from, "format_level": 4, "dry_run": dry_run});
        assert_eq!(cluster_command(broker, &["upgrade", "--dry-run"]), raised(3, true));
        assert_eq!(caudal(broker.address(), &["cluster", "upgrade"], b"").unwrap().status.code(), Some(2));
        assert_eq!(level(broker), 3);
        until("release 0.2.0 refuses the data directory", || has_format(broker, 2)).await;

        assert_eq!(cluster_command(broker, &["upgrade", "--yes"]), raised(3, false));
        assert_eq!(cluster_command(broker, &["upgrade"]), raised(4, false));
        until("the data directory has the new format", || has_newest_format(broker)).await;
        brokers.kill();
        brokers.restart();
        brokers.wait_until_well();
        assert!(level(&brokers.all[0]) == 4 && !is_reminded(&brokers.all[0]));
    }
}

#[tokio::test]
async fn the_command_is_rejected_while_a_broker_is_down_and_may_be_rolling_back() {
    let directory = tempfile::tempdir().unwrap();
    releases::all()[0].unpack(directory.path(), Kind::Three.name());
    let mut brokers = Brokers::start(directory.path(), Kind::Three, &[]);
    let address = brokers.all[0].address().to_owned();
    let upgrade = |flag| caudal(&address, &["cluster", "upgrade", flag], b"").unwrap();
    until("every broker supports the level", || upgrade("--dry-run").status.success()).await;

    brokers.all[2].kill().unwrap();
    until("the rejection names the broker", || {
        let output = upgrade("--yes");
        assert!(!output.status.success());
        String::from_utf8_lossy(&output.stderr).contains("node 3: cannot confirm its release")
    })
    .await;

    brokers.all[2].restart().unwrap();
    until("the command succeeds", || upgrade("--yes").status.success()).await;
    until("every broker uses the level", || brokers.all.iter().all(has_newest_format)).await;
}
