//! `Publish`, `Consume` and relayed group calls through one broker of three. `tests/streams/` adds a real load balancer.

use std::time::Duration;

use caudal_harness::suite::size;
use caudal_harness::{Cluster, Fixture, wait};
use caudal_proto::v1::{self, ConsumeOpen};
use caudal_tests::access::{GROUP, Grpc, PASSWORD, Secured, TOPIC, on_topic, reason};
use caudal_tests::stream_service::{committed, numbered, numbers, reading, sized};
use tonic::Code;

/// What a coordinator logs when it has not waited for a session to expire.
const REMOVED: &str = "removed the consumers of a broker that has exited";

/// A cluster, the position of the group's coordinator, and clients of the two other brokers.
async fn start() -> (Cluster, usize, [Grpc; 2]) {
    let cluster = Fixture::new().topic(format!("{TOPIC} -p 6 -r 3")).cluster(3);
    let request = v1::FindCoordinatorRequest { group_id: GROUP.into() };
    let found: v1::FindCoordinatorResponse =
        Grpc::over(cluster.brokers[0].channel()).ask("FindCoordinator", request).await.unwrap();
    let coordinator = cluster.brokers.iter().position(|broker| broker.node() == found.node_id).unwrap();
    let others = [1, 2].map(|step| Grpc::over(cluster.brokers[(coordinator + step) % 3].channel()));
    (cluster, coordinator, others)
}

