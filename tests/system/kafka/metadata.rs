//! The brokers and leaders that the clients of a cluster find.

use caudal_harness::{Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::api_versions;
use caudal_proto::batch::Codec;
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::{Client, produce_request};

#[tokio::test(flavor = "multi_thread")]
async fn clients_of_a_cluster_are_told_every_broker_and_each_partition_s_leader() {
    let mut cluster = Fixture::new().listener("kafka").topic("t -p 3 -r 3").cluster(3);
    let mut ports: Vec<_> = cluster.brokers.iter().filter_map(|broker| broker.ready("kafka")).collect();
    ports.sort_unstable();
    let mut client = Client::connect(&cluster.brokers[0]).await;
    let told = client.topics(&["t"], false).await;
    assert_eq!(told.topics[0].partitions.len(), 3);
    let address = |node| {
        let broker = told.brokers.iter().find(|broker| broker.node_id == node).unwrap();
        format!("{}:{}", broker.host, broker.port)
    };
    let mut all: Vec<_> = told.brokers.iter().map(|broker| address(broker.node_id)).collect();
    all.sort_unstable();
    assert_eq!(all, ports);
    for index in 0..3 {
        // On a busy machine, the leader may change between two requests.
        let what = "the leader accepts a write, and another broker redirects to it";
        wait::until_async(what, async || {
            let partition = client.topics(&["t"], false).await.topics.remove(0).partitions.remove(index);
            wait::equal(partition.error_code, ErrorCode::NONE)?;
            assert_eq!(partition.replica_nodes.len(), 3);
            let record = batch(&[b"x"], Codec::None);
            let mut leader = Client::connect_to(&address(partition.leader_id)).await;
            wait::equal(
                leader.produce("t", partition.partition_index, record.clone()).await.error_code,
                ErrorCode::NONE,
            )?;
            let other = told.brokers.iter().find(|broker| broker.node_id != partition.leader_id).unwrap();
            let mut other = Client::connect_to(&address(other.node_id)).await;
            let refused =
                other.ask(10, &produce_request("t", -1, &[(partition.partition_index, record)])).await;
            let result = &refused.responses[0].partition_responses[0];
            wait::equal(result.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
            wait::equal(result.current_leader.leader_id, partition.leader_id)?;
            assert_eq!(refused.node_endpoints[0].node_id, partition.leader_id);
            Ok(())
        })
        .await;
    }
    cluster.brokers[2].kill().unwrap();
    let killed = cluster.brokers[2].node();
    wait::until_async("the killed broker is offline", async || {
        wait::equal(&client.topics(&["t"], false).await.topics[0].partitions[0].offline_replicas, &[killed])
    })
    .await;
    let after = client.topics(&["t"], false).await;
    assert!(after.brokers.iter().any(|broker| broker.node_id == killed), "librdkafka still needs it");
    let leaders = after.topics[0].partitions.iter().map(|partition| partition.leader_id);
    assert!(leaders.chain([after.controller_id]).all(|node| node != killed));
    for (software, is_listed) in [("apache-kafka-java", false), ("librdkafka", true)] {
        let request = api_versions::Request {
            client_software_name: software.into(),
            client_software_version: "1".into(),
            ..Default::default()
        };
        client.ask(3, &request).await;
        let brokers = client.topics(&[], false).await.brokers;
        assert_eq!(brokers.iter().any(|broker| broker.node_id == killed), is_listed, "{software}");
    }
}
