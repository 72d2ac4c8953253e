//! Format levels of new and upgraded clusters. The generated gRPC clients never retry, so they show whether a request waits.

use caudal_harness::broker_bin::{Broker, caudal};
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::suite::size;
use caudal_harness::wait::until;
use caudal_proto::v1::cluster_service_client::ClusterServiceClient;
use caudal_proto::v1::queue_service_client::QueueServiceClient;
use caudal_proto::v1::topic_service_client::TopicServiceClient;
use caudal_proto::v1::transaction_service_client::TransactionServiceClient;
use caudal_proto::v1::{
    CreateQueueRequest, CreateTopicsRequest, InitTransactionsRequest, NewTopic, RemoveNodeRequest,
};
use serde_json::{Value, json};

use crate::brokers::{Brokers, Kind};
use crate::releases;

/// The releases whose clusters need `caudal cluster upgrade`.
const BELOW_LEVEL_4: [&str; 3] = ["3830496", "aeaf50a", "304e1a6"];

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
    for release in releases::all().into_iter().filter(|release| BELOW_LEVEL_4.contains(&&*release.commit)) {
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
async fn the_journal_is_used_only_after_older_releases_are_locked_out() {
    let directory = tempfile::tempdir().unwrap();
    let release = releases::all().into_iter().find(|release| release.commit == "304e1a6").unwrap();
    release.unpack(directory.path(), Kind::Alone.name());
    let brokers = Brokers::start(directory.path(), Kind::Alone, &[]);
    let (broker, data) = (&brokers.all[0], brokers.all[0].data());
    until("the broker supports the level", || is_reminded(broker)).await;
    let run = |words: &[&str], input: &str| {
        let output = caudal(broker.address(), words, input.as_bytes()).unwrap();
        assert!(output.status.success(), "{words:?}: {output:?}");
    };
    run(&["topic", "create", "wide", "-p", "8"], "");
    let records: String = (0..8).map(|partition| format!("{partition} value\n")).collect();
    let write = || (0..3).for_each(|_| run(&["produce", "wide", "-f", r"%p %v\n"], &records));
    write();
    assert!(!data.join("journal.a").exists());
    assert_rejected(broker, &["upgrade"], 2, "turn on the journal");

    // The identity file is written under this name first, which a directory prevents.
    let obstacle = data.join("identity.tmp");
    std::fs::create_dir(&obstacle).unwrap();
    cluster_command(broker, &["upgrade", "--yes"]);
    until("the broker has tried", || broker.log().contains("cannot raise the format")).await;
    write();
    assert!(!has_newest_format(broker) && !data.join("journal.a").exists());

    std::fs::remove_dir(obstacle).unwrap();
    until("the journal has records", || {
        write();
        ["journal.a", "journal.b"].iter().any(|name| data.join(name).metadata().is_ok_and(|it| it.len() > 0))
    })
    .await;
    let [identity, copy] = ["identity", "identity.copy"].map(|name| std::fs::read(data.join(name)).unwrap());
    assert!(has_newest_format(broker) && identity == copy);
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

/// Runs a command that must fail with this exit code and text.
fn assert_rejected(broker: &Broker, words: &[&str], code: i32, text: &str) {
    let output = caudal(broker.address(), &[&["cluster"], words].concat(), b"").unwrap();
    assert!(
        output.status.code() == Some(code) && String::from_utf8_lossy(&output.stderr).contains(text),
        "{words:?}: {output:?}"
    );
}

#[tokio::test]
async fn only_a_confirmed_change_of_the_balancer_activates_its_level() {
    let directory = tempfile::tempdir().unwrap();
    releases::all()[0].unpack(directory.path(), Kind::Alone.name());
    let brokers = Brokers::start(directory.path(), Kind::Alone, &[]);
    brokers.wait_until_well();
    let broker = &brokers.all[0];
    until("the broker supports the level", || is_reminded(broker)).await;
    let words = |line: &'static str| line.split(' ').collect::<Vec<_>>();
    assert_eq!(cluster_command(broker, &["balancer", "status"])["mode"], "manual");
    for line in [
        "balancer resume",
        "unpin --all",
        "balancer set --mode manual",
        "balancer set --mode full --dry-run",
        "rebalance --yes",
    ] {
        cluster_command(broker, &words(line));
    }
    for line in ["balancer pause", "pin --all", "balancer set --rate 1MiB"] {
        assert_rejected(broker, &words(line), 2, "no broker can be downgraded");
    }
    assert_rejected(broker, &words("balancer set --mode full --dead-after 1s --yes"), 1, "5 seconds");
    assert_ne!(level(broker), 4);
    assert_eq!(
        cluster_command(broker, &words("balancer set --mode repair --yes"))["activates_format_level"],
        true
    );
    assert_eq!(level(broker), 4);
}

/// Only the full form waits for the minute after which the level is activated.
#[tokio::test]
async fn a_blocked_removal_activates_the_level_only_after_confirmation() {
    let directory = tempfile::tempdir().unwrap();
    releases::all()[0].unpack(directory.path(), Kind::Three.name());
    let mut brokers = Brokers::start(directory.path(), Kind::Three, &[]);
    brokers.wait_until_well();
    let [broker, _, wiped] = &mut brokers.all[..] else { unreachable!() };
    let nodes = || cluster_command(broker, &["nodes"])["nodes"].take();
    until("every broker supports the level", || (0..3).all(|at| nodes()[at]["supported_format_level"] == 4))
        .await;
    for node in ["1", "2", "3"] {
        cluster_command(broker, &["undrain", node]);
    }
    wiped.kill().unwrap();
    std::fs::remove_dir_all(wiped.data()).unwrap();
    wiped.restart().unwrap();
    until("the new broker is up", || nodes()[3]["state"] == "up").await;
    assert_rejected(broker, &["upgrade", "--yes"], 1, "node 3: cannot confirm its release");
    cluster_command(broker, &["move", "__groups:0", "--to", "1,3,4", "--yes"]);
    assert_rejected(broker, &["remove", "3"], 2, "block the removal");
    assert_rejected(broker, &["remove", "9", "--yes"], 1, "node 9");

    // The request of release 0.3.0 is accepted as before, and a new one changes nothing until the minute is over.
    let mut client = ClusterServiceClient::connect(broker.uri()).await.unwrap();
    let request = RemoveNodeRequest { node_id: 3, ..Default::default() };
    assert!(client.remove_node(request).await.unwrap().get_ref().blocked_by.is_empty());
    assert_ne!(level(broker), 4);
    let response =
        client.remove_node(RemoveNodeRequest { allow_upgrade: true, ..request }).await.unwrap().into_inner();
    assert_eq!((response.blocked_by, level(broker) == 4), (vec![3], response.wait_ms == 0));
    if size(false, true) {
        cluster_command(broker, &["remove", "3", "--yes"]);
        assert_eq!(level(broker), 4);
        brokers.wait_until_well();
    }
}