/// Waits until this broker reaches the leader of every partition.
async fn wait_for_leaders(client: &Grpc) {
    wait::until_async("every partition has a leader", async || {
        let ends =
            client.clone().relaying().ends(&caudal_tests::api::named(TOPIC), &[0, 1, 2, 3, 4, 5]).await;
        wait::that(ends, |ends| ends.iter().all(Result::is_ok))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_outlives_its_coordinator_and_its_leaders_without_a_repeat() {
    let (mut cluster, coordinator, [entry, other]) = start().await;
    let mut consumer = entry.consume(ConsumeOpen { client_id: "billing 7".into(), ..reading(0) }).await;
    other.publish_numbers(0..200).await;
    assert_eq!(numbers(&consumer.handle(200).await), Vec::from_iter(0..200));
    let member = other.wait_for_members(1).await.members.remove(0);
    assert!(member.client_id == "billing 7" && member.member_id.starts_with("billing-"), "{member:?}");

    cluster.brokers[coordinator].kill().unwrap();
    wait_for_leaders(&other).await;
    other.publish_numbers(200..400).await;
    assert_eq!(numbers(&consumer.handle(200).await), Vec::from_iter(200..400));
    let group = other.group_when(GROUP, |group| committed(group) == 400).await;
    assert_eq!(group.members[0].member_id, member.member_id);

    // A broker that has lost the majority sends its clients elsewhere.
    cluster.brokers[(coordinator + 2) % 3].kill().unwrap();
    assert_eq!(consumer.error().await.code(), Code::Unavailable);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_was_frozen_sends_nothing_of_a_partition_that_has_moved() {
    let (cluster, coordinator, [entry, other]) = start().await;
    let frozen = &cluster.brokers[(coordinator + 1) % 3];
    other.publish_numbers(0..60).await;
    let mut first = entry.consume(reading(10)).await;
    first.take(10).await;

    frozen.pause().unwrap();
    // This opens the window as soon as the broker continues, and it has further records in memory.
    first.done(10).await;
    let mut second = other.consume(reading(0)).await;
    assert_eq!(numbers(&second.handle(60).await), Vec::from_iter(0..60));

    assert!(!cluster.brokers[coordinator].log().contains(REMOVED), "a frozen broker has not exited");

    frozen.go_on().unwrap();
    assert_eq!(first.error().await.code(), Code::Unavailable);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_partitions_of_a_crashed_broker_move_without_waiting_for_the_session() {
    // The broker of the stream is the coordinator too, or is another one.
    for step in [0, 1] {
        let (mut cluster, coordinator, [_, other]) = start().await;
        let crashing = (coordinator + step) % 3;
        let mut survivor = other.consume(reading(0)).await;
        let survivor_id = other.wait_for_members(1).await.members.remove(0).member_id;
        let _lost = Grpc::over(cluster.brokers[crashing].channel()).consume(reading(100)).await;
        other.wait_for_members(2).await;
        other.publish_numbers(0..60).await;

        cluster.brokers[crashing].kill().unwrap();
        assert_eq!(numbers(&survivor.handle(60).await), Vec::from_iter(0..60));

        let logs = || String::from_iter(cluster.brokers.iter().map(|broker| broker.log()));
        wait::until("no session has had to expire", || wait::contains(logs(), REMOVED));
        assert_eq!(other.wait_for_members(1).await.members[0].member_id, survivor_id);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_deadlines_at_a_paused_leader_fail_no_call_of_another_client() {
    let cluster = Fixture::new().topic(format!("{TOPIC} -p 1 -r 1")).cluster(3);
    let leader = cluster.leader(TOPIC, 0);
    let entry = &cluster.brokers[(leader + 1) % 3];
    let patient = Grpc::over(entry.channel());
    let hasty = Grpc::over(entry.channel()).with("grpc-timeout", "200m");
    patient.publish_numbers(0..1).await;

    cluster.brokers[leader].pause().unwrap();
    let publish = |client: &Grpc| {
        let client = client.clone();
        tokio::spawn(async move { client.publish(TOPIC, vec![numbered(1)]).await })
    };
    let waiting = Vec::from_iter((0..15).map(|_| publish(&patient)));
    for expiring in Vec::from_iter((0..60).map(|_| publish(&hasty))) {
        expiring.await.unwrap().unwrap_err();
    }
    wait::pause_async(Duration::from_millis(300)).await;
    cluster.brokers[leader].go_on().unwrap();

    for call in waiting {
        call.await.unwrap().unwrap();
    }
}

/// The leader holds the second write for 10 s, until the first one is within the quota.
#[tokio::test(flavor = "multi_thread")]
async fn a_relayed_write_outlives_its_caller() {
    let secured = Secured::start(2, &[]);
    secured.create_topic("single -p 1 -r 1");
    let write = v1::AccessRule { name: "single".into(), ..on_topic(v1::Operation::Write) };
    secured.user("ann", &[write]).await;
    let quota = v1::UserChange { produce_bytes_per_second: Some(30_000), ..Default::default() };
    secured.alter("ann", quota).await;

    let leader = secured.leader("single", 0);
    let ann = secured.basic(1 - leader, "ann", PASSWORD);
    ann.publish("single", vec![sized(330_000)]).await.unwrap();
    ann.with("grpc-timeout", "3S").publish("single", vec![numbered(1)]).await.unwrap_err();

    wait::until_async("the write is stored", async || {
        let ends = secured.operator_at(leader).ends(&caudal_tests::api::named("single"), &[0]).await;
        wait::equal(ends, [Ok(2)])
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn any_broker_relays_heartbeats_commits_and_offsets_on_request() {
    let (_cluster, _, [entry, _]) = start().await;
    let (partition, _) = entry.publish(TOPIC, vec![numbered(0)]).await.unwrap()[0];
    let subscription = Some(v1::Subscription { topics: vec![TOPIC.into()], ..Default::default() });
    let join =
        v1::ConsumerGroupHeartbeatRequest { group_id: GROUP.into(), subscription, ..Default::default() };
    let rejected = entry.ask::<()>("ConsumerGroupHeartbeat", join.clone()).await.unwrap_err();
    assert_eq!(reason(&rejected), "NOT_COORDINATOR");

    let relaying = entry.clone().relaying();
    let joined: v1::ConsumerGroupHeartbeatResponse =
        relaying.ask("ConsumerGroupHeartbeat", join).await.unwrap();
    let commit = v1::CommitOffsetsRequest {
        group_id: GROUP.into(),
        member_id: joined.member_id,
        member_epoch: joined.member_epoch,
        offsets: vec![v1::OffsetToCommit { topic: TOPIC.into(), partition, offset: 1, ..Default::default() }],
    };
    assert_eq!(relaying.ask::<v1::CommitOffsetsResponse>("CommitOffsets", commit).await.unwrap().errors, []);

    let request = v1::FetchOffsetsRequest { group_id: GROUP.into(), topics: Vec::new() };
    let fetched: v1::FetchOffsetsResponse = relaying.ask("FetchOffsets", request).await.unwrap();
    assert_eq!(Vec::from_iter(fetched.offsets.iter().map(|it| (it.partition, it.offset))), [(partition, 1)]);
}

/// Each has a long poll on another broker, and relayed fetches have only 128 for one address. The full form has 1,000.
#[tokio::test(flavor = "multi_thread")]
async fn hundreds_of_streams_from_one_address_all_receive_a_live_record() {
    let cluster = Fixture::new().setting("memory_bytes=4GiB").topic(format!("{TOPIC} -p 1 -r 1")).cluster(2);
    let entry = &cluster.brokers[1 - cluster.leader(TOPIC, 0)];
    let client = Grpc::over(entry.channel());
    client.publish_numbers(0..1).await;

    // Each stream is read all the time: h2 closes a connection on which thousands of empty responses lie unread.
    let mut live_records = Vec::new();
    for hundred in 0..size(2, 10) {
        let connection = Grpc::over(entry.channel());
        for number in 0..100 {
            let open = ConsumeOpen { group_id: format!("group-{hundred}-{number}"), ..reading(0) };
            let mut consumer = connection.consume(open).await;
            assert_eq!(numbers(&consumer.handle(1).await), [0]);

            live_records.push(tokio::spawn(async move {
                loop {
                    let response = consumer.response().await.unwrap().expect("the stream goes on");
                    if !response.records.is_empty() {
                        return numbers(&response.records);
                    }
                }
            }));
        }
    }

    client.publish_numbers(1..2).await;
    for live_record in live_records {
        assert_eq!(wait::done("the live record", live_record).await.unwrap(), [1]);
    }
}

/// The second batch waits for 19 s, and a leader holds a batch for 15 s.
#[tokio::test(flavor = "multi_thread")]
async fn a_partly_written_request_outwaits_its_quota() {
    let secured = Secured::start(1, &[]);
    secured.user("ann", &[on_topic(v1::Operation::Write)]).await;
    secured.ok("user alter ann --produce-quota 30000");

    let positions = secured.basic(0, "ann", PASSWORD).publish(TOPIC, vec![sized(600_000); 2]).await.unwrap();
    assert_eq!(Vec::from_iter(positions.iter().map(|(_, offset)| *offset)), [0, 1]);
}
