//! What administration tools ask for: configurations, partitions, brokers, moves.

use caudal_harness::{Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{
    alter_configs, alter_partition_reassignments, create_partitions, create_topics, delete_records,
    describe_acls, describe_client_quotas, describe_cluster, describe_configs, describe_log_dirs,
    describe_quorum, elect_leaders, incremental_alter_configs, list_config_resources,
    list_partition_reassignments, metadata,
};
use caudal_proto::batch::Codec;
use caudal_tests::api::Stage;
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::Client;

use super::{LISTEN, with_topic};

pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
const GROUP: i8 = 32;

/// The configuration of a resource, by key: value and source.
pub(super) async fn configs(client: &mut Client, of_type: i8, name: &str) -> Vec<(String, String, i8)> {
    let resource = describe_configs::Resource {
        resource_type: of_type,
        resource_name: name.into(),
        configuration_keys: None,
    };
    let request = describe_configs::Request { resources: vec![resource; 3], ..Default::default() };
    let mut told = client.ask(4, &request).await.results;
    assert_eq!((told.len(), told[0].error_code), (1, ErrorCode::NONE), "once, however often it is named");
    let told = told.remove(0).configs.into_iter();
    told.map(|config| (config.name.to_string(), config.value.unwrap().to_string(), config.config_source))
        .collect()
}

pub(super) fn value<'a>(configs: &'a [(String, String, i8)], key: &str) -> (&'a str, i8) {
    let (_, value, source) = configs.iter().find(|(name, ..)| name == key).unwrap();
    (value, *source)
}

