//! Format levels of new and upgraded clusters. The generated gRPC clients never retry, so they show whether a request waits.

use caudal_harness::suite::size;
use caudal_harness::{Broker, Cli, Fixture, wait};
use caudal_proto::v1::cluster_service_client::ClusterServiceClient;
use caudal_proto::v1::queue_service_client::QueueServiceClient;
use caudal_proto::v1::topic_service_client::TopicServiceClient;
use caudal_proto::v1::transaction_service_client::TransactionServiceClient;
use caudal_proto::v1::{
    CreateQueueRequest, CreateTopicsRequest, InitTransactionsRequest, NewTopic, RemoveNodeRequest,
};
use serde_json::{Value, json};

use crate::compat::brokers::{Brokers, Kind};
use crate::compat::releases;

/// The releases whose clusters need `caudal cluster upgrade`.
const BELOW_LEVEL_4: [&str; 3] = ["3830496", "aeaf50a", "304e1a6"];

fn level(broker: &Broker) -> Value {
    broker.json("cluster info")["format_level"].clone()
}

fn reminder(broker: &Broker) -> Result<String, wait::Seen> {
    wait::contains(broker.run("cluster health --json").success()?, "caudal cluster upgrade")
}

fn wait_for_format(broker: &Broker, format: u32) {
    wait::until("the data directory has its format", || {
        wait::contains(
            std::fs::read_to_string(broker.data().join("identity"))?,
            &format!("format {format}\n"),
        )
    });
}

