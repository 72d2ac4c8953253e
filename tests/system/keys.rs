//! Reads by key on three brokers, while leaders fail.

use std::time::Duration;

use caudal_harness::{Cluster, Fixture, wait};
use caudal_proto::partitioner::Partitioner;
use caudal_proto::v1::{self, ReadRequest};
use caudal_tests::access::{Grpc, Secured, TOPIC, on_topic};
use caudal_tests::keys::{change, history, text, write};
use caudal_tests::migrate::Sites;
use caudal_tests::sdk;
use tonic::Code;

fn start() -> (Cluster, Vec<Grpc>) {
    let cluster = Fixture::new().topic(format!("{TOPIC} -p 1 -r 3 -c key.index=true")).cluster(3);
    let brokers = cluster.brokers.iter().map(|broker| Grpc::over(broker.channel())).collect();
    (cluster, brokers)
}

/// A broker may be unable to respond for a while, but its first result must be current.
async fn first_result(broker: &Grpc, key: &str) -> String {
    wait::until_async("the broker responds", async || match broker.latest(key).await {
        Err(status) if status.code() == Code::Unavailable => Err(status.into()),
        result => Ok(result.unwrap()),
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_was_frozen_and_replaced_returns_nothing_stale() {
    let (cluster, brokers) = start();
    for round in 0..2 {
        cluster.wait_until_healthy();
        let leader = cluster.leader(TOPIC, 0);
        let other = (leader + 1) % 3;
        let client = sdk::connect(&cluster.brokers[other]).await;
        write(&client, &format!("a=old-{round}")).await;
        assert_eq!(first_result(&brokers[leader], "a").await, format!("a=old-{round}"));

        cluster.brokers[leader].pause().unwrap();
        assert_eq!(first_result(&brokers[other], "a").await, format!("a=old-{round}"));
        let new = format!("a=new-{round}");
        write(&client, &new).await;

        // These requests are in the socket when the broker wakes up, and still believes that it leads.
        let frozen = &brokers[leader];
        let waking = async {
            wait::pause_async(Duration::from_millis(100)).await;
            cluster.brokers[leader].go_on().unwrap();
        };
        let (latest, read, ()) =
            tokio::join!(first_result(frozen, "a"), frozen.read_to_end(history("a")), waking);
        assert_eq!(latest, new);
        match read {
            Ok((records, _)) => assert!(records.ends_with(&new), "{records}"),
            Err(status) => assert_eq!(status.code(), Code::Unavailable),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_continue_at_the_successor_of_a_killed_leader() {
    let (mut cluster, brokers) = start();
    let leader = cluster.leader(TOPIC, 0);
    let [second, third] = [1, 2].map(|step| (leader + step) % 3);
    let client = sdk::connect(&cluster).await;
    write(&client, "a=1").await;

    // One stream is served by a follower, and the SDK's by the broker that is killed.
    let mut relayed = brokers[second].begin_read(ReadRequest { follow: true, ..history("a") }).await;
    assert_eq!(relayed.until(|response| response.caught_up).await.unwrap(), "a=1");
    let cursor = relayed.last.cursor.clone();
    let mut following = sdk::connect(&cluster.brokers[leader]).await.history(TOPIC, "a").follow().build();
    let mut next = async || {
        let record = wait::done("a record", following.next()).await.unwrap().unwrap().record;
        text(record.key.as_deref(), record.value.as_deref())
    };
    assert_eq!(next().await, "a=1");

    cluster.brokers[leader].kill().unwrap();
    assert_eq!(first_result(&brokers[third], "a").await, "a=1");
    write(&client, "a=2").await;
    assert_eq!(first_result(&brokers[second], "a").await, "a=2");
    assert_eq!(relayed.next_records().await.unwrap(), "a=2");
    assert_eq!(next().await, "a=2");
    assert_eq!(brokers[third].read_to_end(ReadRequest { cursor, ..history("a") }).await.unwrap().0, "a=2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_sees_a_transaction_at_every_broker_as_soon_as_its_commit_returns() {
    let secured = Secured::start(3, &[]);
    secured.ok(format!("topic add-partitions {TOPIC} -n 5 --yes"));
    secured.wait_until_usable();
    let user = secured.user("reader", &[on_topic(v1::Operation::Read)]).await;
    let brokers = [0, 1, 2].map(|at| secured.grpc(at, user.clone()));
    let mut producer = sdk::connect(&secured).await.transactional_producer("t").build().await.unwrap();

    for round in 0..30 {
        let changes = ["a", "b", "c", "d"].map(|key| format!("{key}={round}"));
        producer.begin().unwrap();
        for text in &changes {
            producer.send(change(text)).await.unwrap();
        }
        producer.commit().await.unwrap();
        assert_eq!(first_result(&brokers[round % 3], "a b c d").await, changes.join(" "));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_committed_transaction_is_seen_although_its_marker_was_lost_in_a_crash() {
    let mut secured = Secured::start(3, &[]);
    let request = v1::FindTransactionCoordinatorRequest { transactional_id: "t".into() };
    let coordinator: v1::FindCoordinatorResponse =
        secured.operator().ask("FindTransactionCoordinator", request).await.unwrap();
    let participant = coordinator.node_id % 3 + 1;
    secured.ok(format!("topic delete {TOPIC} --yes"));
    secured.place(TOPIC, &[&[participant]]).await;

    let client = sdk::connect(&secured.brokers[secured.position(coordinator.node_id)]).await;
    let mut producer = client.transactional_producer("t").build().await.unwrap();
    producer.begin().unwrap();
    producer.send(change("a=committed")).await.unwrap();
    producer.flush().await.unwrap();

    // The commit needs only the coordinator, which repeats its request for the marker some time after the restart.
    let at = secured.position(participant);
    secured.brokers[at].pause().unwrap();
    wait::done("the commit", producer.commit()).await.unwrap();
    secured.brokers[at].kill().unwrap();
    secured.brokers[at].restart().unwrap();
    assert_eq!(first_result(&secured.operator_at(at), "a").await, "a=committed");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_active_index_needs_only_the_partition_of_the_key() {
    let mut secured = Secured::start(3, &[]);
    secured.ok(format!("topic delete {TOPIC} --yes"));
    secured.place(TOPIC, &[&[1], &[2]]).await;
    secured.ok(format!("topic alter {TOPIC} -c key.index=true"));
    let key_in = |partition| {
        (0..)
            .map(|n| format!("k{n}"))
            .find(|key| Partitioner::Murmur2.partition(key.as_bytes(), 2) == partition)
    };
    let [reachable, unreachable] = [0, 1].map(|partition| key_in(partition).unwrap());
    write(&sdk::connect(&secured).await, &format!("{reachable}=1 {unreachable}=2")).await;

    // The third broker has no replica. It has finished a check of the placement when a get no longer waits for a frozen leader.
    let grpc = secured.operator_at(secured.position(3));
    let other = secured.position(2);
    wait::until_async("gets are routed", async || {
        assert_eq!(first_result(&grpc, &reachable).await, format!("{reachable}=1"));
        wait::pause_async(Duration::from_millis(100)).await;
        secured.brokers[other].pause().unwrap();
        let result = tokio::time::timeout(Duration::from_secs(1), grpc.latest(&reachable)).await;
        secured.brokers[other].go_on().unwrap();
        wait::equal(result??, format!("{reachable}=1"))
    })
    .await;

    secured.brokers[other].kill().unwrap();
    let request = tokio::time::timeout(Duration::from_secs(2), grpc.latest(&unreachable)).await;
    assert!(!matches!(request, Ok(Ok(_))), "{request:?}");
    assert_eq!(first_result(&grpc, &reachable).await, format!("{reachable}=1"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_answers_as_its_source_does_before_and_after_a_failover() {
    let sites = Sites::start();
    sites.source.ok(format!("topic create {TOPIC} -p 3 -c key.index=true -c key.partitioner=crc32"));
    write(&sdk::connect(&sites.source).await, "a=1 b=1 gone=1 a=2 gone=NULL").await;
    let copying = sites.spawn("");
    let standby = Grpc::over(sites.target.channel());
    wait::until_async("it has the records", async || {
        wait::equal(standby.latest("a b gone").await?, "a=2 b=1 -")
    })
    .await;

    drop(copying);
    sites.finish("").success().unwrap();
    wait::until("the index is active", || {
        wait::equal(
            sites.target.json(format!("topic describe {TOPIC}"))["topics"][0]["key_index"]["active"].clone(),
            true,
        )
    });
    write(&sdk::connect(&sites.target).await, "b=2").await;
    assert_eq!(standby.latest("a b gone").await.unwrap(), "a=2 b=2 -");
    assert_eq!(standby.read_to_end(history("b")).await.unwrap().0, "b=1 b=2");
}