/// Sets, deletes, appends or subtracts; what went wrong.
pub(super) async fn alter_some(client: &mut Client, name: &str, changes: &[Change<'_>]) -> ErrorCode {
    alter_some_of(client, (TOPIC, name), changes).await
}

async fn alter_some_of(
    client: &mut Client,
    (resource_type, name): (i8, &str),
    changes: &[Change<'_>],
) -> ErrorCode {
    let config = |(operation, name, value): &(i8, &str, Option<&str>)| incremental_alter_configs::Config {
        name: (*name).into(),
        config_operation: *operation,
        value: value.map(Into::into),
    };
    let resource = incremental_alter_configs::Resource {
        resource_type,
        resource_name: name.into(),
        configs: changes.iter().map(config).collect(),
    };
    let request = incremental_alter_configs::Request { resources: vec![resource], validate_only: false };
    client.ask(1, &request).await.responses[0].error_code
}

/// Set, deleted or changed, what, and to what.
pub(super) type Change<'a> = (i8, &'a str, Option<&'a str>);

#[tokio::test(flavor = "multi_thread")]
async fn tools_read_and_change_the_configuration_of_topics_and_read_that_of_brokers() {
    let stage = Stage::with(&[LISTEN, "topic.segment.ms=1000000"]).await;
    let mut client = Client::connect(&stage.broker).await;
    stage.api.create("t", 1, &[("retention.ms", "5000")]).await;
    let before = configs(&mut client, TOPIC, "t").await;
    assert_eq!(value(&before, "retention.ms"), ("5000", 1));
    assert_eq!(value(&before, "segment.ms"), ("1000000", 4));
    assert_eq!(value(&before, "cleanup.policy"), ("delete", 5));
    assert_eq!(value(&before, "flush.ms"), ("9223372036854775807", 5), "also what is only kept");

    let changes =
        [(0, "flush.ms", Some("7")), (1, "retention.ms", None), (2, "cleanup.policy", Some("delete"))];
    assert_eq!(alter_some(&mut client, "t", &changes).await, ErrorCode::NONE);
    let after = configs(&mut client, TOPIC, "t").await;
    assert_eq!((value(&after, "flush.ms"), value(&after, "retention.ms")), (("7", 1), ("604800000", 5)));
    let refused: [(&[Change], ErrorCode); 6] = [
        (&[(0, "retention.m", Some("1"))], ErrorCode::INVALID_CONFIG),
        (&[(0, "retention.ms", Some("soon"))], ErrorCode::INVALID_CONFIG),
        (&[(2, "remote.storage.enable", Some("true"))], ErrorCode::INVALID_CONFIG),
        (&[(2, "retention.ms", Some("1"))], ErrorCode::INVALID_CONFIG),
        (&[(0, "retention.ms", None)], ErrorCode::INVALID_REQUEST),
        (&[(0, "retention.ms", Some("1")), (1, "retention.ms", None)], ErrorCode::INVALID_REQUEST),
    ];
    for (changes, code) in refused {
        assert_eq!(alter_some(&mut client, "t", changes).await, code, "{changes:?}");
    }
    assert_eq!(alter_some(&mut client, "none", &changes).await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);

    let config = alter_configs::Config { name: "retention.bytes".into(), value: Some("9000".into()) };
    let resource = |resource_type| alter_configs::Resource {
        resource_type,
        resource_name: "t".into(),
        configs: vec![config.clone()],
    };
    let request =
        alter_configs::Request { resources: vec![resource(BROKER), resource(TOPIC)], validate_only: false };
    let told = client.ask(2, &request).await.responses;
    assert_eq!((told[0].error_code, told[1].error_code), (ErrorCode::INVALID_REQUEST, ErrorCode::NONE));
    let replaced = configs(&mut client, TOPIC, "t").await;
    assert_eq!(value(&replaced, "retention.bytes"), ("9000", 1));
    assert_eq!(value(&replaced, "flush.ms"), ("9223372036854775807", 5), "what is left out goes back");

    let broker = configs(&mut client, BROKER, "1").await;
    assert_eq!(value(&broker, "log.roll.ms"), ("1000000", 4));
    assert_eq!(value(&broker, "node.id"), ("1", 4));
    assert!(broker.iter().any(|(name, ..)| name == "inter.broker.protocol.version"));
    let other =
        describe_configs::Resource { resource_type: BROKER, resource_name: "2".into(), ..Default::default() };
    let request = describe_configs::Request { resources: vec![other], ..Default::default() };
    assert_eq!(client.ask(1, &request).await.results[0].error_code, ErrorCode::INVALID_REQUEST);
    let all = client.ask(1, &list_config_resources::Request::default()).await.config_resources;
    let names: Vec<_> = all.iter().map(|of| (of.resource_type, &*of.resource_name)).collect();
    assert_eq!(names, [(TOPIC, "t"), (BROKER, "1")]);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_requests_cannot_set_on_brokers_and_groups_they_can_take_back() {
    let stage = Stage::with(&[LISTEN]).await;
    let mut client = Client::connect(&stage.broker).await;
    assert_eq!(value(&configs(&mut client, GROUP, "any").await, "share.auto.offset.reset"), ("latest", 5));
    let rate = "replica.alter.log.dirs.io.max.bytes.per.second";
    for (of, code) in
        [((BROKER, "1"), ErrorCode::INVALID_REQUEST), ((GROUP, "any"), ErrorCode::INVALID_CONFIG)]
    {
        assert_eq!(alter_some_of(&mut client, of, &[(1, rate, None)]).await, ErrorCode::NONE);
        let set = [(1, "x", None), (0, rate, Some("5"))];
        assert_eq!(alter_some_of(&mut client, of, &set).await, code);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_are_added_up_to_a_number_and_records_deleted_up_to_an_offset() {
    let (stage, mut client) = with_topic(2, &[]).await;
    let topic = |name: &str, count| create_partitions::Topic { name: name.into(), count, assignments: None };
    let asked = [(topic("t", 5), ErrorCode::NONE), (topic("t", 5), ErrorCode::INVALID_PARTITIONS)];
    let unknown = (topic("none", 5), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    for (topic, code) in asked.into_iter().chain([unknown]) {
        let request = create_partitions::Request { topics: vec![topic], ..Default::default() };
        assert_eq!(client.ask(3, &request).await.results[0].error_code, code);
    }
    assert_eq!(client.topics(&["t"], false).await.topics[0].partitions.len(), 5);
    let mut together = Vec::new();
    for _ in 0..5 {
        let mut client = Client::connect(&stage.broker).await;
        let request = create_partitions::Request { topics: vec![topic("t", 9)], ..Default::default() };
        let sent = client.send(3, &request).await;
        together.push((client, sent));
    }
    let mut done = 0;
    for (client, sent) in &mut together {
        let told = client.answer::<create_partitions::Request>(3, *sent).await.results.remove(0);
        assert!([ErrorCode::NONE, ErrorCode::INVALID_PARTITIONS].contains(&told.error_code), "{told:?}");
        done += usize::from(told.error_code == ErrorCode::NONE);
    }
    assert_eq!(done, 1, "who asks twice gets them once");
    assert_eq!(client.topics(&["t"], false).await.topics[0].partitions.len(), 9);

    for _ in 0..4 {
        client.produce("t", 4, batch(&[b"x"], Codec::None)).await;
    }
    for (partition_index, offset, code, start) in [
        (4, 3, ErrorCode::NONE, 3),
        (4, 9, ErrorCode::OFFSET_OUT_OF_RANGE, -1),
        (4, -1, ErrorCode::NONE, 4),
        (17, 0, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, -1),
    ] {
        let partitions = vec![delete_records::Partition { partition_index, offset }];
        let topics = vec![delete_records::Topic { name: "t".into(), partitions }];
        let told = client.ask(2, &delete_records::Request { topics, timeout_ms: 60_000 }).await;
        let told = &told.topics[0].partitions[0];
        assert_eq!((told.error_code, told.low_watermark), (code, start), "{offset}");
    }
    assert_eq!(client.fetch("t", 4, 3, 0).await.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
}

#[tokio::test(flavor = "multi_thread")]
async fn consoles_find_what_there_is_and_hear_what_there_is_not() {
    let (stage, mut client) = with_topic(2, &[]).await;
    client.produce("t", 1, batch(&[&[b'x'; 5000]], Codec::None)).await;
    let folders = client.ask(4, &describe_log_dirs::Request::default()).await.results;
    let (folder, topics) = (&folders[0], &folders[0].topics);
    assert!(folder.total_bytes > folder.usable_bytes && folder.usable_bytes > 0, "{folder:?}");
    assert_eq!((folders.len(), topics.len(), &*topics[0].name), (1, 1, "t"));
    let size =
        |at: i32| topics[0].partitions.iter().find(|it| it.partition_index == at).unwrap().partition_size;
    assert!(size(1) > 5000 && size(0) < 5000);

    let cluster = client.ask(2, &describe_cluster::Request::default()).await;
    assert_eq!((cluster.controller_id, cluster.brokers.len()), (1, 1));
    assert_eq!(Some(&*cluster.cluster_id), stage.broker.ready("cluster"));
    // What Kafka tells a client that may do everything: consoles show by it what they offer.
    let asked =
        describe_cluster::Request { include_cluster_authorized_operations: true, ..Default::default() };
    assert_eq!(client.ask(1, &asked).await.cluster_authorized_operations, 8096);
    assert_eq!(cluster.cluster_authorized_operations, i32::MIN);
    for (include_topic_authorized_operations, told) in [(true, 3576), (false, i32::MIN)] {
        let asked = metadata::Request { include_topic_authorized_operations, ..Default::default() };
        assert_eq!(client.ask(13, &asked).await.topics[0].topic_authorized_operations, told);
    }
    let controllers = describe_cluster::Request { endpoint_type: 2, ..Default::default() };
    assert_eq!(client.ask(1, &controllers).await.error_code, ErrorCode::MISMATCHED_ENDPOINT_TYPE);

    let quorum = quorum(&mut client).await;
    let voters: Vec<_> = quorum.current_voters.iter().map(|voter| voter.replica_id).collect();
    assert_eq!((quorum.error_code, quorum.leader_id, voters), (ErrorCode::NONE, 1, vec![1]));
    assert_eq!(quorum.current_voters[0].log_end_offset, quorum.high_watermark);

    let acls = client.ask(2, &describe_acls::Request::default()).await;
    assert_eq!(acls.error_code, ErrorCode::SECURITY_DISABLED);
    let quotas = client.ask(1, &describe_client_quotas::Request::default()).await;
    assert_eq!((quotas.error_code, quotas.entries), (ErrorCode::NONE, Some(Vec::new())));
}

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

async fn quorum(client: &mut Client) -> describe_quorum::PartitionResult {
    let control = describe_quorum::Topic {
        topic_name: "__cluster_metadata".into(),
        partitions: vec![describe_quorum::Partition { partition_index: 0 }],
    };
    let request = describe_quorum::Request { topics: vec![control] };
    client.ask(2, &request).await.topics.remove(0).partitions.remove(0)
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