/// Runs a `cluster` command that must fail with this exit code and text.
#[track_caller]
fn assert_rejected(broker: &Broker, line: &str, code: i32, text: &str) {
    let error = broker.fails(("cluster", line), code);
    assert!(error.contains(text), "{line}: {error}");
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

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_starts_at_the_newest_level_and_its_first_request_succeeds() {
    for count in [1, 3] {
        let cluster = Fixture::new().without_waiting().cluster(count);
        create_compacted(&cluster.brokers[0], "first").await;
        for broker in &cluster.brokers {
            wait::until("level 4 is active", || wait::equal(level(broker), 4));
            wait_for_format(broker, 3);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgraded_cluster_activates_the_newest_level_only_by_command() {
    for release in releases::all().into_iter().filter(|release| BELOW_LEVEL_4.contains(&&*release.commit)) {
        let directory = tempfile::tempdir().unwrap();
        release.unpack(directory.path(), Kind::Alone.name());
        let mut brokers = Brokers::start(directory.path(), Kind::Alone, &[]);
        brokers.wait_until_well();
        let broker = &brokers.all[0];
        wait::until("health mentions the command", || reminder(broker));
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
        assert_eq!(broker.json("cluster upgrade --dry-run"), raised(3, true));
        broker.fails("cluster upgrade", 2);
        assert_eq!(level(broker), 3);
        // Release 0.2.0 rejects this format.
        wait_for_format(broker, 2);

        assert_eq!(broker.json("cluster upgrade --yes"), raised(3, false));
        assert_eq!(broker.json("cluster upgrade"), raised(4, false));
        wait_for_format(broker, 3);
        brokers.kill();
        brokers.restart();
        brokers.wait_until_well();
        assert_eq!(level(&brokers.all[0]), 4);
        assert!(!brokers.all[0].ok("cluster health --json").contains("caudal cluster upgrade"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_journal_is_used_only_after_older_releases_are_locked_out() {
    let directory = tempfile::tempdir().unwrap();
    let release = releases::all().into_iter().find(|release| release.commit == "304e1a6").unwrap();
    release.unpack(directory.path(), Kind::Alone.name());
    let brokers = Brokers::start(directory.path(), Kind::Alone, &[]);
    let (broker, data) = (&brokers.all[0], brokers.all[0].data());
    wait::until("the broker supports the level", || reminder(broker));
    broker.ok("topic create wide -p 8");
    let records: String = (0..8).map(|partition| format!("{partition} value\n")).collect();
    let write = || (0..3).for_each(|_| drop(broker.input(&records).ok(("produce wide -f", [r"%p %v\n"]))));
    write();
    assert!(!data.join("journal.a").exists());
    assert_rejected(broker, "upgrade", 2, "turn on the journal");

    // The identity file is written under this name first, which a directory prevents.
    let obstacle = data.join("identity.tmp");
    std::fs::create_dir(&obstacle).unwrap();
    broker.json("cluster upgrade --yes");
    wait::until("the broker has tried", || wait::contains(broker.log(), "cannot raise the format"));
    write();
    assert!(!has_newest_format(broker) && !data.join("journal.a").exists());

    std::fs::remove_dir(obstacle).unwrap();
    wait::until("the journal has records", || {
        write();
        let sizes =
            ["journal.a", "journal.b"].map(|name| data.join(name).metadata().map_or(0, |file| file.len()));
        wait::that(sizes, |sizes| *sizes != [0, 0])
    });
    let [identity, copy] = ["identity", "identity.copy"].map(|name| std::fs::read(data.join(name)).unwrap());
    assert!(has_newest_format(broker) && identity == copy);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_is_rejected_while_a_broker_is_down_and_may_be_rolling_back() {
    let directory = tempfile::tempdir().unwrap();
    releases::all()[0].unpack(directory.path(), Kind::Three.name());
    let mut brokers = Brokers::start(directory.path(), Kind::Three, &[]);
    let cli = Cli::clone(&brokers.all[0]);
    let upgrade = |flag| cli.run(["cluster", "upgrade", flag]);
    wait::until("every broker supports the level", || Ok(upgrade("--dry-run").success()?));

    brokers.all[2].kill().unwrap();
    wait::until("the rejection names the broker", || {
        wait::contains(upgrade("--yes").success().unwrap_err().stderr, "node 3: cannot confirm its release")
    });

    brokers.all[2].restart().unwrap();
    wait::until("the command succeeds", || Ok(upgrade("--yes").success()?));
    brokers.all.iter().for_each(|broker| wait_for_format(broker, 3));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_confirmed_change_of_the_balancer_activates_its_level() {
    let directory = tempfile::tempdir().unwrap();
    releases::all()[0].unpack(directory.path(), Kind::Alone.name());
    let brokers = Brokers::start(directory.path(), Kind::Alone, &[]);
    brokers.wait_until_well();
    let broker = &brokers.all[0];
    wait::until("the broker supports the level", || reminder(broker));
    assert_eq!(broker.json("cluster balancer status")["mode"], "manual");
    for line in [
        "balancer resume",
        "unpin --all",
        "balancer set --mode manual",
        "balancer set --mode full --dry-run",
        "rebalance --yes",
    ] {
        broker.json(("cluster", line));
    }
    for line in ["balancer pause", "pin --all", "balancer set --rate 1MiB"] {
        assert_rejected(broker, line, 2, "no broker can be downgraded");
    }
    assert_rejected(broker, "balancer set --mode full --dead-after 1s --yes", 1, "5 seconds");
    assert_ne!(level(broker), 4);
    assert_eq!(broker.json("cluster balancer set --mode repair --yes")["activates_format_level"], true);
    assert_eq!(level(broker), 4);
}

/// Only the full form waits for the minute after which the level is activated.
#[tokio::test(flavor = "multi_thread")]
async fn a_blocked_removal_activates_the_level_only_after_confirmation() {
    let directory = tempfile::tempdir().unwrap();
    releases::all()[0].unpack(directory.path(), Kind::Three.name());
    let mut brokers = Brokers::start(directory.path(), Kind::Three, &[]);
    brokers.wait_until_well();
    let [broker, _, wiped] = &mut brokers.all[..] else { unreachable!() };
    let nodes = || broker.json("cluster nodes")["nodes"].take();
    wait::until("every broker supports the level", || {
        wait::that(nodes(), |nodes| (0..3).all(|at| nodes[at]["supported_format_level"] == 4))
    });
    for node in ["1", "2", "3"] {
        broker.ok(["cluster", "undrain", node]);
    }
    wiped.kill().unwrap();
    std::fs::remove_dir_all(wiped.data()).unwrap();
    wiped.restart().unwrap();
    wait::until("the new broker is up", || wait::that(nodes(), |nodes| nodes[3]["state"] == "up"));
    assert_rejected(broker, "upgrade --yes", 1, "node 3: cannot confirm its release");
    broker.json("cluster move __groups:0 --to 1,3,4 --yes");
    assert_rejected(broker, "remove 3", 2, "block the removal");
    assert_rejected(broker, "remove 9 --yes", 1, "node 9");

    // The request of release 0.3.0 is accepted as before, and a new one changes nothing until the minute is over.
    let mut client = ClusterServiceClient::connect(broker.uri()).await.unwrap();
    let request = RemoveNodeRequest { node_id: 3, ..Default::default() };
    assert!(client.remove_node(request).await.unwrap().get_ref().blocked_by.is_empty());
    assert_ne!(level(broker), 4);
    let response =
        client.remove_node(RemoveNodeRequest { allow_upgrade: true, ..request }).await.unwrap().into_inner();
    assert_eq!((response.blocked_by, level(broker) == 4), (vec![3], response.wait_ms == 0));
    if size(false, true) {
        broker.json("cluster remove 3 --yes");
        assert_eq!(level(broker), 4);
        brokers.wait_until_well();
    }
}

#[test]
fn a_level_that_a_request_activates_is_logged() {
    let release =
        releases::all().into_iter().rfind(|release| BELOW_LEVEL_4.contains(&&*release.commit)).unwrap();
    let directory = tempfile::tempdir().unwrap();
    release.unpack(directory.path(), Kind::Alone.name());
    let brokers = Brokers::start(directory.path(), Kind::Alone, &[]);
    brokers.wait_until_well();
    let broker = &brokers.all[0];
    assert!(!broker.log().contains("now uses format level"));
    broker.input(r#""int""#).ok("schema register s -");
    wait::until("the activation is logged", || wait::contains(broker.log(), "now uses format level 4"));
}
