//! Administration tools place and move the replicas of a cluster.

use caudal_harness::{Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{
    alter_partition_reassignments, create_partitions, create_topics, elect_leaders,
    list_partition_reassignments,
};
use caudal_tests::kafka::admin::{BROKER, alter_some_of, configs, quorum, value};
use caudal_tests::kafka::client::Client;

async fn new_partitions_are_where_they_were_assigned(client: &mut Client) {
    let assigned = |partition_index, broker_ids: &[i32]| create_topics::Assignment {
        partition_index,
        broker_ids: broker_ids.to_vec(),
    };
    let topic = |assignments| create_topics::Topic {
        name: "assigned".into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments,
        ..Default::default()
    };
    let numbered = |count| create_topics::Topic { num_partitions: count, ..topic(vec![assigned(0, &[1])]) };
    for (topic, code) in [
        (topic(vec![assigned(1, &[1])]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (topic(vec![assigned(0, &[1]), assigned(0, &[2])]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (topic(vec![assigned(0, &[7])]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (numbered(1), ErrorCode::INVALID_REQUEST),
        (topic(vec![assigned(1, &[3, 1, 2]), assigned(0, &[2, 1, 3])]), ErrorCode::NONE),
    ] {
        let request = create_topics::Request { topics: vec![topic], ..Default::default() };
        let told = client.ask(7, &request).await.topics.remove(0);
        assert_eq!(told.error_code, code, "{:?}", told.error_message);
    }
    let replicas = async |client: &mut Client| {
        let partitions = client.topics(&["assigned"], false).await.topics.remove(0).partitions;
        Vec::from_iter(partitions.into_iter().map(|partition| partition.replica_nodes))
    };
    wait::until_async("the broker knows the topic", async || wait::equal(replicas(client).await.len(), 2))
        .await;
    let third = create_partitions::Assignment { broker_ids: vec![1, 2, 3] };
    let more = create_partitions::Topic { name: "assigned".into(), count: 3, assignments: Some(vec![third]) };
    let request = create_partitions::Request { topics: vec![more], ..Default::default() };
    assert_eq!(client.ask(3, &request).await.results[0].error_code, ErrorCode::NONE);
    wait::until_async("the broker knows the new partition", async || {
        wait::equal(replicas(client).await.len(), 3)
    })
    .await;
    assert_eq!(replicas(client).await, [[2, 1, 3], [3, 1, 2], [1, 2, 3]]);
}

async fn reassign(client: &mut Client, partition_index: i32, replicas: Option<Vec<i32>>) -> ErrorCode {
    let partitions = vec![alter_partition_reassignments::Partition { partition_index, replicas }];
    let topics = vec![alter_partition_reassignments::Topic { name: "t".into(), partitions }];
    let request = alter_partition_reassignments::Request { topics, ..Default::default() };
    client.ask(1, &request).await.responses[0].partitions[0].error_code
}

#[tokio::test(flavor = "multi_thread")]
async fn a_throttled_reassignment_is_retargeted_and_finishes_when_its_throttle_is_removed() {
    const RATE: &str = "follower.replication.throttled.rate";
    let topic = "t -p 2 -r 1 -c follower.replication.throttled.replicas=0:1,0:2,0:3";
    let cluster = Fixture::new().listener("kafka").topic(topic).cluster(3);
    cluster.input(format!("{}\n", "x".repeat(1023)).repeat(6 << 10)).ok("produce t -p 0");
    let mut client = Client::connect(&cluster.brokers[0]).await;
    let all = (BROKER, "");
    assert_eq!(alter_some_of(&mut client, all, &[(0, RATE, Some("-5"))]).await, ErrorCode::INVALID_REQUEST);
    assert_eq!(alter_some_of(&mut client, all, &[(0, RATE, Some("0"))]).await, ErrorCode::NONE);
    let known = wait::until_async("the rate is known", async || {
        wait::that(configs(&mut client, BROKER, "").await, |configs| !configs.is_empty())
    })
    .await;
    assert_eq!(value(&known, RATE), ("0", 3));

    let home = async |client: &mut Client, partition: usize| {
        client.topics(&["t"], false).await.topics[0].partitions[partition].replica_nodes[0]
    };
    let source = home(&mut client, 0).await;
    let (first, second) = (source % 3 + 1, (source + 1) % 3 + 1);
    for target in [first, second, second] {
        assert_eq!(reassign(&mut client, 0, Some(vec![target])).await, ErrorCode::NONE);
    }
    // Two moves of a partition that is not listed take longer than this one would without its throttle.
    for _ in 0..2 {
        let target = home(&mut client, 1).await % 3 + 1;
        assert_eq!(reassign(&mut client, 1, Some(vec![target])).await, ErrorCode::NONE);
        wait::until_async("the other move ends", async || wait::equal(home(&mut client, 1).await, target))
            .await;
    }
    assert_eq!(home(&mut client, 0).await, source, "the throttle holds the move back");
    assert_eq!(alter_some_of(&mut client, all, &[(1, RATE, None)]).await, ErrorCode::NONE);
    wait::until_async("the move ends", async || wait::equal(home(&mut client, 0).await, second)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_move_and_are_led_by_their_first_replicas_again() {
    let mut cluster = Fixture::new().listener("kafka").topic("t -p 1 -r 3").cluster(3);
    let mut client = Client::connect(&cluster.brokers[1]).await;
    let partition =
        async |client: &mut Client| client.topics(&["t"], false).await.topics.remove(0).partitions.remove(0);
    let replicas = partition(&mut client).await.replica_nodes;
    new_partitions_are_where_they_were_assigned(&mut client).await;
    // The retriable error lasts until a new controller's first status report reaches this broker.
    let quorum = wait::until_async("the controller reports its status", async || {
        wait::that(quorum(&mut client).await, |quorum| quorum.error_code != ErrorCode::LEADER_NOT_AVAILABLE)
    })
    .await;
    assert_eq!((quorum.error_code, quorum.current_voters.len()), (ErrorCode::NONE, 3));
    assert!((1..=3).contains(&quorum.leader_id) && quorum.leader_epoch > 0);

    let turned: Vec<i32> = replicas.iter().rev().copied().collect();
    assert_eq!(reassign(&mut client, 0, Some(replicas.clone())).await, ErrorCode::NONE, "they are there");
    assert_eq!(reassign(&mut client, 0, None).await, ErrorCode::NO_REASSIGNMENT_IN_PROGRESS);
    assert_eq!(reassign(&mut client, 0, Some(vec![9])).await, ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    assert_eq!(reassign(&mut client, 7, Some(vec![1])).await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(reassign(&mut client, 0, Some(turned.clone())).await, ErrorCode::NONE);
    wait::until_async("the move ends", async || {
        wait::that(
            client.ask(0, &list_partition_reassignments::Request::default()).await.topics,
            Vec::is_empty,
        )?;
        wait::equal(&partition(&mut client).await.replica_nodes, &turned)
    })
    .await;
    wait::until_async("the first replica leads", async || {
        let request = elect_leaders::Request { timeout_ms: 30_000, ..Default::default() };
        let elected = client.ask(2, &request).await.replica_election_results;
        let codes: Vec<_> =
            elected.iter().flat_map(|topic| &topic.partition_result).map(|it| it.error_code).collect();
        let leader = partition(&mut client).await.leader_id;
        assert!(leader == turned[0] || !codes.contains(&ErrorCode::ELECTION_NOT_NEEDED), "{codes:?}");
        wait::equal(leader, turned[0])
    })
    .await;
    let named = vec![elect_leaders::Topic { topic: "t".into(), partitions: vec![0] }];
    let request = |election_type| elect_leaders::Request {
        election_type,
        topic_partitions: Some(named.clone()),
        timeout_ms: 30_000,
    };
    for election_type in [0, 1] {
        let told = client.ask(2, &request(election_type)).await.replica_election_results;
        assert_eq!(told[0].partition_result[0].error_code, ErrorCode::ELECTION_NOT_NEEDED);
    }
    cluster.stop();
}
