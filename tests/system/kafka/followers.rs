//! Follower fetching: a consumer reads from the replica in its rack, and returns to the leader without an error.

use caudal_harness::{Cluster, Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::fetch::{PartitionResult, Request};
use caudal_tests::kafka::client::{Client, fetch_request};
use caudal_tests::kafka::sessions::{PATIENCE_MS, request};
use caudal_tests::kafka::transactions::producer::{HOUR_MS, Producer, Protocol};
use caudal_tests::kafka::transactions::{COMMITTED, values};

/// The rack of the broker at a position.
fn rack(at: usize) -> String {
    format!("rack{at}")
}

/// Four brokers in four racks, of which the last has no follower fetching. The first leads `t`, and the next two follow.
fn start() -> Cluster {
    let mut cluster = Fixture::new().listener("kafka").cluster(4);
    cluster.ok("cluster balancer pause --yes");
    for (at, broker) in cluster.brokers.iter_mut().enumerate() {
        let settings = [format!("node.rack={}", rack(at)), format!("kafka.follower_fetching={}", at < 3)];
        broker.stop().unwrap();
        broker.restart_with(&settings.each_ref().map(String::as_str)).unwrap();
    }
    cluster.wait_until_usable();
    cluster.create_topic("t -p 1 -r 3");
    place(&cluster, [0, 1, 2]);
    cluster
}

fn place(cluster: &Cluster, positions: [usize; 3]) {
    let nodes = positions.map(|at| cluster.brokers[at].node().to_string());
    wait::until("the replicas are moved, and the first one leads", || {
        // These are rejected if they have been done already.
        cluster.run(("cluster move t:0 --yes --to", nodes.join(",")));
        cluster.run(("cluster transfer-leader t:0 --to", &nodes[0]));
        let partition = cluster.json("cluster partitions t")["partitions"][0].take();
        let replicas = partition["replicas"].as_array().unwrap().iter().map(|it| it["node_id"].to_string());
        wait::equal(replicas.collect::<Vec<_>>(), &nodes)?;
        wait::equal(partition["moving_to"].to_string(), "[]")?;
        wait::equal(cluster.leader("t", 0), positions[0])
    });
}

fn from_rack(at: usize, request: Request) -> Request {
    Request { rack_id: rack(at).into(), ..request }
}

/// The result that a broker gives a new connection from a rack.
async fn ask(cluster: &Cluster, broker: usize, request: &Request) -> PartitionResult {
    let mut response = Client::connect(&cluster.brokers[broker]).await.ask(12, request).await;
    response.responses.remove(0).partitions.remove(0)
}

/// Waits until a broker sends a request on to another one.
async fn wait_for_redirect(cluster: &Cluster, (from, to): (usize, usize), request: &Request) {
    let result = wait::until_async("the consumer is redirected", async || {
        wait::that(ask(cluster, from, request).await, |it| {
            it.preferred_read_replica == cluster.brokers[to].node()
        })
    })
    .await;
    assert_eq!((result.error_code, result.records.0.concat().len()), (ErrorCode::NONE, 0));
}

async fn wait_for_values(cluster: &Cluster, broker: usize, request: &Request, expected: &[&str]) {
    wait::until_async("the broker serves the records", async || {
        wait::equal(values(&ask(cluster, broker, request).await), expected)
    })
    .await;
}

fn at(rack: usize, offset: i64) -> Request {
    from_rack(rack, fetch_request("t", 0, offset, 0))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_reads_in_its_rack_and_returns_to_the_leader_without_an_error() {
    let cluster = start();
    cluster.input("a\n").ok("produce t");
    wait_for_redirect(&cluster, (0, 1), &at(1, 0)).await;
    wait_for_values(&cluster, 1, &at(1, 0), &["a"]).await;

    // The leader serves its own rack, racks without a replica, and a consumer that has returned.
    let mut returned = Client::connect(&cluster.brokers[0]).await;
    returned
        .ask_until("a redirect", 12, &at(1, 0), |it| {
            it.responses[0].partitions[0].preferred_read_replica >= 0
        })
        .await;
    for rack in [1, 0, 3, 9] {
        assert_eq!(values(&returned.ask(12, &at(rack, 0)).await.responses[0].partitions[0]), ["a"], "{rack}");
    }

    // A waiting session gets the next record.
    let mut session = Client::connect(&cluster.brokers[1]).await;
    let id = session.ask(12, &from_rack(1, request((0, 0), &[(0, 1)], 0))).await.session_id;
    let waiting = session.send(12, &from_rack(1, request((id, 1), &[], PATIENCE_MS))).await;
    cluster.input("b\n").ok("produce t");
    assert_eq!(values(&session.answer::<Request>(12, waiting).await.responses[0].partitions[0]), ["b"]);

    // Only the leader says that an offset is out of range. A session gets the redirect as often as it asks.
    cluster.ok("topic trim t --before-offset 1 --yes");
    for offset in [0, 1000] {
        wait_for_redirect(&cluster, (1, 0), &at(1, offset)).await;
        assert_eq!(ask(&cluster, 0, &at(1, offset)).await.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
    }
    for epoch in 2..4 {
        let response = session.ask(12, &from_rack(1, request((id, epoch), &[(0, 0)], PATIENCE_MS))).await;
        assert_eq!(response.responses[0].partitions[0].preferred_read_replica, cluster.brokers[0].node());
    }
    wait_for_redirect(&cluster, (1, 0), &at(2, 1)).await;
    let mut other_epoch = at(1, 1);
    other_epoch.topics[0].partitions[0].current_leader_epoch = i32::MAX;
    for request in [other_epoch, fetch_request("t", 0, 1, 0)] {
        let result = ask(&cluster, 1, &request).await;
        assert_eq!(
            (result.error_code, result.preferred_read_replica),
            (ErrorCode::NOT_LEADER_OR_FOLLOWER, -1)
        );
    }

    // The replica moves to the broker without the setting.
    place(&cluster, [0, 3, 2]);
    wait_for_redirect(&cluster, (1, 0), &at(1, 1)).await;
    assert_eq!(values(&ask(&cluster, 0, &at(3, 1)).await), ["b"]);
    assert_eq!(ask(&cluster, 3, &at(3, 1)).await.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);

    // A follower that does not respond gets no consumers.
    wait_for_redirect(&cluster, (0, 2), &at(2, 1)).await;
    cluster.brokers[2].pause().unwrap();
    wait_for_values(&cluster, 0, &at(2, 1), &["b"]).await;
    cluster.brokers[2].go_on().unwrap();
    wait_for_redirect(&cluster, (0, 2), &at(2, 1)).await;

    // Only the leader shows the unsynced records of a paced topic.
    cluster.ok("topic alter t --set durability=memory --set memory.sync=paced");
    wait_for_redirect(&cluster, (2, 0), &at(2, 1)).await;
    wait_for_values(&cluster, 0, &at(2, 1), &["b"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_shows_no_open_or_aborted_transaction_and_nothing_of_a_deleted_topic() {
    let cluster = start();
    let addresses = cluster.brokers.iter().map(|it| it.ready("kafka").unwrap().to_owned()).collect();
    let mut producer = Producer::connect_to(addresses, Protocol::Kip890, "p").await;
    assert_eq!(producer.init(HOUR_MS).await, ErrorCode::NONE);
    let committed = Request { isolation_level: COMMITTED, ..at(1, 0) };
    producer.write(0, "aborted").await;
    wait_for_values(&cluster, 1, &at(1, 0), &["aborted"]).await;
    let open = ask(&cluster, 1, &committed).await;
    assert_eq!((open.error_code, open.last_stable_offset, values(&open).len()), (ErrorCode::NONE, 0, 0));
    producer.abort().await;
    producer.write(0, "committed").await;
    producer.commit().await;
    wait_for_values(&cluster, 1, &committed, &["ABORT", "committed", "COMMIT"]).await;

    cluster.ok("topic delete t --yes");
    wait::until_async("the follower reports the deletion", async || {
        wait::equal(ask(&cluster, 1, &committed).await.error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    })
    .await;
}
