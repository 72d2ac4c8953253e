//! A broker without a majority sends its clients to the other brokers, and reports that it is not ready.
//!
//! The other brokers are paused: to the remaining one, that is the same as a network partition.

use std::time::Duration;

use caudal_harness::broker_bin::{Broker, caudal};
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::wait::PATIENCE;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{describe_cluster, find_coordinator};
use caudal_proto::batch::Codec;
use caudal_proto::v1::Reason;
use caudal_proto::v1::fetch_stream_response::Message;
use caudal_tests::api::Api;
use caudal_tests::batches::batch;
use caudal_tests::http::{get, window};
use caudal_tests::kafka::client::Client;
use caudal_tests::streams::{fetch_stream, subscribe};
use tokio::time::{sleep, timeout};

use super::LISTEN;

pub(super) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !holds().await {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, waiting).await.expect(what);
}

async fn is_closed(mut client: Client) -> bool {
    timeout(PATIENCE, client.frame()).await == Ok(None)
}

/// Creates a topic for each broker with its only replica there. Returns the name of the one on `broker`.
async fn local_topic(cluster: &Cluster, broker: &Broker) -> &'static str {
    let names = ["a", "b", "c"];
    for name in names {
        let created = caudal(&cluster.addresses(), &["topic", "create", name, "-p", "1", "-r", "1"], b"");
        assert!(created.unwrap().status.success());
    }
    let node: i32 = broker.ready("node").unwrap().parse().unwrap();
    let mut local = None;
    until("the broker leads one of the topics", async || {
        let topics = Client::connect(broker).await.topics(&names, false).await.topics;
        local = topics.iter().position(|topic| topic.partitions.iter().any(|one| one.leader_id == node));
        local.is_some()
    })
    .await;
    names[local.unwrap()]
}

#[tokio::test]
async fn an_isolated_broker_sends_clients_to_the_others_and_is_not_ready() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(directory.path(), 3, &[LISTEN]).unwrap();
    let (broker, others) = cluster.brokers.split_first().unwrap();
    let local = local_topic(&cluster, broker).await;
    let created = caudal(&cluster.addresses(), &["topic", "create", "t", "-p", "1", "-r", "3"], b"");
    assert!(created.unwrap().status.success());
    let metadata = async || Client::connect(broker).await.topics(&["t"], false).await;
    until("the broker knows the topic and the others", async || {
        let response = metadata().await;
        response.brokers.len() == 3 && response.topics[0].error_code == ErrorCode::NONE
    })
    .await;

    others.iter().for_each(|other| other.pause().unwrap());
    until("the partition has no leader", async || {
        let partition = metadata().await.topics.remove(0).partitions.remove(0);
        partition.leader_id == -1 && partition.offline_replicas.len() == 2
    })
    .await;
    let mut stays = Client::connect(broker).await;
    assert_eq!(stays.topics(&[local], false).await.brokers.len(), 3, "clients must not forget the others");

    let mut producer = Client::connect(broker).await;
    let response = producer.topics(&[local, "t"], false).await;
    assert_eq!((response.brokers.len(), response.controller_id), (3, -1));
    let mut admin = Client::connect(broker).await;
    let response = admin.ask(1, &describe_cluster::Request { endpoint_type: 1, ..Default::default() }).await;
    assert_eq!((response.brokers.len(), response.controller_id), (3, -1));
    let find = find_coordinator::Request { key: "g".into(), ..Default::default() };
    let mut member = Client::connect(broker).await;
    until("the group has no coordinator", async || {
        member = Client::connect(broker).await;
        member.ask(3, &find).await.error_code == ErrorCode::COORDINATOR_NOT_AVAILABLE
    })
    .await;
    for (client, name) in [(producer, "producer"), (admin, "admin"), (member, "member")] {
        assert!(is_closed(client).await, "the {name} would keep asking this broker");
    }

    until("the broker is not ready", async || get(window(broker), "/readyz").0 == 503).await;
    assert!(get(window(broker), "/readyz").1.contains("cannot reach a majority"));
    assert_eq!(get(window(broker), "/healthz").0, 200);
    let written = stays.produce(local, 0, batch(&[b"x"], Codec::None)).await;
    assert_eq!(written.error_code, ErrorCode::NONE, "a client of a local partition keeps its connection");

    others[0].go_on().unwrap();
    until("two of three brokers are a majority", async || get(window(broker), "/readyz").0 == 200).await;
    until("the paused broker is omitted", async || {
        Client::connect(broker).await.topics(&[], false).await.brokers.len() == 2
    })
    .await;
}

#[tokio::test]
async fn an_isolated_leader_ends_the_subscriptions_of_grpc_consumers() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(directory.path(), 3, &[LISTEN]).unwrap();
    let created = caudal(&cluster.addresses(), &["topic", "create", "t", "-p", "1", "-r", "3"], b"");
    assert!(created.unwrap().status.success());
    let mut subscribed = None;
    until("the leader serves a subscription", async || {
        for broker in &cluster.brokers {
            let written = Client::connect(broker).await.produce("t", 0, batch(&[b"x"], Codec::None)).await;
            if written.error_code == ErrorCode::NONE {
                let (requests, mut responses) = fetch_stream(&Api::connect(broker).await, 1 << 20).await;
                requests.send(subscribe(1, "t", 0)).await.unwrap();
                let first = responses.message().await.unwrap().unwrap().message;
                subscribed =
                    matches!(first, Some(Message::Batches(_))).then(|| (broker.pid(), requests, responses));
            }
        }
        subscribed.is_some()
    })
    .await;
    let (leader, _requests, mut responses) = subscribed.unwrap();
    cluster.brokers.iter().filter(|broker| broker.pid() != leader).for_each(|other| other.pause().unwrap());
    let ended = async {
        loop {
            if let Some(Message::Error(ended)) = responses.message().await.unwrap().unwrap().message {
                break ended.error.unwrap().reason();
            }
        }
    };
    assert_eq!(
        timeout(PATIENCE, ended).await,
        Ok(Reason::NotLeader),
        "heartbeats would keep the consumer here"
    );
}

#[tokio::test]
async fn brokers_stay_ready_while_they_elect_a_controller() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start_with(directory.path(), 3, &[LISTEN]).unwrap();
    let controller = async |broker: &Broker| {
        let nodes = caudal(broker.address(), &["cluster", "nodes", "--output", "json"], b"").unwrap();
        let nodes: serde_json::Value = serde_json::from_slice(&nodes.stdout).ok()?;
        let leader = nodes["nodes"].as_array()?.iter().find(|node| node["control_leader"] == true)?;
        Some(leader["node_id"].to_string())
    };
    let mut first = None;
    until("there is a controller", async || {
        first = controller(&cluster.brokers[0]).await;
        first.is_some()
    })
    .await;
    // Dropping a broker kills it.
    cluster.brokers.retain(|broker| broker.ready("node") != first.as_deref());
    assert_eq!(cluster.brokers.len(), 2);
    until("there is another controller", async || {
        for broker in &cluster.brokers {
            assert_eq!(get(window(broker), "/readyz"), (200, "ready\n".to_owned()));
        }
        controller(&cluster.brokers[0]).await.is_some_and(|next| Some(next) != first)
    })
    .await;
}
